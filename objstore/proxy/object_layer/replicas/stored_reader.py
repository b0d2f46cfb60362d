"""Reads a stored object as a version for another store, with its parts and its body.

The parts of a large object are read only if they have the ETags in its manifest, which shows that the manifest's writer
was allowed to read them.
"""

import json
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from typing import Any

from objstore.client.copying.stores import SourceUnavailable
from objstore.client.copying.version import ObjectVersion, VersionKind, VersionPart
from objstore.core.body_checksum import SIZES, Checksum
from objstore.core.encryption import SEALED_BODY, needs_customer_key
from objstore.core.names import ClientPath
from objstore.core.replicas import deletion_time, is_converted, is_rollback, is_void
from objstore.core.row_etag import split
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import (
    CHECKSUM_PARAMETER,
    PART_NUMBER_MAX,
    UPLOAD_ID,
    hidden_container,
    is_id,
    parts_prefix,
)
from objstore.core.version_names import NULL
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.links import EMPTY_ETAG
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import NameState, ObjectStore
from objstore.proxy.object_layer.replicas.headers import MANIFEST_FLAG, SLO_ETAG, described, without_expiry
from objstore.runtime.concurrency.bounded_map import bounded_map

_SMALL_BYTES = 1 << 16
_MANIFEST_BYTES_MAX = 64 << 20
_NESTING_MAX = 10
_CIPHERTEXT = ("x-object-sysmeta-crypto-body-meta", "x-object-transient-sysmeta-crypto-meta")
_SEALED = SEALED_BODY.lower()


class StoredReader:
    """Reads the objects of the request's key. With `with_bodies`, a small body is read together with its headers."""

    def __init__(self, store: ObjectStore, request: ObjectRequest, *, with_bodies: bool) -> None:
        self.store, self.request = BoundStore.of(store, request), request
        self._key, self._with_bodies = request.path, with_bodies

    def read(self, name: ClientPath) -> NameState:
        return (self.store.open if self._with_bodies else self.store.head)(name)

    def removal(self, at: Timestamp, tombstone: Timestamp) -> ObjectVersion | None:
        """Returns the removal of the version with an id, or None if its name has no tombstone of one."""
        if not tombstone.is_set() or is_converted(tombstone) or is_void(tombstone):
            return None
        key, time = self._key.obj or "", deletion_time(tombstone)
        return ObjectVersion(key, at.normal, time, VersionKind.REMOVAL, is_withdrawn=is_rollback(tombstone))

    def described(self, name: ClientPath, version_id: str, state: NameState) -> ObjectVersion:
        """Returns the version that read() has found under a name, and closes its response."""
        headers = state.headers if version_id == NULL else without_expiry(state.headers)
        with closing(state.response):
            if any(each in headers for each in _CIPHERTEXT):
                raise SourceUnavailable("the object is encrypted, and this daemon's pipeline has no encryption filter")
            version = described(self._key.obj or "", version_id, headers, is_versioned=self.request.has_versions)
            if version.kind is not VersionKind.OBJECT:
                return version
            if MANIFEST_FLAG not in headers:
                md5, sealed = headers["etag"].strip('"'), headers.get(_SEALED, "")
                whole = VersionPart(1, version.size_bytes, md5, sealed=sealed, place=f"{name.container}/{name.obj}")
                is_small = self._with_bodies and version.size_bytes <= _SMALL_BYTES
                return replace(version, whole=whole, body=state.response.read(_SMALL_BYTES) if is_small else None)
        parts = self._parts(name, headers, version.etag)
        sizes = tuple(part.size_bytes for part in parts)
        return replace(version, size_bytes=sum(sizes), parts=parts, part_sizes=sizes)

    def _parts(self, name: ClientPath, headers: dict[str, str], etag: str) -> tuple[VersionPart, ...]:
        upload, parts = headers.get(UPLOAD_ID, ""), list[VersionPart]()
        listed = self._listed_parts(upload) if is_id(upload) else {}
        for segment in self._segments(name, headers.get(SLO_ETAG, ""), _NESTING_MAX):
            place, md5 = segment["name"].removeprefix("/"), segment["hash"]
            number = int(place[-5:]) if is_id(upload) else len(parts) + 1
            parts.append(VersionPart(number, segment["bytes"], md5, listed.get((number, md5)), place=place))
            if len(parts) > PART_NUMBER_MAX:
                raise SourceUnavailable(f"the manifest has more than {PART_NUMBER_MAX} segments")
        if etag.partition("-")[2] == str(len(parts) + 1):  # The manifest leaves out an empty last part.
            number = parts[-1].number + 1 if parts else 1
            parts.append(VersionPart(number, 0, EMPTY_ETAG, listed.get((number, EMPTY_ETAG))))
        return tuple(bounded_map(8, self._with_seal, parts) if needs_customer_key(headers) else parts)

    def _listed_parts(self, upload: str) -> dict[tuple[int, str], Checksum]:
        """Returns the checksums of an upload's parts, by number and ETag."""
        hidden, found = self._key._replace(container=hidden_container(self._key.container or "")), {}
        for row in self.store.rows(hidden, parts_prefix(upload)):
            number, (etag, parameters) = row["name"][len(parts_prefix(upload)) :], split(row["hash"])
            algorithm, _, value = parameters.get(CHECKSUM_PARAMETER, "").partition(":")
            if number.isdigit() and algorithm in SIZES:
                found[int(number), etag] = Checksum(algorithm, value)
        return found

    def _segments(self, name: ClientPath, etag: str, depth: int) -> Iterator[dict[str, Any]]:
        for segment in self._manifest(name, etag):
            if "data" in segment or "range" in segment or not depth:
                raise SourceUnavailable("a manifest with ranges, inline data or deep nesting cannot be copied")
            if segment.get("sub_slo"):
                yield from self._segments(self._at(segment["name"].removeprefix("/")), segment["hash"], depth - 1)
            else:
                yield segment

    def _manifest(self, name: ClientPath, etag: str) -> list[dict[str, Any]]:
        state = self.store.open(name)
        with closing(state.response):
            if MANIFEST_FLAG not in state.headers or not etag or state.headers.get(SLO_ETAG) != etag:
                raise SourceUnavailable("a manifest of the object has been replaced or deleted, or has no ETag")
            segments: list[dict[str, Any]] = json.loads(state.response.read(_MANIFEST_BYTES_MAX))
            return segments

    def _with_seal(self, part: VersionPart) -> VersionPart:
        headers = self.store.head(self._at(part.place)).headers if part.size_bytes else {}
        return replace(part, sealed=headers.get(_SEALED, ""))

    def pieces(self, part: VersionPart, span: range) -> Iterator[bytes]:
        state = self.store.open(self._at(part.place), None if len(span) == part.size_bytes else span)
        with closing(state.response):
            found = state.headers.get("etag", "").strip('"'), state.headers.get(_SEALED, "")
            if not state.is_there or found != (part.etag, part.sealed):
                raise SourceUnavailable("the object or one of its parts has been replaced or deleted")
            count = 0
            for piece in state.response.body:
                count += len(piece)
                yield piece
            if count != len(span):
                raise SourceUnavailable(f"the body has ended after {count} of {len(span)} bytes")

    def _at(self, place: str) -> ClientPath:
        container, _, obj = place.partition("/")
        return self._key._replace(container=container, obj=obj)
