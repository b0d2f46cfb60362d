"""The part of a backfill that concerns lost writes. Without it, the filled drive would deny that they were made.

The drive adopts the markers of the other members, before and after it gets their objects: a write may be lost, or be
restored, in between. Losses without a name are the subject of inheritance.py.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.consistency.quorum import vouching_count
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.core.errors import DomainError
from objstore.core.part_power import partition_at
from objstore.core.policy import ErasureScheme
from objstore.core.wire.replication.losses import LossQuery, LossReport
from objstore.replication.backfill import StalePartitions, Verify, by_node
from objstore.replication.fragments.plan import index_of
from objstore.replication.losses.local import LocalLosses
from objstore.runtime.disk.device_threads import DeviceThreads

_log = logging.getLogger("objstore.replication")


@dataclass(frozen=True, slots=True)
class LossCarrier:
    """The step for one policy. local: Returns the losses of a drive, given its name and a partition power."""

    local: Callable[[str, int], LocalLosses]
    calls: ReplicateCalls
    threads: DeviceThreads
    scheme: ErasureScheme | None = None

    def __call__(self, lacking: StalePartitions, partitions: Sequence[int], verify: Verify) -> set[int]:
        """Returns the partitions that verify() confirms, and whose losses are all marked. Raises OSError."""
        device = lacking.ring.devices[lacking.own]
        assert device is not None
        try:
            local = self.local(device.device, lacking.ring.part_power)
            before = self._adopt(local, lacking, partitions)
            confirmed = sorted(verify(lacking, partitions))
            after = self._adopt(local, lacking, confirmed)
        except DomainError as error:
            raise OSError(str(error)) from None
        reports = {number: report for number, report in after.items() if number in before}
        return {each for each in confirmed if self._has_heard_enough(lacking, each, reports)}

    def _adopt(self, local: LocalLosses, lacking: StalePartitions, partitions: Sequence[int]) -> dict[int, LossReport]:
        """Returns the last report of each member that has responded, by drive ID."""
        reports = {}
        for node, shared in by_node(lacking, partitions):
            query, report = LossQuery(local.power, shared), LossReport(is_complete=False)
            while not report.is_complete:
                response = self.calls.losses(node, local.policy_index, query)
                if isinstance(response, NodeFailure):
                    _log.warning("backfill failed: %s", response.reason)
                    break
                report, last = response, max(response.objects, default="")
                if last > query.after:
                    objects = [(each, names, _own_index(lacking, each)) for each, names in report.objects.items()]
                    self.threads.run(local.device, local.adopt, objects)
                elif not report.is_complete:
                    break
                query = query._replace(after=last)
            else:
                reports[node.id] = report
        return reports

    def _has_heard_enough(self, lacking: StalePartitions, partition: int, reports: Mapping[int, LossReport]) -> bool:
        members = lacking.ring.members(partition)
        slots, others = replica_slots_of(members), [each for each in members if each.id != lacking.own]
        heard = [each for each in others if each.id in reports]
        in_sync = slots.touched(each.index or 0 for each in heard if partition not in reports[each.id].stale)
        is_vouched = self.scheme is not None and len(in_sync) >= vouching_count(slots.count, self.scheme)
        return is_vouched or len(heard) == len(others)


def _own_index(lacking: StalePartitions, hash_hex: str) -> int:
    members = lacking.ring.members(partition_at(hash_hex, lacking.ring.part_power))
    return next((index_of(each) for each in members if each.id == lacking.own), 0)
