"""Keeps the connection alive during operations that can take minutes, such as a copy of 5 GiB.

An operation that finishes within INTERVAL_S gets a normal response. After that the response begins early, so that
gateways and clients do not time out: status 200, the XML declaration, and then a space at intervals. The document that
follows holds the result or the error, and SDKs check it for an error.

The headers of an early response are those that the work has announced, so the response does not begin before the first
announcement. If the object gets another version id than the announced one, the document holds an error, and the client
repeats the request.

Source: docs.aws.amazon.com/AmazonS3/latest/API/API_CopyObject.html, and the pages of UploadPartCopy and
CompleteMultipartUpload.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from objstore.http.s3_documents import HEAD
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.heartbeat import INTERVAL_S, HeartbeatBody
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.failures import failure_response
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.runtime import green

_ANNOUNCEMENT = "objstore.s3.announcement"
_VERSION_ID = "x-amz-version-id"


@dataclass(slots=True)
class _Announcement:
    """`is_settled` is set when there are headers, or the work has ended without any."""

    headers: Callable[[], dict[str, str]] = dict
    is_settled: green.Future = field(default_factory=green.Future)

    def settle(self) -> None:
        if not self.is_settled.is_set:
            self.is_settled.set()


def expect_announcement(environ: Environ) -> None:
    """Makes with_heartbeat() wait for announce()."""
    environ[_ANNOUNCEMENT] = _Announcement()


def announce(environ: Environ, headers: Callable[[], dict[str, str]]) -> None:
    """Supplies the headers of an early response. The function is called only if there is one."""
    announcement: _Announcement = environ[_ANNOUNCEMENT]
    announcement.headers = headers
    announcement.settle()


def with_heartbeat(environ: Environ, work: Callable[[], Response], interval_s: float = INTERVAL_S) -> Response:
    """Returns the XML response of `work`, or a heartbeat response if `work` takes longer than interval_s.

    `work` must not read the request's body. An exception that it raises within the interval propagates.
    """
    done, headers = green.Future(), dict[str, str]()
    announcement: _Announcement | None = environ.get(_ANNOUNCEMENT)

    def run() -> None:
        try:
            done.set(work())
        except Exception as error:  # The waiting green thread raises it.
            done.fail(error)
        if announcement is not None:
            announcement.settle()

    def rest() -> bytes:
        try:
            response: Response = done.wait()
            if _VERSION_ID in headers and headers[_VERSION_ID] != response.headers.get(_VERSION_ID):
                raise S3Error("InternalError", "Another request changed the object meanwhile. Try again.")
        except Exception as error:  # This is the request boundary, because the status has been sent.
            response = failure_response(environ, error)
        finally:
            task.kill()  # If the client has disconnected, the work is abandoned like an interrupted upload.
        assert isinstance(response.body, bytes)
        return response.body.removeprefix(HEAD.encode())

    task = green.spawn(run)
    try:
        with suppress(green.TimedOut):
            done.wait(interval_s)
        if announcement is not None:
            announcement.is_settled.wait()
            if not done.is_set:
                headers |= announcement.headers()
    except BaseException:
        task.kill()
        raise
    if done.is_set:  # The work may have finished just as the wait timed out.
        response: Response = done.wait()
        return response
    body = HeartbeatBody(rest, abandon=task.kill, first=HEAD.encode(), interval_s=interval_s)
    return Response(HTTPStatus.OK, {"content-type": "application/xml", **headers}, body)
