"""Which replicas a change of rings moves, how ring files list them, and what servers report meanwhile."""

import os
from array import array

import pytest

from objstore.core.part_power import HASH_BITS
from objstore.ring.formats.ring_file import load, save
from objstore.ring.model import InvalidRing, Move, Ring, RingHeader
from objstore.ring.moves import KEY, moves_between, moves_of
from objstore.ring.reload import CHECK_INTERVAL_S, GRACE_INTERVALS, ReloadingRing
from tests.support.clock import SimClock
from tests.support.rings import make_device

A, B, C, D, E = range(5)


def ring_of(primaries, removed=None, move=None):
    """A ring of one partition."""
    devices = [None if number == removed else make_device(number) for number in range(5)]
    return Ring(RingHeader(HASH_BITS), [array("H", [each]) for each in primaries], devices, move and {0: move})


@pytest.mark.parametrize(
    ("before", "unfinished", "after", "removed", "expected"),
    [
        pytest.param((A, B, C), None, (A, B, C), None, None, id="nothing moves"),
        pytest.param((A, B, C), None, (C, A, B), None, None, id="only the order changes"),
        pytest.param((A, B, C), None, (A, B, D), None, Move(C, D), id="one replica moves"),
        pytest.param((A, B, C), None, (A, B, D), C, None, id="a lost drive is no source"),
        pytest.param((A, B, C), None, (E, B, D), A, Move(C, D), id="one is lost and another moves"),
        pytest.param((A, B, C), None, (A, B, C, D), None, None, id="a replica is added"),
        pytest.param((A, B, D), Move(C, D), (A, B, D), None, Move(C, D), id="an unfinished move is kept"),
        pytest.param((A, B, D), Move(C, D), (E, B, D), A, Move(C, D), id="another member is lost"),
        pytest.param((A, B, D), Move(C, D), (A, B, E), D, Move(C, E), id="the destination is lost"),
        pytest.param((A, B, D), Move(C, D), (A, B, D), C, None, id="the source is lost"),
        pytest.param((A, B, D), Move(C, D), (A, B, C), None, Move(D, C), id="the move is reversed"),
        pytest.param((A, B, D), Move(C, D), (C, B, D), A, None, id="the source replaces a lost member"),
    ],
)
def test_the_moves_between_two_rings(before, unfinished, after, removed, expected):
    found = moves_between(ring_of(before), ring_of(after, removed), {0: unfinished} if unfinished else {})
    assert found.get(0) == expected


@pytest.mark.parametrize("format_version", [1, 2])
def test_a_ring_file_keeps_its_moves_beside_an_ordinary_table(tmp_path, format_version):
    save(ring_of((A, D, B), move=Move(C, D)), tmp_path / "object.ring.gz", format_version)
    ring = load(tmp_path / "object.ring.gz")
    assert (ring.replica_count, [node.id for node in ring.primaries(0)]) == (3, [A, D, B])
    assert [(node.id, node.index, node.shares) for node in ring.members(0)][3:] == [(C, 3, 1)]


@pytest.mark.parametrize(
    "entries",
    [
        {},
        [[]],
        [{"from": C, "to": D}],
        [{"from": 99, "to": D, "partitions": [0]}],
        [{"from": E, "to": D, "partitions": [0]}],
        [{"from": "2", "to": D, "partitions": [0]}],
        [{"from": A, "to": D, "partitions": [0]}],
        [{"from": C, "to": C, "partitions": [0]}],
        *([{"from": C, "to": D, "partitions": partitions}] for partitions in ([1], [-1], ["0"], [[]], [0, 0])),
    ],
    ids=str,
)
def test_moves_that_contradict_the_table_are_refused(entries):
    ring = ring_of((A, B, D), removed=E)
    with pytest.raises(InvalidRing, match=KEY):
        moves_of({KEY: entries}, ring.rows, ring.devices)


def test_a_server_names_the_source_and_confirms_no_backfill_until_the_grace_period_ends(tmp_path):
    path = tmp_path / "object.ring.gz"
    save(ring_of((A, B, D), move=Move(C, D)), path)
    clock = SimClock(os.stat(path).st_ctime + GRACE_INTERVALS * CHECK_INTERVAL_S - 1)
    ring = ReloadingRing(path, clock=clock)
    assert (ring.named_primaries(bytes(16)), ring.established_primary(0, D)) == (([A, B, D, C], 3), None)
    clock.advance(2)
    assert (ring.named_primaries(bytes(16)), ring.established_primary(0, D).id) == (([A, B, D], 3), D)


def test_a_server_requires_an_added_replica_of_proxies_before_it_confirms_its_backfill(tmp_path):
    path = tmp_path / "object.ring.gz"
    save(ring_of((A,)), path)
    clock = SimClock(os.stat(path).st_ctime)
    ring = ReloadingRing(path, clock=clock)
    assert ring.named_primaries(bytes(16)) == ([A], 1)
    save(ring_of((A, B)), path)
    seen = []
    for seconds in CHECK_INTERVAL_S + 1, CHECK_INTERVAL_S + 1, CHECK_INTERVAL_S:
        clock.advance(seconds)
        seen.append((ring.named_primaries(bytes(16)), ring.established_primary(0, B) is not None))
    assert seen == [(([A, B], 1), False), (([A, B], 2), False), (([A, B], 2), True)]
