"""The STAGE handler, which keeps a body on a drive for as long as its request lasts (wire/staging.py)."""

from objstore.core.errors import BadRequest
from objstore.core.timestamp import ZERO, Timestamp
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.put_body import PutBody, PutParameters
from objstore.storage.address import DeletionAddress, ObjectAddress
from objstore.wire.object_put import framing_of
from objstore.wire.request import USES_RESERVE
from objstore.wire.staging import METHOD, TOKEN


class StageHandler:
    def __init__(self, context: ObjectContext) -> None:
        self._context = context

    def __call__(self, request: Request) -> Response:
        """Raises BadRequest, UnknownPolicy, DeviceUnavailable, ClientDisconnected or ClientTooSlow."""
        context, framing = self._context, framing_of(request.header)
        path, address = context.locate_for_change(request)
        if framing is None or not (framing.has_commit and framing.has_crc and TOKEN.fullmatch(framing.boundary)):
            raise BadRequest(f"{METHOD} needs two phases, a CRC32C, and a boundary of 64 hex digits")
        engine = context.staging_engines.get(address.policy_index)
        if engine is None:
            return plain(HTTPStatus.METHOD_NOT_ALLOWED, f"Policy {address.policy_index} is not packed on this server")
        if request.header("x-timestamp") is not None and self._has_later(address, request.timestamp()):
            return plain(HTTPStatus.CONFLICT, "The object has a later timestamp")
        if request.header(USES_RESERVE):
            address = DeletionAddress(*address)
        sync_headers = context.sync_headers(address)
        writer = context.threads.run_short(address.device, engine.stage, address, framing.length, framing.boundary)
        upload = PutParameters(path, address, ZERO, "", framing.length, None)
        body = PutBody(context, request, upload, sync_headers, writer)
        with body.intake:
            received = body.receive()
            if isinstance(received, Response):
                return received
            body.intake.share(writer)
            body.await_second_phase({})
        return Response(HTTPStatus.NO_CONTENT, {})

    def _has_later(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        _, stored = self._context.stat(address)
        return stored.timestamp is not None and stored.timestamp >= timestamp
