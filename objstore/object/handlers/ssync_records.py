"""Stores the frames of an SSYNC session (core/wire/replication/records.py), each with one sync.

A record has the effect of the subrequest that it stands for, without a request of its own. Records come from a peer,
and may be wrong or malicious, so each one is verified, and an invalid one costs the others nothing.
"""

from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from objstore.core.errors import BadRequest, Conflict, Corrupt, DeviceUnavailable, DomainError
from objstore.core.names import backend_path, wsgi_of
from objstore.core.timestamp import TICKS_PER_SECOND, InvalidTimestamp, Timestamp
from objstore.core.version_names import may_be_follow_up
from objstore.core.wire.fragments import HAS_MARKER, OBJECT_ETAG, CommitResult, Fragment, is_prepare_only
from objstore.core.wire.replication.records import ReplicatedRecord, parse_frame
from objstore.object.consistency.aborted_writes import AbortedWrites
from objstore.object.consistency.late_writes import LateWrites
from objstore.object.context import ObjectContext
from objstore.object.handlers.ssync_requests import ETAG_FORMAT, is_metadata
from objstore.runtime.checksum import crc32c
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import (
    CONTENT_TYPE,
    CONTENT_TYPE_TIMESTAMP,
    CRC_HEADER,
    ETAG,
    Absent,
    Batch,
    StoredObject,
)

IN_FLIGHT_S = 300.0
"""The age up to which a proxy may still be sending a small write. Older writes get no notes (object/consistency)."""


class _Change(NamedTuple):
    """A verified record.

    headers: The headers to store.
    typed_at: The timestamp of a POST's content type.
    has_marker: Whether the sender has a commit marker for the fragment.
    """

    method: str
    address: ObjectAddress
    timestamp: Timestamp
    headers: dict[str, str]
    body: bytes
    crc: int
    typed_at: Timestamp
    fragment: Fragment | None
    has_marker: bool

    def age_s(self, now: Timestamp) -> float:
        return (now.ticks - self.timestamp.ticks) / TICKS_PER_SECOND

    def is_over(self, now: Timestamp) -> bool:
        """Returns whether its proxy has ended the write."""
        return self.age_s(now) > IN_FLIGHT_S and not may_be_follow_up(self.timestamp)


class _Stored(NamedTuple):
    """A write that is on the drive. is_last: Whether no later POST is in effect."""

    is_last: bool


_Result = _Stored | str | None
"""The result of a record: stored, an error message, or None if the drive has a version that is at least as new."""


@dataclass(frozen=True, slots=True)
class RecordReceiver:
    context: ObjectContext
    late: LateWrites
    aborted: AbortedWrites

    def store(self, device: str, policy_index: int, frame: bytes) -> list[str | None]:
        """Returns the error of each record, or None if it is durable or was not needed.

        Raises BadLine, in which case nothing is stored, DeviceUnavailable or OSError.
        """
        threads = self.context.threads
        parsed = threads.read(device, self._parse, device, policy_index, frame)
        problems: list[str | None] = [each for each in parsed if isinstance(each, str)]
        now = self.context.clock.now()
        changes = []
        for change in parsed:
            if isinstance(change, str):
                continue
            if change.is_over(now) or self.aborted.receive(change.address, change.timestamp, change.age_s(now)):
                changes.append(change)
            else:
                problems.append(f"{change.method} {change.address.name!r}: the write has been aborted")
        # If the batch fails, any of its writes may be stored, so all of them still count as received.
        results = threads.run(device, self._commit, device, policy_index, changes) if changes else []
        for change, result in zip(changes, results, strict=True):
            problems.append(result if isinstance(result, str) else None)
            if change.is_over(now):
                continue
            if not isinstance(result, _Stored):
                self.aborted.not_stored(change.address, change.timestamp)
            elif result.is_last:
                etag = change.headers.get(OBJECT_ETAG) or change.headers.get(ETAG, "")
                self.late.remember(change.address, change.timestamp, change.method, etag, change.age_s(now))
        return problems

    def _parse(self, device: str, policy_index: int, frame: bytes) -> list[_Change | str]:
        found: list[_Change | str] = []
        for record in parse_frame(frame):
            try:
                found.append(self._verified(device, policy_index, record))
            except (DomainError, InvalidTimestamp) as error:
                found.append(f"{record.method} {record.name!r}: {error}")
        return found

    def _verified(self, device: str, policy_index: int, record: ReplicatedRecord) -> _Change:
        """Raises BadRequest or InvalidTimestamp."""
        partition, method, written, name, headers, body, crc = record
        address = self.context.address(backend_path(wsgi_of(f"/{device}/{partition}{name}"), 5, 5), policy_index)
        if address.name != name:
            raise BadRequest("the name is invalid")
        if not self.context.placement.fits(policy_index, address.partition, address.hash_hex):
            raise BadRequest(f"it does not belong in partition {address.partition}")
        timestamp = Timestamp.parse(written)
        typed_at = Timestamp.parse(headers[CONTENT_TYPE_TIMESTAMP]) if CONTENT_TYPE_TIMESTAMP in headers else timestamp
        if not headers.get("x-delete-at", "0").isdecimal():
            raise BadRequest("Non-integer X-Delete-At")
        etag, is_committed, fragment = headers.get(ETAG, ""), not is_prepare_only(headers.get), None
        has_marker = is_committed and HAS_MARKER in headers
        headers = {name: value for name, value in headers.items() if _is_stored(name)}
        if method == "PUT":
            if policy_index in self.context.schemes:
                fragment = self.context.fragment(address, timestamp, headers, is_committed=is_committed)
            has_etag = ETAG_FORMAT.fullmatch(etag) or (fragment is not None and not etag)
            if not has_etag or not headers.get(CONTENT_TYPE):
                raise BadRequest("the ETag or the content type is missing")
            if crc32c(body) != crc:
                raise BadRequest("the body does not match its CRC32C")
            if etag:
                headers[ETAG] = etag.strip('"').lower()
        return _Change(method, address, timestamp, headers, body, crc, typed_at, fragment, has_marker)

    def _commit(self, device: str, policy_index: int, changes: list[_Change]) -> list[_Result]:
        engine = self.context.engines[policy_index]
        results: list[_Result] = []
        with engine.batch(device, policy_index) as batch:
            for change in changes:
                try:
                    results.append(_APPLY[change.method](batch, change, _current(batch, change.address)))
                except DeviceUnavailable:
                    raise
                except DomainError as error:
                    results.append(f"{change.method} {change.address.name!r}: {error}")
        return results


@lru_cache(maxsize=64)
def _is_stored(header: str) -> bool:
    return header == CONTENT_TYPE or (is_metadata(header) and not header.startswith(CRC_HEADER))


def _current(batch: Batch, address: ObjectAddress) -> StoredObject | Absent:
    try:
        return batch.stat(address)
    except Corrupt:
        return Absent()  # The engine has quarantined it, and this record replaces it.


def _put(batch: Batch, change: _Change, stored: StoredObject | Absent) -> _Result:
    if _is_superseded(change, stored) and not _adds_index(change, stored):
        return None
    try:
        if not _store_with_marker(batch, change, stored):
            _store(batch, change, change.fragment)
    except Conflict:
        return None  # The version has been aborted.
    return _Stored(isinstance(stored, Absent) or stored.timestamp <= change.timestamp)


def _store_with_marker(batch: Batch, change: _Change, stored: StoredObject | Absent) -> bool:
    """Prepares and commits a fragment if its sender has that form, and returns whether it has done so.

    A fragment whose name says that it is committed has another fingerprint. The digest of its partition would differ
    for good from those of the members that a proxy has written, and every later write would cause a survey.
    """
    fragment = change.fragment
    if fragment is None or not change.has_marker or (stored.versions and stored.versions.indexes(change.timestamp)):
        return False
    try:
        _store(batch, change, fragment._replace(is_committed=False))
    except Conflict:
        return False  # An abort does not forbid a version that another member has committed.
    return batch.commit_version(change.address, change.timestamp, is_forced=True) is CommitResult.COMMITTED


def _store(batch: Batch, change: _Change, fragment: Fragment | None) -> None:
    batch.store(change.address, change.body, change.crc, change.timestamp, change.headers, fragment=fragment)


def _delete(batch: Batch, change: _Change, stored: StoredObject | Absent) -> _Result:
    if _is_superseded(change, stored):
        return None
    batch.delete(change.address, change.timestamp)
    return _Stored(isinstance(stored, Absent) or stored.timestamp <= change.timestamp)


def _post(batch: Batch, change: _Change, stored: StoredObject | Absent) -> _Result:
    """Applies the metadata and the content type, each of which has its own timestamp (post.py)."""
    if isinstance(stored, Absent):
        return None
    headers = dict(change.headers)
    content_type, typed_at = headers.pop(CONTENT_TYPE, ""), change.typed_at
    if not content_type or typed_at <= stored.content_type_timestamp:
        if stored.timestamp >= change.timestamp:
            return None
        content_type, typed_at = stored.headers.get(CONTENT_TYPE, ""), stored.content_type_timestamp
    if typed_at > stored.data_timestamp:
        batch.post(change.address, change.timestamp, {**headers, CONTENT_TYPE: content_type}, typed_at)
    else:
        batch.post(change.address, change.timestamp, headers, None)
    return _Stored(True)


def _adds_index(change: _Change, stored: StoredObject | Absent) -> bool:
    """Returns whether a record has a fragment of the committed version that the drive lacks."""
    if change.fragment is None or stored.versions is None or stored.versions.committed != change.timestamp:
        return False
    return change.fragment.index not in stored.versions.indexes(change.timestamp)


def _is_superseded(change: _Change, stored: StoredObject | Absent) -> bool:
    if isinstance(stored, Absent):
        return stored.timestamp is not None and stored.timestamp >= change.timestamp
    if change.method == "DELETE":
        return stored.data_timestamp > change.timestamp
    return stored.data_timestamp >= change.timestamp


_APPLY = {"PUT": _put, "POST": _post, "DELETE": _delete}
