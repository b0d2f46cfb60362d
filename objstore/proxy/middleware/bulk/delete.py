"""Bulk delete, which deletes the objects and empty containers named in the request body.

    POST or DELETE /v1/account[/container]?bulk-delete

With either URL, each line of the body is a percent-encoded /container[/object]. The names are deleted a few at a time.
Each DELETE is a subrequest through the filters below, and is authorized as if the client had sent it.

A name that cannot be deleted is reported, and the operation continues. It is aborted if the body has too many lines or
too many deletions fail.

Source: Swift API guide, "Bulk delete".
"""

from codecs import BOM_UTF8
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from urllib.parse import quote, unquote_to_bytes

from objstore.core.errors import BadRequest, ClientDisconnected, ClientTooSlow
from objstore.core.text_files import TextEncodingError
from objstore.http.body import RequestBody
from objstore.http.status import HTTPStatus, is_success, status_line
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.errors import error_response
from objstore.http.wsgi.subrequest import child_environ
from objstore.proxy.middleware.bulk.report import BulkReport
from objstore.proxy.middleware.bulk.subrequest import status_of
from objstore.runtime.concurrency.bounded_map import bounded_map

SOURCE = "BD"
_LINE_BYTES = 4 << 10
"""Longer than any percent-encoded container and object name."""
_NAME_BYTES = 3900
_BLANK_LINES_MAX = 100_000


@dataclass(frozen=True, slots=True)
class BulkDeleteLimits:
    """The limits of a bulk delete.

    names: The maximum number of names in a request.
    failures: The number of failures after which the request is aborted.
    concurrency: The number of concurrent DELETEs.
    """

    names: int
    failures: int
    concurrency: int


class _TooMany(Exception):
    """The request exceeds a limit. The message is shown to the client."""

    def __init__(self, message: str, status: int = HTTPStatus.BAD_REQUEST) -> None:
        super().__init__(message)
        self.status = status


class BulkDeletion:
    """One bulk delete, which reads the list of names and produces a BulkReport."""

    def __init__(self, app: WSGIApp, environ: Environ, base: str, limits: BulkDeleteLimits) -> None:
        """base: /v1/account as a WSGI string."""
        self._app = app
        self._environ = environ
        self._base = base
        self._limits = limits
        self._failures = 0
        self.report = BulkReport("delete", "Number Deleted", "Number Not Found")

    def run(self, body: RequestBody) -> BulkReport:
        report = self.report
        try:
            # Read the whole list first, so that an invalid or oversized list deletes nothing.
            self._delete_all(list(_limited(_lines(body), self._limits.names)))
        except _TooMany as error:
            report.fail(error.status, str(error))
        except TextEncodingError as error:
            report.fail(HTTPStatus.BAD_REQUEST, f"The list of names cannot be read: {error}")
        except (BadRequest, ClientDisconnected, ClientTooSlow) as error:
            response = error_response(error)
            assert response is not None
            report.fail(response.status, "The list of names ended early or could not be read.")
        else:
            self._conclude()
        return report

    def _conclude(self) -> None:
        report = self.report
        if not report.fail_if_errors() and not any(report.counts.values()):
            report.fail(HTTPStatus.BAD_REQUEST, "Invalid bulk delete.")

    def _delete_all(self, lines: Sequence[bytes]) -> None:
        """Deletes the names in order, a few at a time. A container waits for all earlier names.

        An error that aborts the operation is raised after the DELETEs in flight have finished and been counted.
        """
        for are_objects, some in groupby(lines, _names_object):
            bounded_map(self._limits.concurrency if are_objects else 1, self._delete_line, list(some))

    def _delete_line(self, line: bytes) -> None:
        """Deletes one name and records the result. Raises _TooMany."""
        if self._failures >= self._limits.failures:
            raise _TooMany("Max delete failures exceeded")
        shown = line.decode("latin-1")
        path = unquote_to_bytes(line).decode("latin-1")
        try:
            path.encode("latin-1").decode("utf-8")
        except UnicodeError:
            self._failed(shown, HTTPStatus.PRECONDITION_FAILED)
            return
        if not path.strip("/"):
            self._failed(shown, HTTPStatus.FORBIDDEN)  # The line names the account itself.
            return
        status = self._delete(f"{self._base}/{path.removeprefix('/')}")
        if is_success(status):
            self.report.counts["Number Deleted"] += 1
        elif status == HTTPStatus.NOT_FOUND:
            self.report.counts["Number Not Found"] += 1
        else:
            self._failed(quote(path.encode("latin-1")), status)

    def _delete(self, path: str) -> int:
        return status_of(self._app, child_environ(self._environ, "DELETE", path, source=SOURCE))

    def _failed(self, name: str, status: int) -> None:
        self.report.errors.append((name, status_line(status)))
        self._failures += 1


def _names_object(line: bytes) -> bool:
    return b"/" in line.strip(b"/")


def _lines(body: RequestBody) -> Iterator[bytes]:
    """Yields the non-empty lines, stripped of surrounding whitespace.

    Raises TextEncodingError if the body cannot be a list of names. Raises _TooMany if a line is longer than any name or
    there are too many empty lines.
    """
    is_first, blank_count = True, 0
    while line := body.readline(_LINE_BYTES):
        name = (line.removeprefix(BOM_UTF8) if is_first else line).strip()
        is_first = False
        if b"\r" in name:
            # This could be two names or one name with a carriage return. A wrong guess could delete the wrong object.
            raise TextEncodingError(
                "a line contains a carriage return; end lines with a newline, and write %0D in a name"
            )
        if b"\0" in name:
            raise TextEncodingError("a line contains a NUL byte; save the list as UTF-8")
        if len(line) >= _LINE_BYTES or len(name) > _NAME_BYTES:
            raise _TooMany("Invalid File Name")
        if name:
            yield name
        elif (blank_count := blank_count + 1) > _BLANK_LINES_MAX:
            raise _TooMany(f"Maximum blank lines: {_BLANK_LINES_MAX} per request", HTTPStatus.REQUEST_ENTITY_TOO_LARGE)


def _limited(lines: Iterator[bytes], most: int) -> Iterator[bytes]:
    """Yields the lines, and raises _TooMany if there are more than `most`."""
    for number, line in enumerate(lines, 1):
        if number > most:
            raise _TooMany(f"Maximum Bulk Deletes: {most} per request", HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
        yield line
