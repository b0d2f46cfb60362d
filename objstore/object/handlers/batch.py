"""The BATCH handler, which runs several ordinary requests from one HTTP request (core/wire/batch.py).

Most of the cost of a HEAD or a DELETE is the HTTP request around it. The items run concurrently, because DELETEs wait
for the drive, which syncs several files as fast as one.
"""

from collections.abc import Callable
from urllib.parse import unquote_to_bytes

from objstore.core.http.headers import environ_key
from objstore.core.wire.batch import REQUEST_BYTES, BatchItem, BatchItemResponse, encode_response, parse_request
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import RAW_TARGET, Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import JSON, Response
from objstore.http.wsgi.subrequest import BytesInput
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.concurrency.time_slice import TimeSlice

_NOT_SHARED = ("CONTENT_LENGTH", "CONTENT_TYPE", "HTTP_TRANSFER_ENCODING", "HTTP_EXPECT")
AT_ONCE = 32
"""The number of a batch's items that run concurrently."""
Respond = Callable[[Request], Response]


class BatchHandler:
    """The handler of BATCH.

    respond: Handles one item. It must not raise.
    """

    def __init__(self, respond: Respond) -> None:
        self._respond = respond

    def __call__(self, request: Request) -> Response:
        """Handles a request. Raises BadRequest, in which case no item has been executed."""
        request.backend_path(2, 2)
        items = parse_request(request.body.read(REQUEST_BYTES))
        shared = {key: value for key, value in request.environ.items() if key not in _NOT_SHARED}
        turns = TimeSlice()

        def answered(item: BatchItem) -> BatchItemResponse:
            found = self._respond_to(shared, item)
            turns.give()
            return found

        return Response(HTTPStatus.OK, {"content-type": JSON}, encode_response(bounded_map(AT_ONCE, answered, items)))

    def _respond_to(self, shared: Environ, item: BatchItem) -> BatchItemResponse:
        environ = {
            **shared,
            "REQUEST_METHOD": item.method,
            "PATH_INFO": unquote_to_bytes(item.path).decode("latin-1"),
            "QUERY_STRING": "",
            RAW_TARGET: item.path,
            "wsgi.input": BytesInput(),
        }
        for name, value in item.headers.items():
            environ[environ_key(name)] = value
        response = self._respond(Request(environ))
        close = getattr(response.body, "close", None)
        if close is not None:
            close()
        return BatchItemResponse(response.status, response.headers)
