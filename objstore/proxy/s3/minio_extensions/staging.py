"""Keeps the body of a request in the bucket for as long as the request runs.

A signature or a checksum of a body can be verified only at its end, and nothing may be done with the body before that.
It is therefore stored as the only part of a multipart upload that is never completed. That needs the permission to
write the request's key, counts towards quotas, and is encrypted like an object.
"""

import logging
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from objstore.core.errors import BodyTooLarge
from objstore.core.wire.request import ALLOW_RESERVED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.operations.multipart import parts, uploads
from objstore.proxy.s3.operations.multipart.upload import opened
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.steps import step

_OF_THE_BODY = ("CONTENT_LENGTH", "HTTP_CONTENT_MD5", "HTTP_EXPECT", "HTTP_TRANSFER_ENCODING", "wsgi.input")
_RANGE_BYTES = 4 << 20
"""The body is read in ranges, so that no connection to a server stays idle while the caller is busy."""
_log = logging.getLogger("objstore.s3")


class StagedPayload:
    """A verified body.

    headers: The response headers of UploadPart, which has the ETag and the checksum of the body.
    """

    def __init__(self, part: S3Call, upload_id: str, headers: Mapping[str, str]) -> None:
        self._part = part
        self._upload_id = upload_id
        self.headers = headers

    def pieces(self) -> Iterator[bytes]:
        """Yields the body. Raises S3Error, also if another request has replaced the part or aborted the upload."""
        call = self._part
        with opened(call, self._upload_id, is_authorized=True) as upload:
            container, name, stored = upload.parts.container, upload.parts.name(1), upload.parts.stored(1)
        if stored is None:
            raise _changed()
        for start in range(0, stored.size, _RANGE_BYTES):
            size = min(_RANGE_BYTES, stored.size - start)
            headers = {"range": f"bytes={start}-{start + size - 1}", "if-match": self.headers["etag"]}
            response = call.subrequest(
                "GET",
                bucket=container,
                key=name,
                headers={**headers, ALLOW_RESERVED: "true"},
                is_authorized=True,
                facts={keys.READ_KEY: call.environ.get(keys.WRITE_KEY)},
            )
            if not response.is_success:
                error = call.failure(response)
                raise error if error.status >= HTTPStatus.INTERNAL_SERVER_ERROR else _changed()
            try:
                piece = response.read(size)
            except BodyTooLarge:
                raise _changed() from None
            if len(piece) < size:
                raise S3Error("ServiceUnavailable")
            yield piece


@contextmanager
def staged_body(call: S3Call, attributes: Mapping[str, str]) -> Iterator[StagedPayload]:
    """Receives and verifies the body of a PUT. `attributes` are headers for the upload, as environ keys.

    Raises S3Error.
    """
    created = uploads.create(step(call, "POST", call.key, {"uploads": ""}, attributes)).body
    assert isinstance(created, bytes)
    upload_id = parsed(created, "InitiateMultipartUploadResult").findtext("UploadId", "")
    body = {name: call.environ[name] for name in _OF_THE_BODY if name in call.environ}
    part = step(call, "PUT", call.key, {"uploadId": upload_id, "partNumber": "1"}, {**attributes, **body})
    part.payload = call.payload
    try:
        yield StagedPayload(part, upload_id, parts.put(part).headers)
    finally:
        _discard(step(call, "DELETE", call.key, {"uploadId": upload_id}), upload_id)


def _discard(call: S3Call, upload_id: str) -> None:
    """Aborts the upload, and frees the quota of its part at once unless another request has completed it."""
    try:
        with opened(call, upload_id, "DELETE", is_authorized=True) as upload:
            if upload.abort() and upload.commit_time() is None and upload.owner() is None:
                upload.delete([upload.parts.name(1)])
    except S3Error as error:
        _log.warning("bucket=%r key=%r upload=%s: not aborted: %s", call.bucket, call.key, upload_id, error)


def _changed() -> S3Error:
    return S3Error("OperationAborted", "Another request has changed or aborted the upload. Try again.")
