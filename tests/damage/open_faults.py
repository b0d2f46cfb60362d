"""The violations that objstore still has. A cure removes its rows, and the campaign fails on any other violation."""

from __future__ import annotations

import re
from typing import NamedTuple

from tests.damage.violations import Broken, Outcome


class OpenFault(NamedTuple):
    """is_tolerated: Whether it concerns damage that must be invisible, or damage beyond that.
    damage: A regular expression that is searched in `harm in kind of file: structure`.
    described: A text that the description of the damage must contain.
    """

    cause: str
    is_tolerated: bool
    damage: str
    broken: set[Broken]
    described: str = ""


OPEN_FAULTS = (
    # Beyond tolerance
    OpenFault(
        "A root keeps the last counts of a shard that has lost its rows.",
        False, " in container database:", {Broken.WRONG_LISTING}, "of '.shards_",
    ),
    OpenFault(
        "A pending file that is too short looks like one whose last append was never acknowledged.",
        False, "(truncation|missing file|older copy) in pending file:", {Broken.WRONG_LISTING, Broken.STATUS_OK},
    ),
    OpenFault(
        "A drive cannot tell that the file of a large object or of its POST has vanished.",
        False, "(missing file|older copy) in (object|metadata) file:",
        {Broken.FALSE_404, Broken.OLD_DATA, Broken.WRONG_DATA, Broken.CHECK_OK, Broken.STATUS_OK, Broken.NOT_RECOVERED},
    ),
)  # fmt: skip


def is_open(outcome: Outcome, broken: Broken) -> bool:
    damage = f"{outcome.harm} in {outcome.structure}"
    own = (each for each in OPEN_FAULTS if each.is_tolerated == outcome.is_tolerated and broken in each.broken)
    return any(re.search(each.damage, damage) and each.described in outcome.description for each in own)
