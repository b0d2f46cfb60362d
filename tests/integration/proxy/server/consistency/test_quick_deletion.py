"""The steps that the creation and the deletion of a container omit while all of its replicas agree."""

import json

import pytest

from objstore.core.wire.container_change import OPEN, is_confirmed
from objstore.proxy.server.consistency import container_deletion
from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.proxy.server.info_cache import InfoCache
from tests.integration.proxy.server.consistency.test_container_deletion import COLOUR, CONTAINER, send_row


@pytest.fixture
def before(monkeypatch):
    """before(step, action) runs an action once, ahead of a step: close, delete, confirm or reopen."""
    send, actions = ContainerWrites.send, {}

    def sent(self, request, method, account, container, headers, date=None):
        if method == "DELETE":
            step = "confirm" if is_confirmed(date.stamp.internal) else "delete"
        else:
            step = "reopen" if OPEN in headers else "close"
        if request.method == "DELETE" and step in actions:
            actions.pop(step)()
        return send(self, request, method, account, container, headers, date)

    monkeypatch.setattr(ContainerWrites, "send", sent)
    monkeypatch.setattr(container_deletion, "_PAUSES_S", (0.0, 0.0))
    return actions.__setitem__


def listed(proxy):
    return [row["name"] for row in json.loads(proxy.get("/v1/AUTH_a").body)]


def test_a_deletion_reads_the_container_once(machines, monkeypatch):
    read, reads = InfoCache.container_head, []
    monkeypatch.setattr(InfoCache, "container_head", lambda *args: reads.append(args) or read(*args))
    assert machines[0].delete(CONTAINER).status == 204
    assert len(reads) == 1
    assert (machines[1].get(CONTAINER).status, listed(machines[1])) == (404, [])


def test_a_container_whose_cached_count_is_outdated_is_never_closed(machines, before):
    first, second = machines
    closed = []
    before("close", lambda: send_row(second))
    before("reopen", lambda: closed.append(second.app.infos.container_now({}, "AUTH_a", "c").is_closed))
    assert (first.delete(CONTAINER).status, closed) == (409, [False])
    assert second.head(CONTAINER).headers[COLOUR] == "blue"


def test_a_row_ahead_of_the_deletion_keeps_the_container(machines, before):
    before("delete", lambda: send_row(machines[1]))
    assert machines[0].delete(CONTAINER).status == 409
    assert (machines[1].head(CONTAINER).headers[COLOUR], listed(machines[1])) == ("blue", ["c"])
    assert machines[1].put(f"{CONTAINER}/later", body=b"a").status == 201


def test_a_row_after_the_deletion_does_not_keep_the_container(machines, before):
    before("confirm", lambda: send_row(machines[1]))
    assert machines[0].delete(CONTAINER).status == 204
    assert (machines[1].get(CONTAINER).status, listed(machines[1])) == (404, [])


@pytest.mark.parametrize("is_closed_again", [False, True])
def test_a_container_that_was_reopened_is_read_again_after_its_deletion(machines, before, monkeypatch, is_closed_again):
    """A proxy may have seen it open, and may acknowledge an object whose row arrives after the DELETE."""
    first, second = machines

    def reopen():
        for value in ["", "yes"][: 1 + is_closed_again]:
            assert second.post(CONTAINER, {OPEN[0]: value}).status == 204
        late = [lambda: send_row(second)]
        monkeypatch.setattr(first.app.infos, "await_leases", lambda write: late and late.pop()())

    before("delete", reopen)
    assert first.delete(CONTAINER).status == 409
    assert (second.head(CONTAINER).headers[COLOUR], listed(second)) == ("blue", ["c"])


def test_a_replica_that_was_not_closed_sends_the_deletion_the_long_way(strong_nodes, machines, monkeypatch):
    first, second = machines
    lone = first.app._services.container_place("AUTH_a", "c").primaries[0].id
    strong_nodes.refuses = lambda *seen: (*seen[:2], seen[2]["REQUEST_METHOD"]) == ("container", lone, "POST")
    read, reads = InfoCache.container_head, []
    monkeypatch.setattr(InfoCache, "container_head", lambda *args: reads.append(args) or read(*args))
    assert first.delete(CONTAINER).status == 204
    assert len(reads) > 1
    assert (second.get(CONTAINER).status, listed(second)) == (404, [])


def test_a_deletion_follows_the_changes_of_a_proxy_whose_clock_is_ahead(machines):
    first, second = machines
    ahead = first.app._services.clock.now().seconds + 3600
    assert first.put(CONTAINER, {COLOUR: "red", "X-Timestamp": f"{ahead:.5f}"}).status == 202
    assert first.delete(CONTAINER).status == 204
    assert second.get(CONTAINER).status == 404
    # The name has a database now, so its creation has to ask for the latest timestamp.
    creator = {"REMOTE_USER": "a,a:user"}
    assert first.request("PUT", CONTAINER, environ=creator).status == 201
    assert COLOUR not in second.head(CONTAINER).headers


def test_a_container_is_unused_only_if_all_replicas_say_so(strong_nodes, machines):
    infos = machines[0].app.infos
    assert infos.container({}, "AUTH_a", "new").is_unused
    lone = infos.services.container_place("AUTH_a", "new").primaries[0].id
    strong_nodes.refuses = lambda kind, node, environ: (kind, node) == ("container", lone)
    found = infos.container({}, "AUTH_a", "new")
    assert (found.status, found.is_unused) == (404, False)


def test_a_confirmation_that_follows_the_next_creation_does_not_replace_that_container(machines, before):
    """The PUTs in flight would be rolled back, and with them the objects that they have overwritten."""
    first, second = machines
    seen = []
    before("confirm", lambda: second.put(CONTAINER) and seen.append(second.app.infos.container_now({}, "AUTH_a", "c")))
    first.delete(CONTAINER)
    later = second.app.infos.container_now({}, "AUTH_a", "c")
    assert later.exists and later.is_deletion_confirmed and not later.has_replaced(seen[0])
