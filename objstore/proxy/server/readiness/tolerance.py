"""The number of further drives that each policy can lose, given the drives that respond to a survey."""

from collections.abc import Mapping

from objstore.backend.consistency.fault_tolerance import (
    FailureCounts,
    database_tolerance,
    fewest_available,
    object_tolerance,
    slots_per_disk,
    weakest,
)
from objstore.core.disks import DriveDisks
from objstore.core.policy import Policies, Policy
from objstore.core.wire.probe import Staleness, disks_of
from objstore.proxy.server.readiness.survey import RingSurvey
from objstore.ring.model import Ring


class SurveyedTolerance:
    """Evaluates surveys whose rings have their file names. A ring is scanned again only if its drives have changed."""

    def __init__(self, policies: Policies) -> None:
        self._policies = policies
        self._scans: dict[str, tuple[Ring, dict[frozenset[int], int]]] = {}
        self._disk_scans: dict[str, tuple[tuple[Ring, dict[int, DriveDisks], frozenset[int]], int]] = {}

    def by_policy(self, rings: Mapping[str, RingSurvey]) -> dict[str, FailureCounts]:
        """Returns the tolerance of each policy by its name. A full drive counts as failed only for writes."""
        databases = [self._of(name, rings[name], None) for name in ("account", "container")]
        return {
            policy.name: weakest([self._of(policy.ring_name, rings[policy.ring_name], policy), *databases])
            for policy in self._policies
        }

    def _of(self, name: str, found: RingSurvey, policy: Policy | None) -> FailureCounts:
        ring, known = self._scans.get(name, (None, {}))
        drives = frozenset(device.id for device in found.drives)
        empty = found.stale(Staleness.REPLACED)
        failed = frozenset[int](), (drives - found.readable) | empty, (drives - found.writable) | empty
        counts = {
            each: known[each] if ring is found.ring and each in known else fewest_available(found.ring, each)
            for each in set(failed)
        }
        self._scans[name] = found.ring, counts
        slots, readable, writable = (counts[each] for each in failed)
        if policy is None:
            has_erasure_coding = self._policies.has_erasure_coding
            healthy = database_tolerance(slots, has_erasure_coding=has_erasure_coding, is_strong=found.is_strong)
        else:
            healthy = object_tolerance(slots, policy.erasure, is_strong=found.is_strong)
        left = healthy.after(slots - readable)._replace(writes=healthy.writes - (slots - writable))
        return left.in_disks(self._slots_per_disk(name, found, failed[1]))

    def _slots_per_disk(self, name: str, found: RingSurvey, failed: frozenset[int]) -> int:
        disks = {id: each for id, headers in found.responses.items() if (each := disks_of(headers))}
        inputs, known = (found.ring, disks, failed), self._disk_scans.get(name)
        if known is None or known[0] != inputs:
            known = self._disk_scans[name] = inputs, slots_per_disk(*inputs)
        return known[1]
