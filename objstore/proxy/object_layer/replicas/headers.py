"""Converts between a version and the headers under which it is stored. The module does no I/O.

Only the headers that are named here can be stored, so another cluster cannot set any other system metadata.
"""

from collections.abc import Mapping
from contextlib import suppress

from objstore.client.copying.version import CONTENT_HEADERS, ObjectVersion, Stamped, VersionKind
from objstore.core import reference_limits
from objstore.core.body_checksum import Checksum
from objstore.core.encryption import ENCRYPTION, ObjectEncryption
from objstore.core.http.headers import BODY_CHECKSUM, UNDERSCORE
from objstore.core.imported_ids import imported_id
from objstore.core.names import wsgi_of
from objstore.core.object_lock import lock_of
from objstore.core.object_tags import TAGS_HEADER, encoded_tags, tags_header
from objstore.core.replicas import (
    ACL_CHANGED,
    FROM_PAIR,
    HOLD_CHANGED,
    METADATA_CHANGED,
    REPLICA,
    RETENTION_CHANGED,
    TAGS_CHANGED,
)
from objstore.core.row_etag import STORAGE_CLASS, joined, split
from objstore.core.stubs import STORED_CLASS
from objstore.core.timestamp import ZERO, InvalidTimestamp, Timestamp
from objstore.core.undo import RESTORED_PARAMETER
from objstore.core.uploads import S3_ETAG
from objstore.core.version_names import EXPIRED_PARAMETER, NULL, is_deleted
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.object_read import CHANGED
from objstore.proxy.adapter.links import LINK_HEADERS, TARGET, TARGET_ACCOUNT, TARGET_BYTES, TARGET_ETAG
from objstore.proxy.adapter.store import written_time
from objstore.proxy.authz.bucket_access import OBJECT_ACL, object_grants

MANIFEST_FLAG, SLO_ETAG, SLO_SIZE = "x-static-large-object", "x-object-sysmeta-slo-etag", "x-object-sysmeta-slo-size"
DELETE_AT = "x-delete-at"
_POSTED = {
    "manifest": "x-object-manifest",
    "manifest-reads": reference_limits.DYNAMIC_READS,
    "manifest-authors": reference_limits.DYNAMIC_AUTHORS,
    "delete-at": DELETE_AT,
    "robots": "x-robots-tag",
}
_WRITTEN = {
    "symlink": TARGET,
    "symlink-account": TARGET_ACCOUNT,
    "symlink-etag": TARGET_ETAG,
    "symlink-bytes": TARGET_BYTES,
    "symlink-reads": reference_limits.READS,
    "symlink-deletes": reference_limits.DELETES,
    "symlink-authors": reference_limits.AUTHORS,
}
NATIVE = _POSTED | _WRITTEN
"""The header for each entry of ObjectVersion.native. A POST can change those of _POSTED."""
_BY_STORE, _NOT_CHOSEN = "checksum-by-store", "; by=store"
NATIVE_NAMES = frozenset({*NATIVE, _BY_STORE})
OF_SITES = frozenset({"manifest-authors", "symlink-authors"})
"""The entries that name users, and so mean something only to a second site."""
REDIRECT, _STORED_REDIRECT = "x-amz-website-redirect-location", "x-object-sysmeta-objstore-website-redirect"
_META = "x-object-meta-"
_TAGS_PIECE = 4096


def described(key: str, version_id: str, headers: Mapping[str, str], *, is_versioned: bool = True) -> ObjectVersion:
    """Returns the version that has these stored headers, without its parts."""
    time = written_time(headers) if version_id == NULL else Timestamp.parse(version_id)
    # A version that release 0.4 has restored from a replica still has the mark of that replica.
    is_replica = REPLICA in headers and RESTORED_PARAMETER not in split(headers.get(ROW_ETAG, ""))[1]
    is_from_pair, content_type = is_replica and headers[REPLICA] == FROM_PAIR, headers.get("content-type", "")
    imported = "" if version_id == NULL else imported_id(headers)
    if is_deleted(content_type):
        return ObjectVersion(
            key,
            version_id,
            time,
            VersionKind.MARKER,
            is_replica=is_replica,
            is_from_pair=is_from_pair,
            is_expired=EXPIRED_PARAMETER in content_type,
            imported_id=imported,
        )

    def changed(name: str) -> Timestamp:
        with suppress(InvalidTimestamp):
            if name in headers and (ticks := Timestamp.parse(headers[name]).ticks) > time.ticks:
                return Timestamp(ticks)
        return ZERO  # An earlier time has come with a copy of another object.

    is_manifest, lock, grants = MANIFEST_FLAG in headers, lock_of(headers), object_grants(headers)
    own_etag = f"{headers.get(SLO_ETAG, '')}-N" if is_manifest else headers.get("etag", "")
    shown = {name: headers[name] for name in CONTENT_HEADERS & headers.keys()}
    shown["content-type"] = content_type.partition(";swift_bytes=")[0]
    if _STORED_REDIRECT in headers:
        shown[REDIRECT] = headers[_STORED_REDIRECT]
    native = {name: _text(headers[stored]) for name, stored in NATIVE.items() if headers.get(stored)}
    if "symlink" not in native:
        native = {name: value for name, value in native.items() if name in _POSTED}
    if headers.get(BODY_CHECKSUM, "").endswith(_NOT_CHOSEN):
        native[_BY_STORE] = "true"
    return ObjectVersion(
        key,
        version_id,
        time,
        size_bytes=int(headers.get(SLO_SIZE if is_manifest else "content-length") or 0),
        etag=(headers.get(S3_ETAG) or own_etag).strip('"'),
        checksum=Checksum.load(headers.get(BODY_CHECKSUM, "")),
        headers={name: _text(value) for name, value in shown.items()},
        metadata={
            _text(name[len(_META) :]).replace(UNDERSCORE.lower(), "_"): _text(value)
            for name, value in headers.items()
            if name.startswith(_META)
        },
        storage_class=headers.get(STORED_CLASS, ""),
        tags=Stamped(encoded_tags(headers.get), changed(TAGS_CHANGED)),
        acl=Stamped("" if grants is None else grants.dump(), changed(ACL_CHANGED)),
        retention=Stamped(lock.retention, changed(RETENTION_CHANGED)),
        hold=Stamped(lock.hold, changed(HOLD_CHANGED)),
        encryption=ObjectEncryption.load(headers.get(ENCRYPTION)),
        is_replica=is_replica,
        is_from_pair=is_from_pair,
        native=native,
        metadata_changed=changed(METADATA_CHANGED if METADATA_CHANGED in headers else CHANGED),
        is_versioned=is_versioned,
        imported_id=imported,
    )


def without_expiry(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers of an entry with an id as other clusters see them. Versions do not expire."""
    return {name: value for name, value in headers.items() if name != DELETE_AT}


def written_headers(version: ObjectVersion) -> dict[str, str]:
    """Returns the headers of the PUT that stores a replica of an object, without its lock."""
    found = attribute_headers(version) | {
        REPLICA: replica_mark(version),
        "content-type": version.headers.get("content-type", ""),
    }
    row = [(STORAGE_CLASS, version.storage_class)] if version.storage_class else []
    link = {
        LINK_HEADERS.get(name, name): version.native[own] for own, name in _WRITTEN.items() if own in version.native
    }
    row += [(name[2:].replace("-", "_"), link[stored]) for name, stored in LINK_HEADERS.items() if stored in link]
    if version.parts:
        found[S3_ETAG] = version.etag
        row.append(("s3_etag", version.etag))
    checksum = version.checksum and version.checksum.stored + (_NOT_CHOSEN if _BY_STORE in version.native else "")
    optional = {
        ROW_ETAG: joined("", row),
        BODY_CHECKSUM: checksum,
        STORED_CLASS: version.storage_class,
        _STORED_REDIRECT: version.headers.get(REDIRECT),
        **link,
    }
    found["content-type"] = wsgi_of(found["content-type"])
    return found | {name: wsgi_of(value) for name, value in optional.items() if value}


def replica_mark(version: ObjectVersion) -> str:
    return FROM_PAIR if version.is_from_pair else "true"


def attribute_headers(version: ObjectVersion, replaced: Mapping[str, str] | None = None) -> dict[str, str]:
    """Returns the headers that a POST can change, except the content type and the lock.

    replaced: The stored headers. Those that object servers would preserve are emptied.
    """
    preserved = (TAGS_HEADER, OBJECT_ACL, reference_limits.DYNAMIC_READS, NATIVE["manifest"])
    found = {name: "" for name in replaced or () if name.startswith(preserved)}
    found |= {name: version.headers[name] for name in CONTENT_HEADERS & version.headers.keys() - {"content-type"}}
    found |= {_META + name.replace("_", UNDERSCORE): value for name, value in version.metadata.items()}
    found |= {name: version.native[own] for own, name in _POSTED.items() if own in version.native}
    tags = version.tags.value
    for index, start in enumerate(range(0, len(tags), _TAGS_PIECE)):
        found[tags_header(index)] = tags[start : start + _TAGS_PIECE]
    if version.acl.value:
        found[OBJECT_ACL] = version.acl.value
    if version.encryption is not None:
        found[ENCRYPTION] = version.encryption.dump()
    changes = {
        TAGS_CHANGED: version.tags.changed,
        ACL_CHANGED: version.acl.changed,
        RETENTION_CHANGED: version.retention.changed,
        HOLD_CHANGED: version.hold.changed,
        METADATA_CHANGED: max(version.metadata_changed, version.time),
    }
    found |= {name: time.normal for name, time in changes.items() if time.is_set()}
    return {wsgi_of(name): wsgi_of(value) for name, value in found.items()}


def posted_entries(version: ObjectVersion) -> dict[str, str]:
    """Returns the entries of `native` that a POST can change."""
    return {name: value for name, value in version.native.items() if name in _POSTED}


def _text(value: str) -> str:
    return value if value.isascii() else value.encode("latin-1").decode("utf-8", "surrogateescape")
