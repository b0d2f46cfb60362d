"""The handler of SPREAD on an erasure-coded policy: the read repair that gives other members their own fragments.

With X-Backend-Data-Timestamp, it pushes that version in the state that it has here. Without, it pushes the tombstone or
the committed version, with its last POST.
"""

from collections.abc import Collection
from dataclasses import dataclass
from functools import partial

from objstore.backend.peers.fragment_calls import FragmentCalls
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.core.wire.replication.ssync import Purpose
from objstore.object.consistency.aborted_writes import AbortedWrites
from objstore.object.context import ObjectContext
from objstore.replication.fragments.local import holding_of
from objstore.replication.fragments.plan import index_of
from objstore.replication.fragments.push import Delivery, FragmentPush
from objstore.replication.objects.drive_source import DriveSource
from objstore.replication.objects.ssync_sender import SsyncPartition, SsyncSender
from objstore.storage.address import ObjectAddress


@dataclass(frozen=True, slots=True)
class FragmentSpread:
    context: ObjectContext
    sender: SsyncSender
    calls: FragmentCalls
    aborted: AbortedWrites

    def push(
        self, scheme: ErasureScheme, address: ObjectAddress, targets: Collection[int], version: Timestamp
    ) -> list[int]:
        """Returns the IDs of the targets that now have the version or something newer. `version` may be ZERO."""
        context = self.context
        holding = holding_of(context.threads.read_short(address.device, context.engine(address).live, address))
        versions = holding.versions
        timestamp = max(version, versions.times.data)
        fragments = [each for each in versions.fragments if each.timestamp == timestamp]
        if not fragments and versions.deleted != timestamp:
            return []
        members = context.placement.members(address.policy_index, address.hash_hex)
        subject = SsyncPartition(address.policy_index, address.partition)
        drive = DriveSource(context.engine(address), context.secrets, context.threads, address.device, subject)
        # The targets may be the only members that are known to lack the version, so they are asked last.
        sources = sorted(members, key=lambda each: each.id in targets)
        repaired = []
        for node in (each for each in members if each.id in targets):
            fragment = min(fragments, key=lambda each: each.index != index_of(node), default=None)
            guard = partial(self.aborted.giving, address=address, device=node.id)
            push = FragmentPush(scheme, self.sender, self.calls, drive, node, guard)
            outcome = push.deliver([Delivery(address.hash_hex, holding, fragment, sources)], Purpose(is_urgent=True))
            if outcome.failure is None and (outcome.present or outcome.sent):
                repaired.append(node.id)
            else:
                context.logger.warning(
                    "name=%r repair push failed: %s", address.name, outcome.failure or outcome.problems
                )
        return repaired
