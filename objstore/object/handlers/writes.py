"""Commits the records of write batches (core/wire/write_records.py): many PUTs, POSTs and DELETEs with one sync.

A record is stored only in the ordinary case, in which it is later than every stored change of its name and needs no
update of the expiry queue. The server declines every other record, one whose object has a damage marker, and one that
fails before it is written. The caller then sends the HTTP request, so conflicts, late writes and errors have one
implementation (put.py, post.py, delete.py).

A batch can also give the promises of conditional writes (promise_records.py).

On an erasure-coded policy, one record prepares a fragment, and a later one commits it. Only the second has a row.

A record that names a staged body has a lane to itself, because a file needs syncs that the drive's batch should not
wait for.
"""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import NamedTuple

from objstore.core.errors import DomainError, DriveFull
from objstore.core.names import BackendPath
from objstore.core.wire.consistency.promise import PROMISE, WriteOrder
from objstore.core.wire.consistency.times import STALE_HEADERS
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.entries import KEYED
from objstore.core.wire.fragments import COMMIT, NO_COMMIT, CommitResult, is_prepare_only
from objstore.core.wire.object_change import cleans_queue, if_delete_at, is_from_deleted_container, replacement_headers
from objstore.core.wire.object_lock import is_unchecked
from objstore.core.wire.request import DRIVE_FULL
from objstore.core.wire.staging import STAGED, StagedBody
from objstore.core.wire.write_batches import DECLINED
from objstore.core.wire.write_records import CommitRecord, ObjectRecord, PostRecord, PromiseRecord
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.errors import status_of
from objstore.http.wsgi.write_channel import ReceivedRecord
from objstore.object.consistency.late_writes import LateWrites
from objstore.object.context import ObjectContext
from objstore.object.handlers.freeing import FileFreeing
from objstore.object.handlers.post_records import PostBatch
from objstore.object.handlers.promise_records import PromiseBatch, ReceivedPromise
from objstore.object.updates.held_rows import HeldRow, HeldRows
from objstore.object.updates.stored_row import row_of
from objstore.runtime.checksum import crc32c
from objstore.runtime.green import Task, spawn
from objstore.storage.address import KeyedAddress, ObjectAddress
from objstore.storage.engine import CONTENT_TYPE, ETAG, Absent, Batch, StoredObject
from objstore.storage.separate_writes import SeparateWrites

_Write = tuple[ReceivedRecord, ObjectRecord | CommitRecord, ObjectAddress]
_MALFORMED = (DomainError, AttributeError, KeyError, TypeError, ValueError)
_COMMIT_STATUS = {result: result.value for result in (CommitResult.COMMITTED, CommitResult.SUPERSEDED)}
_EXPECTED_MAX = 4096
"""The number of prepared fragments whose commits need no parsing, because they repeat the fragments' first fields."""


class _CommittedRow(NamedTuple):
    """The row of a commit or a POST, which is read from the drive only if the caller fails to deliver it."""

    context: ObjectContext
    path: BackendPath
    address: ObjectAddress

    def row(self, policy_index: int, size: int) -> ContainerUpdate | None:
        _, stored = self.context.stat(self.address)
        return None if stored.timestamp is None else row_of(self.path, policy_index, stored)


class RecordCommits:
    def __init__(self, context: ObjectContext, held: HeldRows, late: LateWrites | None = None) -> None:
        self._context = context
        self._late = late
        self._freeing = FileFreeing(context)
        self._held = held
        self._expected: dict[tuple[object, ...], tuple[CommitRecord, ObjectAddress]] = {}
        self._follow_ups: dict[tuple[str, int], Task] = {}

    def commit(self, lane: str, records: list[ReceivedRecord]) -> None:
        """Commits the records of one drive and policy, and sets their results."""
        context = self._context
        device, _, rest = lane.partition("/")
        policy, is_apart = rest.partition("/")[0], "/" in rest
        change = context.changes.change(device)
        try:
            policy_index = context.policy_of(policy)
            parsed_posts = [post for record in records if (post := self._parse_post(device, policy_index, record))]
            posts = PostBatch(context, self._late, parsed_posts) if parsed_posts else None
            writes = [write for record in records if (write := self._parse(device, policy_index, record))]
            if not is_apart:
                writes = [write for write in writes if _staged_of(write[1]) is None]
            promises = [
                promise
                for record in records
                if record.method == PROMISE and (promise := self._parse_promise(device, policy_index, record))
            ]
            if not writes and posts is None and not promises:
                return
            if promises or any(record.method == "DELETE" for record, _, _ in writes):
                context.make_room(device)
            change.begin()
        except DomainError, OSError:
            return
        try:
            follow_up = context.threads.run_batch(
                device, self._commit, device, policy_index, writes, posts, promises, is_apart
            )
            if posts is not None:
                posts.finish()
        except BaseException as error:
            written = [record for record in records if record.status != DECLINED]
            change.end(has_failed=bool(written))
            if not isinstance(error, (DomainError, OSError)):
                raise
            for record in written:
                record.status = status_of(error) or HTTPStatus.INTERNAL_SERVER_ERROR
            for record, _, _ in promises:
                record.headers = {DRIVE_FULL: "yes"} if isinstance(error, DriveFull) else {}
            if written:
                context.logger.error("device=%s records=%d: a batch failed: %s", device, len(written), error)
            return
        rows = []
        for record, parsed, address in writes:
            if record.status != DECLINED:
                record.headers = {**record.headers, **context.primaries(address)}
                if isinstance(parsed, CommitRecord):
                    rows.append(HeldRow(record, _CommittedRow(context, parsed.path, address), 0))
                elif NO_COMMIT not in parsed.headers:
                    staged = _staged_of(parsed)
                    rows.append(HeldRow(record, parsed, len(record.body) if staged is None else staged.size))
        for record, posted, address in parsed_posts:
            if record.status != DECLINED:
                record.headers = {**record.headers, **context.primaries(address)}
                rows.append(HeldRow(record, _CommittedRow(context, posted.path, address), 0))
        for record, _, address in promises:
            record.headers = {**record.headers, **context.primaries(address)}
        self._held.hold(change, device, policy_index, rows)
        if any(record.method == "DELETE" for record, _, _ in writes):
            self._freeing.note_deletion(device, policy_index)
        if follow_up is not None:
            running = self._follow_ups.get((device, policy_index))
            if running is None or running.is_done:
                self._follow_ups[device, policy_index] = spawn(self._follow_up, device, follow_up)

    def _follow_up(self, device: str, work: Callable[[], None]) -> None:
        with suppress(DomainError):  # The drive is out of service.
            self._context.threads.run(device, work)

    def _parse(self, device: str, policy_index: int, record: ReceivedRecord) -> _Write | None:
        """Returns None for a record of another kind, a malformed one, or one whose body was damaged in transit."""
        is_erasure_coded = policy_index in self._context.schemes
        try:
            if len(record.fields) == len(PromiseRecord._fields):
                record.method = PROMISE
                return None
            if is_erasure_coded and len(record.fields) == len(CommitRecord._fields):
                return self._parse_commit(device, policy_index, record)
            parsed = ObjectRecord.parse(device, record.fields)
            address = self._context.address_for_change(parsed.path, policy_index)
            if KEYED in parsed.headers:
                address = KeyedAddress(*address)
            crc = crc32c(record.body) if (staged := _staged_of(parsed)) is None else staged.crc
            if NO_COMMIT in parsed.headers:
                if not is_erasure_coded or parsed.crc is None or not is_prepare_only(parsed.headers.get):
                    return None
                if len(self._expected) >= _EXPECTED_MAX:
                    self._expected.clear()
                commit = CommitRecord(parsed.path, parsed.timestamp)
                self._expected[device, policy_index, record.fields[0], record.fields[1]] = commit, address
        except _MALFORMED:
            return None
        if parsed.crc is None:
            record.method = "DELETE"
        elif parsed.crc != crc or not parsed.headers.get(CONTENT_TYPE):
            return None
        elif not parsed.headers.get(ETAG) and not is_erasure_coded:
            return None
        return record, parsed, address

    def _parse_post(
        self, device: str, policy_index: int, record: ReceivedRecord
    ) -> tuple[ReceivedRecord, PostRecord, ObjectAddress] | None:
        """Returns None for a record of another kind, or a malformed one."""
        try:
            if len(record.fields) != len(PostRecord._fields):
                return None
            record.method, parsed = "POST", PostRecord.parse(device, record.fields)
            return record, parsed, self._context.address_for_change(parsed.path, policy_index)
        except _MALFORMED:
            return None

    def _parse_promise(self, device: str, policy_index: int, record: ReceivedRecord) -> ReceivedPromise | None:
        try:
            parsed = PromiseRecord.parse(device, record.fields)
            return record, parsed, self._context.address_for_change(parsed.path, policy_index)
        except _MALFORMED:
            return None

    def _parse_commit(self, device: str, policy_index: int, record: ReceivedRecord) -> _Write:
        record.method = COMMIT
        if expected := self._expected.pop((device, policy_index, *record.fields), None):
            return record, *expected
        parsed = CommitRecord.parse(device, record.fields)
        return record, parsed, self._context.address_for_change(parsed.path, policy_index)

    def _commit(
        self,
        device: str,
        policy_index: int,
        writes: list[_Write],
        posts: PostBatch | None,
        promises: list[ReceivedPromise],
        is_apart: bool,
    ) -> Callable[[], None] | None:
        """Runs in a thread of the drive, and returns Batch.follow_up. The statuses are valid only if it returns."""
        context = self._context
        # The sync state is read first, as in ObjectContext.sync_headers().
        votes = context.votes[policy_index]
        state = votes.ballot(device)
        engine = context.engines[policy_index]
        opened: AbstractContextManager[Batch] = (
            nullcontext(SeparateWrites(engine)) if is_apart else engine.batch(device, policy_index)
        )
        markers = context.markers(device, policy_index)
        with opened as batch:
            batch.expect([address for _, _, address in (*writes, *(posts.posts if posts else ()))])
            for record, parsed, address in writes:
                try:
                    if isinstance(parsed, CommitRecord):
                        record.status = _COMMIT_STATUS.get(batch.commit_version(address, parsed.timestamp), DECLINED)
                    else:
                        stored = batch.stat(address)
                        if markers.of(address.hash_hex):
                            continue
                        record.status = self._write(batch, address, parsed, stored, record.body)
                        if record.status != DECLINED and not isinstance(stored, Absent):
                            record.headers = replacement_headers(stored.headers)
                except DomainError:
                    continue
                if state is not None and not state.covers(address.hash_hex):
                    record.headers = {**record.headers, **STALE_HEADERS}
            if posts is not None:
                posts.apply(batch, lambda address: state is not None and not state.covers(address.hash_hex))
            if promises:
                PromiseBatch(context, batch).apply(promises)
        for record, _, address in promises:
            # The drive may also have turned out to lack records meanwhile.
            if (state is not None and not state.covers(address.hash_hex)) or not votes.covers(device, address.hash_hex):
                record.headers = {**record.headers, **STALE_HEADERS}
        return batch.follow_up

    def _write(
        self, batch: Batch, address: ObjectAddress, parsed: ObjectRecord, stored: StoredObject | Absent, body: bytes
    ) -> int:
        headers = parsed.headers
        if stored.timestamp is not None and stored.timestamp >= parsed.timestamp:
            return DECLINED
        if stored.versions is not None and stored.versions.latest >= parsed.timestamp:
            return DECLINED
        if not _agrees_with_expiry(stored, headers):
            return DECLINED
        if not isinstance(stored, Absent) and (
            is_unchecked(headers.get, stored.headers) or is_from_deleted_container(headers.get, stored.headers)
        ):
            return DECLINED
        if parsed.crc is not None:
            kept, fragment = self._context.record_headers_to_store(headers), None
            if address.policy_index in self._context.schemes:
                fragment = self._context.fragment(
                    address, parsed.timestamp, kept, is_committed=NO_COMMIT not in headers
                )
            if (staged := _staged_of(parsed)) is None:
                batch.store(address, body, parsed.crc, parsed.timestamp, kept, order=parsed.order, fragment=fragment)
            else:
                # No lock has been held since `stored` was read, so another body may have got this timestamp.
                order = WriteOrder.UNIQUE if parsed.order is WriteOrder.BY_DATE else parsed.order
                with self._context.resume(address, staged) as writer:
                    writer.commit(parsed.timestamp, kept, order=order, fragment=fragment)
            return HTTPStatus.CREATED
        batch.delete(address, parsed.timestamp, order=parsed.order)
        return HTTPStatus.NOT_FOUND if isinstance(stored, Absent) else HTTPStatus.NO_CONTENT


def _staged_of(parsed: ObjectRecord | CommitRecord) -> StagedBody | None:
    """Returns the staged body that a record names, if any. Raises BadRequest."""
    value = parsed.headers.get(STAGED) if isinstance(parsed, ObjectRecord) else None
    return None if value is None else StagedBody.parse(value)


def _agrees_with_expiry(stored: StoredObject | Absent, headers: dict[str, str]) -> bool:
    """Returns whether the object does not expire, or the record is the expirer's DELETE for its expiry time.

    Raises BadRequest.
    """
    delete_at_s = None if isinstance(stored, Absent) else stored.delete_at_s
    return delete_at_s == if_delete_at(headers.get) and (delete_at_s is None or not cleans_queue(headers.get))
