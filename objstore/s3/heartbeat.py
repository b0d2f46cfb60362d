"""Keeps the connection alive during operations that can take minutes, such as a copy of 5 GiB.

An operation that finishes within INTERVAL_S gets a normal response. After that the response begins early, so that
gateways and clients do not time out: status 200, the XML declaration, and then a space at intervals. The document that
follows holds the result or the error, and SDKs check it for an error.

Source: docs.aws.amazon.com/AmazonS3/latest/API/API_CopyObject.html, and the pages of UploadPartCopy and
CompleteMultipartUpload.
"""

from __future__ import annotations

from collections.abc import Callable

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.heartbeat import INTERVAL_S, HeartbeatBody
from objstore.http.wsgi.response import Response
from objstore.runtime import green
from objstore.s3.failures import failure_response
from objstore.s3.protocol.documents import HEAD


def with_heartbeat(environ: Environ, work: Callable[[], Response], interval_s: float = INTERVAL_S) -> Response:
    """Returns the XML response of `work`, or a heartbeat response if `work` takes longer than interval_s.

    `work` must not read the request's body. An exception that it raises within the interval propagates.
    """
    done = green.Future()

    def run() -> None:
        try:
            done.set(work())
        except Exception as error:  # The waiting green thread raises it.
            done.fail(error)

    def rest() -> bytes:
        try:
            response: Response = done.wait()
        except Exception as error:  # This is the request boundary, because the status has been sent.
            response = failure_response(environ, error)
        finally:
            task.kill()  # If the client has disconnected, the work is abandoned like an interrupted upload.
        assert isinstance(response.body, bytes)
        return response.body.removeprefix(HEAD.encode())

    task = green.spawn(run)
    try:
        done.wait(interval_s)
    except green.TimedOut:
        pass
    except BaseException:
        task.kill()
        raise
    if done.is_set:  # The work may have finished just as the wait timed out.
        response: Response = done.wait()
        return response
    body = HeartbeatBody(rest, abandon=task.kill, first=HEAD.encode(), interval_s=interval_s)
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, body)
