"""A damage marker means a loss only if no drive has its write or something that supersedes it."""

import pytest

from objstore.admin.check.copies import ObjectCopies
from objstore.admin.check.drives import RingDrive
from objstore.admin.check.lost_writes import lost_writes
from objstore.core.policy import Policy
from objstore.core.wire.check import DriveHolding


def name(short):
    """Expands `2.data` to the name of a write at the second 2."""
    return short if short.isalpha() else f"170000000{short[0]}.00000{short[1:]}"


@pytest.mark.parametrize(
    ("marked", "stored", "is_listed", "is_lost"),
    [
        ("2.data", "", False, True),
        ("2.data", "1.data", True, True),
        ("2.data", "1.ts", True, True),
        ("2#1.data 2.durable", "1.data", True, True),
        ("2.data", "2.data", True, False),
        ("2.data 3.meta", "4.data", True, False),
        ("2.data", "2.ts", False, False),
        ("2.meta", "1.data", True, True),
        ("2.meta", "1.data 3.meta", True, False),
        ("2.meta", "1.ts", False, False),
        ("2.ts", "1.data", False, True),
        ("2.ts", "3.data", True, False),
        ("2.ts", "", False, False),
        ("2.ts", "", True, True),
        ("unreadable", "1.data", True, False),
        ("unknown", "1.data", True, True),
    ],
)
def test_a_marker_is_compared_with_what_the_drives_have(marked, stored, is_listed, is_lost):
    holding = DriveHolding("a" * 32, " ".join(map(name, stored.split())), 0, 0, 0, 0)
    state = (
        ObjectCopies.of(Policy(0, "gold"), holding.hash_hex, {RingDrive("object", 0, "d"): holding}) if stored else None
    )
    assert bool(lost_writes(map(name, marked.split()), state, is_listed=is_listed)) == is_lost
