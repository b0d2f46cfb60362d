"""The handler of backfill requests, in which a stale replica requests all data of some partitions
(core/wire/consistency/backfill.py)."""

from collections.abc import Sequence
from functools import partial

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.core.errors import DomainError
from objstore.core.wire.consistency import backfill
from objstore.core.wire.part_power import stated_power
from objstore.core.wire.replication import summaries
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.context import ObjectContext
from objstore.replication.objects.bulk_push import BulkPush
from objstore.replication.objects.drive_source import DriveSource
from objstore.replication.objects.packed_digests import compare, summarise_packed
from objstore.replication.objects.plan import SMALL_BYTES, SMALL_OBJECTS, differing
from objstore.replication.objects.ssync_sender import SsyncPartition, SsyncSender
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.storage.packing import PackedObjects


class BackfillHandler:
    """The handler of backfill requests.

    It pushes packed objects in bulk, with the files of partitions that have few. Of other partitions it pushes only
    small differences, and leaves large ones to the replicator.
    """

    def __init__(
        self,
        context: ObjectContext,
        calls: ReplicateCalls,
        sender: SsyncSender,
    ) -> None:
        self._context = context
        self._calls = calls
        self._sender = sender

    def __call__(self, request: Request) -> Response:
        """Handles a request. Raises BadRequest, UnknownPolicy or DeviceUnavailable."""
        device = request.backend_path(2, 2).device
        policy_index = self._context.policy_index(request)
        target, partitions = backfill.parse_request(request.header, request.body.read(backfill.BYTES_MAX + 1))
        until_s = green.monotonic() + backfill.TIME_BUDGET_S
        check = partial(self._context.threads.check, device)
        established, power = self._context.placement.established_primary, stated_power(request.header)
        nodes = {each: established(policy_index, each, target, power) for each in partitions}
        node = next(filter(None, nodes.values()), None)
        waiting = [each for each in partitions if nodes[each] is not None]
        done: list[int] = []
        for first in range(0, len(waiting), summaries.PACKED_PARTITIONS_MAX):
            assert node is not None
            some = waiting[first : first + summaries.PACKED_PARTITIONS_MAX]
            done += unless_stalled(partial(self._push_group, node, device, policy_index, some, until_s), check)
            if green.monotonic() > until_s:
                break
        return Response(HTTPStatus.OK, {"content-type": backfill.CONTENT_TYPE}, backfill.encode(done))

    def _push_group(
        self, node: ReplicaLocation, device: str, policy_index: int, partitions: Sequence[int], until_s: float
    ) -> list[int]:
        """Returns the partitions for which the replica now has everything that this drive has."""
        try:
            done = self._push_packed(node, device, policy_index, partitions, until_s)
        except (DomainError, OSError) as error:
            self._context.logger.warning("device=%s: backfill failed: %s", device, error)
            return []
        for partition in (each for each in partitions if each not in done):
            if done and green.monotonic() > until_s:
                break
            if self._push_partition(node, device, SsyncPartition(policy_index, str(partition))):
                done.add(partition)
            elif green.monotonic() > until_s:
                break
        return [each for each in partitions if each in done]

    def _push_packed(
        self, node: ReplicaLocation, device: str, policy_index: int, partitions: Sequence[int], until_s: float
    ) -> set[int]:
        """Returns the partitions whose digests match, and those that a bulk push has completed."""
        context, engine = self._context, self._context.engines[policy_index]
        packed = engine.packed(device, policy_index)
        own = partial(summarise_packed, engine, context.clock, device, policy_index)
        found = compare(
            lambda some: context.threads.read(device, own, some),
            dict.fromkeys(partitions, (node,)),
            lambda peer, some: self._calls.packed_summaries(peer, policy_index, some),
        )
        if not (lacking := found.differing(node)):
            return set(found.matching)
        bulk = self._bulk(node, device, SsyncPartition(policy_index, str(lacking[0])), packed)
        return set(found.matching) | bulk.partitions(lacking, lambda: green.monotonic() > until_s).complete

    def _push_partition(self, node: ReplicaLocation, device: str, subject: SsyncPartition) -> bool:
        """Pushes a partition to a replica, and returns whether that replica now has everything that this drive has."""
        context, threads = self._context, self._context.threads
        engine = context.engines[subject.policy_index]
        partition = engine.partition(device, subject.policy_index, subject.partition)
        hashes = partial(engine.hashes, device, subject.policy_index, subject.partition, relist=True)
        try:
            local = threads.read(device, hashes)
            if not local:
                return True
            remote = self._calls.suffix_hashes(node, subject.policy_index, subject.partition)
            if isinstance(remote, NodeFailure):
                return False
            wanting = differing(local, remote.by_suffix)
            replicas = [each for suffix in wanting for each in threads.read(device, partition.inventory, suffix)]
            if len(replicas) > SMALL_OBJECTS or threads.read(device, partition.body_bytes, replicas) > SMALL_BYTES:
                return False
            if not replicas:
                return True
            return self._sender.synchronise(node, subject, replicas, self._source(device, subject)).failure is None
        except (DomainError, OSError) as error:
            context.logger.warning("device=%s partition=%s: backfill failed: %s", device, subject.partition, error)
            return False

    def _bulk(self, node: ReplicaLocation, device: str, subject: SsyncPartition, packed: PackedObjects) -> BulkPush:
        return BulkPush(self._sender, node, self._source(device, subject), packed, self._context.clock, green.sleep)

    def _source(self, device: str, subject: SsyncPartition) -> DriveSource:
        context = self._context
        return DriveSource(context.engines[subject.policy_index], context.secrets, context.threads, device, subject)
