"""The rule by which a set of usable drives makes a ring ready."""

import pytest

from objstore.proxy.server.readiness.coverage import is_covered
from objstore.ring.model import Move
from tests.support.rings import make_ring


@pytest.mark.parametrize(
    ("drives", "replicas", "lost", "is_strong", "is_write", "expected"),
    [
        (4, 3, (), True, True, True),
        (4, 3, (0,), True, True, True),
        (4, 3, (0, 1), True, True, False),
        (4, 3, (0, 1), True, False, False),
        (8, 3, (0, 4), True, True, True),  # No partition is on both drives.
        (8, 3, (0, 2), True, True, False),
        (4, 4, (0, 1), True, True, False),  # Half is not a majority.
        (1, 1, (0,), True, True, False),
        (4, 3, (0, 1), False, True, True),  # A handoff completes the quorum.
        (4, 3, (0, 1, 2), False, True, False),
        (4, 3, (0, 1), False, False, True),
        (8, 3, (0, 1, 2), False, False, False),
    ],
)
def test_every_partition_needs_a_quorum(drives, replicas, lost, is_strong, is_write, expected):
    usable = set(range(drives)) - set(lost)
    assert is_covered(make_ring(drives, replicas), usable, is_strong=is_strong, is_write=is_write) is expected


def test_the_source_of_a_moving_replica_is_part_of_the_quorum():
    ring, usable = make_ring(8), set(range(8)) - {0, 4}
    moving = ring.with_moves({0: Move(source=4, destination=2)})
    assert is_covered(ring, usable, is_strong=True, is_write=True)
    assert not is_covered(moving, usable, is_strong=True, is_write=True)
