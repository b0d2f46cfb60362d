"""Reads of a policy whose consistency is strong, over real storage servers."""

import time

import pytest

from objstore.core.timestamp import Timestamp
from objstore.core.version_names import follow_up_timestamp
from objstore.proxy.server.read import object_quorum
from objstore.proxy.server.read.primary_calls import PrimaryCalls
from tests.support.http import wait_until
from tests.support.packed import write_only_files
from tests.support.storage_nodes import PATIENT, STRONG, Away, StorageNodes

pytestmark = pytest.mark.usefixtures("low_threshold")

PATH = "/v1/AUTH_a/c/o"
SIZES = pytest.mark.parametrize("size", [3, 100_000], ids=["small", "large"])


@pytest.fixture(autouse=True)
def objects_are_files(monkeypatch):
    """These tests exchange or inspect the objects of a running server."""
    write_only_files(monkeypatch)


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path, nodes=4, **STRONG).decline_write_channels() as running:
        running.proxy().put("/v1/AUTH_a/c")
        yield running


@pytest.fixture
def proxy(nodes):
    return nodes.proxy()


@pytest.fixture
def primaries(proxy):
    return [node.id for node in proxy.app._services.object_place(0, "AUTH_a", "c", "o").primaries]


def stop(nodes, number):
    """Its object server alone."""
    nodes.stop(number, ("object",))


def ask_in_ring_order(proxy, monkeypatch):
    place = proxy.app._services.object_place(0, "AUTH_a", "c", "o")
    monkeypatch.setattr(type(place.order), "voting", lambda _, ring, partition: list(ring.primaries(partition)))


def several(proxy, method="GET", times=12):
    """Repeats a read, so that the result does not depend on which replica is queried first."""
    return {(answer.status, answer.body) for answer in (proxy.request(method, PATH) for _ in range(times))}


@pytest.mark.long
@SIZES
def test_every_read_has_what_one_replica_missed(nodes, primaries, size):
    proxy = nodes.proxy(**PATIENT)
    assert proxy.put(PATH, body=b"a" * size).status == 201
    with Away(nodes, primaries[0]):
        assert proxy.put(PATH, body=b"b" * size).status == 201
    assert several(proxy) == {(200, b"b" * size)}
    with Away(nodes, primaries[1]):
        proxy.post(PATH, {"X-Object-Meta-Colour": "blue"})
    assert {proxy.head(PATH).headers.get("x-object-meta-colour") for _ in range(12)} == {"blue"}
    with Away(nodes, primaries[2]):
        assert proxy.delete(PATH).status == 204
    assert several(proxy) == {(404, proxy.get(PATH).body)}


@pytest.mark.long
@SIZES
def test_with_one_node_down_a_replica_that_missed_the_write_is_repaired(nodes, proxy, primaries, size):
    proxy.put(PATH, body=b"a" * size)
    with Away(nodes, primaries[0]):
        proxy.put(PATH, body=b"b" * size)
    stop(nodes, primaries[1])
    assert several(proxy) == {(200, b"b" * size)}
    nodes.start(primaries[1])
    stop(nodes, primaries[2])
    assert several(proxy) == {(200, b"b" * size)}


def test_a_post_reaches_who_missed_the_object(nodes, proxy, primaries):
    with Away(nodes, primaries[0]):
        proxy.put(PATH, body=b"a")
    stop(nodes, primaries[1])
    assert proxy.post(PATH, {"X-Object-Meta-Colour": "blue"}).status == 202
    assert {proxy.head(PATH).headers.get("x-object-meta-colour") for _ in range(12)} == {"blue"}


@pytest.mark.long
@SIZES
def test_without_a_majority_nothing_is_promised(nodes, proxy, primaries, size):
    proxy.put(PATH, body=b"a" * size)
    for number in primaries[:2]:
        stop(nodes, number)
    assert proxy.get(PATH).status == 503
    assert nodes.proxy(consistency="available").get(PATH).status == 200
    assert [proxy.put(PATH, body=b"b" * size).status, proxy.delete(PATH).status] == [503, 503]


@pytest.fixture
def unanswered(nodes, proxy, primaries):
    """A PUT of "b" over "a" that reached one primary alone."""
    proxy.put(PATH, body=b"a")
    accepts = nodes.refuses
    nodes.refuses = lambda kind, node, environ: kind == "object" and node in primaries[1:]
    assert proxy.put(PATH, body=b"b").status == 503
    nodes.refuses = accepts


@pytest.mark.long
def test_a_write_without_an_answer_shows_for_good_once_a_read_cannot_do_without_its_copy(nodes, unanswered, primaries):
    proxy = nodes.proxy()
    assert several(proxy) == {(200, b"a")}
    stop(nodes, primaries[1])
    assert several(proxy) == {(200, b"b")}
    nodes.start(primaries[1])
    stop(nodes, primaries[0])
    assert several(nodes.proxy()) == {(200, b"b")}


@pytest.mark.long
def test_a_write_without_an_answer_never_shows_after_the_next_one(nodes, unanswered, primaries):
    stop(nodes, primaries[0])
    proxy = nodes.proxy()
    assert proxy.put(PATH, body=b"c").status == 201
    nodes.start(primaries[0])
    stop(nodes, primaries[1])
    assert several(nodes.proxy()) == {(200, b"c")}


@pytest.mark.long
def test_what_was_replaced_before_it_was_brought_is_not_answered(nodes, unanswered, primaries, monkeypatch):
    stop(nodes, primaries[1])
    proxy, written = nodes.proxy(), []
    # The replica that has the object is queried first, so its body is available after the read repair.
    ask_in_ring_order(proxy, monkeypatch)

    def writes(kind, node, environ):
        if environ["REQUEST_METHOD"] == "SPREAD" and not written:
            written.append(proxy.put(PATH, body=b"c").status)
        return False

    nodes.refuses = writes
    assert (proxy.get(PATH).body, written) == (b"c", [201])


@pytest.fixture
def three_differ(nodes, proxy, primaries):
    first, second, third = primaries
    proxy.put(PATH, body=b"old")
    with Away(nodes, first), Away(nodes, third):
        proxy.put(PATH, body=b"never acknowledged")
    with Away(nodes, first), Away(nodes, second):
        proxy.put(PATH, body=b"nor this")


@pytest.mark.long
@pytest.mark.parametrize(("under_way_s", "status"), [(600.0, 503), (0.0, 200)])
def test_where_nothing_can_be_brought_only_what_is_old_is_answered_by_one_copy(
    nodes, proxy, three_differ, monkeypatch, under_way_s, status
):
    monkeypatch.setattr(object_quorum, "_IN_FLIGHT_S", under_way_s)
    nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "SSYNC"
    answer = proxy.get(PATH)
    assert (answer.status, answer.body == b"never acknowledged") == (status, status == 200)


def test_the_link_of_a_slow_upload_is_not_returned_from_one_replica(nodes, proxy, primaries):
    """Its proxy may still abort it, although it has the time at which the upload began."""
    first, second, third = primaries
    began_s = time.time() - 3600
    proxy.put(PATH, {"x-timestamp": Timestamp.from_seconds(began_s - 1).internal}, body=b"old")
    with Away(nodes, first), Away(nodes, third):
        proxy.put(PATH, {"x-timestamp": follow_up_timestamp(Timestamp.from_seconds(began_s)).internal}, body=b"link")
    with Away(nodes, first), Away(nodes, second):
        proxy.put(PATH, body=b"concurrent")
    nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "SSYNC"
    assert proxy.get(PATH).status == 503


def test_a_version_that_other_writes_keep_from_a_majority_is_not_returned(proxy, three_differ, monkeypatch):
    """Its proxy could abort it and write it again. The replicas differ after each repair, as under constant writes."""
    monkeypatch.setattr(PrimaryCalls, "spread", lambda calls, holder, lacking: list(lacking))
    assert proxy.get(PATH).status == 503


@pytest.mark.long
def test_of_three_copies_that_differ_the_one_that_is_answered_is_on_a_majority(nodes, proxy, primaries):
    """Servers miss the writes by refusing them, because one whose log has been rolled back counts as stale."""
    assert proxy.put(PATH, body=b"old").status == 201
    for holder, body in ((primaries[1], b"never acknowledged"), (primaries[2], b"nor this")):
        nodes.refuses = lambda kind, node, environ, holder=holder: kind == "object" and node != holder
        assert nodes.proxy().put(PATH, body=body).status == 503
    nodes.refuses = lambda kind, node, environ: False
    assert several(proxy, times=1) == {(200, b"nor this")}
    nodes.unplug(primaries[2])
    assert several(proxy) == {(200, b"nor this")}


@pytest.mark.long
def test_what_nobody_has_is_not_found(proxy):
    assert [proxy.get(PATH).status, proxy.head(PATH).status, proxy.get(PATH, {"If-Match": "x"}).status] == [
        404,
        404,
        412,
    ]


@pytest.mark.parametrize("is_recent", [True, False])
def test_what_handoffs_alone_have_is_found(nodes, proxy, primaries, monkeypatch, is_recent):
    monkeypatch.setattr(object_quorum, "_IN_FLIGHT_S", 600.0 * is_recent)
    nodes.refuses = lambda kind, node, environ: kind == "object" and node in primaries
    nodes.proxy(consistency="available").put(PATH, body=b"a")
    nodes.refuses = lambda kind, node, environ: False
    assert nodes.proxy().get(PATH).body == b"a"
    stop(nodes, ({0, 1, 2, 3} - set(primaries)).pop())
    assert nodes.proxy().get(PATH).status == (200 if is_recent else 404)


@pytest.mark.long
@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"Range": "bytes=1-"}, 206),
        ({"Range": "bytes=9-"}, 416),
        ({"If-None-Match": "*"}, 304),
        ({"If-Match": "x"}, 412),
    ],
)
def test_conditions_and_ranges_are_answered_by_what_is_current(nodes, proxy, primaries, headers, status):
    proxy.put(PATH, body=b"a")
    with Away(nodes, primaries[0]):
        proxy.put(PATH, body=b"bcd")
    assert {proxy.get(PATH, headers).status for _ in range(12)} == {status}


@pytest.mark.long
def test_reads_share_a_connection_to_each_server(nodes, proxy, primaries):
    proxy.put(PATH, body=b"a")
    wait_until(lambda: several(proxy) and len(proxy.app._services.caller.pool._times._lines._open) == len(primaries))
    before = len(nodes.asked("object", "TIMES"))
    proxy.put(PATH, body=b"b")
    assert several(proxy) == {(200, b"b")}
    assert len(nodes.asked("object", "TIMES")) == before


@pytest.mark.parametrize(("is_frozen", "is_asked"), [(False, True), (True, False)])
def test_a_read_of_a_missing_object_does_not_wait_for_a_frozen_handoff(
    nodes, proxy, primaries, monkeypatch, is_frozen, is_asked
):
    (handoff,), asked = {0, 1, 2, 3} - set(primaries), []
    errors = type(proxy.app._services.errors)
    monkeypatch.setattr(errors, "is_limited", lambda _, node: node.index is None)
    monkeypatch.setattr(errors, "is_frozen", lambda _, node: is_frozen and node.index is None)
    nodes.refuses = lambda kind, node, environ: asked.append((kind, node))
    assert proxy.get(PATH).status == 404
    assert (("object", handoff) in asked) == is_asked


def test_a_rollback_that_nothing_has_noticed_yet_serves_no_old_data_by_itself(nodes, proxy, primaries):
    """A machine that resumes from a snapshot counts as in sync at first. Every majority has another replica."""
    for rolled_back in primaries:
        assert proxy.put(PATH, body=b"old").status == 201
        with Away(nodes, rolled_back):
            assert proxy.put(PATH, body=b"new").status == 201
        assert {proxy.get(PATH).body for _ in range(6)} == {b"new"}
        with Away(nodes, rolled_back):
            assert proxy.delete(PATH).status == 204
        assert {proxy.get(PATH).status for _ in range(6)} == {404}
