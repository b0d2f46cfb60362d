"""Builds the client's response from the responses of the replicas."""

from collections.abc import Iterable

from objstore.backend.consistency.quorum import majority
from objstore.core.wire.entries import REMOVED_MARKER
from objstore.core.wire.object_change import REPLACED_UPLOAD
from objstore.core.wire.stubs import REPLACED_STUB
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.response import HTML, Response, page
from objstore.proxy.server.write.replicated_write import ReplicatedWrite

_WITHOUT_BODY = frozenset({HTTPStatus.OK, HTTPStatus.CREATED, HTTPStatus.NO_CONTENT})
_UNAVAILABLE = "The service is currently unavailable; please try again in a moment."


def write_response(write: ReplicatedWrite, shown: Iterable[str] = ()) -> Response:
    """Returns the response to a write, with the body and the `shown` headers of a replica that returned its status."""
    status = write.status
    reply = write.reply_for(status)
    headers = {name: reply.headers[name] for name in shown if name in reply.headers} if reply else {}
    if status in _WITHOUT_BODY:
        return Response(status, {"content-type": HTML, **headers})
    if reply is not None and reply.headers.get("content-type", "").startswith("text/"):
        # Pass on the server's message: only the server knows the merged metadata that it rejects.
        if reply.body and status == HTTPStatus.BAD_REQUEST:
            return page(status, reply.body.decode("utf-8", "replace"), headers)
    return failure(status, headers)


def replaced_upload(write: ReplicatedWrite) -> dict[str, str]:
    """Returns the header that names the multipart upload whose object a PUT or DELETE has replaced, if there is one.

    An object that only a minority had does not count, because no read would have returned it.
    """
    replies = write.prepare_replies or write.replies
    ids = [reply.headers[REPLACED_UPLOAD] for reply in replies if REPLACED_UPLOAD in reply.headers]
    agreed = [each for each in ids if ids.count(each) >= majority(len(replies))]
    return {REPLACED_UPLOAD: agreed[0]} if agreed else {}


def replaced_stub(write: ReplicatedWrite) -> dict[str, str]:
    """Returns the header with the reference of the stub that a PUT or DELETE has replaced, if there is one."""
    for reply in write.prepare_replies or write.replies:
        if REPLACED_STUB in reply.headers and is_success(reply.status):
            return {REPLACED_STUB: reply.headers[REPLACED_STUB]}
    return {}


def removed_marker(write: ReplicatedWrite) -> dict[str, str]:
    """Returns the header that says that a DELETE has removed a delete marker, if it has."""
    return {REMOVED_MARKER: "yes"} if any(REMOVED_MARKER in reply.headers for reply in write.replies) else {}


def failure(status: int, headers: dict[str, str] | None = None) -> Response:
    return page(status, _UNAVAILABLE if status == HTTPStatus.SERVICE_UNAVAILABLE else "", headers)


def without_error_body(response: Response) -> Response:
    """Removes the body from an error response to a HEAD."""
    if isinstance(response.body, bytes) and response.status >= HTTPStatus.BAD_REQUEST:
        response.body = b""
        response.headers["content-length"] = "0"
    return response
