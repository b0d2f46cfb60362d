"""The COLLECT handler, which returns several small objects of one drive, for the segments of large objects
(core/wire/collect.py).

An object with any problem is reported as absent, and the proxy's subsequent GET finds the cause. A small response is
verified in full before it starts. In a larger one, each object is verified just before it is sent. A corrupt object is
then quarantined, and the response ends there.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial

from objstore.core.errors import DomainError
from objstore.core.names import backend_path, wsgi_of
from objstore.core.wire.collect import (
    HELD_BYTES,
    HERE,
    REQUEST_BYTES,
    CollectItem,
    encode_presence,
    is_plain,
    parse_request,
    total_bytes,
)
from objstore.http.body import BodySink
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.context import ObjectContext
from objstore.object.handlers.read import body_verification
from objstore.object.response_body import StoredResponseBody
from objstore.object.verification import BodyVerification, intact_block
from objstore.runtime.concurrency.time_slice import TimeSlice
from objstore.storage.engine import CRC_HEADER, StoredObject

Found = Sequence[StoredObject | None]


class CollectHandler:
    """The handler of COLLECT."""

    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._verification = body_verification(context)

    def __call__(self, request: Request) -> Response:
        """Handles a request. Raises BadRequest or UnknownPolicy."""
        device = request.backend_path(2, 2).device
        index = self._context.policy_index(request)
        wanted = parse_request(request.body.read(REQUEST_BYTES))
        threads = self._context.threads
        if total_bytes(wanted) <= HELD_BYTES:
            return _at_once(*threads.read_short(device, self._read, device, index, wanted))
        found = threads.open_short(device, partial(self._open_all, device, index, wanted), _close)
        return _one_by_one(device, found, self._verification)

    def _open_all(self, device: str, index: int, wanted: Sequence[CollectItem]) -> Found:
        """Opens the requested objects. Runs in a thread of the drive."""
        found: list[StoredObject | None] = []
        try:
            for each in wanted:
                found.append(self._opened(device, index, each))
        except BaseException:
            _close(found)
            raise
        return found

    def _opened(self, device: str, index: int, wanted: CollectItem) -> StoredObject | None:
        """Returns the object if it is the requested version and a plain object, and None otherwise."""
        context = self._context
        try:
            path = backend_path(wsgi_of(f"/{device}/{wanted.partition}{wanted.name}"), 5, 5)
            stored = context.engines[index].open(context.address(path, index))
        except DomainError, UnicodeError:
            return None
        if not isinstance(stored, StoredObject):
            return None
        if (
            stored.fragment is None
            and stored.size == wanted.size
            and stored.etag == wanted.etag
            and not stored.is_expired(context.clock.now())
            and is_plain(stored.headers, CRC_HEADER)
        ):
            return stored
        stored.close()
        return None

    def _read(self, device: str, index: int, wanted: Sequence[CollectItem]) -> tuple[list[bool], bytearray]:
        """Returns which bodies are present and intact, and their concatenation. Runs in a thread of the drive."""
        are_here, data = [], bytearray()
        for each in wanted:
            body = None
            if (stored := self._opened(device, index, each)) is not None:
                with stored, suppress(DomainError, OSError):
                    body = intact_block(stored) or b"".join(StoredResponseBody(stored, self._verification).prepare())
                    data += body
            are_here.append(body is not None)
        return are_here, data


def _at_once(are_here: list[bool], data: bytearray) -> Response:
    return Response(HTTPStatus.OK, _headers(are_here, len(data)), _Gathered(data))


def _one_by_one(device: str, found: Found, verification: BodyVerification) -> Response:
    are_here = [stored is not None for stored in found]
    length = sum(stored.size for stored in found if stored is not None)
    return Response(HTTPStatus.OK, _headers(are_here, length), _OneByOne(device, found, verification))


def _headers(are_here: list[bool], length: int) -> dict[str, str]:
    return {"content-type": "application/octet-stream", "content-length": str(length), HERE: encode_presence(are_here)}


def _close(found: Found) -> None:
    for stored in found:
        if stored is not None:
            stored.close()


class _Gathered:
    """A TransferBody in memory, which the server sends without another copy."""

    def __init__(self, data: bytearray) -> None:
        self._data = data

    def transfer(self, sink: BodySink) -> None:
        sink.send(self._data)

    def __iter__(self) -> Iterator[bytes]:
        yield bytes(self._data)

    def close(self) -> None:
        """Does nothing, because no file is open."""


class _OneByOne:
    """A TransferBody of open objects that verifies each before sending it. Raises Corrupt at the first corrupt one,
    which truncates the response."""

    def __init__(self, device: str, found: Found, verification: BodyVerification) -> None:
        self._device = device
        self._found = found
        self._verification = verification
        self._threads = verification.threads

    def transfer(self, sink: BodySink) -> None:
        turns = TimeSlice()
        for stored in filter(None, self._found):
            body = self._threads.read_short(self._device, self._verified, stored)
            if isinstance(body, bytes):
                sink.send(body)
            else:
                body.transfer(sink)
            turns.give()

    def __iter__(self) -> Iterator[bytes]:
        for stored in filter(None, self._found):
            body = self._threads.read_short(self._device, self._verified, stored)
            yield body if isinstance(body, bytes) else b"".join(body)

    def close(self) -> None:
        self._threads.release(self._device, partial(_close, self._found))

    def _verified(self, stored: StoredObject) -> bytes | StoredResponseBody:
        return intact_block(stored) or StoredResponseBody(stored, self._verification).prepare()
