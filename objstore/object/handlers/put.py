"""The PUT handler, which receives the body, makes the object durable, sends the container updates and responds with
201.

The server computes the body's MD5, unless the sender is an objstore proxy that offers to supply the ETag
(wire/object_put.py). The server then computes only the CRC32C, which must equal the one in the footers.

A POST with a later timestamp than the upload also applies to the new body. That is wrong if the proxy's clock is
behind. The server therefore sends X-Objstore-Later in the 100 Continue, or in the response if there is no 100 Continue,
and the proxy gives the upload a new timestamp.

See doc/formats/servers.md. Source: tests/vectors/wire.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from objstore.core.errors import BadRequest, Conflict
from objstore.core.http.conditional import entity_tags
from objstore.core.http.headers import LATER
from objstore.core.names import BackendPath
from objstore.core.timestamp import Timestamp
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.errors import refused
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.expiry import ExpiryUpdates, parse_delete_at
from objstore.object.handlers.promise import retry_while_promised
from objstore.object.updates.container_updates import (
    MoreHeaders,
    RowUpdate,
    UpdateDestinations,
    cause_of,
    container_replicas,
)
from objstore.object.upload import UploadReceiver
from objstore.runtime.checksum import parse_crc
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_TYPE, CRC_HEADER, ETAG, Absent, StoredObject
from objstore.wire.consistency.promise import WriteOrder
from objstore.wire.container_update import ContainerUpdate, listing_values
from objstore.wire.object_change import is_replicated, next_part_power
from objstore.wire.object_put import (
    CRC_FOOTER,
    TIMESTAMP_FOOTER,
    FooterChecksumMismatch,
    FramedBody,
    UploadCapabilities,
    framing_of,
    object_length,
)

_CRC_FOOTER, _DATE_FOOTER = CRC_FOOTER.lower(), TIMESTAMP_FOOTER.lower()
_STORED_PREFIXES = ("x-object-meta-", "x-object-transient-sysmeta-", "x-object-sysmeta-")


class _Replaced(NamedTuple):
    """The state that an upload replaces.

    delete_at_s: The old object's expiry time, or None.
    later: The header that reports a later POST, which stays in effect.
    """

    delete_at_s: int | None = None
    later: Mapping[str, str] = {}


class _Upload(NamedTuple):
    """The validated parameters of a PUT, known before the body is read."""

    path: BackendPath
    address: ObjectAddress
    timestamp: Timestamp
    content_type: str
    length: int | None
    delete_at_s: int | None


class PutHandler:
    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._expiries = ExpiryUpdates(context)

    def __call__(self, request: Request) -> Response:
        upload = self._parse(request)
        if upload is None:
            return plain(HTTPStatus.LENGTH_REQUIRED, "Missing Content-Length header")
        sync_headers, stored = self._context.stat(upload.address)
        replaced = self._check_existing(request, upload, stored)
        if isinstance(replaced, Response):
            return replaced
        if upload.length is None or upload.length >= self._context.settings.network_chunk_size:
            # A shorter body is received first, and refused when it is stored if there is no space.
            device, engine = upload.address.device, self._context.engine(upload.address)
            self._context.threads.read_short(device, engine.check_free_space, device, upload.length or 0)
        body = _Body(self._context, request, upload, replaced.later)
        with self._context.change(request, upload.address.device) as change:
            with body.intake:
                received = body.receive()
                if isinstance(received, Response):
                    return received
                if _DATE_FOOTER in received.footers:
                    stated = Timestamp.parse(received.footers[_DATE_FOOTER])
                    upload = upload._replace(timestamp=max(upload.timestamp, stated))
                headers = self._stored_headers(request, upload, received)
                replicas = container_replicas(request, upload.path, received.footers)
                change.begin()
                with self._context.updates.announced(replicas):
                    order = WriteOrder.of(received.footers.get if body.is_framed else request.header)
                    self._commit(request, body, upload.timestamp, headers, order)
                size = body.intake.size
            more = self._report(request, upload, replaced.delete_at_s, headers, received.footers, size, replicas)
        own = sync_headers | self._context.primaries(upload.address)
        return plain(HTTPStatus.CREATED, headers={"etag": f'"{received.etag}"', **replaced.later, **more, **own})

    def _commit(
        self, request: Request, body: _Body, timestamp: Timestamp, headers: dict[str, str], order: WriteOrder
    ) -> None:
        """Commits the upload.

        Raises Promised if the body is short enough for the proxy to resend with a later timestamp. A longer body waits
        until the promise is resolved.
        """
        part_power = next_part_power(request.header)
        if body.is_framed:
            retry_while_promised(lambda: body.intake.commit(timestamp, headers, part_power, order), lambda _: True)
        else:
            body.intake.commit(timestamp, headers, part_power, order)

    def _parse(self, request: Request) -> _Upload | None:
        """Parses the request. Returns None if it has neither Content-Length nor chunked encoding. Raises BadRequest."""
        path, address = self._context.locate_for_change(request)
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
        return _Upload(path, address, timestamp, content_type, length, delete_at_s)

    def _check_existing(self, request: Request, upload: _Upload, stored: StoredObject | Absent) -> _Replaced | Response:
        """Checks the upload against the stored state. Raises Conflict if the stored version is at least as new."""
        if isinstance(stored, Absent):
            if stored.timestamp is not None and stored.timestamp >= upload.timestamp:
                raise Conflict(upload.address.name, stored.timestamp)
            return _Replaced()
        if self._is_unwanted(request, stored):
            return plain(HTTPStatus.PRECONDITION_FAILED, "The object exists")
        if stored.data_timestamp == upload.timestamp:
            return refused(Conflict(upload.address.name, upload.timestamp), self._report_again(request, upload, stored))
        if stored.data_timestamp > upload.timestamp:
            raise Conflict(upload.address.name, stored.data_timestamp)
        is_later = stored.timestamp > upload.timestamp
        return _Replaced(stored.delete_at_s, {LATER: stored.timestamp.internal} if is_later else {})

    def _is_unwanted(self, request: Request, stored: StoredObject) -> bool:
        """Returns whether If-None-Match forbids replacing this object. An expired object may be replaced."""
        value = request.header("if-none-match")
        if value is None or stored.is_expired(self._context.clock.now()):
            return False
        tags = entity_tags(value, weakly=True)
        return "*" in tags or stored.etag in tags

    def _stored_headers(self, request: Request, upload: _Upload, received: _Received) -> dict[str, str]:
        headers = {CONTENT_TYPE: upload.content_type, ETAG: received.etag}
        headers |= self._context.headers_to_store(request, with_sysmeta=True)
        for name, value in received.footers.items():
            if name.startswith(_STORED_PREFIXES) or name in self._context.settings.allowed_headers:
                headers[name] = value
        return headers

    def _report_again(self, request: Request, upload: _Upload, stored: StoredObject) -> MoreHeaders:
        """Resends the rows of an object that this same PUT has already stored.

        They go to servers that the first request did not name, or did not reach before it failed
        (proxy/write/target_takeover.py).
        """
        upload = upload._replace(delete_at_s=stored.delete_at_s)
        replicas = container_replicas(request, upload.path)
        return self._report(request, upload, None, stored.headers, {}, stored.size, replicas, is_again=True)

    def _report(
        self,
        request: Request,
        upload: _Upload,
        old_delete_at_s: int | None,
        headers: dict[str, str],
        footers: dict[str, str],
        size: int,
        replicas: UpdateDestinations,
        *,
        is_again: bool = False,
    ) -> MoreHeaders:
        """Sends the rows for the expiry queue and the container."""
        path = upload.path
        queued = self._expiries.changed(
            request, path, upload.address, upload.timestamp, size, upload.delete_at_s, old_delete_at_s, footers
        )
        row_values = listing_values(size, headers, lambda name: footers.get(name, request.header(name)))
        device, policy_index = upload.address.device, upload.address.policy_index
        row = ContainerUpdate(
            "PUT", *path.of_object, policy_index, upload.timestamp, *row_values, cause=cause_of(request)
        )
        return self._context.updates.send(device, policy_index, [*queued, RowUpdate(row, replicas)], is_again=is_again)


class _Received(NamedTuple):
    etag: str
    footers: dict[str, str]


class _Body:
    """Receives the body of one PUT, with its footers if it has any."""

    def __init__(
        self, context: ObjectContext, request: Request, upload: _Upload, interim_headers: Mapping[str, str]
    ) -> None:
        """Prepares the reception. `interim_headers` are sent with the 100 Continue."""
        self._request = request
        self._interim_headers = interim_headers
        self._framing = framing_of(request.header)
        self.is_framed = self._framing is not None
        self._crc_of_copy = None if self._framing else _crc_of_copy(request)
        self.intake = UploadReceiver(
            context.engine(upload.address),
            context.threads,
            context.clock,
            upload.address,
            upload.length,
            block_bytes=context.settings.network_chunk_size,
            timeout_s=context.settings.max_upload_time,
            counts_md5=self._crc_of_copy is None and not (self._framing and self._framing.has_crc),
        )

    def receive(self) -> _Received | Response:
        """Receives and verifies the body. Raises ClientDisconnected, ClientTooSlow, BadRequest or
        InsufficientStorage."""
        framing = self._framing
        if framing is None:
            self.intake.copy(self._request.body)
            return self._check({})
        is_ours = framing.has_crc
        offers = UploadCapabilities(
            commit=framing.has_commit, footers=True, crc=is_ours, targets=is_ours, dates=is_ours
        )
        early = [*self._interim_headers.items()] if is_ours else []
        self._request.body.continue_with([*offers.headers(), *early])
        source = FramedBody(self._request.body, framing)
        self.intake.copy(source)
        try:
            footers = source.footers()
        except FooterChecksumMismatch:
            return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The footers do not match their Content-MD5")
        if framing.has_commit:
            source.await_commit()
        source.finish()
        return self._check(footers)

    def _check(self, footers: dict[str, str]) -> _Received | Response:
        computed_etag = self.intake.md5
        stated = (footers.get(ETAG) or self._request.header(ETAG) or "").strip('"').lower()
        if self._crc_of_copy is not None:
            if self._crc_of_copy != self.intake.crc32c or not stated:
                return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The body does not match the CRC32C in its metadata")
            return _Received(stated, footers)
        if computed_etag is None:
            if parse_crc(footers.get(_CRC_FOOTER)) != self.intake.crc32c or not stated:
                return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The body does not match the CRC32C in its footers")
            return _Received(stated, footers)
        crc = footers.get(_CRC_FOOTER)
        if (stated and stated != computed_etag) or (crc is not None and parse_crc(crc) != self.intake.crc32c):
            return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The body does not match the ETag of the request")
        return _Received(computed_etag, footers)


def _crc_of_copy(request: Request) -> int | None:
    """Returns the CRC32C in the metadata of a replicated object, or None if there is none.

    The CRC32C replaces the MD5 check, which would take longer than all other work. The ETag was computed when the
    object was first written.
    """
    text = request.header(CRC_HEADER)
    return parse_crc(text) if text and is_replicated(request.header) else None
