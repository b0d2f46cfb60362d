"""A bucket of this cluster as the Source of a copy.

It reads by quorum through the object store, so it causes no events and follows no symlinks. Each call looks the
bucket up again, so it reads a key in the format that it has then.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing, contextmanager
from functools import lru_cache
from typing import Protocol, TypeVar

from objstore.copying.stores import SourceUnavailable, WriteUnfinished
from objstore.copying.version import ObjectVersion, VersionKind
from objstore.core.errors import DomainError
from objstore.core.http.headers import is_true
from objstore.core.names import ClientPath
from objstore.core.replicas import NULL_DELETION, deletion_time, is_own_deletion
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.version_names import NULL, NULL_MARK, parse_id
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.links import VERSIONS_SYMLINK
from objstore.object_access.request import ObjectRequest, info_of, version_of
from objstore.object_access.store import ObjectStore
from objstore.object_layer.entries.key import KeyEntries
from objstore.object_layer.replicas.null_entry import null_deletion_of, null_time_of
from objstore.object_layer.replicas.stored_reader import StoredReader
from objstore.object_layer.service import ObjectService
from objstore.object_layer.versions.key import CurrentObject, KeyVersions
from objstore.object_layer.versions.replicated import COMMIT_WATCH_S
from objstore.runtime import green

SOURCE_FILTERS = ("versioned_writes", "symlink")
"""The filters that the pipeline of a LocalSource needs, besides those that decrypt."""
_COMMIT_WAITS_S = (0.02, 0.1, 0.4)
_COMMIT_S_MAX = COMMIT_WATCH_S
_FORMAT_ATTEMPTS = 3
_Found = TypeVar("_Found")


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
        return self._found(key, lambda finder: finder.all(), with_bodies=False)

    def version(self, key: str, version_id: str) -> ObjectVersion | None:
        def find(finder: _Finder) -> ObjectVersion | None:
            at = parse_id(version_id)
            if at == NULL_DELETION:
                return finder.null_removal()
            return finder.null() if at is None else finder.committed(at)

        return self._found(key, find, with_bodies=self._with_bodies)

    def _found(self, key: str, find: Callable[[_Finder], _Found], *, with_bodies: bool) -> _Found:
        """Calls find() in the key's current format, and again if a conversion has reached the key meanwhile."""
        for _ in range(_FORMAT_ATTEMPTS):
            with self._reader(key, with_bodies=with_bodies) as reader:
                environ, path, began, *_ = reader.request
                found = find(_EntryFinder(reader) if began.has_entries else _LinkFinder(reader))
                info = info_of(environ, path)
                if info.has_entries == began.has_entries and not (info.conversion and info.conversion.holds(key)):
                    return found
        raise SourceUnavailable("the key is being converted to another format")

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
    def _reader(self, key: str, *, with_bodies: bool) -> Iterator[StoredReader]:
        """Yields a reader with the bucket's current settings, and turns its errors into SourceUnavailable."""
        found: list[tuple[ObjectStore, ObjectRequest]] = []

        def admit(objects: ObjectService, request: ObjectRequest) -> SubResponse:
            found.append((objects.store, request))
            return request.respond(Response(HTTPStatus.NO_CONTENT))

        def admit_key(objects: ObjectService, request: ObjectRequest) -> SubResponse:
            return objects.in_format(admit, request._replace(path=request.path._replace(obj=key)))

        try:
            self._client.request("HEAD", self._path, facts={keys.OBJECT_CALL: admit_key}).discard()
            if not (found and found[0][1].info.exists):
                raise SourceUnavailable("the bucket could not be read")
            yield StoredReader(*found[0], with_bodies=with_bodies)
        except (DomainError, OSError, EOFError) as error:
            raise SourceUnavailable(f"the object could not be read: {error}") from None


class _Finder(Protocol):
    """Finds the versions of one key in one format."""

    def all(self) -> list[ObjectVersion]:
        """Returns the objects and delete markers, from the oldest."""

    def null(self) -> ObjectVersion | None:
        """Returns the unversioned object or the null version, or else the evidence of its deletion."""

    def null_removal(self) -> ObjectVersion | None:
        """Returns the last removal of a null version."""

    def committed(self, at: Timestamp) -> ObjectVersion | None:
        """Returns the version with an id, or its removal."""


class _EntryFinder:
    """Finds the versions of a key in the native format. An entry that a quorum read finds is committed."""

    def __init__(self, reader: StoredReader) -> None:
        self._reader, self._key = reader, KeyEntries(reader.store, reader.request.environ, reader.request.path)

    def all(self) -> list[ObjectVersion]:
        stored = [self.null(), *(self.committed(row.at) for row in self._key.listed() if not row.is_null)]
        versions = {each.id: each for each in stored if each is not None and each.kind is not VersionKind.REMOVAL}
        return sorted(versions.values(), key=lambda each: each.time)

    def null(self) -> ObjectVersion | None:
        name = self._key.name_of(None)
        state = self._reader.read(name)
        if null_time_of(state) is not None:
            return self._reader.described(name, NULL, state)
        state.response.close()
        time = null_deletion_of(state)
        return ObjectVersion(self._key.path.obj or "", NULL, time, VersionKind.REMOVAL) if time.is_set() else None

    def null_removal(self) -> ObjectVersion | None:
        null = self.null()
        return null if null is not None and null.kind is VersionKind.REMOVAL else None

    def committed(self, at: Timestamp) -> ObjectVersion | None:
        """The time of the null version is an id for it too. A refused deletion by that id leaves a tombstone."""
        name = self._key.name_of(at)
        state = self._reader.read(name)
        if state.is_there:
            return self._reader.described(name, at.normal, state)
        null = self.null()
        if null is not None and null.time == at and null.kind is not VersionKind.REMOVAL:
            return null
        return self._reader.removal(at, state.changed)


class _LinkFinder:
    """Finds the versions of a key in Swift's format, and the object of a bucket without versions."""

    def __init__(self, reader: StoredReader) -> None:
        self._reader, self._store, self._environ = reader, reader.store, reader.request.environ
        self._key = KeyVersions(reader.store, reader.request.environ, reader.request.path)
        self._name = reader.request.path.obj or ""
        self._is_versioned = reader.request.has_versions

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
        state = self._reader.read(self._key.path)
        if state.is_there and not is_true(state.headers.get(VERSIONS_SYMLINK)):
            return self._reader.described(self._key.path, NULL, state)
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
        state = self._reader.read(name)
        if state.is_there:
            return self._reader.described(name, NULL if is_true(state.headers.get(NULL_MARK)) else at.normal, state)
        return self._reader.removal(at, state.changed)
