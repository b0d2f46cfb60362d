"""A bucket of this cluster as the Source of a copy.

It reads by quorum through the object store, so it causes no events and follows no symlinks. The parts of a large object
are read only if they have the ETags in its manifest, which shows that the manifest's writer was allowed to read them.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import lru_cache
from typing import Any

from objstore.copying.stores import SourceUnavailable, WriteUnfinished
from objstore.copying.version import ObjectVersion, VersionKind, VersionPart
from objstore.core.body_checksum import SIZES, Checksum
from objstore.core.encryption import SEALED_BODY, needs_customer_key
from objstore.core.errors import DomainError
from objstore.core.http.headers import is_true
from objstore.core.names import ClientPath
from objstore.core.replicas import NULL_DELETION, deletion_time, is_own_deletion, is_rollback
from objstore.core.row_etag import split
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.uploads import (
    CHECKSUM_PARAMETER,
    PART_NUMBER_MAX,
    UPLOAD_ID,
    hidden_container,
    is_id,
    parts_prefix,
)
from objstore.core.version_names import NULL, NULL_MARK, parse_id
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_layer.links import EMPTY_ETAG, VERSIONS_SYMLINK
from objstore.object_layer.replicas.headers import MANIFEST_FLAG, SLO_ETAG, described
from objstore.object_layer.request import ObjectRequest, version_of
from objstore.object_layer.service import ObjectService
from objstore.object_layer.store import NameState, ObjectStore
from objstore.object_layer.versions.key import CurrentObject, KeyVersions
from objstore.object_layer.versions.replicated import COMMIT_WATCH_S
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

SOURCE_FILTERS = ("versioned_writes", "symlink")
"""The filters that the pipeline of a LocalSource needs, besides those that decrypt."""
_SMALL_BYTES = 1 << 16
_MANIFEST_BYTES_MAX = 64 << 20
_NESTING_MAX = 10
_COMMIT_WAITS_S = (0.02, 0.1, 0.4)
_COMMIT_S_MAX = COMMIT_WATCH_S
_CIPHERTEXT = ("x-object-sysmeta-crypto-body-meta", "x-object-transient-sysmeta-crypto-meta")
_SEALED = SEALED_BODY.lower()


@lru_cache(maxsize=65536)
def _first_seen_s(uncommitted: ClientPath, monotonic: Callable[[], float]) -> float:
    """Returns the monotonic time at which this process first found a version uncommitted."""
    return monotonic()


class LocalSource:
    """See Source. With `with_bodies`, version() reads a small body together with its headers."""

    def __init__(self, client: InternalClient, account: str, bucket: str, *, with_bodies: bool = False) -> None:
        self._client = client
        self._path = f"/v1/{account}/{bucket}"
        self._with_bodies = with_bodies

    def versions(self, key: str) -> list[ObjectVersion]:
        with self._reader(key, with_bodies=False) as reader:
            return reader.all()

    def version(self, key: str, version_id: str) -> ObjectVersion | None:
        with self._reader(key, with_bodies=self._with_bodies) as reader:
            at = parse_id(version_id)
            if at == NULL_DELETION:
                return reader.null_removal()
            return reader.null() if at is None else reader.committed(at)

    @contextmanager
    def open(self, version: ObjectVersion, span: range | None = None) -> Iterator[Iterable[bytes]]:
        span = range(version.size_bytes) if span is None else span
        if version.body is not None:
            yield (version.body[span.start : span.stop],)
            return
        with closing(self._pieces(version, span)) as pieces:
            yield pieces

    def _pieces(self, version: ObjectVersion, span: range) -> Generator[bytes, None, None]:
        with self._reader(version.key, with_bodies=False) as reader:
            start = 0
            for part in version.parts or filter(None, [version.whole]):
                wanted = range(max(span.start - start, 0), min(span.stop - start, part.size_bytes))
                start += part.size_bytes
                if wanted:
                    yield from reader.pieces(part, wanted)

    @contextmanager
    def _reader(self, key: str, *, with_bodies: bool) -> Iterator[_KeyReader]:
        """Yields a reader with the bucket's current settings, and turns its errors into SourceUnavailable."""
        found: list[tuple[ObjectStore, ObjectRequest]] = []

        def admit(objects: ObjectService, request: ObjectRequest) -> SubResponse:
            found.append((objects.store, request))
            return request.respond(Response(HTTPStatus.NO_CONTENT))

        try:
            self._client.request("HEAD", self._path, facts={keys.OBJECT_CALL: admit}).discard()
            if not (found and found[0][1].info.exists):
                raise SourceUnavailable("the bucket could not be read")
            store, request = found[0]
            versions = KeyVersions(store, request.environ, request.path._replace(obj=key))
            yield _KeyReader(versions, request.has_versions, with_bodies)
        except (DomainError, OSError, EOFError) as error:
            raise SourceUnavailable(f"the object could not be read: {error}") from None


class _KeyReader:
    def __init__(self, key: KeyVersions, is_versioned: bool, with_bodies: bool) -> None:
        self._key, self._store, self._environ = key, key.store, key.environ
        self._name = key.path.obj or ""
        self._is_versioned = is_versioned
        self._with_bodies = with_bodies

    # Finding versions

    def all(self) -> list[ObjectVersion]:
        if not self._is_versioned:
            return [found] if (found := self.null()) is not None and found.kind is VersionKind.OBJECT else []
        current = self._key.current()
        rows = [row.at for row in self._key.listed() if self._is_committed(row.at, row.is_marker, current)]
        stored = [self._stored(at) for at in rows] + ([self.null()] if current.is_plain else [])
        versions = [each for each in stored if each is not None and each.kind is not VersionKind.REMOVAL]
        # Of several null versions, the newest counts.
        return list({each.id: each for each in sorted(versions, key=lambda each: each.time)}.values())

    def null(self) -> ObjectVersion | None:
        """Returns the unversioned object or the null version, or else the evidence of its deletion."""
        state = self._read(self._key.path)
        if state.is_there and not is_true(state.headers.get(VERSIONS_SYMLINK)):
            return self._described(self._key.path, NULL, state)
        state.response.close()
        deleted = deletion_time(state.changed)
        if not self._is_versioned:
            marker = ObjectVersion(self._name, NULL, deleted, VersionKind.MARKER, is_versioned=False)
            return marker if deleted.is_set() else None
        rows = list(self._key.listed())
        if (at := next((row.at for row in rows if row.is_null), None)) is not None:
            return self.committed(at)
        is_from_before = not state.is_there and is_own_deletion(state.changed) and all(row.at > deleted for row in rows)
        return self.null_removal(deleted if is_from_before else ZERO)

    def null_removal(self, deleted: Timestamp = ZERO) -> ObjectVersion | None:
        """Returns the last removal of a null version. `deleted` is the time of one from before versioning."""
        noted = self._store.head(self._environ, version_of(self._key.path, NULL_DELETION)).changed
        time = max(deletion_time(noted), deleted)
        return ObjectVersion(self._name, NULL, time, VersionKind.REMOVAL) if time.is_set() else None

    def committed(self, at: Timestamp) -> ObjectVersion | None:
        """Returns a version once its write can no longer be refused. Raises WriteUnfinished before that.

        The result is None once this process has waited for so long that the write has failed, or will nominate its
        version again. The id says nothing about that, because it is chosen before the body arrives.
        """
        clock = self._store.clock
        for wait_s in (*_COMMIT_WAITS_S, 0.0):
            read_s = clock.monotonic()
            # The link is read first, because a write that is refused removes its version.
            current, found = self._key.current(), self._stored(at)
            if found is None or found.kind is VersionKind.REMOVAL or found.is_replica:
                return found  # A replica that has been stored is never rolled back.
            if self._is_committed(at, found.kind is VersionKind.MARKER, current):
                return found
            green.sleep(wait_s)
        if read_s - _first_seen_s(version_of(self._key.path, at), clock.monotonic) < _COMMIT_S_MAX:
            raise WriteUnfinished("the write of the version has not ended yet")
        return None

    def _is_committed(self, at: Timestamp, is_marker: bool, current: CurrentObject) -> bool:
        """Returns whether the link has changed since a version was stored, or its tombstone has been reclaimed."""
        if at.ticks <= current.stamp.ticks or (is_marker and not current.is_there):
            return True
        return not current.stamp.is_set() and any(row.is_marker and row.at > at for row in self._key.listed())

    def _stored(self, at: Timestamp) -> ObjectVersion | None:
        name = version_of(self._key.path, at)
        state = self._read(name)
        if state.is_there:
            return self._described(name, NULL if is_true(state.headers.get(NULL_MARK)) else at.normal, state)
        if not state.changed.is_set():
            return None
        is_withdrawn = is_rollback(state.changed)
        return ObjectVersion(
            self._name, at.normal, deletion_time(state.changed), VersionKind.REMOVAL, is_withdrawn=is_withdrawn
        )

    def _read(self, name: ClientPath) -> NameState:
        return (self._store.open if self._with_bodies else self._store.head)(self._environ, name)

    # Describing one

    def _described(self, name: ClientPath, version_id: str, state: NameState) -> ObjectVersion:
        headers = state.headers
        with closing(state.response):
            if any(each in headers for each in _CIPHERTEXT):
                raise SourceUnavailable("the object is encrypted, and this daemon's pipeline has no encryption filter")
            version = described(self._name, version_id, headers, is_versioned=self._is_versioned)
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
        hidden, found = self._key.path._replace(container=hidden_container(self._key.path.container or "")), {}
        for row in self._store.rows(self._environ, hidden, parts_prefix(upload)):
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
        state = self._store.open(self._environ, name)
        with closing(state.response):
            if MANIFEST_FLAG not in state.headers or not etag or state.headers.get(SLO_ETAG) != etag:
                raise SourceUnavailable("a manifest of the object has been replaced or deleted, or has no ETag")
            segments: list[dict[str, Any]] = json.loads(state.response.read(_MANIFEST_BYTES_MAX))
            return segments

    def _with_seal(self, part: VersionPart) -> VersionPart:
        headers = self._store.head(self._environ, self._at(part.place)).headers if part.size_bytes else {}
        return replace(part, sealed=headers.get(_SEALED, ""))

    # Bodies

    def pieces(self, part: VersionPart, span: range) -> Iterator[bytes]:
        state = self._store.open(self._environ, self._at(part.place), None if len(span) == part.size_bytes else span)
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
        return self._key.path._replace(container=container, obj=obj)
