"""With strong consistency, an account or container change gets one timestamp, later than all acknowledged ones."""

import pytest

from objstore.backend.peers.exchange import BackendRequest, wait_for_completed
from objstore.runtime import green
from tests.integration.proxy.server.write.test_timestamps import Behind
from tests.support.storage_nodes import Away, eventually

ACCOUNT, CONTAINER = "/v1/AUTH_a", "/v1/AUTH_a/c"
COLOUR = "x-container-meta-colour"


@pytest.fixture
def proxy(machines):
    return machines[0]


@pytest.fixture
def slow(strong_nodes, machines):
    """Its clock is behind. It shares its machine with the second of them, and waits for no lease of that."""
    found = strong_nodes.proxy()
    found.app._services.clock = Behind()
    return found


@pytest.fixture
def primaries(proxy):
    return [node.id for node in proxy.app._services.container_place("AUTH_a", "c").primaries]


def dates(nodes, kind, method):
    return {environ["HTTP_X_TIMESTAMP"] for environ in nodes.asked(kind, method) if "HTTP_X_TIMESTAMP" in environ}


def held(nodes, method, primaries):
    """Has the next such request to each of these container servers wait. Returns who waits, and what lets them go."""
    waiting, go_on = [], green.Future()

    def waits(kind, node, environ):
        is_meant = (kind, environ["REQUEST_METHOD"]) == ("container", method) and environ["PATH_INFO"].endswith("/c")
        if is_meant and node in primaries and node not in waiting:
            waiting.append(node)
            go_on.wait()
        return False

    nodes.refuses = waits
    return waiting, go_on


@pytest.mark.long
@pytest.mark.parametrize(
    ("path", "kind", "method"),
    [(CONTAINER, "container", "POST"), (CONTAINER, "container", "PUT"), (ACCOUNT, "account", "POST")],
)
def test_a_slow_clock_dates_a_change_once_and_it_counts(strong_nodes, proxy, slow, path, kind, method):
    name = f"x-{kind}-meta-colour"
    assert proxy.post(path, {name: "red"}).status == 204
    strong_nodes.seen.clear()
    assert slow.request(method, path, {name: "green"}).status in (202, 204)
    assert len(dates(strong_nodes, kind, method)) == 1
    assert proxy.head(path).headers[name] == "green"


@pytest.mark.long
def test_a_change_comes_after_a_removal_that_one_copy_has_missed(strong_nodes, proxy, slow, primaries):
    """The copies hold the same, for all that a reader sees."""
    for number, missing in enumerate(primaries):
        name = f"x-container-meta-{number}"
        with Away(strong_nodes, missing, "containers"):
            assert proxy.post(CONTAINER, {name: ""}).status == 204
        assert slow.post(CONTAINER, {name: "set"}).status == 204
        assert {proxy.head(CONTAINER).headers.get(name) for _ in range(4)} == {"set"}


@pytest.mark.long
def test_a_container_deleted_by_a_slow_clock_keeps_no_acl_for_the_next_of_its_name(proxy, slow):
    assert proxy.post(CONTAINER, {"X-Container-Read": ".r:*"}).status == 204
    assert slow.delete(CONTAINER).status == 204
    assert slow.put(CONTAINER).status == 201
    assert "x-container-read" not in proxy.head(CONTAINER).headers


@pytest.mark.long
def test_a_put_that_was_read_and_deleted_while_it_was_under_way_does_not_come_back(strong_nodes, proxy, primaries):
    waiting, go_on = held(strong_nodes, "PUT", primaries[1:])
    putting = green.spawn(strong_nodes.proxy(node_timeout="20").put, CONTAINER, {COLOUR: "red"})
    eventually(lambda: len(waiting) == 2 and proxy.head(CONTAINER).headers[COLOUR] == "red", "it is read")
    assert proxy.delete(CONTAINER).status == 204
    go_on.set()
    assert (putting.join().status, proxy.head(CONTAINER).status) == (202, 404)


def test_a_delete_that_a_put_overtakes_comes_before_it(strong_nodes, proxy, primaries):
    waiting, go_on = held(strong_nodes, "DELETE", primaries)
    deleting = green.spawn(strong_nodes.proxy(node_timeout="20").delete, CONTAINER)
    eventually(lambda: len(waiting) == 3, "all wait")
    assert proxy.put(CONTAINER, {"X-Container-Meta-Shape": "round"}).status == 202
    go_on.set()
    assert deleting.join().status == 204
    found = proxy.head(CONTAINER).headers
    assert (found["x-container-meta-shape"], found.get(COLOUR)) == ("round", None)
    assert proxy.put(f"{CONTAINER}/o", body=b"a").status == 201


@pytest.mark.long
@pytest.mark.parametrize("method", ["PUT", "POST"])
def test_a_change_that_cannot_be_dated_is_sent_to_nobody(strong_nodes, proxy, primaries, method):
    proxy.head(CONTAINER)
    for number in primaries[:2]:
        strong_nodes.unplug(number)
    strong_nodes.seen.clear()
    assert proxy.request(method, CONTAINER, {COLOUR: "red"}).status == 503
    assert not strong_nodes.asked("container", method)


@pytest.mark.long
@pytest.mark.parametrize(("colours", "kept"), [(("green", "red"), "red"), (("red", ""), None)])
@pytest.mark.parametrize(("kind", "path"), [("container", CONTAINER), ("account", ACCOUNT)])
def test_of_two_changes_with_one_date_all_replicas_keep_the_same(strong_nodes, proxy, kind, path, colours, kept):
    services, name = proxy.app._services, f"x-{kind}-meta-colour"
    place = services.container_place("AUTH_a", "c") if kind == "container" else services.account_place("AUTH_a")
    stamp = services.clock.now().internal
    for node, colour in zip(place.primaries, (*colours, colours[0]), strict=True):
        headers = [("Host", "x"), ("X-Timestamp", stamp), (name, colour), ("Content-Length", "0")]
        exchange = services.caller.start(node, BackendRequest("POST", place.path, headers))
        wait_for_completed([exchange], green.monotonic() + 20)
        assert exchange.head.status == 204
        exchange.discard()
    for away in place.primaries:
        strong_nodes.refuses = lambda asked, number, environ, away=away.id: (asked, number) == (kind, away)
        strong_nodes.proxy().head(path)
    strong_nodes.refuses = lambda *_: False
    assert {strong_nodes.proxy().head(path).headers.get(name) for _ in range(12)} == {kept}
