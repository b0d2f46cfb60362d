"""GetObjectAttributes, which reports an object's ETag, checksum, parts, storage class and size."""

from collections.abc import Mapping
from functools import partial

from objstore.core.body_checksum import Checksum
from objstore.core.http.headers import BODY_CHECKSUM, header_name
from objstore.core.imported_ids import shown_in
from objstore.core.uploads import PART_NUMBER_MAX, UPLOAD_ID
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.s3 import encryption
from objstore.proxy.s3.call import VERSION_ID, S3Call
from objstore.proxy.s3.operations.multipart.upload import upload_of_object
from objstore.proxy.s3.protocol import checksums, etags, storage_classes
from objstore.proxy.s3.protocol.errors import invalid_argument
from objstore.proxy.s3.protocol.times import conditional_read, modified

_HEADER = "x-amz-object-attributes"
_CONDITIONS = ("HTTP_IF_MATCH", "HTTP_IF_NONE_MATCH", "HTTP_IF_MODIFIED_SINCE", "HTTP_IF_UNMODIFIED_SINCE")
_NAMES = frozenset({"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"})


def read(call: S3Call) -> Response:
    requested = {name.strip() for name in (call.header(_HEADER) or "").split(",") if name.strip()}
    if not requested or requested - _NAMES:
        raise invalid_argument(
            _HEADER, call.header(_HEADER), f"{_HEADER} must list one or more of {', '.join(sorted(_NAMES))}."
        )
    encryption.prepare_read(call)
    head = partial(call.subrequest, "HEAD", key=call.key, query=call.version_query(call.query.get("versionId")))
    conditions = {key: call.environ[key] for key in _CONDITIONS if key in call.environ} | etags.conditions(call.environ)
    response = conditional_read(lambda sent: head(headers={header_name(key): sent[key] for key in sent}), conditions)
    if not response.is_success and response.status != HTTPStatus.NOT_MODIFIED:
        raise call.failure(response)
    response.discard()
    inner = response.headers
    encryption.check_read(call, inner)
    if response.status == HTTPStatus.NOT_MODIFIED:
        return Response(response.status, {"last-modified": modified(inner).http_date})
    etag, stored = etags.etag_of(inner), inner.get(BODY_CHECKSUM, "")
    checksum = Checksum.of_object(inner)
    content: list[tuple[str, Content]] = []
    if "ETag" in requested:
        content.append(("ETag", etag))
    if "Checksum" in requested and checksum is not None:
        value = checksum.value.partition("-")[0]  # Only this operation reports the number of parts separately.
        content.append(("Checksum", [(checksum.element, value), ("ChecksumType", checksum.type)]))
    if "ObjectParts" in requested and UPLOAD_ID in inner:
        content.append(("ObjectParts", _parts(call, inner, etag, has_checksums=checksums.is_client_requested(stored))))
    if "StorageClass" in requested:
        content.append(("StorageClass", storage_classes.of_object(inner)))
    if "ObjectSize" in requested:
        content.append(("ObjectSize", int(inner.get("content-length", "0"))))
    headers = {"content-type": "application/xml", "last-modified": modified(inner).http_date}
    if VERSION_ID in inner:
        headers["x-amz-version-id"] = shown_in(inner)
    return Response(HTTPStatus.OK, headers, document("GetObjectAttributesResponse", content))


def _parts(call: S3Call, inner: Mapping[str, str], etag: str, *, has_checksums: bool) -> list[tuple[str, Content]]:
    """Returns the content of the ObjectParts element.

    has_checksums: Whether the client chose a checksum algorithm for the upload. If so, each part is listed with its
    checksum.
    """
    limit = _number(call, "x-amz-max-parts", call.settings.max_parts_listing)
    marker = _number(call, "x-amz-part-number-marker", 0)
    with upload_of_object(call, inner) as upload:
        found = upload.completed_parts(etags.part_count(etag), etag, marker, limit + 1)
    shown, is_truncated = found[:limit], 0 < limit < len(found)
    content: list[tuple[str, Content]] = [
        ("PartsCount", etags.part_count(etag)),
        ("PartNumberMarker", marker),
        ("NextPartNumberMarker", shown[-1].number if shown else marker),
        ("MaxParts", limit),
        ("IsTruncated", is_truncated),
    ]
    for part in shown:
        element: list[tuple[str, Content]] = [("PartNumber", part.number), ("Size", part.size)]
        if has_checksums and part.checksum is not None:
            element.append((part.checksum.element, part.checksum.value))
        content.append(("Part", element))
    return content


def _number(call: S3Call, name: str, default: int) -> int:
    """Returns the number in a request header, capped at its limit, or the default. Raises S3Error."""
    text = call.header(name)
    if text is None:
        return default
    if not (text.isascii() and text.isdigit()):
        raise invalid_argument(name, text, f"{name} must be a number.")
    return min(int("0" + text.lstrip("0")[:9]), call.settings.max_parts_listing if default else PART_NUMBER_MAX)


OPERATIONS = {("GET", "object", "attributes"): read}
