"""The STAGE handler, which keeps a body on a drive for as long as its request lasts (core/wire/staging.py)."""

from objstore.core.errors import BadRequest
from objstore.core.wire.object_put import CRC_FOOTER, FooterChecksumMismatch, FramedBody, framing_of
from objstore.core.wire.request import USES_RESERVE
from objstore.core.wire.shared_upload import SHARED_MEMORY
from objstore.core.wire.staging import METHOD, TOKEN
from objstore.http.server.input import RequestInput
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.put_body import WRONG_CRC, upload_receiver
from objstore.object.shared_upload import MEMORY_FILES, is_worth_sharing, offered_memory, shared_blocks
from objstore.object.upload import UploadReceiver
from objstore.runtime.checksum import parse_crc
from objstore.storage.address import DeletionAddress


class StageHandler:
    def __init__(self, context: ObjectContext) -> None:
        self._context = context

    def __call__(self, request: Request) -> Response:
        """Raises BadRequest, UnknownPolicy, DeviceUnavailable, ClientDisconnected or ClientTooSlow."""
        context, framing = self._context, framing_of(request.header)
        _, address = context.locate_for_change(request)
        if not TOKEN.fullmatch(framing.boundary):
            raise BadRequest(f"{METHOD} needs a boundary of 64 hex digits")
        if request.header(USES_RESERVE):
            address = DeletionAddress(*address)
        sync_headers, stage = [*context.sync_headers(address).items()], context.engine(address).stage
        writer = context.threads.run_short(address.device, stage, address, framing.length, framing.boundary)
        with upload_receiver(context, address, framing.length, counts_md5=False, writer=writer) as intake:
            request.body.continue_with(sync_headers)
            source = FramedBody(request.body, framing)
            if not _copy_from_shared_memory(request, source, framing.length or 0, intake, sync_headers):
                intake.copy(source)
            try:
                footers = source.footers()
            except FooterChecksumMismatch:
                return plain(HTTPStatus.UNPROCESSABLE_ENTITY, "The footers do not match their Content-MD5")
            source.finish()
            if parse_crc(footers.get(CRC_FOOTER.lower())) != intake.crc32c:
                return plain(HTTPStatus.UNPROCESSABLE_ENTITY, WRONG_CRC)
            intake.share(writer)
            source.await_commit()
        return Response(HTTPStatus.NO_CONTENT, {})


def _copy_from_shared_memory(
    request: Request, source: FramedBody, length: int, intake: UploadReceiver, interim_headers: list[tuple[str, str]]
) -> bool:
    """Offers shared memory for a large object. Returns False if the object follows in the request instead."""
    body = request.body
    # A filter that has replaced the body expects the object to pass through it.
    if not isinstance(body, RequestInput) or not is_worth_sharing(length, request.environ.get("REMOTE_ADDR", "")):
        return False
    with offered_memory(MEMORY_FILES, request.header(SHARED_MEMORY)) as file:
        if file is None:
            return False
        body.continue_with([*interim_headers, (SHARED_MEMORY, file.address)])
        if not source.accepts_shared_memory():
            return False
        intake.copy_blocks(shared_blocks(file, source, body, length))
    return True
