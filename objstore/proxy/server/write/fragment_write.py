"""A PUT of an erasure-coded object: one round prepares the fragments, and a second one commits them.

The first round carries the archives, or names them if they are staged (staged_upload.py).

Each round is a ReplicatedWrite, whose requests travel as records where that is possible (batched_write.py). Once a
quorum has prepared the object, every read returns it, if necessary after committing it. The proxy therefore sends the
row together with the commits, and the write takes no more rounds than a replicated one.
"""

from collections.abc import Callable, Sequence
from functools import partial
from urllib.parse import unquote

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import LATER, title
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.entries import KEYED
from objstore.core.wire.fragments import (
    COMMIT,
    FRAGMENT_INDEX,
    NO_COMMIT,
    PREPARE_ONLY,
    fragment_headers,
)
from objstore.core.wire.object_put import CRC_FOOTER
from objstore.core.wire.staging import STAGED, STAGED_TITLE, StagedBody
from objstore.core.wire.write_batches import DECLINED
from objstore.core.wire.write_records import commit_fields, object_fields, record_headers, row_fields
from objstore.http.client.write_channels import RecordCall
from objstore.http.status import is_success
from objstore.proxy.server.nodes.order import WriteCandidates
from objstore.proxy.server.services import RingLocation, Services
from objstore.proxy.server.write.batched_write import (
    BatchablePlan,
    BatchedWrite,
    RowReplicas,
    await_records,
    size_and_crc,
)
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.staged_upload import StagedObject
from objstore.proxy.server.write.update_targets import RequestPlan, Servers
from objstore.ring.model import ReplicaLocation
from objstore.runtime.checksum import crc_text
from objstore.runtime.concurrency import cohorts
from objstore.storage.erasure.encoder import encode_whole

_Sent = list[tuple[ReplicaLocation, RecordCall]]
_Archives = Sequence[bytes | StagedBody]
_NOT_IN_COMMIT = frozenset(order.value for order in WriteOrder) | {title(KEYED)}


class FragmentWrite:
    """One attempt of a PUT. new_write returns a write with the policy's quorum that has not been started."""

    __slots__ = ("_services", "_place", "_use_replication", "_new_write")

    def __init__(
        self,
        services: Services,
        place: RingLocation,
        use_replication: bool,
        new_write: Callable[[RequestPlan], ReplicatedWrite],
    ) -> None:
        self._services = services
        self._place = place
        self._use_replication = use_replication
        self._new_write = new_write

    def run(self, plan: RequestPlan, order: WriteOrder, body: bytes | StagedObject, etag: str) -> ReplicatedWrite:
        """Returns the commit, or the first round if that has failed. `plan` has no body."""
        place, scheme = self._place, self._place.erasure
        cohorts.next_stage()
        archives: _Archives
        if isinstance(body, StagedObject):
            archives, size, chosen = body.bodies, body.size, body.candidates()
        else:
            archives, size, chosen = encode_whole(scheme, body, etag), len(body), place.writing(is_strong=True)
        cohorts.next_stage()
        metadata = fragment_headers(0, etag, size, f"{scheme.ec_type} {scheme}", scheme.segment_size)
        batch = self._batch(plan, metadata)
        prepare = self._new_write(partial(_preparing, plan, archives, metadata))
        cohorts.next_stage()
        sent = [] if batch is None else batch.prepare(chosen.slots, order, archives)
        _finish(prepare, chosen, sent, can_be_retried=order is WriteOrder.LAST)
        if not prepare.quorum.has_success:
            return prepare
        chosen = WriteCandidates([prepare.stored.get(slot) for slot in range(len(chosen.slots))], iter(()), ())
        commit = self._new_write(partial(_committing, plan))
        sent = [] if batch is None else batch.commit(chosen.slots, archives)
        row_replicas = batch.send_row() if batch is not None and sent else None
        _finish(commit, chosen, sent)
        for reply in commit.replies if commit.quorum.is_strong else ():
            reply.headers.pop(LATER, None)  # The write may have been read, so it must not get a new timestamp.
        commit.prepare_replies = prepare.replies
        if batch is not None and row_replicas is not None:
            commit.row_replicas = row_replicas
            batch.confirm(row_replicas, list(commit.stored.values()), sent)
        return commit

    def _batch(self, plan: RequestPlan, metadata: dict[str, str]) -> _Records | None:
        if not isinstance(plan, BatchablePlan) or (headers := record_headers(plan.headers)) is None:
            return None
        records = _Records(
            BatchedWrite(self._services, self._place, plan, self._use_replication),
            self._place,
            plan,
            headers | metadata,
        )
        return records if records.row_channels else None


class _Records:
    """The records of one attempt. `headers` are those of the first fragment's record."""

    __slots__ = ("_batch", "_headers", "_path", "_plan", "_timestamp", "row_channels")

    def __init__(self, batch: BatchedWrite, place: RingLocation, plan: BatchablePlan, headers: dict[str, str]) -> None:
        self._batch = batch
        self._plan = plan
        self._headers = headers
        self._path, self._timestamp = unquote(place.path, "latin-1"), plan.headers[0][1]
        self.row_channels = batch.row_channels()

    def prepare(self, nodes: Servers, order: WriteOrder, archives: _Archives) -> _Sent:
        def record(index: int) -> tuple[str, bytes | StagedBody]:
            headers = {**self._headers, FRAGMENT_INDEX: str(index), NO_COMMIT: PREPARE_ONLY[1]}
            if isinstance(archive := archives[index], StagedBody):
                headers[STAGED] = archive.value
            return object_fields(self._path, self._timestamp, order, size_and_crc(archive)[1], headers), archive

        return self._submit(nodes, record)

    def commit(self, nodes: Servers, archives: _Archives) -> _Sent:
        record = commit_fields(self._path, self._timestamp), archives[0] if isinstance(archives[0], StagedBody) else b""
        return self._submit(nodes, lambda _: record)

    def send_row(self) -> RowReplicas:
        fields = row_fields(self._plan.name, self._timestamp, self._plan.policy_index, 0, self._headers)
        return self._batch.send_row(self.row_channels, fields)

    def confirm(self, with_row: RowReplicas, committed: list[ReplicaLocation], sent: _Sent) -> None:
        """Has the row delivered to the replicas that lack it, and then releases the servers that hold it."""
        if self._batch.complete_row(with_row, committed, "", COMMIT):
            for _, call in sent:
                if call.status != DECLINED:
                    call.channel.confirm(call)

    def _submit(self, nodes: Servers, record_of: Callable[[int], tuple[str, bytes | StagedBody]]) -> _Sent:
        """Submits a record to each primary that has a channel. record_of takes its fragment index."""
        members = [node for node in nodes if node is not None and node.index is not None]
        return [
            (node, call)
            for node, channel in self._batch.channels(members)
            if (call := self._batch.submit(channel, node, *record_of(_index_of(node)))) is not None
        ]


def _index_of(member: ReplicaLocation) -> int:
    return (member.index or 0) if member.shares is None else member.shares


def _finish(write: ReplicatedWrite, chosen: WriteCandidates, sent: _Sent, *, can_be_retried: bool = False) -> None:
    """Waits for the records, and sends HTTP requests to the servers that have not promptly stored one."""
    await_records(write, [call for _, call in sent if call.status is None])
    if len(sent) == len(chosen.slots) == write.replicas.count and all(is_success(call.status or 0) for _, call in sent):
        write.finish_with(sent)
    else:
        write.run(chosen, can_be_dated_again=can_be_retried, records=dict(sent))


def _preparing(
    plan: RequestPlan, archives: _Archives, metadata: dict[str, str], servers: Servers
) -> list[BackendRequest]:
    """Returns the PUT of each archive."""
    found = []
    for index, (request, archive) in enumerate(zip(plan(servers), archives, strict=True)):
        own = {title(name): value for name, value in (metadata | {FRAGMENT_INDEX: str(index)}).items()}
        own[CRC_FOOTER] = crc_text(size_and_crc(archive)[1])
        if isinstance(archive, StagedBody):
            own[STAGED_TITLE] = archive.value
        body = b"" if isinstance(archive, StagedBody) else archive
        own["Content-Length"] = str(len(body))
        found.append(request._replace(headers=[*request.headers, *own.items(), PREPARE_ONLY], body=body))
    return found


def _committing(plan: RequestPlan, servers: Servers) -> list[BackendRequest]:
    """Returns the COMMIT of each slot."""
    found = []
    for request in plan(servers):
        headers = [item for item in request.headers if item[0] not in _NOT_IN_COMMIT]
        found.append(BackendRequest(COMMIT, request.path, [*headers, ("Content-Length", "0")]))
    return found
