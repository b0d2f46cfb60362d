"""Legacy versioning under concurrent writes. Only a DELETE in stack mode removes a version, and it removes one."""

import json
from collections import Counter
from itertools import count
from urllib.parse import quote

import pytest

from objstore.core.version_names import is_deleted
from objstore.proxy.server.handlers.object_change import ObjectChanges
from objstore.runtime import green
from tests.support.object_filters import FilteredClient
from tests.support.storage_nodes import StorageNodes

STACK, HISTORY = "x-versions-location", "x-history-location"
LARGE = "x" * 1_100_000


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes")) as nodes:
        yield FilteredClient(nodes.proxy())


class Key:
    def __init__(self, site, mode, *bodies):
        self.site, self.archive = site, site.new_container()
        self.path = f"{site.new_container({mode: self.archive.rpartition('/')[2]})}/o"
        for body in bodies:
            self.write(body)

    def write(self, body):
        """Stores a body, or deletes the key if it is "-"."""
        answer = self.site.delete(self.path) if body == "-" else self.site.put(self.path, body=body.encode())
        assert answer.status in ((204, 404) if body == "-" else (201,))

    def versions(self):
        """Returns the first characters of each body, oldest first, and "-" for a delete marker."""
        rows = json.loads(self.site.get(self.archive).body)
        paths = [None if is_deleted(row["content_type"]) else f"{self.archive}/{quote(row['name'])}" for row in rows]
        found = [path and self.site.get(path) for path in (*paths, self.path)]
        return [each.body[:8].decode() if each else "-" for each in found if not each or each.status == 200]


def overtake(monkeypatch, key, body):
    """Makes another write come between the last check of the key's next write and its execution."""
    execute = ObjectChanges.execute

    def late(changes, change, *arguments):
        if key.path.endswith("/".join(change.names)):
            monkeypatch.setattr(ObjectChanges, "execute", execute)
            key.write(body)
        return execute(changes, change, *arguments)

    monkeypatch.setattr(ObjectChanges, "execute", late)


@pytest.mark.parametrize(
    ("mode", "before", "overtaking", "late", "versions"),
    [
        (HISTORY, "", "b", "c", ["b", "c"]),
        (HISTORY, "a", "b", "c", ["a", "b", "c"]),
        (HISTORY, "a", "b", "-", ["a", "b", "-"]),
        (HISTORY, "a", "-", "c", ["a", "-", "c"]),
        pytest.param(HISTORY, "a", "b", LARGE, ["a", "b", LARGE[:8]], id="large"),
        (STACK, "a", "b", "c", ["a", "b", "c"]),
        (STACK, "a", "b", "-", ["a"]),
        (STACK, "ab", "c", "-", ["a", "b"]),
        (STACK, "abc", "-", "-", ["a"]),
        (STACK, "ab", "-", "c", ["a", "c"]),
    ],
)
def test_an_overtaken_write_takes_effect_after_the_other(site, monkeypatch, mode, before, overtaking, late, versions):
    key = Key(site, mode, *before)
    overtake(monkeypatch, key, overtaking)
    key.write(late)
    assert key.versions() == versions


def together(key, steps):
    for task in [green.spawn(lambda own=own: [key.write(body) for body in own]) for own in steps]:
        task.join()


@pytest.mark.long
def test_a_history_has_every_write_of_eight_clients(site):
    key, numbers = Key(site, HISTORY), map(str, count())
    steps = [[next(numbers), next(numbers), "-", next(numbers), next(numbers)] for _ in range(8)]
    together(key, steps)
    assert Counter(key.versions()) == Counter(body for own in steps for body in own)


@pytest.mark.long
def test_each_deletion_of_eight_clients_takes_one_version_from_a_stack(site):
    key = Key(site, STACK)
    together(key, [[f"{client}.{step}" for step in range(3)] for client in range(8)])
    stack = key.versions()
    assert len(set(stack)) == len(stack) == 24
    together(key, ["--"] * 8)
    assert key.versions() == stack[:8]
