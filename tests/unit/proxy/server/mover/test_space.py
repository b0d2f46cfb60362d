"""The space that a move needs."""

from array import array

import pytest

from objstore.core.part_power import HASH_BITS
from objstore.core.policy import ErasureScheme, Policy
from objstore.core.wire.probe import DriveSpace
from objstore.proxy.server.mover.space import PolicyDrives, estimate_space
from objstore.ring.model import Ring, RingHeader
from tests.support.rings import make_device

COPIES, FRAGMENTS = (Policy(0, "copies"), 3), (Policy(1, "fragments", erasure=ErasureScheme(2, 2)), 4)


def placement(kind, free_bytes, file_systems):
    """Returns a policy on four drives of one machine."""
    policy, slots = kind
    rows = [array("H", [(partition + slot) % 4 for partition in range(4)]) for slot in range(slots)]
    ring = Ring(RingHeader(HASH_BITS - 2), rows, [make_device(number, ip="127.0.0.1") for number in range(4)])
    return PolicyDrives(
        policy, ring, {number: DriveSpace(free_bytes, name) for number, name in enumerate(file_systems)}
    )


@pytest.mark.parametrize(
    ("source", "target", "old_drives", "new_drives", "free", "expected"),
    [
        pytest.param(COPIES, FRAGMENTS, "abcd", "abcd", 50, (2000, 3000, 200, 200, 0), id="shrinks in place"),
        pytest.param(COPIES, FRAGMENTS, "abcd", "abcd", 49, (2000, 3000, 200, 196, 4), id="lacks the margin"),
        pytest.param(FRAGMENTS, COPIES, "abcd", "abcd", 325, (3000, 2000, 1300, 1300, 0), id="grows in place"),
        pytest.param(COPIES, FRAGMENTS, "abcd", "efgh", 500, (2000, 3000, 2200, 2000, 4), id="other drives"),
        pytest.param(FRAGMENTS, COPIES, "aaaa", "aaaa", 1000, (3000, 2000, 1300, 1000, 1), id="one file system"),
    ],
)
def test_a_file_system_needs_space_for_its_growth_and_a_margin(source, target, old_drives, new_drives, free, expected):
    found = estimate_space(1000, placement(source, free, old_drives), placement(target, free, new_drives))
    assert (*found[:4], len(found.shortages)) == expected
