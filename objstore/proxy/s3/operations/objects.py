"""GetObject, HeadObject and PutObject."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace

from objstore.core import body_checksum
from objstore.core.body_checksum import Checksum
from objstore.core.bucket_replication.rules import REPLICATION
from objstore.core.encryption import ENCRYPTION
from objstore.core.http import ranges
from objstore.core.http.conditional import range_applies
from objstore.core.imported_ids import shown_in
from objstore.core.memo import by_name
from objstore.core.object_lock import LOCK
from objstore.core.object_tags import TAGS_HEADER
from objstore.core.replicas import REPLICA
from objstore.core.uploads import UPLOAD_ID
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import READ_KEY
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.s3 import encryption
from objstore.proxy.s3.access.initial import discard_idle_acl, new_object_headers
from objstore.proxy.s3.access.tag_count import may_read_tags
from objstore.proxy.s3.auth.payload import Payload
from objstore.proxy.s3.call import VERSION_ID, S3Call, invalid_range, written_version
from objstore.proxy.s3.conditions import WriteCondition
from objstore.proxy.s3.expiration import expiration_of_read, expiration_of_write
from objstore.proxy.s3.listed_owners import ACL_KEY, list_owner
from objstore.proxy.s3.operations import object_lock
from objstore.proxy.s3.operations.copying import SOURCE_HEADER, copy
from objstore.proxy.s3.operations.multipart.upload import upload_of_object
from objstore.proxy.s3.operations.replication_status import status_header
from objstore.proxy.s3.protocol import checksums, etags, storage_classes, tags
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.lock_documents import lock_headers
from objstore.proxy.s3.protocol.metadata import s3_response_headers, stored_headers, uninherited_headers
from objstore.proxy.s3.protocol.times import conditional_read, modified
from objstore.proxy.s3.sharing import claim_for_upload

_OVERRIDES = {
    f"response-{name}": name
    for name in (
        "cache-control",
        "content-disposition",
        "content-encoding",
        "content-language",
        "content-type",
        "expires",
    )
}
_DATE_CONDITIONS = ("HTTP_IF_MODIFIED_SINCE", "HTTP_IF_UNMODIFIED_SINCE", "HTTP_IF_RANGE")
_OF_EVERY_READ = frozenset(
    {"HTTP_X_AMZ_CHECKSUM_MODE", "HTTP_X_AMZ_CONTENT_SHA256", "HTTP_X_AMZ_DATE", "HTTP_X_AMZ_SECURITY_TOKEN"}
)


def read(call: S3Call) -> Response:
    """Handles GetObject and HeadObject."""
    part = call.query.get("partNumber")
    has_options = call.query or any(map(_may_be_option, call.environ))
    response = _read_with_options(call, part) if has_options else call.forward(call.method)
    if not response.is_success and response.status != HTTPStatus.NOT_MODIFIED:
        if part is not None and response.status == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
            response.discard()
            raise _no_such_part(response.headers.get("x-parts-count", "1"))
        raise call.failure(response)
    inner = response.headers
    headers = s3_response_headers(inner)
    if ENCRYPTION in inner or READ_KEY in call.environ:
        headers |= _encryption_of_read(call, response)
    headers["last-modified"] = modified(inner).http_date
    headers["etag"] = f'"{etags.etag_of(inner)}"'
    if VERSION_ID in inner:
        headers["x-amz-version-id"] = shown_in(inner)
    if response.status != HTTPStatus.NOT_MODIFIED:
        headers.update(expiration_of_read(call, inner))
        if REPLICATION in call.known_sysmeta:
            headers.update(status_header(call, inner))
    if headers.get(storage_classes.HEADER) in storage_classes.ARCHIVED:
        headers["x-amz-restore"] = 'ongoing-request="false"'
    if "x-parts-count" in inner:
        headers["x-amz-mp-parts-count"] = inner["x-parts-count"]
    if REPLICA in inner:
        headers.setdefault("x-amz-replication-status", "REPLICA")
    if LOCK in inner:
        headers.update(lock_headers(inner))
    if inner.get(TAGS_HEADER) and may_read_tags(call):
        headers["x-amz-tagging-count"] = str(tags.number(inner))
    status = response.status
    if call.method == "HEAD" and status == HTTPStatus.OK and "HTTP_RANGE" in call.environ:
        status = _range_of_head(call, inner, headers)
    checksum = Checksum.of_object(inner) if "HTTP_X_AMZ_CHECKSUM_MODE" in call.environ else None
    if checksum is not None and status == HTTPStatus.OK:
        headers.update(checksum.headers)
    elif checksum is not None and part is not None and status == HTTPStatus.PARTIAL_CONTENT:
        headers.update(_checksum_of_part(call, inner, int(part), checksum))
    if part is not None and status == HTTPStatus.OK:
        status = _only_part(part, response, headers)
    if call.query:
        try:
            _override(call, headers)
        except S3Error:
            response.close()
            raise
    return Response(status, headers, response.body)


@by_name
def _may_be_option(key: str) -> bool:
    """Returns False for the entries of an environ that do not change how an object is read."""
    return key.startswith(("HTTP_IF_", "HTTP_RANGE", "HTTP_X_AMZ_")) and key not in _OF_EVERY_READ


def _read_with_options(call: S3Call, part: str | None) -> SubResponse:
    query = version_query(call) + call.past_query
    encryption.prepare_read(call)
    if part is not None:
        if not (part.isascii() and part.isdigit() and len(part) < 10) or not 1 <= int(part) <= 10_000:
            raise invalid_argument("partNumber", part, "partNumber must be an integer from 1 to 10000.")
        if "HTTP_RANGE" in call.environ:
            raise S3Error("InvalidRequest", "partNumber cannot be combined with a Range header.")
        query += f"&part-number={part}"
    preconditions = {key: call.environ[key] for key in _DATE_CONDITIONS if key in call.environ}
    preconditions |= etags.conditions(call.environ)
    if "," in call.environ.get("HTTP_RANGE", ""):
        preconditions["HTTP_RANGE"] = ""  # S3 returns the whole object if a request has several ranges.
    return conditional_read(lambda headers: call.forward(call.method, query=query, headers=headers), preconditions)


def _encryption_of_read(call: S3Call, response: SubResponse) -> dict[str, str]:
    """Returns the encryption headers of a read. Raises S3Error, and closes the response, if its key is not right."""
    try:
        encryption.check_read(call, response.headers)
    except S3Error:
        response.close()
        raise
    return encryption.response_headers(call, response.headers)


def _range_of_head(call: S3Call, inner: Mapping[str, str], headers: dict[str, str]) -> int:
    """Applies Range to the headers of a HEAD, which the Swift API does not, and returns the status. Raises S3Error."""
    specs, size = ranges.parse(call.header("range")), int(headers.get("content-length", "0"))
    is_same = range_applies(call.header("if-range"), etags.etag_of(inner), modified(inner).ceil_seconds)
    spans = ranges.resolve(specs, size) if is_same and specs is not None and len(specs) == 1 else None
    if spans is None:
        return HTTPStatus.OK
    if not spans:
        raise invalid_range(size)
    headers |= {"content-range": spans[0].content_range(size), "content-length": str(spans[0].size)}
    return HTTPStatus.PARTIAL_CONTENT


def _checksum_of_part(call: S3Call, inner: Mapping[str, str], position: int, whole: Checksum) -> dict[str, str]:
    """Returns the checksum headers for a part: the object's checksum type, and the part's value if it can be read."""
    etag, part = etags.etag_of(inner), None
    if UPLOAD_ID in inner:
        # The body is already open, and the read does not depend on the checksum.
        with suppress(S3Error), upload_of_object(call, inner) as upload:
            part = upload.completed_part(position, etags.part_count(etag), etag)
    if part is None or part.checksum is None or str(part.size) != inner.get("content-length"):
        return {f"{body_checksum.HEADER}type": whole.type}
    return replace(part.checksum, type=whole.type).headers


def _only_part(number: str, response: SubResponse, headers: dict[str, str]) -> int:
    """Returns the status for a partNumber request on an object that was not uploaded in parts.

    Such an object is its own part 1. Any other number raises S3Error.
    """
    if int(number) != 1:
        response.close()
        raise _no_such_part("1")
    size = int(headers.get("content-length", "0"))
    headers["x-amz-mp-parts-count"] = "1"
    if not size:
        return HTTPStatus.OK
    headers["content-range"] = ranges.ByteSpan(0, size).content_range(size)
    return HTTPStatus.PARTIAL_CONTENT


def _no_such_part(count: str) -> S3Error:
    return S3Error("InvalidPartNumber", fields={"ActualPartCount": count})


def check_storage_class(call: S3Call) -> None:
    """Raises S3Error for an unknown storage class."""
    storage_classes.requested(call.environ)


def put(call: S3Call) -> Response:
    discard_idle_acl(call)
    check_storage_class(call)
    if SOURCE_HEADER in call.environ:
        return copy(call)
    if call.environ.get("CONTENT_LENGTH") in (None, "") and "HTTP_TRANSFER_ENCODING" not in call.environ:
        raise S3Error("MissingContentLength")
    condition = WriteCondition.of(call)
    facts = None if condition is None else condition.passed()
    headers = stored_headers(call.environ) | new_object_headers(call) | tags.of_upload(call.environ)
    headers.update(encryption.of_new_object(call))
    headers.update(object_lock.of_new_object(call))
    headers.update(uninherited_headers(call.environ))
    if ACL_KEY in headers:  # The usual PUT saves the call.
        list_owner(call, headers)
    md5 = checksums.md5_of_header(call.environ)
    if md5 is not None:
        headers["HTTP_ETAG"] = md5
    payload = call.payload = call.payload or Payload(call.environ["wsgi.input"])
    algorithm = checksums.requested_algorithm(call.environ)
    if payload.stated is not None:
        headers[checksums.STORED_KEY] = payload.stated.stored
    elif payload.algorithm is None:
        payload.find(algorithm or checksums.DEFAULT)
    response = call.forward("PUT", headers=headers, has_body=True, condition=condition, facts=facts)
    if response.status == HTTPStatus.NOT_FOUND and condition is None:  # The bucket was deleted during the upload.
        response.discard()
        raise S3Error("NoSuchBucket", fields={"BucketName": call.bucket})
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    claim_for_upload(call, headers)
    inner = response.headers
    shown = {"etag": f'"{call.stored_etag(response, md5)}"', **written_version(inner)}
    shown.update(expiration_of_write(call, inner))
    if ENCRYPTION in inner:
        shown.update(encryption.response_headers(call, inner))
    if (checksum := payload.checksum or payload.found) is not None:
        shown.update(checksum.headers)
    return Response(HTTPStatus.OK, shown)


def version_query(call: S3Call) -> str:
    """Returns the Swift API query for the version that the client names. Raises S3Error."""
    return call.version_query(call.query.get("versionId"))


def _override(call: S3Call, headers: dict[str, str]) -> None:
    for name, header in _OVERRIDES.items():
        value = call.query.get(name)
        if not value:
            continue
        if call.signed is None and not call.settings.minio.allows_anonymous_override(header):
            raise S3Error("InvalidRequest", f"The parameter {name} requires a signed request.")
        # Browsers download an object whose disposition they do not know.
        is_download = _disposition(headers.get(header, "")) not in ("", "inline")
        if call.signed is None and is_download and _disposition(value) != "attachment":
            # The owner has kept browsers from rendering this object, which may be a page that a stranger has uploaded.
            raise S3Error("InvalidRequest", "The object is an attachment, and only a signed request can change that.")
        if any(ord(character) < 32 for character in value):
            raise invalid_argument(name, value, f"{name} must not contain control characters.")
        headers[header] = value.encode("utf-8", "surrogateescape").decode("latin-1")


def _disposition(header: str) -> str:
    return header.partition(";")[0].strip(" \t").lower()


OPERATIONS = {
    ("GET", "object", ""): read,
    ("HEAD", "object", ""): read,
    ("PUT", "object", ""): put,
}
