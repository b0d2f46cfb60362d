"""What a stored object is used for, and which other objects it refers to. Pure.

A feature that stores something in another place than the object's name adds its references here. The scan and the
verification know no feature: they follow references, and count whatever none leads to as unused. versions.py has the
format of versions. Paths have the form account/container/object.
"""

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from enum import IntEnum
from typing import NamedTuple

from objstore.admin.check import versions
from objstore.admin.check.space import SpaceUse
from objstore.core import uploads
from objstore.core.entries import HIDDEN
from objstore.core.imported_ids import IMPORTED_ID
from objstore.core.lifecycle.trash import stored_trash
from objstore.core.names import RESERVED, SYSTEM_ACCOUNT
from objstore.core.snapshots import CATALOG_NAME, SNAPSHOTS_PREFIX, KeyPins, catalog_of
from objstore.core.stubs import BODIES_ACCOUNT, STUB, Stub
from objstore.core.wire.check import ReplicaDescription
from objstore.core.wire.container_update import KEPT_OVERRIDE, ROW_ETAG
from objstore.proxy.middleware.encryption.headers import BODY_META
from objstore.proxy.middleware.objects.slo.headers import FLAG, SLO_SIZE

MANIFEST_FLAG = FLAG
_ENCRYPTED, _CONTENT_TYPE, _DELETE_AT = BODY_META.lower(), "content-type", "x-delete-at"
_SYMLINK, _DYNAMIC_MANIFEST = "x-object-sysmeta-symlink-target", "x-object-manifest"
_INDIRECT = frozenset({MANIFEST_FLAG, _ENCRYPTED, _SYMLINK, _DYNAMIC_MANIFEST, *versions.HEADERS})
"""With one of these headers, clients may see another size and ETag than the stored ones."""
OVERRIDES = (f"{KEPT_OVERRIDE}size", ROW_ETAG, IMPORTED_ID)
"""The headers that replace or extend the size and the ETag in an object's row."""
HEADERS = sorted(
    {*_INDIRECT, *OVERRIDES, _CONTENT_TYPE, _DELETE_AT, HIDDEN, STUB, SLO_SIZE, uploads.UPLOAD_ID, uploads.KEY}
)
"""The headers that this module reads."""


class ReferenceKind(IntEnum):
    NEEDS = 0
    """The target must exist, with the size and the ETag of the reference if both sides know them."""
    PINS = 1
    """An object with the target as its path or its alias must exist."""
    KEEPS = 2
    """All objects with the target as their alias are in use. Its parts must total the size of the reference."""


class ObjectReference(NamedTuple):
    kind: ReferenceKind
    target: str
    size: int | None = None
    etag: str = ""


class ObjectMeaning(NamedTuple):
    """use: Its use unless a reference gives it an earlier one. It is UNEXPLAINED for an object that needs a reference.
    alias: A further target by which references reach it. All objects of a multipart upload share one.
    size, etag: What a reference may expect, or None and "" if that is not known without a key or another object.
    part_bytes: Its share of a multipart object.
    is_opaque: It has references that cannot be read.
    entry: Its rank if it is an entry. Its use is then that of a noncurrent one.
    """

    use: SpaceUse
    alias: str | None = None
    size: int | None = None
    etag: str = ""
    part_bytes: int = 0
    references: tuple[ObjectReference, ...] = ()
    is_opaque: bool = False
    entry: versions.EntryRank | None = None


class BucketContext(NamedTuple):
    """What the meaning of an object depends on besides its own metadata. `sysmeta` is that of its bucket."""

    sysmeta: Mapping[str, str]
    is_account_deleted: bool
    now_s: float


def meaning_of(
    found: ReplicaDescription, timestamp: str, manifest: Callable[[], bytes | None], bucket: BucketContext
) -> ObjectMeaning:
    """Interprets an object, given the timestamp of its data. `manifest` returns its body if it is one."""
    path, headers = found.path[1:], found.headers
    if bucket.is_account_deleted:
        return ObjectMeaning(SpaceUse.COMPACTION)  # The reaper deletes its objects in any order.
    try:
        stub = Stub.of(headers)
        size, etag = (found.size, found.etag) if stub is None else (stub.size, stub.etag)
        use, alias, part_bytes = _role(path, headers, timestamp, size, bucket)
        if (entry := versions.entry_rank(path, headers, timestamp, bucket.sysmeta)) is not None:
            use = _noncurrent_use(entry.position, bucket.sysmeta)
        segments = _segments(found, manifest)
        references = (*_references(path, headers, stub, segments, bucket), *(segments or ()))
    except ValueError, TypeError, KeyError, AttributeError:
        return ObjectMeaning(SpaceUse.CURRENT, is_opaque=True)
    if (delete_at := headers.get(_DELETE_AT, "")).isdecimal() and int(delete_at) <= bucket.now_s:
        # The expirer removes the object and its targets in any order.
        references = tuple(ObjectReference(ReferenceKind.KEEPS, each.target) for each in references)
    is_opaque = segments is None and not uploads.is_id(headers.get(uploads.UPLOAD_ID, ""))
    if _INDIRECT.isdisjoint(headers):
        return ObjectMeaning(use, alias, size, etag.strip('"'), part_bytes, references, is_opaque, entry)
    return ObjectMeaning(use, alias, None, "", part_bytes, references, is_opaque, entry)


def has_objects(container_path: str) -> bool:
    """Returns False for the system's queues, whose rows have no objects. Its other containers have reserved names."""
    return not container_path.startswith(SYSTEM_ACCOUNT) or f"/{RESERVED}" in container_path


def upload_alias(account: str, upload: str) -> str:
    return f"{account}/{RESERVED}upload{RESERVED}/{upload}"


def _role(
    path: str, headers: Mapping[str, str], timestamp: str, size: int, bucket: BucketContext
) -> tuple[SpaceUse, str | None, int]:
    """Returns the use, the alias and the part_bytes of an object."""
    account, container, name = path.split("/", 2)
    if account.startswith(SYSTEM_ACCOUNT):
        return SpaceUse.UNEXPLAINED if account == BODIES_ACCOUNT else SpaceUse.SYSTEM, None, 0
    if container.startswith(SNAPSHOTS_PREFIX):
        return SpaceUse.SNAPSHOTS, None, 0
    if uploads.bucket_of(container) is not None:
        state, _, upload = uploads.parse_upload(name) or (None, "", uploads.upload_of_part(name) or "")
        is_part = state is None and name.rpartition(RESERVED)[2].isdecimal()
        is_explained = state is uploads.UploadState.OPEN or name.startswith(uploads.RELEASED_PREFIX)
        use = SpaceUse.UPLOADS if is_explained else SpaceUse.UNEXPLAINED
        return use, upload_alias(account, upload), size if is_part else 0
    alias = versions.alias_of(path, headers, timestamp) if _has_snapshots(bucket.sysmeta) else None
    if (version := versions.version_at(container, name)) is None:
        return SpaceUse.CURRENT, alias, 0
    return _noncurrent_use(version.version_id, bucket.sysmeta), alias, 0


def _noncurrent_use(version_id: str, sysmeta: Mapping[str, str]) -> SpaceUse:
    return SpaceUse.TRASH if _is_in_trash(version_id, sysmeta) else SpaceUse.OLD_VERSIONS


def _has_snapshots(sysmeta: Mapping[str, str]) -> bool:
    return bool(catalog_of(sysmeta).snapshots)


def _is_in_trash(version_id: str, sysmeta: Mapping[str, str]) -> bool:
    with suppress(ValueError):
        if (trash := stored_trash(sysmeta)) is not None:
            return trash.since_s <= float(version_id) <= (trash.until_s or float("inf"))
    return False


def _references(
    path: str,
    headers: Mapping[str, str],
    stub: Stub | None,
    segments: list[ObjectReference] | None,
    bucket: BucketContext,
) -> Iterator[ObjectReference]:
    account, container, name = path.split("/", 2)
    for target in versions.needed_versions(path, headers):
        yield ObjectReference(ReferenceKind.NEEDS, target)
    if stub is not None:
        yield ObjectReference(
            ReferenceKind.NEEDS, "/".join(stub.body((account, container, name))), stub.size, stub.etag
        )
    if uploads.bucket_of(container) is not None:
        if (record := uploads.parse_upload(name)) is not None and record[0] is uploads.UploadState.OPEN:
            yield ObjectReference(ReferenceKind.KEEPS, upload_alias(account, record[2]))
    elif uploads.is_id(upload := headers.get(uploads.UPLOAD_ID, "")):
        # The parts of an encrypted manifest are unknown, but they must add up to its size.
        size = int(headers.get(SLO_SIZE, 0)) if segments is None else None
        yield ObjectReference(ReferenceKind.KEEPS, upload_alias(account, upload), size)
    if container.startswith(SNAPSHOTS_PREFIX) and name != CATALOG_NAME:
        pins = KeyPins.load(headers.get(_CONTENT_TYPE, ""))
        states = {pins.state_in(each.epoch) for each in catalog_of(bucket.sysmeta).snapshots}
        for state in sorted(filter(None, states)):
            if target_path := versions.pinned_version(account, container[len(SNAPSHOTS_PREFIX) :], name[1:], state):
                yield ObjectReference(ReferenceKind.PINS, target_path)


def _segments(found: ReplicaDescription, manifest: Callable[[], bytes | None]) -> list[ObjectReference] | None:
    """Returns the references of a static large object, or None if its body is encrypted or could not be read."""
    if MANIFEST_FLAG not in found.headers or not found.size:
        return []
    body = None if _ENCRYPTED in found.headers else manifest()
    if body is None:
        return None
    account = found.path.split("/", 2)[1]
    return [
        ObjectReference(ReferenceKind.NEEDS, f"{account}/{each['name'].lstrip('/')}", int(each["bytes"]), each["hash"])
        for each in json.loads(body)
        if "data" not in each
    ]
