"""The CHECK operations of the object server. See doc/formats/check.md."""

import base64
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, repeat
from typing import Any

from objstore.backend.inventory.handler import BUDGET_S, CheckHandler, page_size
from objstore.backend.inventory.markers import MarkerOperations
from objstore.core.errors import BadRequest, DeviceUnavailable, InsufficientStorage
from objstore.core.names import BackendPath
from objstore.core.part_power import partition_at
from objstore.core.policy import policy_directory
from objstore.core.timestamp import Timestamp
from objstore.core.wire.check import SMALL_BODY_BYTES, CheckOperation, ReplicaDescription
from objstore.core.wire.fragments import OBJECT_ETAG, Fragment
from objstore.core.wire.replication.records import ReplicatedRecord
from objstore.object.context import ObjectContext
from objstore.object.passes.audit.reading import READ_AT_ONCE_BYTES, ChecksumReader
from objstore.object.updates.stored_row import row_of
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.errors import is_read_error
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress, is_hash
from objstore.storage.census import DriveCensus
from objstore.storage.client_checksum import has_server_checksum
from objstore.storage.engine import ETAG, Absent, StoredObject, StoredPartition
from objstore.storage.integrity import body_problem, client_checksum_problem
from objstore.storage.packing import PackedObjects
from objstore.storage.replicas import AuditFailure

_OBJECTS_PER_CALL = 250
_CHUNK_BYTES = 1 << 20
_READ_ERRORS = (OSError, InsufficientStorage)

Item = Sequence[Any]
"""An object's hash, the timestamp of its data, and the index of its fragment or None."""
Outcome = ReplicaDescription | None
"""It is None if the drive no longer has that version."""


def object_check_handler(context: ObjectContext, devices: Devices) -> CheckHandler:
    reader = _ObjectReader(context)
    operations: dict[CheckOperation, Any] = {
        CheckOperation.HOLDINGS: reader.holdings,
        CheckOperation.LOOK_UP: reader.look_up,
        CheckOperation.DESCRIBE: reader.describe,
        CheckOperation.QUARANTINE: reader.quarantine,
        CheckOperation.SET_ASIDE: reader.set_aside,
    }
    sync_states = {policy_directory("objects", index): store for index, store in context.votes.items()}
    operations |= MarkerOperations(devices, context.threads.run, sync_states).by_operation()
    about = {"expiry_queue": [context.expiry.account_name, context.expiry.divisor_s]}
    return CheckHandler(devices, context.clock, context.threads.read, operations, about)


@dataclass(frozen=True, slots=True)
class _Wanted:
    """headers: The headers to return. With None, all of them are returned, and the row too.
    body_if: The header that marks the objects whose bodies are returned.
    """

    headers: frozenset[str] | None
    body_if: str
    reads: bool


@dataclass(frozen=True, slots=True)
class _ObjectReader:
    context: ObjectContext

    def holdings(self, device: str, policy: int, first: str, limit: int) -> object:
        _check_hashes([first])
        return self.context.threads.read(device, self._census(device, policy).page, first, page_size(limit))

    def look_up(self, device: str, policy: int, hashes: Sequence[str]) -> object:
        _check_hashes(hashes)
        return self.context.threads.read(device, self._census(device, policy).look_up, hashes)

    def describe(
        self, device: str, policy: int, items: Sequence[Item], headers: Sequence[str] | None, body_if: str, reads: bool
    ) -> list[Outcome]:
        """Describes the first items, and as many more as the time allows. With `reads`, it verifies their bodies."""
        _check_hashes([item[0] for item in items])
        context, census = self.context, self._census(device, policy)
        wanted = _Wanted(None if headers is None else frozenset(headers), body_if, reads)
        until_s, body_bytes = context.clock.monotonic() + BUDGET_S, 0
        found: list[Outcome] = []
        while len(found) < len(items):
            some = items[len(found) : len(found) + _OBJECTS_PER_CALL]
            for each in context.threads.read(device, _describe_some, census, some, wanted):
                described = self._read_large(census, items[len(found)], wanted) if each is _LARGE else each
                body_bytes += len(described.body or "") if described else 0
                found.append(described)
            if context.clock.monotonic() > until_s or body_bytes > SMALL_BODY_BYTES:
                break
        return found

    def quarantine(self, device: str, policy: int, item: Item) -> bool:
        """Quarantines a replica if it proves to be corrupt, and returns whether it has done so."""
        (described,) = self.describe(device, policy, [item], (), "", True)
        if described is None or not described.problem:
            return False
        return self._move_to_quarantine(device, policy, item, described.problem)

    def set_aside(self, device: str, policy: int, item: Item) -> bool:
        """Quarantines a copy of a write whose loss an operator has accepted, and returns whether it has done so."""
        _check_hashes([item[0]])
        return self._move_to_quarantine(device, policy, item, "an operator has accepted the loss of the object")

    def _move_to_quarantine(self, device: str, policy: int, item: Item, reason: str) -> bool:
        census, (hash_hex, timestamp, index) = self._census(device, policy), item
        address = ObjectAddress(device, str(partition_at(hash_hex, census.power)), policy, "", hash_hex)
        moved = self.context.threads.run(device, census.engine.quarantine, address, Timestamp.parse(timestamp), index)
        if moved is not None:
            self.context.logger.warning("hash=%s device=%s: %s; quarantined to %s", hash_hex, device, reason, moved)
        return moved is not None

    def _census(self, device: str, policy: int) -> DriveCensus:
        context = self.context
        index = context.policy_of(str(policy))
        power = context.placement.part_power(index)
        if power is None:
            raise DeviceUnavailable(device, f"the server has no ring of policy {index}")
        return DriveCensus(context.engines[index], device, index, power, context.clock.now().seconds)

    def _read_large(self, census: DriveCensus, item: Item, wanted: _Wanted) -> Outcome:
        """Reads a body in many short calls, so that it does not occupy a thread of the drive."""
        threads, device = self.context.threads, census.device
        stored = threads.run(device, _opened, census.partition_of(item[0]), item)
        if not isinstance(stored, StoredObject):
            return stored
        try:
            reader = ChecksumReader(stored, _CHUNK_BYTES, Fs())
            while (problem := threads.run(device, _advance, reader)) is None:
                pass
            return threads.run(device, _described, stored, wanted, problem)
        finally:
            threads.release(device, stored.close)


_LARGE = ReplicaDescription(problem="not read yet")


def _describe_some(census: DriveCensus, items: Sequence[Item], wanted: _Wanted) -> list[Outcome]:
    """Describes items until it has read a few megabytes. A large body that has to be read ends the result as _LARGE."""
    found: list[Outcome] = []
    read_bytes = 0
    partitions: dict[int, StoredPartition] = {}
    for item, record in zip(items, _plain_records(census, items, wanted), strict=False):
        if read_bytes > READ_AT_ONCE_BYTES:
            break
        if record is not None and record.timestamp == item[1] and wanted.body_if not in record.headers:
            headers = {name: value for name, value in record.headers.items() if name in (wanted.headers or ())}
            found.append(ReplicaDescription(record.name, len(record.body), record.headers.get(ETAG, ""), headers))
            read_bytes += len(record.body)
            continue
        number = partition_at(item[0], census.power)
        partition = partitions.get(number) or partitions.setdefault(number, census.partition_of(item[0]))
        stored = _opened(partition, item)
        if not isinstance(stored, StoredObject):
            found.append(stored)
            continue
        with stored:
            if wanted.reads and stored.size > READ_AT_ONCE_BYTES:
                return [*found, _LARGE]
            problem: str | None = ""
            if wanted.reads:
                reader = ChecksumReader(stored, _CHUNK_BYTES, Fs())
                while (problem := _advance(reader)) is None:
                    pass
            found.append(_described(stored, wanted, problem or ""))
            read_bytes += (
                stored.size if wanted.reads or stored.body.fd is None or wanted.body_if in stored.headers else 0
            )
    return found


def _plain_records(census: DriveCensus, items: Sequence[Item], wanted: _Wanted) -> Iterator[ReplicatedRecord | None]:
    """Lazily yields the record of each packed replica without a POST, or None. That is cheaper than opening it."""
    packed = census.engine.packed(census.device, census.policy_index)
    if wanted.reads or wanted.headers is None or items[0][2] is not None:
        return repeat(None)
    return chain(_until_read_error(packed, census.power, items), repeat(None))


def _until_read_error(packed: PackedObjects, power: int, items: Sequence[Item]) -> Iterator[ReplicatedRecord | None]:
    try:
        for each in packed.read([(str(partition_at(item[0], power)), item[0]) for item in items]):
            yield each[0] if each and len(each) == 1 and each[0].method == "PUT" else None
    except _READ_ERRORS as error:
        _read_problem(error)  # The remaining objects are opened singly, which finds the unreadable one.


def _read_problem(error: Exception) -> str:
    """Describes the error of an unreadable block, which concerns only its object. Raises any other error."""
    if not is_read_error(error):
        raise error
    return "a block cannot be read"


def _advance(reader: ChecksumReader) -> str | None:
    """Reads a piece of a body. Returns None if more follows, and otherwise the body's problem or ""."""
    try:
        return None if reader.advance() else _body_problem(reader)
    except _READ_ERRORS as error:
        return _read_problem(error)


def _opened(partition: StoredPartition, item: Item) -> StoredObject | Outcome:
    hash_hex, timestamp, index = item
    try:
        stored = partition.examine(hash_hex, None if index is None else Fragment(Timestamp.parse(timestamp), index))
    except AuditFailure as failure:
        return ReplicaDescription(problem=failure.reason) if failure.data.timestamp.internal == timestamp else None
    except _READ_ERRORS as error:
        return ReplicaDescription(problem=_read_problem(error))
    if isinstance(stored, Absent):
        return None
    if stored.data_timestamp.internal != timestamp:
        stored.close()
        return None
    return stored


def _described(stored: StoredObject, wanted: _Wanted, problem: str) -> ReplicaDescription:
    headers, path = stored.headers, stored.address.name
    etag = stored.etag if stored.fragment is None else headers.get(OBJECT_ETAG, "")
    body = None
    if wanted.body_if in headers and not problem and stored.size <= SMALL_BODY_BYTES:
        try:
            body = base64.b64encode(stored.body.pread(stored.size, 0)).decode()
        except _READ_ERRORS as error:
            problem = _read_problem(error)
    if wanted.headers is not None:
        headers = {name: value for name, value in headers.items() if name in wanted.headers}
        return ReplicaDescription(path, stored.object_size, etag, headers, problem, (), body)
    row = row_of(BackendPath("", "", *path.split("/", 3)[1:]), 0, stored)
    times = [each and each.internal for each in (row.content_type_timestamp, row.meta_timestamp)]
    values = [row.size, row.content_type, row.etag, *times]
    return ReplicaDescription(path, stored.object_size, etag, headers, problem, values, body)


def _body_problem(reader: ChecksumReader) -> str:
    """Applies the auditor's rules to a body that has been read to its end."""
    stored = reader.stored
    if reader.size != stored.size:
        return f"the body ends after {reader.size} of {stored.size} bytes"
    problem = body_problem(stored.headers, md5_hex=reader.md5_hex, crc32c=reader.crc32c) or reader.archive_problem
    if problem is None and not has_server_checksum(stored.headers):
        problem = client_checksum_problem(stored.headers, reader.client_checksum)
    return problem or ""


def _check_hashes(hashes: Sequence[object]) -> None:
    """A hash becomes part of a path on the drive."""
    if not all(isinstance(each, str) and is_hash(each) for each in hashes):
        raise BadRequest("Expected hashes of 32 hexadecimal digits.")
