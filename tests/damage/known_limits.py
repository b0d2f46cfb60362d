"""The violations that doc/known-limits.md admits. None concerns tolerated damage."""

import re
from typing import NamedTuple

from tests.damage.violations import Broken, Outcome


class KnownLimit(NamedTuple):
    """damage: A regular expression that is searched in `harm in kind of file: structure`.
    described: A text that the description of the damage must contain.
    request: The beginning of the requests that may be wrong.
    """

    cause: str
    damage: str
    broken: set[Broken]
    described: str = ""
    request: str = ""


KNOWN_LIMITS = (
    KnownLimit(
        "A root shows the last counts of a shard that has lost its rows.",
        " in container database:", {Broken.WRONG_LISTING}, "of '.shards_", "totals ",
    ),
    KnownLimit(
        "An older copy of a root has the earlier counts of its shards until they repeat their reports.",
        "older copy in container database:", {Broken.WRONG_LISTING}, "of 'AUTH_admin/sharded'", "totals ",
    ),
    KnownLimit(
        "An older copy of a row journal looks like one that has had no further rows.",
        "older copy in row journal:", {Broken.WRONG_LISTING, Broken.STATUS_OK},
    ),
    KnownLimit(
        "Only the check can tell that the file of a large object or of its POST has vanished.",
        "(missing file|older copy) in (object|metadata) file:", {Broken.FALSE_404, Broken.OLD_DATA, Broken.WRONG_DATA},
    ),
)  # fmt: skip


def limit_of(outcome: Outcome, broken: Broken) -> KnownLimit | None:
    """Returns the limit that explains all of a run's violations of one class."""
    damage = f"{outcome.harm} in {outcome.structure}"
    texts = [text for each, text in outcome.violations if each is broken]
    for limit in () if outcome.is_tolerated else KNOWN_LIMITS:
        is_its_damage = re.search(limit.damage, damage) and limit.described in outcome.description
        if is_its_damage and broken in limit.broken and all(each.startswith(limit.request) for each in texts):
            return limit
    return None
