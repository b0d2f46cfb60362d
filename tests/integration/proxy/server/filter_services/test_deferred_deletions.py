"""proxy/server/filter_services/deferred_deletions.py: deletions that are queued for the expirer."""

import json

import pytest

from objstore.core.wire.expiry_queue import task_of
from tests.support.storage_nodes import eventually


def entries(proxy, account="/v1/.expiring_objects"):
    found = []
    for queue in json.loads(proxy.get(account, query="format=json").body or b"[]"):
        found += json.loads(proxy.get(f"{account}/{queue['name']}", query="format=json").body or b"[]")
    return found


@pytest.mark.long
def test_every_object_has_an_entry_that_the_expirer_understands(nodes):
    proxy = nodes.proxy()
    names = [f"o{number}" for number in range(60)] + ["\u2603/x", "a b"]
    assert proxy.app._deletions.delete_later({}, "AUTH_d", "c", names)
    rows = []

    def are_all_listed():
        # Keep the result, because the next response may come from a replica that lacks some rows.
        rows[:] = [row for row in entries(proxy) if "-AUTH_d/" in row["name"]]
        return len(rows) >= len(names)

    eventually(are_all_listed, "the account lists the queue's containers")
    tasks = [task_of(row["name"], row["content_type"]) for row in rows]
    assert {(task.account, task.container, task.obj) for task in tasks} == {("AUTH_d", "c", name) for name in names}
    assert all(task.is_unconditional for task in tasks) and len(tasks) == len(names)


@pytest.mark.parametrize(
    ("counts", "batches"),
    [([3, 3, 3], [0, 0, 0]), ([60, 60, 60], [0, 0, 1]), ([250, 1], [0, 1, 2, 2])],
    ids=["few", "many small calls", "one large call"],
)
def test_entries_fill_the_containers_of_the_queue_in_turn(nodes, counts, batches):
    deletions = nodes.proxy().app._deletions
    nodes.seen.clear()
    for count in counts:
        assert deletions.delete_later({}, "AUTH_e", "c", [f"o{number}" for number in range(count)])
    containers = [int(environ["PATH_INFO"].rpartition("/")[2]) for environ in nodes.asked("container", "UPDATE")]
    assert sorted(-container % 100 for container in containers) == sorted(batches * nodes.replicas)
    assert not nodes.asked("container", "PUT")
