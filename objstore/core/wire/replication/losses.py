"""The query of a drive's losses. Pure. See doc/formats/damage.md.

An object server also reports its damage markers (storage/losses.py). An account or a container server reports none.

    > REPLICATE /device/partition                            the first of the partitions
    > Content-Type: application/x-objstore-losses
    > X-Objstore-Part-Power: 10
    > a LossQuery as JSON

    < 200, the same Content-Type
    < a LossReport as JSON
"""

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from objstore.core.errors import BadRequest

CONTENT_TYPE = "application/x-objstore-losses"
ITEMS_MAX = 1000
"""The most partitions and hashes in a query, and the most objects in a report."""
QUERY_BYTES_MAX = 64 * ITEMS_MAX

_HASH = re.compile(r"[0-9a-f]{32}")
_NAME = re.compile(r"[0-9a-z._#+-]{1,80}")
_MALFORMED = (ValueError, TypeError, AttributeError, OverflowError, RecursionError)


class LossQuery(NamedTuple):
    """hashes: The objects to describe. Without any, the marked objects of the partitions are described, from the first
    hash above `after`.
    """

    power: int
    partitions: Sequence[int]
    hashes: Sequence[str] = ()
    after: str = ""

    def encode(self) -> bytes:
        return json.dumps(self, separators=(",", ":")).encode()

    @classmethod
    def decode(cls, body: bytes) -> LossQuery:
        """Raises BadRequest."""
        try:
            power, partitions, hashes, after = json.loads(body)
            query = cls(int(power), [*map(int, partitions)], _matching(_HASH, hashes), str(after))
        except _MALFORMED:
            raise BadRequest(f"The body of {CONTENT_TYPE} is not a query.") from None
        if not 0 <= query.power <= 32 or max(len(query.partitions), len(query.hashes)) > ITEMS_MAX:
            raise BadRequest(f"Expected a partition power, and at most {ITEMS_MAX} partitions and hashes.")
        return query


class ObjectNames(NamedTuple):
    """The live names of an object on a drive, and those of its markers."""

    stored: Sequence[str] = ()
    marked: Sequence[str] = ()


class LossReport(NamedTuple):
    """stale: Those of the query's partitions for which the drive is not in sync.
    is_complete: No further marked object follows those in `objects`.
    blank: Those of the stale partitions that it has lost, or whose drive it has replaced.
    added: Those that the ring has newly assigned to it (replication/losses/inheritance.py).
    """

    stale: Sequence[int] = ()
    objects: Mapping[str, ObjectNames] = {}
    is_complete: bool = True
    blank: Sequence[int] = ()
    added: Sequence[int] = ()

    def encode(self) -> bytes:
        return json.dumps(self, separators=(",", ":")).encode()

    @classmethod
    def decode(cls, body: bytes) -> LossReport:
        """Raises ValueError."""
        try:
            stale, objects, is_complete, blank, added = json.loads(body)
            named = {
                each: ObjectNames(*(_matching(_NAME, names) for names in objects[each]))
                for each in _matching(_HASH, objects)
            }
            is_complete = bool(is_complete) or not named
            return cls([*map(int, stale)], named, is_complete, [*map(int, blank)], [*map(int, added)])
        except _MALFORMED as error:
            raise ValueError(f"not a report of losses: {error}") from None


def _matching(pattern: re.Pattern[str], texts: Any) -> list[str]:
    """The texts become parts of paths. Raises ValueError."""
    if not all(pattern.fullmatch(each) and each.strip(".") for each in texts):
        raise ValueError("a hash or a name is malformed")
    return list(texts)
