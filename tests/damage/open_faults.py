"""The violations that objstore still has. A cure removes its rows, and the campaign fails on any other violation."""

from __future__ import annotations

import re
from typing import NamedTuple

from tests.damage.violations import Broken, Outcome


class OpenFault(NamedTuple):
    """is_tolerated: Whether it concerns damage that must be invisible, or damage beyond that.
    damage: A regular expression that is searched in `harm in kind of file: structure`.
    """

    cause: str
    is_tolerated: bool
    damage: str
    broken: set[Broken]


_AS_IF_NEVER_WRITTEN = {Broken.FALSE_404, Broken.FALSE_REFUSAL, Broken.WRONG_LISTING, Broken.WEAKER_PROTECTION}
_AS_BEFORE = {Broken.OLD_DATA, Broken.WRONG_DATA}
_UNREPORTED = {Broken.CHECK_OK, Broken.STATUS_OK}

OPEN_FAULTS = (
    # Beyond tolerance
    OpenFault(
        "An account's database that is lost or in quarantine counts as never created.",
        False, " in account database:", {*_AS_IF_NEVER_WRITTEN - {Broken.FALSE_REFUSAL}, Broken.STATUS_OK},
    ),
    OpenFault(
        "So does a container's, which alone has the bucket's settings. Its rows and settings have no checksums.",
        False, " in container database:", {*_AS_IF_NEVER_WRITTEN, *_AS_BEFORE, Broken.WRONG_SETTING, *_UNREPORTED},
    ),
    OpenFault(
        "Pending rows have no checksums, and an unreadable one is skipped.",
        False, " in pending file:", {Broken.WRONG_LISTING, *_UNREPORTED},
    ),
    OpenFault(
        "An anonymous request gets 404 while the account's servers refuse their drives.",
        False, " in drive label:", {Broken.FALSE_404},
    ),
    # Tolerated damage
    OpenFault(
        "A setting has no checksum, and the greater value or the later timestamp wins.",
        True, "flipped bit in container database: setting",
        {Broken.SPREAD, Broken.WRONG_SETTING, Broken.WEAKER_PROTECTION, *_UNREPORTED},
    ),
    OpenFault(
        "Replicas compare only the names and the timestamps of their rows.",
        True, "flipped bit in container database: table object$", {Broken.NOT_REPAIRED},
    ),
    OpenFault(
        "A replica with an invalid timestamp responds with 500, and is never replaced.",
        True, "flipped bit in container database: stat row", {Broken.NOT_REPAIRED},
    ),
)  # fmt: skip


def is_open(outcome: Outcome, broken: Broken) -> bool:
    damage = f"{outcome.harm} in {outcome.structure}"
    own = (each for each in OPEN_FAULTS if each.is_tolerated == outcome.is_tolerated and broken in each.broken)
    return any(re.search(each.damage, damage) for each in own)
