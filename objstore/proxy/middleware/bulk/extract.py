"""Archive extraction, which stores each regular file of a tar archive as an object while the archive is received.

    PUT /v1/account[/container[/prefix]]?extract-archive=tar | tar.gz | tar.bz2

If the URL has no container, the first component of each file name is the container. A missing container is created.

Each PUT is a subrequest through the filters below, and is authorized as if the client had sent it. It carries the
metadata and expiry headers of the client's request. A failed PUT is reported, and the extraction continues. Small files
are stored concurrently, because each PUT waits for the drives. If two files have the same name, the later one wins, as
in tar.

Source: Swift API guide, "Extract archive".
"""

from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import quote

from objstore.core.errors import BadRequest, ClientDisconnected, ClientTooSlow
from objstore.core.names import ClientPath, wsgi_of
from objstore.http.archives.decompress import Readable
from objstore.http.archives.tar import ArchiveError, ArchiveMember, members
from objstore.http.status import HTTPStatus, is_success, status_line
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.errors import error_response
from objstore.http.wsgi.subrequest import IteratorInput, child_environ
from objstore.proxy.middleware.bulk.report import BulkReport
from objstore.proxy.middleware.bulk.subrequest import status_of
from objstore.runtime import green

SOURCE = "EA"
_PIECE_BYTES = 64 << 10
_SMALL_BYTES = 64 << 10
"""A file up to this size is buffered in memory, so that the next file can be read during its PUT."""
_CONCURRENCY = 32
"""The number of concurrent PUTs. Container updates of PUTs that finish together are batched, which reduces the load on
the container servers."""
_FOR_EVERY_FILE = ("HTTP_X_OBJECT_META_", "HTTP_X_DELETE_A", "HTTP_X_DETECT_CONTENT_TYPE")


@dataclass(frozen=True, slots=True)
class ExtractionLimits:
    """The limits of an extraction.

    containers: The maximum number of containers that a request may create.
    failures: The number of failures after which the request is aborted.
    file_bytes: The maximum size of an object.
    """

    containers: int
    failures: int
    file_bytes: int


class _Aborted(Exception):
    def __init__(self, status: int, why: str) -> None:
        super().__init__(why)
        self.status = status


class Extraction:
    """One extraction, which reads an archive and produces a BulkReport."""

    def __init__(self, app: WSGIApp, environ: Environ, path: ClientPath, limits: ExtractionLimits) -> None:
        self._app = app
        self._environ = environ
        self._base = f"/{path.version}/{path.account}"
        self._under = "".join(f"{part}/" for part in (path.container, (path.obj or "").rstrip("/")) if part)
        self._limits = limits
        self._seen: set[str] = set()
        self._unlistable: set[str] = set()
        self._in_flight: deque[_Put] = deque()
        self._created_count = 0
        self.report = BulkReport("extract", "Number Files Created")

    def run(self, body: Readable, format_: str) -> BulkReport:
        report = self.report
        try:
            try:
                for member in members(body, format_):
                    self._store(member)
                self._drain()
            finally:
                self._count_the_rest()
        except _Aborted as error:
            report.fail(error.status, str(error))
        except ArchiveError as error:
            report.fail(HTTPStatus.BAD_REQUEST, f"Invalid Tar File: {error}")
        except (BadRequest, ClientDisconnected, ClientTooSlow) as error:
            response = error_response(error)
            assert response is not None
            report.fail(response.status, "The archive ended early or could not be read.")
        else:
            self._conclude()
        return report

    def _conclude(self) -> None:
        report = self.report
        if report.fail_if_errors():
            return
        if report.counts["Number Files Created"]:
            report.status = status_line(HTTPStatus.CREATED)
        else:
            report.fail(HTTPStatus.BAD_REQUEST, "Invalid Tar File: No Valid Files")

    def _store(self, member: ArchiveMember) -> None:
        name = self._under + member.name
        container, _, obj = name.partition("/")
        if not container or not obj:
            return  # Skip a file that is not inside a container.
        refusal = _refusal(name, member, self._limits)
        if refusal is not None:
            self._drain()
            return self._failed(name, refusal)
        if container not in self._seen:
            self._drain()
            self._seen.add(container)
            self._create_container(container)
        return self._put(name, member)

    def _create_container(self, container: str) -> None:
        """Creates the container if it is missing. A failure is reported once, and its files are still attempted.

        A client may be allowed to write a container but not to list it, so a refused HEAD counts only if a file fails.
        """
        status = self._container_request("HEAD", container)
        if status == HTTPStatus.FORBIDDEN:
            self._unlistable.add(container)
            return
        if status == HTTPStatus.NOT_FOUND:
            if self._created_count >= self._limits.containers:
                why = f"More than {self._limits.containers} containers to create from tar."
                raise _Aborted(HTTPStatus.BAD_REQUEST, why)
            self._created_count += 1
            status = self._container_request("PUT", container)
        if not is_success(status):
            self._failed(f"{self._base}/{container}", status)

    def _container_request(self, method: str, container: str) -> int:
        path = wsgi_of(f"{self._base}/{container}")
        return status_of(self._app, child_environ(self._environ, method, path, source=SOURCE))

    def _put(self, name: str, member: ArchiveMember) -> None:
        if member.size > _SMALL_BYTES:
            self._drain()
            content = _Content(member)
            status = self._send_put(name, member, content)
            if content.failure is not None:
                raise content.failure
            self._count(name, status)
            return
        content_in_memory = list(member.pieces(_PIECE_BYTES))
        if any(put.name == name for put in self._in_flight):
            self._drain()
        self._drain(_CONCURRENCY - 1)
        self._in_flight.append(_Put(name, green.spawn(self._send_put, name, member, content_in_memory)))

    def _drain(self, most: int = 0) -> None:
        """Waits until at most `most` PUTs are in flight. Results are counted in archive order."""
        while len(self._in_flight) > most:
            put = self._in_flight.popleft()
            self._count(put.name, put.task.join())

    def _count_the_rest(self) -> None:
        """Waits for and counts the PUTs that were still in flight when the extraction was aborted."""
        while self._in_flight:
            put = self._in_flight.popleft()
            with suppress(_Aborted):
                self._count(put.name, put.task.join())

    def _send_put(self, name: str, member: ArchiveMember, content: Iterable[bytes]) -> int:
        """Sends one PUT and returns its status."""
        try:
            headers = {key: wsgi_of(value) for key, value in member.headers.items()}
            child = child_environ(self._environ, "PUT", wsgi_of(f"{self._base}/{name}"), source=SOURCE, headers=headers)
        except UnicodeError:
            return HTTPStatus.PRECONDITION_FAILED
        for key, value in self._environ.items():
            if key.startswith(_FOR_EVERY_FILE):
                child.setdefault(key, value)
        child["wsgi.input"] = IteratorInput(content, member.size)
        child["CONTENT_LENGTH"] = str(member.size)
        return status_of(self._app, child)

    def _count(self, name: str, status: int) -> None:
        if is_success(status):
            self.report.counts["Number Files Created"] += 1
            return
        if (container := name.partition("/")[0]) in self._unlistable and status == HTTPStatus.FORBIDDEN:
            self._unlistable.remove(container)
            self._failed(f"{self._base}/{container}", status)
        self._failed(name, status)

    def _failed(self, name: str, status: int) -> None:
        if status == HTTPStatus.UNAUTHORIZED:
            raise _Aborted(status, "")
        self.report.errors.append((quote(name.encode("utf-8", "surrogateescape")), status_line(status)))
        if len(self.report.errors) >= self._limits.failures:
            raise _Aborted(HTTPStatus.BAD_REQUEST, "Max failures exceeded.")


def _refusal(name: str, member: ArchiveMember, limits: ExtractionLimits) -> int | None:
    if ".." in name.split("/"):
        return HTTPStatus.BAD_REQUEST
    return HTTPStatus.REQUEST_ENTITY_TOO_LARGE if member.size > limits.file_bytes else None


@dataclass(frozen=True, slots=True)
class _Put:
    """The PUT of a small file that is in flight. Joining the task returns its status."""

    name: str
    task: green.Task


class _Content:
    """The content of a file, in pieces.

    If the archive ends inside the file, the filters below see a client disconnect. The actual error is kept in
    `failure`.
    """

    def __init__(self, member: ArchiveMember) -> None:
        self._member = member
        self.failure: Exception | None = None

    def __iter__(self) -> Iterator[bytes]:
        try:
            yield from self._member.pieces(_PIECE_BYTES)
        except (ArchiveError, BadRequest, ClientDisconnected, ClientTooSlow) as error:
            self.failure = error
            raise ClientDisconnected("the archive is truncated or malformed") from error
