"""UploadPart, UploadPartCopy and ListParts."""

import re
from collections.abc import Mapping
from functools import partial

from objstore.core import body_checksum
from objstore.core.body_checksum import Checksum
from objstore.core.http.headers import BODY_CHECKSUM, environ_key, title
from objstore.core.http.ranges import ByteSpan
from objstore.core.imported_ids import shown_in
from objstore.core.names import quoted
from objstore.core.uploads import CHECKSUM_PARAMETER, KEY, PART_NUMBER_MAX
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import IteratorInput, SubResponse
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.object_layer.upload_parts import UploadedPart
from objstore.proxy.object_layer.uploads import StoredUpload
from objstore.proxy.s3 import encryption
from objstore.proxy.s3.auth.payload import Payload
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.early_headers import announce_part
from objstore.proxy.s3.expiration import abort_headers
from objstore.proxy.s3.heartbeat import expect_announcement, with_heartbeat
from objstore.proxy.s3.operations.copying import COPY_BYTES_MAX, SOURCE_HEADER, VERSION_ID, CopySource
from objstore.proxy.s3.operations.listings import limit_of
from objstore.proxy.s3.operations.multipart.checksum_kind import ChecksumKind
from objstore.proxy.s3.operations.multipart.open_uploads import kind_elements
from objstore.proxy.s3.operations.multipart.policy_values import as_uploader_if_denied, continued_id
from objstore.proxy.s3.operations.multipart.upload import KIND, UploadAccounts, kind_of, opened
from objstore.proxy.s3.protocol import checksums, storage_classes
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.times import document_time, modified

XML = {"content-type": "application/xml"}
_TYPE = {"CONTENT_TYPE": "application/octet-stream"}
_RANGE = re.compile(r"bytes=([0-9]{1,18})-([0-9]{1,18})").fullmatch
_ROW_ETAG = title(ROW_ETAG)


def put(call: S3Call) -> Response:
    """Handles UploadPart, and UploadPartCopy if the request names a copy source."""
    number = _number(call)
    upload = continued_id(call)
    if SOURCE_HEADER in call.environ:
        expect_announcement(call.environ)
        return with_heartbeat(call.environ, lambda: _copy(call, upload, number))
    if call.environ.get("CONTENT_LENGTH") in (None, "") and "HTTP_TRANSFER_ENCODING" not in call.environ:
        raise S3Error("MissingContentLength")
    with opened(call, upload) as found_upload:
        record = found_upload.record_headers()
    kind, stored = kind_of(record), encryption.of_part(call, record) | storage_classes.of_part(record)
    if call.payload is None:
        call.payload = Payload(call.environ["wsgi.input"])
    stated = call.payload.algorithm
    if kind is not None and kind.is_chosen and stated not in (None, kind.algorithm):
        why = f"This upload uses the checksum algorithm {kind.algorithm.upper()}, not {str(stated).upper()}."
        raise S3Error("InvalidRequest", why)
    md5 = checksums.md5_of_header(call.environ)
    if md5 is not None:
        stored["HTTP_ETAG"] = md5
    response, etag = _store_part(call, found_upload, number, call.payload, kind, stored)
    headers = {"etag": f'"{etag}"', **encryption.response_headers(call, response.headers)}
    checksum = call.payload.checksum or (call.payload.found if kind is not None and kind.is_chosen else None)
    if checksum is not None:
        headers[body_checksum.HEADER + checksum.algorithm] = checksum.value
    return Response(HTTPStatus.OK, headers)


def _number(call: S3Call) -> int:
    """Returns the validated partNumber. Raises S3Error."""
    text = call.query.get("partNumber", "")
    is_number = text.isascii() and text.isdigit() and len(text) < 10
    if not is_number or not 1 <= int(text) <= call.settings.max_upload_part_num:
        why = f"partNumber must be an integer from 1 to {call.settings.max_upload_part_num}."
        raise invalid_argument("partNumber", text, why)
    return int(text)


def _store_part(
    call: S3Call,
    upload: StoredUpload,
    number: int,
    payload: Payload,
    kind: ChecksumKind | None,
    headers: Mapping[str, str],
) -> tuple[SubResponse, str]:
    """Stores a part, and returns the successful response and the part's ETag. Raises S3Error."""
    if kind is not None:
        payload.find(kind.algorithm)
    store = partial(ObjectService.put_part, upload=upload.shown_id, number=number, checksum=lambda: payload.found)
    facts = {keys.OBJECT_CALL: store, keys.PART: (upload.id, number), keys.UPLOAD_FOOTERS: _PartFooters(payload)}
    headers = {**_TYPE, environ_key(KEY): quoted(call.key), **headers}
    response = call.forward("PUT", headers=headers, has_body=True, facts=facts)
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return response, call.stored_etag(response, headers.get("HTTP_ETAG"))


class _PartFooters:
    def __init__(self, payload: Payload) -> None:
        self._payload = payload

    def footers(self) -> Mapping[str, str]:
        """Returns the checksum for the part and its listing row. Implements UploadFooters.

        With the checksum in the row, completing the upload needs no request for each part.
        """
        found = self._payload.found
        if found is None:
            return self._payload.footers()
        row = f"; {CHECKSUM_PARAMETER}={found.algorithm}:{found.value}"
        return {title(BODY_CHECKSUM): found.stored, _ROW_ETAG: row}


def _copy(call: S3Call, upload: str, number: int) -> Response:
    source = CopySource.of(call)
    found = source.head(call)
    span = _span(call, int(found.get("content-length", "0")))
    with opened(call, upload) as found_upload:
        record = found_upload.record_headers()
    kind, stored = kind_of(record), {**encryption.of_part(call, record), "CONTENT_LENGTH": str(span.size)}
    stored |= storage_classes.of_part(record)
    announce_part(call, record, found)
    headers = {"x-newest": "true", "if-match": found["etag"]}
    if "HTTP_X_AMZ_COPY_SOURCE_RANGE" in call.environ:
        headers["range"] = f"bytes={span.start}-{span.stop - 1}"
    read = call.subrequest(
        "GET", account=source.account, bucket=source.bucket, key=source.key, query=source.query, headers=headers
    )
    try:
        if not read.is_success:
            raise call.failure(read)
        call.payload = Payload(IteratorInput(read.body, span.size), size=span.size)
        call.environ.pop("HTTP_TRANSFER_ENCODING", None)  # It frames the client's empty body, and not the part.
        response, etag = _store_part(call, found_upload, number, call.payload, kind, stored)
    finally:
        read.close()
    content: list[tuple[str, Content]] = [
        ("LastModified", document_time(modified(response.headers).isoformat)),
        ("ETag", f'"{etag}"'),
    ]
    if kind is not None and kind.is_chosen and call.payload.found is not None:
        content += _checksum(call.payload.found)
    shown = XML | encryption.response_headers(call, response.headers)
    if VERSION_ID in found:
        shown["x-amz-copy-source-version-id"] = shown_in(found)
    return Response(HTTPStatus.OK, shown, document("CopyPartResult", content))


def _span(call: S3Call, size: int) -> ByteSpan:
    """Returns the byte range of the source that the client requests. Raises S3Error."""
    text = call.environ.get("HTTP_X_AMZ_COPY_SOURCE_RANGE")
    if text is None:
        span = ByteSpan(0, size)
    else:
        match = _RANGE(text)
        if match is None or int(match[1]) > int(match[2]):
            why = "x-amz-copy-source-range must have the form bytes=first-last."
            raise invalid_argument("x-amz-copy-source-range", text, why)
        span = ByteSpan(int(match[1]), int(match[2]) + 1)
        if span.stop > size:
            raise S3Error(
                "InvalidRange",
                f"The range ends beyond the source, which has {size} bytes.",
                {"ActualObjectSize": str(size)},
            )
    if span.size > COPY_BYTES_MAX:
        raise S3Error("InvalidRequest", "A part cannot be larger than 5 GiB.")
    return span


def list_parts(call: S3Call) -> Response:
    limit = limit_of(call, "max-parts", call.settings.max_parts_listing)
    marker = limit_of(call, "part-number-marker", PART_NUMBER_MAX) if call.query.get("part-number-marker") else 0

    def read(stored: StoredUpload) -> tuple[StoredUpload, Mapping[str, str], list[UploadedPart]]:
        record = stored.record_headers()
        return stored, record, stored.current_parts(marker, limit + 1, record)

    upload, upload_headers, found = as_uploader_if_denied(call, "HEAD", read)
    kind = kind_of(upload_headers)
    shown, is_truncated = found[:limit], 0 < limit < len(found)
    content: list[tuple[str, Content]] = [
        ("Bucket", call.bucket),
        ("Key", call.key),
        ("UploadId", upload.shown_id),
        *UploadAccounts.load(upload_headers.get(KIND, "")).elements(call.owner),
        ("StorageClass", storage_classes.of_object(upload_headers)),
        ("PartNumberMarker", marker),
        ("NextPartNumberMarker", shown[-1].number if shown else marker),
        ("MaxParts", limit),
        ("IsTruncated", is_truncated),
        *kind_elements(kind),
    ]
    is_chosen = kind is not None and kind.is_chosen
    for part in shown:
        element: list[tuple[str, Content]] = [
            ("PartNumber", part.number),
            ("LastModified", document_time(part.modified)),
            ("ETag", f'"{part.etag}"'),
            ("Size", part.size),
        ]
        if is_chosen and part.checksum is not None:
            element += _checksum(part.checksum)
        content.append(("Part", element))
    return Response(HTTPStatus.OK, XML | abort_headers(call, upload.id), document("ListPartsResult", content))


def _checksum(checksum: Checksum) -> list[tuple[str, Content]]:
    return [(checksum.element, checksum.value)]


OPERATIONS = {("PUT", "object", "uploadId"): put, ("GET", "object", "uploadId"): list_parts}
