"""Deleting a container while other clients use it, over real storage servers and through several proxies."""

import json

import pytest

from objstore.backend.peers.exchange import BackendRequest
from objstore.proxy.server import info_cache
from objstore.proxy.server.consistency import container_deletion
from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.proxy.server.handlers.object_put import ObjectPuts
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.write.update_targets import plan_without_targets
from objstore.runtime import green
from tests.support.storage_nodes import eventually

CONTAINER = "/v1/AUTH_a/c"
COLOUR = "x-container-meta-colour"


def begun(strong_nodes, proxy):
    """A DELETE under way, of which the container's servers know."""
    task = green.spawn(proxy.delete, CONTAINER)
    eventually(
        lambda: strong_nodes.asked("container", "POST") or strong_nodes.asked("container", "DELETE"),
        "no server was asked",
    )
    return task


@pytest.mark.long
def test_a_delete_that_is_refused_changes_nothing_that_others_see(strong_nodes, machines, at_look, monkeypatch):
    """The second has a lease, which lasts until its PUT is done, however slow that is."""
    first, second = machines
    with monkeypatch.context() as leasing:
        leasing.setattr(info_cache, "LEASE_S", 60.0)
        assert second.head(CONTAINER).status == 204
    is_put = green.Future()
    at_look(2, is_put.wait)
    deleting, seen = begun(strong_nodes, first), set()
    assert second.put(f"{CONTAINER}/o", body=b"a").status == 201
    second.app._services.generations.bump("/AUTH_a/c")
    is_put.set()
    outcome = green.spawn(lambda: (deleting.join().status, seen.add("over"))[0])
    while "over" not in seen:
        answer = second.get(CONTAINER)
        seen.add((answer.status, answer.headers.get(COLOUR)))
        green.sleep(0.05)
    assert outcome.join() == 409
    assert seen - {"over"} == {(200, "blue")}
    assert second.get(CONTAINER).headers[COLOUR] == "blue"


@pytest.fixture
def at_look(monkeypatch):
    """at_look(number, action): just before a DELETE looks at its container for the third time, say.

    The DELETE omits no step. test_quick_deletion.py covers the omissions.
    """
    monkeypatch.setattr(container_deletion, "_seems_empty", lambda info: False)
    monkeypatch.setattr(container_deletion, "_closed_since", lambda write: "")
    look, looks, actions = InfoCache.container_with_rows, [], {}

    def looked(self, *names):
        looks.append(names)
        if len(looks) in actions:
            actions.pop(len(looks))()
        return look(self, *names)

    monkeypatch.setattr(InfoCache, "container_with_rows", looked)
    return actions.__setitem__


@pytest.mark.long
def test_who_comes_while_a_container_is_deleted_waits_for_the_outcome(strong_nodes, machines, at_look, monkeypatch):
    first, second = machines
    third, putting, found = strong_nodes.proxy(), [], []
    container = third.app.infos.container
    monkeypatch.setattr(third.app.infos, "container", lambda *a, **k: found.append(container(*a, **k)) or found[-1])

    def comes():
        putting.append(green.spawn(third.put, f"{CONTAINER}/o", body=b"a"))
        eventually(lambda: sum(info.is_closed for info in found) > 1, "it does not look again")

    at_look(2, comes)
    assert second.head(CONTAINER).status == 204
    assert (first.delete(CONTAINER).status, putting[0].join().status) == (204, 404)
    assert second.get(CONTAINER).status == 404
    assert [second.put(CONTAINER).status, third.put(f"{CONTAINER}/o", body=b"a").status] == [201, 201]


@pytest.mark.long
def test_who_deletes_a_container_leaves_alone_what_another_puts_meanwhile(machines, at_look):
    at_look(3, lambda: machines[1].put(CONTAINER, {COLOUR: "red"}))
    assert machines[0].delete(CONTAINER).status == 204
    assert machines[0].head(CONTAINER).headers[COLOUR] == "red"


def test_settings_that_are_changed_while_a_delete_is_refused_stay_changed(machines, at_look):
    def used():
        assert machines[1].post(CONTAINER, {COLOUR: "red"}).status == 204
        send_row(machines[1])

    at_look(2, used)
    assert machines[0].delete(CONTAINER).status == 409
    assert machines[0].head(CONTAINER).headers[COLOUR] == "red"
    assert machines[1].put(f"{CONTAINER}/later", body=b"a").status == 201


def test_a_deletion_closes_a_container_again_that_was_reopened_after_its_check(machines, monkeypatch):
    first, second = machines
    send, statuses = ContainerWrites.send, []

    def sent(self, request, method, *args):
        if method == "DELETE" and not statuses:
            assert second.post(CONTAINER, {"X-Container-Sysmeta-Closed": ""}).status == 204
        write = send(self, request, method, *args)
        statuses.extend([write.status] * (method == "DELETE"))
        return write

    monkeypatch.setattr(ContainerWrites, "send", sent)
    assert (first.delete(CONTAINER).status, statuses[:2]) == (204, [409, 204])


def test_a_name_is_not_used_again_while_the_deleted_container_lists_a_late_object(machines, monkeypatch):
    monkeypatch.setattr(container_deletion, "_PAUSES_S", (0.0,))
    proxy, user = machines[0], {"REMOTE_USER": "a:user"}
    assert proxy.delete(CONTAINER).status == 204
    send_row(proxy)
    assert (proxy.put(CONTAINER, environ=user).status, proxy.head(CONTAINER).status) == (503, 404)
    send_row(proxy, "DELETE")
    assert proxy.put(CONTAINER, environ=user).status == 201


def send_row(proxy, method="PUT"):
    """Of an object whose PUT was admitted before the container was closed; DELETE takes it back."""
    services = proxy.app._services
    place = services.container_place("AUTH_a", "c")
    headers = [("Host", "x"), ("X-Timestamp", services.clock.now().internal), ("Content-Length", "0")]
    headers += [("X-Size", "1"), ("X-Content-Type", "a/b"), ("X-Etag", "e")]
    write = services.write(place, plan_without_targets(BackendRequest(method, f"{place.path}/o", headers)))
    assert write.status == (201 if method == "PUT" else 204)


@pytest.mark.long
def test_it_is_deleted_also_when_what_came_too_late_goes_before_that_is_tried_again(machines, at_look, monkeypatch):
    send, deletions = ContainerWrites.send, []

    def sent(self, request, method, *args, **options):
        deletions.extend([method] * (method == "DELETE"))
        if len(deletions) == 2:
            send_row(machines[1], "DELETE")
        return send(self, request, method, *args, **options)

    monkeypatch.setattr(ContainerWrites, "send", sent)
    at_look(3, lambda: send_row(machines[1]))
    assert machines[0].delete(CONTAINER).status == 204
    assert len(deletions) == 3  # The last one is the confirmation.


@pytest.mark.long
def test_what_is_taken_back_in_the_last_pause_does_not_keep_the_container(machines, at_look, monkeypatch):
    sleep, last_s = green.sleep, 0.0123
    monkeypatch.setattr(container_deletion, "_PAUSES_S", (0.0, last_s))
    monkeypatch.setattr(green, "sleep", lambda s: send_row(machines[1], "DELETE") if s == last_s else sleep(s))
    at_look(3, lambda: send_row(machines[1]))
    assert machines[0].delete(CONTAINER).status == 204


@pytest.mark.long
def test_what_came_too_late_for_good_keeps_the_container_with_its_settings(machines, at_look, monkeypatch):
    monkeypatch.setattr(container_deletion, "_PAUSES_S", (0.0, 0.0))
    at_look(3, lambda: send_row(machines[1]))
    assert machines[0].delete(CONTAINER).status == 409
    assert machines[1].get(CONTAINER).headers[COLOUR] == "blue"


def test_a_deletion_that_is_undone_never_shows_in_the_listing_of_the_account(machines, at_look, monkeypatch):
    listed = []
    monkeypatch.setattr(container_deletion, "_PAUSES_S", (0.0, 0.0))
    at_look(3, lambda: send_row(machines[1]))
    at_look(4, lambda: listed.extend(json.loads(machines[1].get("/v1/AUTH_a").body)))
    assert machines[0].delete(CONTAINER).status == 409
    assert [row["name"] for row in listed] == ["c"]


@pytest.mark.long
@pytest.mark.parametrize("failing", ["container", "account"])
def test_it_is_not_said_to_stay_where_its_deletion_could_not_be_undone(
    strong_nodes, machines, at_look, monkeypatch, failing
):
    """What came too late may yet be taken back, and then the container is gone. Or its account does not list it."""
    monkeypatch.setattr(container_deletion, "_PAUSES_S", (0.0, 0.0))

    def too_late():
        send_row(machines[1])
        strong_nodes.refuses = lambda kind, node, environ: (kind, environ["REQUEST_METHOD"]) == (failing, "PUT")

    at_look(3, too_late)
    assert machines[0].delete(CONTAINER).status == 503


@pytest.mark.long
def test_what_is_to_be_taken_back_does_not_keep_it_in_the_listing_of_its_account(machines, monkeypatch):
    bring_row = ContainerWrites.bring_row
    monkeypatch.setattr(ContainerWrites, "is_listed", lambda self, *args: self.bring_row(*args[:3]))
    monkeypatch.setattr(ContainerWrites, "bring_row", lambda *args: send_row(machines[1]) or bring_row(*args))
    assert [row["name"] for row in json.loads(machines[1].get("/v1/AUTH_a").body)] == ["c"]
    assert machines[0].delete(CONTAINER).status == 204
    assert json.loads(machines[1].get("/v1/AUTH_a").body) == []


@pytest.mark.long
def test_who_is_to_take_something_back_does_not_wait_for_those_who_wait_for_that(strong_nodes, machines, monkeypatch):
    monkeypatch.setattr(info_cache, "_UNDECIDED_S", 60.0)
    monkeypatch.setattr(container_deletion.ContainerDeletions, "_confirm", lambda *_: True)
    first, second = machines
    assert first.delete(CONTAINER).status == 204
    send_row(second)
    infos, before = second.app.infos, len(strong_nodes.asked("container", "HEAD"))
    waiting = green.spawn(infos.container, {}, "AUTH_a", "c")
    eventually(lambda: len(strong_nodes.asked("container", "HEAD")) > before + 1, "it does not look again")
    assert infos.container_leased({}, "AUTH_a", "c").was_deleted
    assert not waiting.is_done
    send_row(second, "DELETE")
    assert waiting.join().status == 404
    assert infos.container_leased({}, "AUTH_a", "c").status == 404


@pytest.fixture
def after_last_check(monkeypatch):
    """What happens during the body of a PUT counts as happening after its last check."""
    monkeypatch.setattr(ObjectPuts, "_refusal_before_commit", lambda *_: None)


@pytest.mark.long
def test_a_put_that_ends_too_late_is_taken_back(strong_nodes, machines, at_look, after_last_check):
    """Its body takes so long that the container is deleted meanwhile."""
    first, second = machines
    released = green.Future()

    def body():
        yield b"a"
        released.wait()
        yield b"b"

    def release():
        rows = len(strong_nodes.asked("container", "PUT"))
        released.set()
        eventually(lambda: len(strong_nodes.asked("container", "PUT")) > rows, "no row came")

    putting = green.spawn(second.put, f"{CONTAINER}/o", chunks=body())
    eventually(lambda: strong_nodes.asked("object", "STAGE"), "no server was asked")
    at_look(3, release)
    assert [first.delete(CONTAINER).status, putting.join().status] == [204, 503]
    assert [first.get(CONTAINER).status, second.get(CONTAINER).status] == [404, 404]


def test_a_late_put_that_cannot_be_rolled_back_is_in_doubt(strong_nodes, machines, after_last_check):
    first, second = machines

    def body():
        yield b"a"
        assert first.delete(CONTAINER).status == 204
        strong_nodes.refuses = lambda kind, node, environ: (kind, environ["REQUEST_METHOD"]) == ("object", "DELETE")
        yield b"b"

    assert second.put(f"{CONTAINER}/o", chunks=body()).status == 503
    assert strong_nodes.asked("object", "DELETE")


@pytest.mark.parametrize("headers", [{}, {"If-None-Match": "*"}], ids=["plain", "conditional"])
def test_a_put_that_ends_too_late_and_fails_is_taken_back(strong_nodes, machines, headers):
    first, second = machines
    lone = first.app._services.object_place(0, "AUTH_a", "c", "o").primaries[0].id
    waiting, go_on = [], green.Future()

    def waits(kind, node, environ):
        if (kind, environ["REQUEST_METHOD"]) != ("object", "PUT"):
            return False
        if node == lone:
            waiting.append(node)
            go_on.wait()
        return node != lone

    strong_nodes.refuses = waits
    putting = green.spawn(second.put, f"{CONTAINER}/o", headers, body=b"a")
    eventually(lambda: waiting, "no server was asked")
    assert first.delete(CONTAINER).status == 204
    go_on.set()
    assert putting.join().status == 503
    assert {first.get(CONTAINER).status for _ in range(6)} == {404}


@pytest.mark.long
def test_a_row_that_arrives_before_the_confirmation_does_not_revive_the_container(machines, monkeypatch):
    confirm = container_deletion.ContainerDeletions._confirm
    monkeypatch.setattr(
        container_deletion.ContainerDeletions, "_confirm", lambda *args: send_row(machines[1]) or confirm(*args)
    )
    assert machines[0].delete(CONTAINER).status == 204
    assert [proxy.get(CONTAINER).status for proxy in machines] == [404, 404]


def test_a_container_that_nobody_goes_on_to_delete_is_opened_by_the_next_who_uses_it(machines, monkeypatch):
    monkeypatch.setattr(container_deletion, "OUTCOME_TIMEOUT_S", 0.2)
    first, second = machines
    closing = second.request("POST", CONTAINER, {"X-Container-Sysmeta-Closed": "yes"})
    assert closing.status == 204
    assert first.put(f"{CONTAINER}/o", body=b"a").status == 201
    assert first.get(CONTAINER).headers[COLOUR] == "blue"
    assert "x-container-sysmeta-closed" not in first.get(CONTAINER).headers


def abandoned_deletion(proxy, monkeypatch):
    """The proxy fails after its DELETE, and before the confirmation."""
    with monkeypatch.context() as patch:
        patch.setattr(container_deletion.ContainerDeletions, "_confirm", lambda *_: False)
        assert proxy.delete(CONTAINER).status == 503


def test_a_container_that_a_late_object_revives_has_its_settings(machines, monkeypatch):
    monkeypatch.setattr(info_cache, "_UNDECIDED_S", 0.1)
    monkeypatch.setattr(info_cache, "ABANDONED_S", 0.0)
    first, second = machines
    abandoned_deletion(first, monkeypatch)
    send_row(second)
    revived = second.get(CONTAINER)
    assert (revived.status, revived.headers.get(COLOUR)) == (200, "blue")
    assert second.put(f"{CONTAINER}/p", body=b"a").status == 201


def test_a_new_container_inherits_nothing_from_an_unconfirmed_deletion(machines, monkeypatch):
    first, second = machines
    abandoned_deletion(first, monkeypatch)
    assert (second.head(CONTAINER).status, second.put(CONTAINER).status) == (404, 201)
    assert COLOUR not in second.head(CONTAINER).headers


def test_a_container_that_others_left_deleted_with_an_object_in_it_is_put_again(machines, monkeypatch):
    """As it is found where consistency was not strong before."""
    monkeypatch.setattr(info_cache, "_UNDECIDED_S", 0.1)
    first, second = machines
    assert first.delete(CONTAINER, {"X-Timestamp": first.app._services.clock.now().internal}).status == 204
    send_row(second)
    # Who has put the object may yet take it back.
    assert [second.get(CONTAINER).status, second.delete(CONTAINER).status] == [503, 503]
    monkeypatch.setattr(info_cache, "ABANDONED_S", 0.0)
    assert [row["name"] for row in json.loads(second.get(CONTAINER).body)] == ["o"]
    looked = second.app.infos.container_with_rows({}, "AUTH_a", "c")
    assert looked.exists and not looked.was_deleted


@pytest.mark.long
def test_a_delete_that_one_server_alone_has_done_is_refused_and_undone(strong_nodes, machines, monkeypatch):
    """The row comes to the others just before it, and they are asked how it went."""
    first, second = machines
    lone, other, _ = [node.id for node in first.app._services.container_place("AUTH_a", "c").primaries]
    send = ContainerWrites.send

    def sent(self, request, method, *args, **options):
        if method == "DELETE":
            strong_nodes.refuses = lambda kind, node, environ: (
                (kind, node) == ("container", lone)
                and not (environ["REQUEST_METHOD"] in ("PUT", "DELETE") and environ["PATH_INFO"].endswith("/c"))
            )
            send_row(second)
        return send(self, request, method, *args, **options)

    monkeypatch.setattr(ContainerWrites, "send", sent)
    assert first.delete(CONTAINER).status == 409
    strong_nodes.refuses = lambda kind, node, environ: (kind, node) == ("container", other)
    found = strong_nodes.proxy().get(CONTAINER)
    assert (found.status, found.headers[COLOUR]) == (200, "blue")


@pytest.mark.long
def test_a_container_that_was_made_anew_since_it_was_closed_is_closed_again(machines, at_look):
    """Else who goes by the new one would have an object acknowledged into what is deleted."""
    first, second = machines
    is_closed = []

    def made_anew():
        assert [second.delete(CONTAINER).status, second.put(CONTAINER).status] == [204, 201]
        at_look(6, lambda: is_closed.append(second.app.infos.container_now({}, "AUTH_a", "c").is_closed))

    at_look(2, made_anew)
    assert (first.delete(CONTAINER).status, is_closed) == (204, [True])


@pytest.mark.long
def test_nothing_is_lost_where_another_who_deletes_it_has_opened_it_again(machines, monkeypatch):
    """As one does whose DELETE fails. Then a machine goes by an open container while this DELETE is done."""
    monkeypatch.setattr(container_deletion, "_PAUSES_S", (0.0, 0.0))
    first, second = machines
    send, await_leases, seen = ContainerWrites.send, InfoCache.await_leases, {}

    def sent(self, request, method, *args, **options):
        if method == "DELETE" and not seen:
            assert second.post(CONTAINER, {"X-Container-Sysmeta-Closed": ""}).status == 204
            with monkeypatch.context() as leasing:
                leasing.setattr(info_cache, "LEASE_S", 60.0)  # However slow the PUT is: the DELETE waits for it.
                seen["open"] = second.head(CONTAINER).status
        return send(self, request, method, *args, **options)

    def awaited(write):
        if list(seen) == ["open"]:
            seen["put"] = second.put(f"{CONTAINER}/o", body=b"a").status
        await_leases(write)

    monkeypatch.setattr(ContainerWrites, "send", sent)
    monkeypatch.setattr(first.app.infos, "await_leases", awaited)
    assert (first.delete(CONTAINER).status, seen) == (409, {"open": 204, "put": 201})
    assert (first.get(f"{CONTAINER}/o").body, first.head(CONTAINER).headers[COLOUR]) == (b"a", "blue")
    assert [row["name"] for row in json.loads(first.get("/v1/AUTH_a").body)] == ["c"]
