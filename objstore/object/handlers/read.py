"""The handler of GET and HEAD.

See doc/formats/servers.md. Source: object.jsonl and direct-object.jsonl in tests/vectors/wire.
"""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from objstore.backend.peers.local.archive_slice import read_slice
from objstore.backend.peers.local.objects import object_headers
from objstore.core.errors import Corrupt, Damaged, InsufficientStorage
from objstore.core.http import ranges
from objstore.core.http.conditional import Conditions, PreconditionResult, range_applies
from objstore.core.http.headers import environ_key
from objstore.core.http.ranges import ByteSpan
from objstore.core.wire.entries import ENTRIES_BELOW, KEY_HEAD
from objstore.core.wire.fragments import OBJECT_RANGE, VERIFIES_SEALS, preferences_in
from objstore.core.wire.object_change import REPLICATION
from objstore.core.wire.object_read import VERIFIED, compared_etag, ignores_range, not_found_headers, opens_expired
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.errors import damaged
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import QUARANTINES_MAX, ObjectContext
from objstore.object.handlers.keys import page_response
from objstore.object.handlers.times import times_headers
from objstore.object.response_body import TINY_BYTES, StoredResponseBody
from objstore.object.verification import BodyVerification, intact_block
from objstore.runtime.disk.errors import is_read_error
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_LENGTH, CONTENT_TYPE, Absent, StoredObject
from objstore.storage.keys import names_whole_key
from objstore.storage.losses import UNREADABLE
from objstore.storage.resolve import LiveSet

_OF_REPLICATION = environ_key(REPLICATION)
_KEY_ATTEMPTS = 3


class ReadHandler:
    """The handler of GET and HEAD. for_repair: The handler of replication's reads, with its own threads."""

    def __init__(self, context: ObjectContext, for_repair: ReadHandler | None = None) -> None:
        self._for_repair = for_repair
        self._context = context
        self._verification = body_verification(context)

    def __call__(self, request: Request) -> Response:
        if _OF_REPLICATION in request.environ and self._for_repair is not None:
            return self._for_repair(request)
        _, address = self._context.locate(request)
        primaries = self._context.primaries(address)
        is_of_key = names_whole_key(address)
        if is_of_key and (below := request.header(ENTRIES_BELOW)) is not None:
            return page_response(self._context, address, below)
        read = partial(self._read_latest if is_of_key else self._read, request, address)
        sync_headers, found = self._context.threads.open_short(address.device, read, _close_found)
        found.headers |= sync_headers | primaries
        return found

    def _read_latest(self, request: Request, whole_key: ObjectAddress) -> tuple[dict[str, str], Response]:
        """Works like _read() for the latest entry of a key. It starts again if that changes in between."""
        null = self._context.null_address(whole_key)
        for _ in range(_KEY_ATTEMPTS):
            before, latest = self._context.read_vouched(null, self._context.engine(null).latest_entry)
            if not latest.head.position:
                return before, not_found(Absent(latest.last_removal, None), {KEY_HEAD: latest.head.dump()})
            after, response = self._read(request, latest.address(null))
            if latest.is_described_by(response.headers):
                response.headers[KEY_HEAD] = latest.head.dump()
                return before or after, response
            _close_found((after, response))
        return before, not_found(Absent(), {KEY_HEAD: latest.head._replace(is_unsettled=True).dump()})

    def _read(self, request: Request, address: ObjectAddress) -> tuple[dict[str, str], Response]:
        """Opens the object and builds the response. All of it runs in a thread of the drive, so a small object costs
        one thread switch."""
        context = self._context
        for _ in range(QUARANTINES_MAX):
            try:
                return self._open_and_respond(request, address)
            except Corrupt:
                continue  # The object now has a marker.
            except (OSError, InsufficientStorage) as error:
                if not is_read_error(error):
                    raise
                # Both calls fail too if more than this object is unreadable.
                found = context.read_vouched(address, context.true_state)
                context.markers(address.device, address.policy_index).add(address.hash_hex, [UNREADABLE])
                context.logger.error("device=%s name=%r: cannot be read: %s", address.device, address.name, error)
                return found[0], _lost(found[1])
        raise Damaged("The object")

    def _open_and_respond(self, request: Request, address: ObjectAddress) -> tuple[dict[str, str], Response]:
        context, wanted = self._context, None
        read: Callable[[ObjectAddress], StoredObject | Absent] = context.engine(address).open
        if address.policy_index in context.schemes:
            read = partial(context.engine(address).open, preferences=(wanted := preferences_in(request.header)))
        lost = context.lost_state(address)
        sync_headers, stored = context.read_vouched(address, read)
        if isinstance(stored, Absent):
            lost = lost or context.lost_state(address)
            return sync_headers, not_found(stored) if lost is None else _lost(lost)
        try:
            # A reader that names a version may have any fragment that remains.
            lost = None if wanted else lost or context.lost_state(address)
            response = self._respond(request, stored) if lost is None else _lost(lost)
        except BaseException:
            stored.close()
            raise
        if isinstance(response.body, bytes):
            stored.close()
        return sync_headers, response

    def _respond(self, request: Request, stored: StoredObject) -> Response:
        if stored.is_expired(self._context.clock.now()) and not opens_expired(request.header):
            return not_found(stored)
        headers = object_headers(stored)
        etag = compared_etag(request.header, stored.headers, stored.etag)
        modified_s = stored.timestamp.ceil_seconds
        conditions = Conditions.of(request.header)
        if conditions is not None:
            result = conditions.verdict(etag, modified_s)
            if result is not PreconditionResult.PROCEED:
                headers[CONTENT_LENGTH] = "0"
                status = (
                    HTTPStatus.NOT_MODIFIED
                    if result is PreconditionResult.NOT_MODIFIED
                    else HTTPStatus.PRECONDITION_FAILED
                )
                return Response(status, headers)
        if request.method == "HEAD":
            headers[CONTENT_LENGTH] = str(stored.size)
            return Response(HTTPStatus.OK, headers)
        if (wanted := request.header(OBJECT_RANGE)) and (sliced := read_slice(stored, wanted, may_wait=True)):
            return Response(HTTPStatus.OK, headers | sliced[0], sliced[1])
        spans = self._spans(request, stored, etag, modified_s)
        if spans == ():
            headers["content-range"] = ranges.unsatisfied(stored.size)
            text = b"<html><h1>Requested Range Not Satisfiable</h1></html>"
            return Response(HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE, headers, text)
        if spans is None and (data := intact_block(stored)) is not None:
            headers[CONTENT_LENGTH] = str(stored.size)
            return Response(HTTPStatus.OK, headers, data)
        return self._with_body(request, stored, headers, spans)

    def _spans(self, request: Request, stored: StoredObject, etag: str, modified_s: int) -> tuple[ByteSpan, ...] | None:
        """Returns the byte ranges that the Range header selects, or None for the whole body."""
        specs = ranges.parse(request.header("range"))
        if specs is None or not range_applies(request.header("if-range"), etag, modified_s):
            return None
        if ignores_range(request.header, stored.headers):
            return None
        return ranges.resolve(specs, stored.size)

    def _with_body(
        self, request: Request, stored: StoredObject, headers: dict[str, str], spans: tuple[ByteSpan, ...] | None
    ) -> Response:
        """Returns the response with these spans, or with the whole body. Raises Corrupt."""
        parts: Sequence[bytes | ByteSpan] | None = spans
        status, length, is_multipart = HTTPStatus.PARTIAL_CONTENT, stored.size, False
        if spans is None:
            status = HTTPStatus.OK
        elif len(spans) == 1:
            headers["content-range"], length = spans[0].content_range(stored.size), spans[0].size
        else:
            content_type = headers.get(CONTENT_TYPE, "")
            framing = ranges.multipart(spans, stored.size, content_type, _boundary(stored, content_type))
            headers[CONTENT_TYPE], length, is_multipart = framing.content_type, framing.content_length, True
            parts = [*(each for part in framing.parts for each in part), framing.tail]
        headers[CONTENT_LENGTH] = str(length)
        drops_cache = spans is None and self._drops_cache(request, stored)
        body = StoredResponseBody(stored, self._verification, parts, drops_cache=drops_cache)
        body.prepare(stored.fragment is not None and request.header(VERIFIES_SEALS) is not None, may_bypass_cache=True)
        if length > TINY_BYTES and body.is_verified:
            headers[VERIFIED] = "yes"
        is_in_memory = length <= TINY_BYTES and not (is_multipart or body.needs_scan)
        return Response(status, headers, b"".join(body) if is_in_memory else body)

    def _drops_cache(self, request: Request, stored: StoredObject) -> bool:
        settings = self._context.settings
        if stored.size <= settings.keep_cache_size or settings.keep_cache_private:
            return False
        return request.header("x-auth-token") is not None or request.header("x-storage-token") is not None


def _boundary(stored: StoredObject, content_type: str) -> str:
    """Returns a MIME boundary on which all replicas agree, so that one can continue the response of another.

    It depends on the body's checksum, so an uploader cannot put it into the body.
    """
    identity = f"{stored.etag} {stored.data_timestamp.internal} {content_type}"
    return hashlib.sha256(identity.encode(errors="replace")).hexdigest()[:32]


def not_found(stored: StoredObject | Absent, more: Mapping[str, str] = frozendict()) -> Response:
    """Returns the 404 for an object that is absent or has expired."""
    headers = {**not_found_headers(stored.timestamp), **more}
    return plain(HTTPStatus.NOT_FOUND, headers=headers | stored.versions.headers() if stored.versions else headers)


def _lost(state: LiveSet) -> Response:
    """Returns the response for an object with this true state, of which the drive has lost a part."""
    if state.data is None:
        return not_found(Absent.of(state))
    response = damaged(Damaged("The object"))
    response.headers |= times_headers(state)
    return response


def _close_found(found: tuple[dict[str, str], Response]) -> None:
    """Close the object of a response that will not be sent."""
    body = found[1].body
    if isinstance(body, StoredResponseBody):
        body.close()


def body_verification(context: ObjectContext) -> BodyVerification:
    return BodyVerification(context.threads, partial(quarantine_object, context), context.settings.etag_validate_pct)


def quarantine_object(context: ObjectContext, stored: StoredObject, problem: str) -> None:
    """Quarantines a corrupt object if it is still there, and logs that."""
    address = stored.address
    where = context.threads.run_short(
        address.device, context.engine(address).quarantine, address, stored.data_timestamp, stored.fragment_index
    )
    context.logger.error(
        "device=%s partition=%s name=%r: quarantined to %s: %s",
        address.device, address.partition, address.name, where, problem,
    )  # fmt: skip
