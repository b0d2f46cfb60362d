"""The ObjectWriter of an erasure-coded policy, which sends each server its own fragments.

A PUT prepares the fragments, and commits them when a quorum has them (doc/decisions/0042-erasure-coding.md). A POST
or a DELETE is the same on every server, so it is a replicated write.
"""

from functools import partial

from objstore.backend.consistency.quorum import fragment_write_quorum
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.wire.consistency.promise import WriteOrder, plain_headers
from objstore.core.wire.fragments import lists_prepared
from objstore.core.wire.object_put import Framing
from objstore.http.status import HTTPStatus
from objstore.proxy.server.policy_types.erasure_reader import ErasureReader
from objstore.proxy.server.policy_types.interface import Planner
from objstore.proxy.server.policy_types.overwrite_check import is_overwritten
from objstore.proxy.server.policy_types.replicated_writer import ReplicatedWriter
from objstore.proxy.server.services import RingLocation, Services
from objstore.proxy.server.write.fragment_upload import FragmentUpload
from objstore.proxy.server.write.fragment_write import FragmentWrite
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.staged_upload import StagedObject, StagedUpload, staging_plan
from objstore.proxy.server.write.update_targets import Headers, RequestPlan
from objstore.proxy.server.write.upload import new_boundary
from objstore.storage.erasure.layout import Layout


class ErasureWriter:
    """Changes one object of an erasure-coded policy. See ObjectWriter for the methods' arguments."""

    __slots__ = ("_services", "_place", "_use_replication")

    def __init__(self, services: Services, place: RingLocation, use_replication: bool) -> None:
        self._services = services
        self._place = place
        self._use_replication = use_replication

    def put(
        self, planner: Planner, headers: Headers, body: bytes | StagedObject, etag: str, order: WriteOrder
    ) -> ReplicatedWrite:
        is_strong = order is WriteOrder.PROMISED or self._place.settings.is_strong
        new_write = partial(self._new_write, is_strong=is_strong)
        fragments = FragmentWrite(self._services, self._place, self._use_replication, new_write)
        write = fragments.run(planner(headers, b""), order, body, etag)
        write.is_overwritten = lambda: is_overwritten(self._reader(), self._place.path, headers)
        return write

    def stage(self, headers: Headers, length: int | None, *, is_strong: bool) -> StagedUpload:
        place = self._place
        framing = Framing(new_boundary(), None if length is None else Layout(place.erasure, length).archive_size)
        plan = staging_plan(place.path, headers, framing)
        write = self._new_write(plan, is_strong=is_strong or place.settings.is_strong)
        upload = FragmentUpload(write, framing.boundary, place.erasure)
        upload.open(place.writing(is_strong=True))
        return StagedUpload(upload)

    def post(self, plan: RequestPlan, order: WriteOrder) -> ReplicatedWrite:
        """Replaces the metadata. If servers have only prepared the object, it is committed and the POST repeated."""
        copies = ReplicatedWriter(self._services, self._place, self._use_replication)
        write = copies.post(plan, order)
        absent = [reply for reply in write.replies if reply.status == HTTPStatus.NOT_FOUND]
        if write.quorum.has_success or not any(lists_prepared(reply.headers) for reply in absent):
            return write
        request = BackendRequest("HEAD", self._place.path, plain_headers(list(write.replicas.requests[0].headers)))
        self._reader().head(request, is_newest=True, is_thorough=True)
        return write if order is WriteOrder.PROMISED else copies.post(plan, order).repeating(write)

    def delete(self, plan: RequestPlan, order: WriteOrder = WriteOrder.BY_DATE) -> ReplicatedWrite:
        return ReplicatedWriter(self._services, self._place, self._use_replication).delete(plan, order)

    def _new_write(self, plan: RequestPlan, *, is_strong: bool) -> ReplicatedWrite:
        quorum = fragment_write_quorum(self._place.erasure)
        return self._services.new_write(self._place, plan, self._use_replication, {"is_strong": is_strong}, quorum)

    def _reader(self) -> ErasureReader:
        return ErasureReader(self._services, self._place, self._use_replication)
