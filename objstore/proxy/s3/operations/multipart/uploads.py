"""CreateMultipartUpload, AbortMultipartUpload and ListMultipartUploads."""

from collections.abc import Iterator, Mapping
from functools import partial
from itertools import islice
from urllib.parse import quote

from objstore.core.http.headers import environ_key
from objstore.core.row_etag import joined
from objstore.core.uploads import CHECKSUM_PARAMETER, UPLOAD_ID
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.bucket_access import OBJECT_ACL
from objstore.proxy.authz.s3_acl import stored_grants
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.object_layer.uploads import StoredUpload
from objstore.proxy.s3 import encryption
from objstore.proxy.s3.access.initial import discard_idle_acl, new_object_headers
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.expiration import abort_headers
from objstore.proxy.s3.operations import object_lock
from objstore.proxy.s3.operations.listings import common_prefix, is_url_encoded, limit_of
from objstore.proxy.s3.operations.multipart import policy_values
from objstore.proxy.s3.operations.multipart.checksum_kind import ChecksumKind
from objstore.proxy.s3.operations.multipart.open_uploads import OpenUpload, kind_elements, open_uploads
from objstore.proxy.s3.operations.multipart.upload import KIND, UploadAccounts, missing
from objstore.proxy.s3.protocol import storage_classes, tags
from objstore.proxy.s3.protocol.metadata import stored_headers, uninherited_headers
from objstore.proxy.s3.protocol.times import document_time
from objstore.proxy.s3.sharing import claim_for_upload

XML = {"content-type": "application/xml"}
_ROW_ETAG = environ_key(ROW_ETAG)
_EMPTY_ETAG = "d41d8cd98f00b204e9800998ecf8427e"
_UPLOADS_MAX = 1000


def create(call: S3Call) -> Response:
    discard_idle_acl(call)
    listed_class = storage_classes.row_parameters(storage_classes.requested(call.environ))
    kind = ChecksumKind.of_request(call.environ)
    headers = policy_values.stored_headers(call)
    headers |= stored_headers(call.environ) | new_object_headers(call) | tags.of_upload(call.environ)
    headers |= encryption.of_new_object(call) | uninherited_headers(call.environ) | object_lock.of_new_object(call)
    parties = _parties(call, headers).parameters
    headers[environ_key(KIND)] = joined(kind.stored, parties)
    headers[_ROW_ETAG] = joined(
        _EMPTY_ETAG, {CHECKSUM_PARAMETER: kind.stored.replace("; ", "/"), **parties, **listed_class}
    )
    response = call.forward("PUT", headers=headers, facts={keys.OBJECT_CALL: ObjectService.create_upload})
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    upload = response.headers[UPLOAD_ID]
    claim_for_upload(call, headers)
    shown = XML | abort_headers(call, upload) | encryption.response_headers(call, response.headers)
    if kind.is_chosen:
        shown |= {"x-amz-checksum-algorithm": kind.algorithm.upper(), "x-amz-checksum-type": kind.type}
    content = [("Bucket", call.bucket), ("Key", call.key), ("UploadId", upload)]
    return Response(HTTPStatus.OK, shown, document("InitiateMultipartUploadResult", content))


def _parties(call: S3Call, headers: Mapping[str, str]) -> UploadAccounts:
    """Returns the upload's accounts. headers holds the future object's headers, as environ keys."""
    grants = stored_grants(headers.get(environ_key(OBJECT_ACL), ""))
    accounts = (call.signed.key.owner if call.signed is not None else "", grants.owner if grants is not None else "")
    return UploadAccounts(*("" if account == call.owner else account for account in accounts))


def abort(call: S3Call) -> Response:
    if not policy_values.as_uploader_if_denied(call, "DELETE", StoredUpload.abort):
        raise missing(call.query["uploadId"])
    return Response(HTTPStatus.NO_CONTENT)


def list_uploads(call: S3Call) -> Response:
    query = call.query
    limit = limit_of(call, "max-uploads", _UPLOADS_MAX)
    key_marker, prefix, delimiter = query.get("key-marker", ""), query.get("prefix", ""), query.get("delimiter", "")
    upload_marker = query.get("upload-id-marker", "") if key_marker else ""
    is_encoded = is_url_encoded(call)
    encode = partial(quote, safe="/", errors="surrogateescape") if is_encoded else str
    # The listing is read even for max-uploads=0, to check that the bucket exists and the client may list it.
    found = list(islice(_listed(call, prefix, delimiter, key_marker, upload_marker), max(limit, 1) + 1))
    shown, is_truncated = found[:limit], 0 < limit < len(found)
    last = shown[-1] if is_truncated else None
    content: list[tuple[str, Content]] = [
        ("Bucket", call.bucket),
        ("KeyMarker", encode(key_marker)),
        ("UploadIdMarker", upload_marker),
        *([("NextKeyMarker", encode(last.key)), ("NextUploadIdMarker", last.upload)] if last is not None else []),
        ("Prefix", encode(prefix)),
        *([("Delimiter", encode(delimiter))] if delimiter else []),
        *([("EncodingType", "url")] if is_encoded else []),
        ("MaxUploads", limit),
        ("IsTruncated", is_truncated),
        *[("Upload", _element(call, each, encode(each.key))) for each in shown if each.upload],
        *[("CommonPrefixes", [("Prefix", encode(each.key))]) for each in shown if not each.upload],
    ]
    return Response(HTTPStatus.OK, XML, document("ListMultipartUploadsResult", content))


def _element(call: S3Call, upload: OpenUpload, key: str) -> Content:
    return [
        ("Key", key),
        ("UploadId", upload.upload),
        *upload.parties.elements(call.owner),
        ("StorageClass", upload.storage_class),
        ("Initiated", document_time(upload.modified)),
        *kind_elements(upload.kind),
    ]


def _listed(call: S3Call, prefix: str, delimiter: str, key_marker: str, upload_marker: str) -> Iterator[OpenUpload]:
    """Yields the uploads after the markers, in order. A common prefix is yielded as one entry without an upload id."""
    common = common_prefix(key_marker, prefix, delimiter)
    for upload in open_uploads(call, prefix, key_marker, upload_marker):
        if common and upload.key.startswith(common):
            continue
        common = common_prefix(upload.key, prefix, delimiter)
        yield OpenUpload(common) if common else upload


OPERATIONS = {
    ("POST", "object", "uploads"): create,
    ("DELETE", "object", "uploadId"): abort,
    ("GET", "bucket", "uploads"): list_uploads,
}
