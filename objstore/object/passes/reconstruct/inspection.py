"""The inspection of a drive's recent writes, which finds what equal digests cannot reveal.

All members of a partition may have the same version prepared, if its proxy has died before the first commit. And the
digests of partitions ignore fragment indexes. A partition is therefore cached as in sync only after its drive
has inspected the objects that have changed since the last inspection that found nothing.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import islice
from typing import NamedTuple

from objstore.replication.fragments.local import LocalFragments
from objstore.runtime.clock import Clock
from objstore.runtime.disk.change_tokens import STABLE_AFTER_S

TIME_SHARE = 0.02
"""The share of the time that inspections may take if all partitions keep changing."""
_SHORTEST_PAUSE_S = 30.0
_HASHES_AT_ONCE = 1000
_TURN_S = 0.5
"""The time after which inspections leave the drive's thread to other work."""


class Irregularities(NamedTuple):
    """The result of an inspection.

    prepared: The hashes of the objects that have a prepared version.
    has_foreign: Whether any fragment belongs on another member.
    """

    prepared: list[str]
    has_foreign: bool


class _CleanInspection(NamedTuple):
    fragment_index: int
    began_ns: int
    due_s: float


@dataclass
class WriteInspector:
    """The inspections of one reconstructor."""

    clock: Clock
    _clean: dict[tuple[str, int, int], _CleanInspection] = field(default_factory=dict)

    def inspect_leading(
        self, local: LocalFragments, partitions: Iterable[tuple[int, int]]
    ) -> list[Irregularities | None]:
        """Works like inspect() for partitions with their indexes. It stops after the one that ends its time. Blocks."""
        found, until_s = [], self.clock.monotonic() + _TURN_S
        for partition, index in partitions:
            found.append(self.inspect(local, partition, index, may_skip=True))
            if self.clock.monotonic() > until_s:
                break
        return found

    def inspect(self, local: LocalFragments, partition: int, index: int, *, may_skip: bool) -> Irregularities | None:
        """Inspects a partition, whose fragments should have this index. Returns None if that is not due. Blocks."""
        key, began_s = (local.device, local.policy_index, partition), self.clock.monotonic()
        last = self._clean.get(key)
        if last is None or last.fragment_index != index:
            last = _CleanInspection(index, 0, began_s)
        if may_skip and began_s < last.due_s:
            return None
        # File times are coarse, so the next inspection overlaps this one.
        began_ns = int((self.clock.now().seconds - STABLE_AFTER_S) * 1e9)
        changed, prepared, has_foreign = local.irregular_since(partition, index, last.began_ns), [], False
        while hashes := list(islice(changed, _HASHES_AT_ONCE)):
            for hash_hex, (versions, _) in local.holdings(partition, hashes).items():
                prepared += [hash_hex] if versions.prepared else []
                has_foreign = has_foreign or any(each.index != index for each in versions.fragments)
        if not prepared and not has_foreign:
            # The first inspection reads everything, and says nothing about the cost of the next.
            pause_s = (self.clock.monotonic() - began_s) * len(self._clean) / TIME_SHARE if last.began_ns else 0.0
            self._clean[key] = _CleanInspection(index, began_ns, began_s + pause_s * (pause_s > _SHORTEST_PAUSE_S))
        return Irregularities(prepared, has_foreign)
