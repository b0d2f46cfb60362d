"""The parts of a PUT that replicas and fragments share: its parameters, and the reception of its body.

The server computes the body's MD5, unless the request states a CRC32C (core/wire/object_put.py). It then verifies only
that, and trusts the ETag. A fragment archive with a CRC32C needs no ETag.
"""

from functools import partial
from typing import NamedTuple

from objstore.core.errors import BadRequest, Damaged
from objstore.core.http.conditional import entity_tags
from objstore.core.http.headers import environ_key
from objstore.core.names import BackendPath
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.container_update import SENT_OVERRIDE
from objstore.core.wire.fragments import OBJECT_ETAG, Fragment
from objstore.core.wire.object_change import is_replicated
from objstore.core.wire.object_put import CRC_FOOTER
from objstore.core.wire.request import USES_RESERVE
from objstore.core.wire.staging import STAGED, StagedBody
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.expiry import parse_delete_at
from objstore.object.upload import UploadReceiver
from objstore.runtime.checksum import parse_crc
from objstore.storage.address import ObjectAddress, with_reserve
from objstore.storage.engine import CONTENT_TYPE, CRC_HEADER, ETAG, StoredObject, Writer
from objstore.storage.resolve import LiveSet

WRONG_CRC = "The body does not match the CRC32C of the request"


class PutParameters(NamedTuple):
    """The validated parameters of a PUT, known before the body is read."""

    path: BackendPath
    address: ObjectAddress
    timestamp: Timestamp
    content_type: str
    length: int | None
    delete_at_s: int | None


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


def upload_receiver(
    context: ObjectContext,
    address: ObjectAddress,
    length: int | None,
    *,
    counts_md5: bool,
    writer: Writer | None = None,
) -> UploadReceiver:
    """Returns the receiver of one body. `writer` is the upload that takes it, if the caller has begun one."""
    return UploadReceiver(
        context.engine(address),
        context.threads,
        context.clock,
        address,
        length,
        block_bytes=context.settings.network_chunk_size,
        timeout_s=context.settings.max_upload_time,
        counts_md5=counts_md5,
        writer=writer,
    )


class PutBody:
    """Receives and stores the body of one PUT, or the staged one that it names. The caller must enter `intake`."""

    def __init__(self, context: ObjectContext, request: Request, upload: PutParameters) -> None:
        """Prepares the reception. Raises InsufficientStorage."""
        address, engine = upload.address, context.engine(upload.address)
        is_long = upload.length is None or upload.length >= context.settings.network_chunk_size
        if (is_long or request.header("expect")) and not address.may_use_reserve:
            # Another body is received first, and refused when it is stored if there is no space.
            context.threads.read_short(address.device, engine.check_free_space, address.device, upload.length or 0)
        self._context = context
        self._request = request
        self._upload = upload
        self._is_fragment = address.policy_index in context.schemes
        self._staged = None if (staged := request.header(STAGED)) is None else StagedBody.parse(staged)
        self._stated_crc = self._crc_in_head()
        self.intake = upload_receiver(context, address, upload.length, counts_md5=self._stated_crc is None)

    def receive(self) -> dict[str, str] | Response:
        """Receives and verifies the body. Returns the headers to store, or the response that refuses it.

        Raises ClientDisconnected, ClientTooSlow, BadRequest or InsufficientStorage.
        """
        if self._staged is None:
            self.intake.copy(self._request.body)
        else:
            self.intake.take(partial(self._context.resume, self._upload.address, self._staged))
        computed, stated = self.intake.md5, (self._request.header(ETAG) or "").strip('"').lower()
        if computed is not None and stated and stated != computed:
            return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The body does not match the ETag of the request")
        if self._stated_crc not in (None, self.intake.crc32c):
            return plain(HTTPStatus.UNPROCESSABLE_ENTITY, WRONG_CRC)
        headers = {CONTENT_TYPE: self._upload.content_type}
        if etag := computed or stated:
            headers[ETAG] = etag
        elif not self._is_fragment:
            return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The request has a CRC32C, but no ETag")
        return headers | self._context.headers_to_store(self._request, with_sysmeta=True)

    def store(self, headers: dict[str, str], fragment: Fragment | None = None) -> None:
        """Makes the body durable. Raises Promised, after which the proxy repeats the write with a later timestamp."""
        order = WriteOrder.of(self._request.header)
        if order is WriteOrder.BY_DATE and not is_replicated(self._request.header):
            order = WriteOrder.UNIQUE
        self.intake.commit(self._upload.timestamp, headers, order, fragment)

    def _crc_in_head(self) -> int | None:
        """Returns the CRC32C of a staged body, a replicated object or a fragment, or None without one.

        The CRC32C replaces the MD5 check, which would take longer than all other work. The ETag was computed when the
        object was first written.
        """
        if self._staged is not None:
            return self._staged.crc
        header = self._request.header
        if (text := header(CRC_HEADER)) and is_replicated(header):
            return parse_crc(text)
        return parse_crc(header(CRC_FOOTER.lower())) if self._is_fragment else None
