"""Replication peers that misbehave, disconnect or have the wrong identity must not harm local data."""

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers.failure import NodeFailure
from objstore.core.http.headers import environ_key
from objstore.core.wire.replication import records
from objstore.core.wire.replication.replicate_objects import encode
from tests.support.clock import SimClock
from tests.support.replication import make_replicator, run_pass

NAME = "/AUTH_r/c/o"


def answering(replicate=None, ssync=None):
    """An application: bytes for REPLICATE, lines for SSYNC (after all that can be read up to the end of the offers)."""

    def app(environ, start_response):
        if environ["REQUEST_METHOD"] == "REPLICATE":
            body = b"{}" if replicate is None else replicate
            start_response("200 OK", [("Content-Length", str(len(body)))])
            return [body]
        start_response("200 OK", [])
        return conversation(environ["wsgi.input"], environ_key(records.HEADER) in environ)

    def conversation(body, has_records):
        yield b"\r\n" + b":READY:\r\n" * has_records
        line = body.readline()
        offered = []
        while line and line != b":MISSING_CHECK: END\r\n":
            offered.append(line)
            line = body.readline()
        yield ssync(offered) if callable(ssync) else ssync

    return app


HASHES = {
    "deeply nested": b"[" * 200_000,
    "no JSON": b"<html>hello</html>",
    "a list": encode(["abc"]),
    "none": encode(None),
    "cut short": encode({"abc": "0" * 32})[:-5],
    "a path as suffix": encode({"../": "0" * 32}),
    "a number as suffix": encode({1: "0" * 32}),
    "a short digest": encode({"abc": "0"}),
    "a mapping as digest": encode({"abc": {0: "0" * 32}}),
    "oversized": encode({"abc": "0" * 32, "pad": "x" * (2 << 20)}),
}


@pytest.mark.sampled
@pytest.mark.parametrize("answer", HASHES.values(), ids=HASHES)
def test_invalid_suffix_hashes_are_refused_and_other_peers_still_repaired(nodes, copies, answer):
    first, liar, honest = copies.primaries(NAME)
    copies.put(first, NAME)
    nodes.replace(liar, "object", answering(replicate=answer))
    counts = run_pass(make_replicator(nodes, first))
    assert counts["failures"] == 1
    assert copies.read(first, NAME) is not None and copies.read(honest, NAME) is not None


def wants(*lines):
    return b"".join(line + b"\r\n" for line in (b":MISSING_CHECK: START", *lines, b":MISSING_CHECK: END"))


def wants_twice(offered):
    line = offered[-1].split()[0] + b" dm"
    return wants(line, line)


CONVERSATIONS = {
    "wants what was not offered": wants(b"0" * 32 + b" dm"),
    "wants it twice": wants_twice,
    "wants a path": wants(b"../../../etc/passwd dm"),
    "an empty line": wants(b""),
    "another beginning": b"hello\r\n",
    "a line without end": b"x" * 200_000,
    "an error": b":ERROR: 500 'no'\n",
    "goes away": b"",
    "goes away in the middle": b":MISSING_CHECK: START\r\n",
    "says that nothing is wanted, then goes away": wants(),
}


@pytest.mark.parametrize("answer", CONVERSATIONS.values(), ids=CONVERSATIONS)
def test_a_conversation_that_is_none_fails_and_a_handoff_keeps_its_copy(nodes, copies, answer):
    handoff = copies.handoff(NAME)
    liar, *honest = copies.primaries(NAME)
    copies.put(handoff, NAME)
    nodes.replace(liar, "object", answering(ssync=answer))
    counts = run_pass(make_replicator(nodes, handoff))
    if "nothing is wanted" not in str(answer):
        assert counts["failures"] >= 1
    assert all(copies.read(node, NAME) is not None for node in honest)
    assert copies.read(handoff, NAME) is not None or answer == wants()


def out_of_order(environ, start_response):
    start_response("503 Service Unavailable", [("Content-Length", "0")])
    return [b""]


@pytest.mark.long
@pytest.mark.parametrize("mode", ["primary", "handoff"])
def test_a_node_that_is_away_costs_nobody_a_copy(nodes, copies, mode):
    gone, *others = copies.primaries(NAME)
    start = others[0] if mode == "primary" else copies.handoff(NAME)
    copies.put(start, NAME)
    nodes.replace(gone, "object", out_of_order)
    counts = run_pass(make_replicator(nodes, start))
    assert counts["failures"] >= 1
    assert copies.read(start, NAME) is not None
    assert all(copies.read(node, NAME) is not None for node in others)
    nodes.stop(gone, ("object",))
    nodes.start(gone)
    counts = run_pass(make_replicator(nodes, start))
    assert not counts.get("failures"), counts
    assert copies.read(gone, NAME) is not None
    assert (copies.read(start, NAME) is None) == (mode == "handoff")


def test_a_copy_never_confirms_itself(nodes, copies):
    """A node that does not know its own address mistakes its primary replica for a handoff and queries itself.

    That query must not confirm the object, or the only replica would be removed.
    """
    here, *others = copies.primaries(NAME)
    copies.put(here, NAME)
    stranger = make_replicator(nodes, here, port=nodes.port(copies.handoff(NAME), "object"))
    counts = run_pass(stranger)
    assert counts["handoffs"] == 1 and counts["failures"] == 1
    assert copies.read(here, NAME) is not None


def test_a_node_that_no_ring_names_replicates_nothing(nodes, copies):
    here = copies.primaries(NAME)[0]
    copies.put(here, NAME)
    assert list(make_replicator(nodes, here, port=1).jobs(EVERYTHING)) == []


def test_a_frozen_node_is_waited_for_once_and_asked_again_later(nodes, copies):
    first, frozen, _ = copies.primaries(NAME)
    for number in range(40):
        copies.put(first, f"/AUTH_r/c/{number}")
    replicator = make_replicator(nodes, first, timeout_s=60.0)
    asked = []
    real = replicator.calls

    class Calls:
        def __getattr__(self, name):
            def ask(node, *question):
                if node.id != frozen:
                    return getattr(real, name)(node, *question)
                asked.append(name)
                return NodeFailure("frozen", is_timeout=True)

            return ask

    replicator.calls = replicator.deliverer.calls = Calls()
    replicator.absences.clock = clock = SimClock(1000.0)
    run_pass(replicator)
    assert len(asked) == 1
    clock.advance(31.0)
    run_pass(replicator)
    assert len(asked) == 2
