"""A bucket of this cluster as the Source of a copy.

It reads by quorum through the object store, so it causes no events and follows no symlinks. Each call looks the
bucket up again, so it uses the settings that the bucket has then.
"""

from collections.abc import Generator, Iterable, Iterator
from contextlib import closing, contextmanager

from objstore.client.copying.stores import SourceUnavailable
from objstore.client.copying.version import ObjectVersion
from objstore.core.errors import DomainError
from objstore.core.replicas import NULL_DELETION
from objstore.core.version_names import parse_id
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.request import ObjectRequest, as_call
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.object_layer.entries.requests import mark_hidden
from objstore.proxy.object_layer.replicas.from_entries import VersionFinder
from objstore.proxy.object_layer.replicas.stored_reader import StoredReader
from objstore.proxy.object_layer.service import ObjectService

SOURCE_FILTERS = ("versioned_writes", "symlink")
"""The filters that the pipeline of a LocalSource needs, besides those that decrypt."""


class LocalSource:
    """See Source. With `with_bodies`, version() reads a small body together with its headers."""

    def __init__(self, client: InternalClient, account: str, bucket: str, *, with_bodies: bool = False) -> None:
        self._client = client
        self._path = f"/v1/{account}/{bucket}"
        self._with_bodies = with_bodies

    def versions(self, key: str) -> list[ObjectVersion]:
        with self._reader(key, with_bodies=False) as reader:
            return VersionFinder(reader).all()

    def version(self, key: str, version_id: str) -> ObjectVersion | None:
        with self._reader(key, with_bodies=self._with_bodies) as reader:
            finder, at = VersionFinder(reader), parse_id(version_id)
            if at == NULL_DELETION:
                return finder.null_removal()
            return finder.null() if at is None else finder.committed(at)

    def mark_hidden(self, key: str, expired_before_s: float) -> None:
        """Gives a key whose latest version is hidden a delete marker, which unlike that attribute is replicated."""
        with self._reader(key, with_bodies=False) as reader:
            if reader.request.has_versions:
                mark_hidden(reader.store, reader.request.path, expired_before_s)

    @contextmanager
    def open(self, version: ObjectVersion, span: range | None = None) -> Iterator[Iterable[bytes]]:
        span = range(version.size_bytes) if span is None else span
        if version.body is not None:
            yield (version.body[span.start : span.stop],)
            return
        with closing(self._pieces(version, span)) as pieces:
            yield pieces

    def _pieces(self, version: ObjectVersion, span: range) -> Generator[bytes]:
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
            return objects.for_key(admit, request._replace(path=request.path._replace(obj=key)))

        try:
            self._client.request("HEAD", self._path, facts=as_call(admit_key)).discard()
            if not (found and found[0][1].info.exists):
                raise SourceUnavailable("the bucket could not be read")
            yield StoredReader(*found[0], with_bodies=with_bodies)
        except (DomainError, OSError, EOFError) as error:
            raise SourceUnavailable(f"the object could not be read: {error}") from None
