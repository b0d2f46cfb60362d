"""replication/in_sync_cache.py without a network: both sides of the query, and invalid responses."""

import pytest

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.core.change_tokens import TOKEN_BYTES, UNSTABLE
from objstore.core.errors import BadRequest
from objstore.core.wire.replication.change_tokens import CONTENT_TYPE, PARTITIONS_MAX, token_in
from objstore.http.wsgi.request import Request
from objstore.replication import in_sync_cache
from objstore.replication.in_sync_cache import LIFE_S, PEERS_PER_PASS, RECHECK_S, InSyncCache
from objstore.ring.model import ReplicaLocation
from tests.support.clock import SimClock
from tests.support.pipeline import make_environ
from tests.support.rings import make_device

NODES = [ReplicaLocation(make_device(number)) for number in range(3)]


def stamp(text):
    return text.encode().ljust(TOKEN_BYTES, b".")


def question(body):
    return Request(make_environ("REPLICATE", "/sda/3", "", [("Content-Type", CONTENT_TYPE)], body))


class Servers:
    """The change tokens of each node's partitions. asked: The nodes that were queried, in order."""

    def __init__(self, stamps):
        self.stamps = stamps
        self.asked = []

    def __call__(self, node, partition, body):
        self.asked.append(node.id)
        response = in_sync_cache.respond(
            question(body), lambda partitions: [self.stamps[node.id][one] for one in partitions]
        )
        return Reply(node, response.status, response.headers, response.body)


@pytest.fixture
def servers():
    return Servers({node: {one: stamp(f"{node}/{one}") for one in range(6)} for node in range(3)})


@pytest.fixture
def known(servers):
    found = InSyncCache(SimClock().monotonic, lambda low, high: high)
    for partition in range(6):
        found.note(partition, stamp("own"), [(node, servers.stamps[node.id][partition]) for node in NODES[:2]])
    return found


@pytest.mark.parametrize("count", [100, 1000])
def test_many_peers_are_asked_in_rotation(count):
    clock, asked = SimClock(), []
    cache = InSyncCache(clock.monotonic)
    for number in range(count):
        cache.note(number, stamp("own"), [(ReplicaLocation(make_device(number)), stamp("other"))])

    def run_pass(seconds):
        def ask(node, partition, body):
            asked.append(node.id)
            return NodeFailure("down") if node.id == 7 else Reply(node, 204, {}, b"")

        clock.advance(seconds)
        asked.clear()
        assert cache.compare(range(count), ask).silent == {7}
        return set(asked)

    assert len(run_pass(0)) == count
    passes = [run_pass(30) for _ in range(3)]
    assert [len(each) for each in passes] == [PEERS_PER_PASS] * 3
    assert set.intersection(*passes) == passes[0] & passes[1] == {7}
    assert len(set().union(*passes, run_pass(RECHECK_S - 90))) == count


def test_nothing_has_changed(known, servers):
    found = known.compare(range(6), servers)
    assert (found.same, found.changed, servers.asked) == (12, set(), [0, 1])


@pytest.mark.parametrize("new", [stamp("new"), UNSTABLE], ids=["another stamp", "none"])
def test_a_partition_that_has_changed_anywhere_is_compared_again(known, servers, new):
    servers.stamps[1][4] = new
    found = known.compare(range(6), servers)
    assert (found.same, found.changed) == (11, {4})
    assert not known.holds(4, stamp("own")) and known.holds(3, stamp("own"))


ANSWERS = {
    "suffix hashes, as servers give that know no stamps": Reply(NODES[1], 200, {"content-type": "text/html"}, b"."),
    "a disk that is away": Reply(NODES[1], 507, {}, b""),
    "fewer stamps than asked for": Reply(NODES[1], 200, {"content-type": CONTENT_TYPE}, stamp("1/0")),
}


@pytest.mark.parametrize("answer", ANSWERS.values(), ids=ANSWERS)
def test_after_an_answer_that_is_none_everything_is_compared(known, servers, answer):
    found = known.compare(range(6), lambda node, *rest: answer if node.id == 1 else servers(node, *rest))
    assert found.changed == set(range(6))


def test_a_node_that_does_not_answer_has_what_it_had(known, servers):
    failure = NodeFailure("away")
    found = known.compare(range(6), lambda node, *rest: failure if node.id == 1 else servers(node, *rest))
    assert (found.changed, found.failures) == (set(), [failure])
    assert known.holds(0, stamp("own"))


def test_there_is_no_agreement_without_every_stamp():
    known = InSyncCache(SimClock().monotonic)
    known.note(1, UNSTABLE, [(NODES[0], stamp("a"))])
    known.note(2, stamp("own"), [(NODES[0], stamp("a")), (NODES[1], UNSTABLE)])
    assert not known.holds(1, UNSTABLE) and not known.holds(2, stamp("own"))


def test_an_agreement_ends_with_a_change_here_and_by_itself():
    clock = SimClock()
    known = InSyncCache(clock.monotonic)
    known.note(1, stamp("own"), [])
    assert known.holds(1, stamp("own")) and not known.holds(1, stamp("new"))
    clock.advance(LIFE_S)
    assert not known.holds(1, stamp("own"))


def test_agreements_outlive_a_restart(known, tmp_path):
    clock, path = SimClock(), tmp_path / "a"
    known.note(7, stamp("own"), [(NODES[0], stamp("0/7")), (NODES[2], stamp("2/7"))], b"files")
    known.save(path)
    again = InSyncCache(clock.monotonic)
    again.load(path, lambda partition: NODES)
    assert again.holds(7, stamp("own")) and again.contents(7) == b"files"
    clock.advance(LIFE_S)
    assert not again.holds(7, stamp("own"))


def test_nothing_is_kept_about_nodes_that_the_ring_does_not_name_any_more(known, tmp_path):
    known.save(tmp_path / "a")
    for nodes in (NODES[1:], NODES[:2], (*NODES, ReplicaLocation(make_device(3)))):
        again = InSyncCache(SimClock().monotonic)
        again.load(tmp_path / "a", lambda partition, nodes=nodes: nodes)
        assert not again.holds(0, stamp("own"))


@pytest.mark.parametrize(
    "text", ["", "[]", "{", '{"1": 2}', '{"x": [1, "", "", {}]}', '{"1": [1, "zz", "", {"0": "", "1": ""}]}']
)
def test_a_damaged_file_says_nothing(tmp_path, text):
    (tmp_path / "a").write_text(text)
    known = InSyncCache(SimClock().monotonic)
    known.load(tmp_path / "a", lambda partition: NODES)
    assert known.contents(1) is None


def test_many_partitions_take_several_requests():
    known, count = InSyncCache(SimClock().monotonic), PARTITIONS_MAX + 1
    for partition in range(count):
        known.note(partition, stamp("own"), [(NODES[0], stamp("a"))])
    servers = Servers({0: dict.fromkeys(range(count), stamp("a"))})
    assert known.compare(range(count), servers).same == count
    assert servers.asked == [0, 0]


@pytest.mark.parametrize("size", [0, TOKEN_BYTES, TOKEN_BYTES + 3, TOKEN_BYTES + 4 * (PARTITIONS_MAX + 1)])
def test_an_invalid_request_is_refused(size):
    with pytest.raises(BadRequest):
        in_sync_cache.respond(question(b"x" * size), lambda partitions: [])


@pytest.mark.parametrize("text", ["", "xyz", "00" * 15, "é"])
def test_a_stamp_that_is_none_is_none(text):
    assert token_in({"x-backend-objstore-stamp": text}) == UNSTABLE
