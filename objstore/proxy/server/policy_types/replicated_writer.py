"""The ObjectWriter of a replicated policy, which sends the same body to every replica.

backend/consistency/write_quorum.py explains the rules by which the responses to each method count.
"""

from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.object_put import Framing
from objstore.core.wire.staging import STAGED_TITLE, StagedBody
from objstore.http.protocol.framing import LAST_CHUNK
from objstore.http.status import HTTPStatus
from objstore.proxy.server.nodes.order import WriteCandidates
from objstore.proxy.server.policy_types.interface import Planner
from objstore.proxy.server.policy_types.overwrite_check import is_overwritten
from objstore.proxy.server.policy_types.replicated_reader import ReplicatedReader
from objstore.proxy.server.services import RingLocation, Services
from objstore.proxy.server.write.batched_write import BatchablePlan, BatchedWrite
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.staged_upload import StagedObject, StagedUpload, staging_plan
from objstore.proxy.server.write.update_targets import Headers, RequestPlan
from objstore.proxy.server.write.upload import StreamedUpload, new_boundary


class ReplicatedWriter:
    """Changes one object of a replicated policy. See ObjectWriter for the methods' arguments."""

    __slots__ = ("_services", "_place", "_use_replication")

    def __init__(self, services: Services, place: RingLocation, use_replication: bool) -> None:
        self._services = services
        self._place = place
        self._use_replication = use_replication

    def put(
        self, planner: Planner, headers: Headers, body: bytes | StagedObject, etag: str, order: WriteOrder
    ) -> ReplicatedWrite:
        stored: bytes | StagedBody
        if isinstance(body, StagedObject):
            stored, candidates = body.bodies[0], body.candidates()
            plan = planner([*headers, ("Etag", etag), (STAGED_TITLE, stored.value), ("Content-Length", "0")], b"")
        else:
            stored, candidates = body, self._place.writing(is_strong=order is WriteOrder.PROMISED)
            framing = ("Content-Length", str(len(body))) if body else ("Transfer-Encoding", "chunked")
            # The ETag makes every server verify the body before storing it.
            plan = planner([*headers, ("Etag", etag), framing], body or LAST_CHUNK)
        write = self._run(candidates, plan, order, {"counts_newer_as_stored": True}, stored)
        if not write.quorum.has_success and write.status == HTTPStatus.CONFLICT and self._place.settings.is_strong:
            # A later POST or a promise also causes a 409, and replaces no body, so a read must confirm the overwrite.
            reader = ReplicatedReader(self._services, self._place, self._use_replication)
            write.is_overwritten = lambda: is_overwritten(reader, self._place.path, headers)
        return write

    def stage(self, headers: Headers, length: int | None, *, is_strong: bool) -> StagedUpload:
        place, framing = self._place, Framing(new_boundary(), length)
        plan = staging_plan(place.path, headers, framing)
        rules = {"is_strong": is_strong or place.settings.is_strong}
        upload = StreamedUpload(self._services.new_write(place, plan, self._use_replication, rules), framing.boundary)
        upload.open(place.writing(is_strong=is_strong))
        return StagedUpload(upload)

    def post(self, plan: RequestPlan, order: WriteOrder) -> ReplicatedWrite:
        candidates = self._place.writing(is_strong=order is WriteOrder.PROMISED)
        rules = {"ignores_404_after_success": True, "counts_newer_as_stored": True}
        return self._run(candidates, plan, order, rules, None)

    def delete(self, plan: RequestPlan, order: WriteOrder = WriteOrder.BY_DATE) -> ReplicatedWrite:
        """Writes a tombstone. A 404 counts as deleted, and write-affinity handoffs get the request too."""
        place = self._place
        candidates = place.order.deleting(place.ring, place.partition)
        rules = {"counts_404_as_deleted": True, "counts_newer_as_stored": True}
        return self._run(candidates, plan, order, rules, None)

    def _run(
        self,
        candidates: WriteCandidates,
        plan: RequestPlan,
        order: WriteOrder,
        rules: dict[str, bool],
        body: bytes | StagedBody | None,
    ) -> ReplicatedWrite:
        """Sends a PUT, or a POST or DELETE if `body` is None. It travels in batches if its plan allows that."""
        services, place, use_replication = self._services, self._place, self._use_replication
        if not isinstance(plan, BatchablePlan):
            return services.run_write(candidates, place, plan, use_replication, order, **rules)
        write = services.ordered_write(place, plan, use_replication, order, rules)
        BatchedWrite(services, place, plan, use_replication).run(write, candidates, order, body)
        return write
