"""The parts of a PUT that replicas and fragments share: its parameters, and the reception of its body.

The server computes the body's MD5, unless the sender is an objstore proxy that offers to supply the ETag
(wire/object_put.py). The server then computes only the CRC32C, which must equal the one in the footers.

A fragment archive with a CRC32C needs no ETag. The server computes one only for Swift's layout, because Swift needs it.
"""

from collections.abc import Mapping
from functools import partial
from typing import NamedTuple

from objstore.core.errors import BadRequest, Damaged
from objstore.core.http.conditional import entity_tags
from objstore.core.http.headers import environ_key
from objstore.core.names import BackendPath
from objstore.core.timestamp import Timestamp
from objstore.http.server.input import RequestInput
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.expiry import parse_delete_at
from objstore.object.handlers.promise import retry_while_promised
from objstore.object.shared_upload import MEMORY_FILES, is_worth_sharing, offered_memory, shared_blocks
from objstore.object.upload import UploadReceiver
from objstore.runtime.checksum import parse_crc
from objstore.storage.address import ObjectAddress, with_reserve
from objstore.storage.engine import CONTENT_TYPE, CRC_HEADER, ETAG, StoredObject, Writer, has_foreign_crc
from objstore.storage.resolve import LiveSet
from objstore.wire.consistency.promise import WriteOrder
from objstore.wire.container_update import SENT_OVERRIDE
from objstore.wire.fragments import OBJECT_ETAG, Fragment
from objstore.wire.object_change import is_replicated
from objstore.wire.object_put import (
    CRC_FOOTER,
    TIMESTAMP_FOOTER,
    FooterChecksumMismatch,
    FramedBody,
    UploadCapabilities,
    framing_of,
    object_length,
)
from objstore.wire.request import USES_RESERVE
from objstore.wire.shared_upload import SHARED_MEMORY
from objstore.wire.staging import STAGED, StagedBody

_CRC_FOOTER, _DATE_FOOTER = CRC_FOOTER.lower(), TIMESTAMP_FOOTER.lower()
_STORED_PREFIXES = ("x-object-meta-", "x-object-transient-sysmeta-", "x-object-sysmeta-")


class PutParameters(NamedTuple):
    """The validated parameters of a PUT, known before the body is read."""

    path: BackendPath
    address: ObjectAddress
    timestamp: Timestamp
    content_type: str
    length: int | None
    delete_at_s: int | None


class ReceivedBody(NamedTuple):
    """A body that has been verified.

    timestamp: That of the request, or a later one from its footers.
    headers: The headers to store.
    """

    timestamp: Timestamp
    headers: dict[str, str]
    footers: dict[str, str]


def parse_put(context: ObjectContext, request: Request) -> PutParameters | None:
    """Parses the request. Returns None if it has neither Content-Length nor chunked encoding. Raises BadRequest."""
    path, address = context.locate_for_change(request)
    if request.header(USES_RESERVE):
        address = with_reserve(address)
    timestamp = request.timestamp()
    content_type = request.header("content-type")
    if not content_type:
        raise BadRequest("No content type")
    delete_at_s = parse_delete_at(request, timestamp)
    length = request.content_length
    if length is None and not request.is_chunked:
        return None
    if length is None:
        length = object_length(request.header)
    return PutParameters(path, address, timestamp, content_type, length, delete_at_s)


def is_unwanted(context: ObjectContext, request: Request, stored: StoredObject) -> bool:
    """Returns whether If-None-Match forbids replacing this object. An expired object may be replaced."""
    value = request.header("if-none-match")
    if value is None or stored.is_expired(context.clock.now()):
        return False
    tags = entity_tags(value, weakly=True)
    return "*" in tags or stored.headers.get(OBJECT_ETAG, stored.etag) in tags


def refuse_conditional(request: Request, lost: LiveSet | None) -> None:
    """Raises Damaged if the server would have to evaluate If-None-Match for an object that its drive has lost."""
    if lost is not None and lost.data is not None and request.header("if-none-match") is not None:
        raise Damaged("The object")


def announced_headers(context: ObjectContext, request: Request, upload: PutParameters) -> dict[str, str]:
    """Returns the headers that a PUT would store, as far as they are known before its body."""
    own = {CONTENT_TYPE: upload.content_type, ETAG: request.header(ETAG) or ""}
    return own | context.headers_to_store(request, with_sysmeta=True)


def without_rival_overrides(request: Request, stored: StoredObject) -> Request:
    """Returns the request from which to resend the row of a stored object that has the same timestamp.

    If the request announces a different body, its listing overrides do not describe that object and are removed.
    """
    etag = (request.header(OBJECT_ETAG) or request.header(ETAG) or "").strip('"')
    if etag in ("", stored.headers.get(OBJECT_ETAG), stored.headers.get(ETAG)):
        return request
    prefix = environ_key(SENT_OVERRIDE)
    return Request({key: value for key, value in request.environ.items() if not key.startswith(prefix)})


class PutBody:
    """Receives and stores the body of one PUT, with its footers if it has any. The caller must enter `intake`."""

    def __init__(
        self,
        context: ObjectContext,
        request: Request,
        upload: PutParameters,
        interim_headers: Mapping[str, str],
        writer: Writer | None = None,
    ) -> None:
        """Prepares the reception. `interim_headers` are sent with the 100 Continue. Raises InsufficientStorage.

        writer: The upload that takes the body, if the caller has begun one.
        """
        address, engine = upload.address, context.engine(upload.address)
        is_long = upload.length is None or upload.length >= context.settings.network_chunk_size
        if (is_long or request.header("expect")) and not address.may_use_reserve and writer is None:
            # Another body is received first, and refused when it is stored if there is no space.
            context.threads.read_short(address.device, engine.check_free_space, address.device, upload.length or 0)
        self._context = context
        self._request = request
        self._upload = upload
        self._interim_headers = interim_headers
        self._is_fragment = address.policy_index in context.schemes
        self._framing = framing = framing_of(request.header)
        self._source: FramedBody | None = None
        self._staged = None if framing or (staged := request.header(STAGED)) is None else StagedBody.parse(staged)
        self._stated_crc = None if framing else self._crc_in_head()
        self.has_second_phase = framing is not None and framing.has_commit
        counts_md5 = self._stated_crc is None and not (framing and framing.has_crc)
        if self._is_fragment and not request.header(ETAG):
            counts_md5 = counts_md5 or context.needs_archive_etag(address.policy_index)
        self.intake = UploadReceiver(
            engine,
            context.threads,
            context.clock,
            address,
            upload.length,
            block_bytes=context.settings.network_chunk_size,
            timeout_s=context.settings.max_upload_time,
            counts_md5=counts_md5 and self._staged is None,
            writer=writer,
        )

    def receive(self) -> ReceivedBody | Response:
        """Receives and verifies the body, up to the end of the first phase.

        Raises ClientDisconnected, ClientTooSlow, BadRequest or InsufficientStorage.
        """
        framing = self._framing
        if framing is None:
            if self._staged is None:
                self.intake.copy(self._request.body)
            else:
                self.intake.take(partial(self._context.resume, self._upload.address, self._staged))
            return self._check({})
        is_ours = framing.has_crc
        offers = UploadCapabilities(
            commit=framing.has_commit, footers=True, crc=is_ours, targets=is_ours, dates=is_ours
        )
        early = [*self._interim_headers.items()] if is_ours else []
        interim_headers = [*offers.headers(), *early]
        self._request.body.continue_with(interim_headers)
        source = self._source = FramedBody(self._request.body, framing)
        if not (is_ours and self._copy_from_shared_memory(source, interim_headers)):
            self.intake.copy(source)
        try:
            footers = source.footers()
        except FooterChecksumMismatch:
            return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The footers do not match their Content-MD5")
        source.finish()
        return self._check(footers)

    def _copy_from_shared_memory(self, source: FramedBody, interim_headers: list[tuple[str, str]]) -> bool:
        """Offers shared memory for a large object. Returns False if the object follows in the request instead."""
        body, length = self._request.body, self._upload.length or 0
        sender_ip = self._request.environ.get("REMOTE_ADDR", "")
        # A filter that has replaced the body expects the object to pass through it.
        if not isinstance(body, RequestInput) or not is_worth_sharing(length, sender_ip):
            return False
        with offered_memory(MEMORY_FILES, self._request.header(SHARED_MEMORY)) as file:
            if file is None:
                return False
            body.continue_with([*interim_headers, (SHARED_MEMORY, file.address)])
            if not source.accepts_shared_memory():
                return False
            self.intake.copy_blocks(shared_blocks(file, source, body, length))
        return True

    def await_second_phase(self, headers: Mapping[str, str]) -> None:
        """Sends the second 100 Continue, and waits for the commit. Only an objstore proxy gets the headers.

        Raises ClientDisconnected, ClientTooSlow or BadRequest.
        """
        assert self._source is not None and self._framing is not None, "the first phase has ended"
        self._source.await_commit(headers.items() if self._framing.has_crc else ())
        self._source.finish()

    def store(self, received: ReceivedBody, fragment: Fragment | None = None) -> None:
        """Makes the body durable.

        Raises Promised if the body is short enough for the proxy to resend with a later timestamp. A longer body waits
        until the promise is resolved.
        """
        header, (timestamp, headers, footers) = self._request.header, received
        order = WriteOrder.of(header if self._framing is None else footers.get)
        if order is WriteOrder.BY_DATE and not is_replicated(header):
            order = WriteOrder.UNIQUE
        if self._framing is None:
            self.intake.commit(timestamp, headers, order, fragment)
        else:
            retry_while_promised(lambda: self.intake.commit(timestamp, headers, order, fragment), lambda _: True)

    def _crc_in_head(self) -> int | None:
        """Returns the CRC32C of a staged body, a replicated object or a fragment, or None without one.

        The CRC32C replaces the MD5 check, which would take longer than all other work. The ETag was computed when the
        object was first written.
        """
        if self._staged is not None:
            return self._staged.crc
        header = self._request.header
        text = header(CRC_HEADER)
        if text and is_replicated(header) and not has_foreign_crc(header):
            return parse_crc(text)
        return parse_crc(header(_CRC_FOOTER)) if self._is_fragment else None

    def _check(self, footers: dict[str, str]) -> ReceivedBody | Response:
        computed = self.intake.md5
        stated = (footers.get(ETAG) or self._request.header(ETAG) or "").strip('"').lower()
        crc = parse_crc(footers.get(_CRC_FOOTER)) if self._stated_crc is None else self._stated_crc
        if computed is not None and stated and stated != computed:
            return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The body does not match the ETag of the request")
        if (computed is None or crc is not None or _CRC_FOOTER in footers) and crc != self.intake.crc32c:
            return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The body does not match the CRC32C of the request")
        etag, timestamp = computed or stated, self._upload.timestamp
        if not etag and not self._is_fragment:
            return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The request has a CRC32C, but no ETag")
        if _DATE_FOOTER in footers:
            timestamp = max(timestamp, Timestamp.parse(footers[_DATE_FOOTER]))
        return ReceivedBody(timestamp, self._stored_headers(etag, footers), footers)

    def _stored_headers(self, etag: str, footers: dict[str, str]) -> dict[str, str]:
        headers = {CONTENT_TYPE: self._upload.content_type}
        if etag:
            headers[ETAG] = etag
        headers |= self._context.headers_to_store(self._request, with_sysmeta=True)
        for name, value in footers.items():
            if name.startswith(_STORED_PREFIXES) or name in self._context.settings.allowed_headers:
                headers[name] = value
        return headers
