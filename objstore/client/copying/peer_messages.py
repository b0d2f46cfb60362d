"""The messages with which one objstore cluster sends versions to another. Pure. See doc/formats/replicas.md.

A request begins with a list of entries in JSON, whose length and digest are in the signed query. The bodies follow it,
and each entry has the MD5 of its own.
"""

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from objstore.client.copying.version import ObjectVersion, Stamped, VersionKind, VersionPart
from objstore.core.body_checksum import Checksum
from objstore.core.encryption import SSE_C, ObjectEncryption
from objstore.core.http.headers import FIELD_NAME, UNDERSCORE
from objstore.core.imported_ids import is_importable
from objstore.core.names import wsgi_of
from objstore.core.object_lock import VersionLock
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.uploads import PART_NUMBER_MAX
from objstore.core.version_names import NULL, is_plain_time

SUBRESOURCE = "objstore-replicas"
ENTRIES_MAX = 100
LIST_BYTES_MAX = 4 << 20
BATCH_BYTES_MAX = 4 << 20
"""The limit for the bodies of a request with several entries, which the target holds in memory."""
KNOWS_IMPORTED_IDS = "imported"
"""The fact by which a target states that it accepts the field of this name. Release 0.5 refuses the whole list."""
MISSING = "missing"
"""The outcome of an entry without a body if the target needs that. The other outcomes are those of Outcome."""

_is_md5 = re.compile(r"[0-9a-f]{32}").fullmatch
_is_etag = re.compile(r"[0-9a-f]{32}(-([0-9]{1,5}|N))?").fullmatch
_is_checksum = re.compile(r"[a-z0-9]+=[A-Za-z0-9+/=]+(-[0-9]+)?; type=(FULL_OBJECT|COMPOSITE)").fullmatch
_is_sealed = re.compile(r"[0-9a-f]{64} [0-9a-f]{32} [0-9a-f]{32}").fullmatch
_is_text = re.compile(r"[^\ud800-\udfff]*").fullmatch
_has_controls = re.compile(r"[\x00\r\n]").search


class ReplicaEntry(NamedTuple):
    """offset: The first byte of the body that the request has, or None if it has no body for this version."""

    version: ObjectVersion
    offset: int | None = None

    @property
    def body_bytes(self) -> int:
        return 0 if self.offset is None else self.version.size_bytes - self.offset


def list_digest(text: bytes) -> str:
    """Returns the value of SUBRESOURCE for a request that begins with this list."""
    return f"{len(text)}-{hashlib.sha256(text).hexdigest()}"


def encode_entry(entry: ReplicaEntry) -> bytes:
    version = entry.version
    lock = VersionLock(version.retention.value, version.hold.value)
    changes = (version.tags.changed, version.acl.changed, version.retention.changed, version.hold.changed)
    fields = {
        "key": version.key,
        "id": version.id,
        "time": version.time.normal,
        "kind": version.kind.value,
        "offset": entry.offset,
        "etag": version.etag,
        "checksum": version.checksum and version.checksum.stored,
        "whole": version.whole and _encoded_part(version.whole),
        "parts": [_encoded_part(part) for part in version.parts],
        "headers": dict(version.headers),
        "metadata": dict(version.metadata),
        "native": dict(version.native),
        "class": version.storage_class,
        "tags": version.tags.value,
        "acl": version.acl.value,
        "lock": lock != VersionLock() and lock.dump(),
        "changes": version.is_modified and [time.normal for time in (*changes, version.metadata_changed)],
        "encryption": version.encryption and version.encryption.dump(),
        "unversioned": not version.is_versioned,
        "withdrawn": version.is_withdrawn,
        "update": version.is_update,
        "replica": version.is_replica and not version.is_from_pair,
        "imported": version.imported_id,
    }
    kept = {name: value for name, value in fields.items() if value or (name == "offset" and value is not None)}
    return json.dumps(kept, separators=(",", ":")).encode()


def _encoded_part(part: VersionPart) -> list[Any]:
    return [part.number, part.size_bytes, part.etag, part.checksum.stored if part.checksum else "", part.sealed]


def decode_entries(text: bytes) -> list[ReplicaEntry]:
    """Raises ValueError. An unknown field is refused, because a later release may rely on it."""
    try:
        items = _typed(json.loads(text), list)
        _check(0 < len(items) <= ENTRIES_MAX, f"a request must have 1 to {ENTRIES_MAX} entries")
        return [_entry(dict(_typed(item, dict))) for item in items]
    except (KeyError, TypeError, RecursionError) as error:
        raise ValueError(f"an entry is incomplete ({type(error).__name__})") from None


def _entry(fields: dict[str, Any]) -> ReplicaEntry:
    def text(name: str) -> str:
        return _line(fields.pop(name, ""))

    key, version_id, time = _typed(fields.pop("key"), str), text("id"), _time(text("time"))
    kind, lock = VersionKind(text("kind")), text("lock")
    _check(key != "" and "\0" not in key and bool(_is_text(key)), "a key is empty, has a NUL or is not UTF-8")
    _check(time.is_set() and (version_id == NULL or _time(version_id).is_set()), "a time or an id is zero")
    _check(kind is VersionKind.REMOVAL or version_id in (NULL, time.normal), "an id differs from its time")
    _check(not lock or VersionLock.load(lock).dump() == lock, "a lock is invalid")
    whole = _part(fields.pop("whole")) if "whole" in fields else None
    parts = tuple(map(_part, _typed(fields.pop("parts", []), list)))
    changes = [_time(each) for each in _typed(fields.pop("changes", []), list)] or [ZERO] * 5
    tags, acl, retention, hold, metadata = (each if each > time else ZERO for each in changes)
    version = ObjectVersion(
        key,
        version_id,
        time,
        kind,
        size_bytes=whole.size_bytes if whole else sum(part.size_bytes for part in parts),
        etag=text("etag"),
        checksum=_checksum(text("checksum")),
        headers=_lines(fields.pop("headers", {})),
        metadata=_lines(fields.pop("metadata", {})),
        storage_class=text("class"),
        part_sizes=tuple(part.size_bytes for part in parts),
        tags=Stamped(text("tags"), tags),
        acl=Stamped(text("acl"), acl),
        retention=Stamped(VersionLock.load(lock).retention, retention),
        hold=Stamped(VersionLock.load(lock).hold, hold),
        encryption=ObjectEncryption.load(text("encryption")),
        native=_lines(fields.pop("native", {})),
        metadata_changed=metadata,
        whole=whole,
        parts=parts,
        is_versioned=not _typed(fields.pop("unversioned", False), bool),
        is_withdrawn=_typed(fields.pop("withdrawn", False), bool),
        is_update=_typed(fields.pop("update", False), bool),
        is_replica=_typed(fields.pop("replica", False), bool),
        imported_id=text("imported"),
    )
    entry = ReplicaEntry(version, _typed(fields.pop("offset"), int) if "offset" in fields else None)
    _check(not version.is_withdrawn or (kind is VersionKind.REMOVAL and version_id != NULL), "a withdrawal has no id")
    _check(not version.imported_id or is_importable(version.imported_id), "an imported id is invalid")
    _check(not fields, "an entry has a field that this release does not know")
    _check_content(entry)
    return entry


def _check_content(entry: ReplicaEntry) -> None:
    version, whole, parts = entry.version, entry.version.whole, entry.version.parts
    if version.kind is not VersionKind.OBJECT:
        _check(entry.offset is None and not (whole or parts), "a deletion has a body")
        return
    _check(bool(whole) != bool(parts) and _is_etag(version.etag) is not None, "an object has no valid body or ETag")
    _check(whole is None or whole.etag == version.etag, "an ETag differs from that of its body")
    numbers = [part.number for part in parts]
    _check(numbers == sorted(set(numbers)), "the numbers of the parts do not ascend")
    _check(entry.offset in (None, 0) or (bool(parts) and 0 < (entry.offset or 0) <= version.size_bytes), "bad offset")
    is_sealed = version.encryption is not None and version.encryption.mode == SSE_C
    for part in filter(None, (whole, *parts)):
        _check(bool(part.sealed) == (is_sealed and part.size_bytes > 0), "a body does not match its encryption")


def _part(item: Any) -> VersionPart:
    number, size_bytes, etag, checksum, sealed = _typed(item, list)
    is_valid = 1 <= _typed(number, int) <= PART_NUMBER_MAX and _typed(size_bytes, int) >= 0 and _is_md5(etag)
    _check(bool(is_valid and (sealed == "" or _is_sealed(sealed))), "a part is invalid")
    return VersionPart(number, size_bytes, etag, _checksum(checksum), sealed)


def _checksum(text: str) -> Checksum | None:
    _check(text == "" or _is_checksum(text) is not None, "a checksum is invalid")
    return Checksum.load(text)


def _time(text: Any) -> Timestamp:
    _check(is_plain_time(text) is not None, "a time is invalid")
    return Timestamp.parse(text)


def _lines(item: Any) -> Mapping[str, str]:
    names: Sequence[str] = [wsgi_of(name).replace("_", UNDERSCORE) for name in _typed(item, dict)]
    _check(all(map(FIELD_NAME.fullmatch, names)), "a name is not valid in a header")
    return {name: _line(value) for name, value in item.items()}


def _line(item: Any) -> str:
    _check(not _has_controls(wsgi_of(_typed(item, str))), "a value is not valid in a header")
    return str(item)


def _typed[T](item: Any, kind: type[T]) -> T:
    if type(item) is not kind:
        raise ValueError(f"a field is not of the type {kind.__name__}")
    return item


def _check(holds: bool, problem: str) -> None:
    if not holds:
        raise ValueError(problem)
