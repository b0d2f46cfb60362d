"""CompleteMultipartUpload. The resulting object is a static large object of the parts, which both APIs can read.

The listing of the parts normally supplies everything that is needed. A row can lag behind its part, so the object
servers are queried if the row disagrees with the client or the part was replaced. An object with more than
PARTS_PER_MANIFEST parts gets nested manifests of that many parts each. A range request then reads two short manifests,
however many parts there are.

A client that completes a finished upload with the same list gets the original result. So does the loser of two
concurrent completions.
"""

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from xml.etree.ElementTree import Element

from objstore.core import body_checksum
from objstore.core.body_checksum import SIZES, Checksum
from objstore.core.encryption import ENCRYPTION
from objstore.core.http.headers import BODY_CHECKSUM, environ_key
from objstore.core.names import quoted, text_of
from objstore.core.row_etag import joined
from objstore.core.uploads import (
    COMMITTING,
    CONVERTED,
    KEY,
    PART_NUMBER_MAX,
    PARTS,
    REPLACED,
    S3_ETAG,
    UPLOAD_ID,
    manifest_name,
)
from objstore.core.wire.container_update import ROW_ETAG, SENT_OVERRIDE
from objstore.http.s3_documents import Content, document, text_in
from objstore.http.server.gateways import url_scheme
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import KnownSegment
from objstore.http.wsgi.met_damage import met_damage
from objstore.http.wsgi.response import Response
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.object_layer.upload_parts import UploadedPart
from objstore.proxy.object_layer.uploads import StoredUpload
from objstore.proxy.s3 import encryption
from objstore.proxy.s3.call import VERSION_ID, S3Call, written_version
from objstore.proxy.s3.conditions import WriteCondition
from objstore.proxy.s3.early_headers import announce_object
from objstore.proxy.s3.expiration import expiration_of_write
from objstore.proxy.s3.heartbeat import expect_announcement, with_heartbeat
from objstore.proxy.s3.listed_owners import list_owner
from objstore.proxy.s3.operations.multipart.checksum_kind import ChecksumKind
from objstore.proxy.s3.operations.multipart.policy_values import STORED as POLICY_VALUES
from objstore.proxy.s3.operations.multipart.policy_values import continued_id, stored_values
from objstore.proxy.s3.operations.multipart.upload import KIND, kind_of, missing, opened
from objstore.proxy.s3.protocol import checksums, storage_classes
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.runtime.concurrency.bounded_map import bounded_map

PARTS_PER_MANIFEST = 128
"""The most parts in one manifest, which then has about 30 KB."""
_CONCURRENCY = 8
_is_md5 = re.compile(r"[0-9a-f]{32}").fullmatch
_OBJECT_SIZE = "HTTP_X_AMZ_MP_OBJECT_SIZE"
_INHERITED = ("cache-control", "content-disposition", "content-encoding", "content-language", "expires")
_INHERITED_PREFIXES = ("x-object-meta-", "x-object-sysmeta-", "x-object-transient-sysmeta-")
_NOT_INHERITED = frozenset({COMMITTING, CONVERTED, REPLACED, KIND, POLICY_VALUES, ROW_ETAG})
_SWIFTS_TYPE, _SWIFTS_HAS_TYPE = "x-object-sysmeta-s3api-content-type", "x-object-sysmeta-s3api-has-content-type"
_PUT_MANIFEST = "multipart-manifest=put"
_ROW_SIZE = f"{SENT_OVERRIDE}size"
"""Set to 0 for manifests, because the parts already count towards the bucket's size. Listings show the full size."""


@dataclass(frozen=True, slots=True)
class RequestedPart:
    """A part as the client lists it. checksums holds the stated values by algorithm."""

    number: int
    etag: str
    checksums: Mapping[str, str]


def complete(call: S3Call) -> Response:
    upload = continued_id(call)
    requested = requested_parts(parsed(call.body(), "CompleteMultipartUpload"))
    expect_announcement(call.environ)
    return with_heartbeat(call.environ, lambda: _complete_or_replay(call, upload, requested))


def _complete_or_replay(call: S3Call, upload_id: str, requested: Sequence[RequestedPart]) -> Response:
    with opened(call, upload_id) as upload:
        try:
            # Nested manifests are stored before the commit checks that the upload is open.
            headers = upload.open_record() if len(requested) > PARTS_PER_MANIFEST else upload.last_known_record()
            if headers is not None:
                return _response(call, _complete(call, upload, headers, requested))
        except S3Error as error:
            # Any other refusal can stem from an upload that has ended, such as a condition that its own object fails.
            is_refusal = error.status < HTTPStatus.INTERNAL_SERVER_ERROR
            if not is_refusal and call.info(call.account, call.bucket, fresh=True).status == HTTPStatus.NOT_FOUND:
                raise S3Error("NoSuchBucket", fields={"BucketName": call.bucket}) from None
            if not (is_refusal and upload.has_ended()) and error.code != "NoSuchUpload":
                raise
        is_valid = all(_is_md5(part.etag) for part in requested)
        completed = upload.completed_object(_etag(requested)) if is_valid else None
    if completed is None:
        raise missing(upload_id)
    found, version = completed
    stored = found.get(BODY_CHECKSUM, "")
    checksum, is_chosen = Checksum.load(stored), checksums.is_client_requested(stored)
    return _response(call, _Result(found.get(S3_ETAG, ""), checksum, version, is_chosen, found.get(ENCRYPTION, "")))


def _complete(
    call: S3Call, upload: StoredUpload, upload_headers: Mapping[str, str], requested: Sequence[RequestedPart]
) -> _Result:
    """Validates the parts, and stores the object."""
    encryption.of_part(call, upload_headers, is_key_optional=True)
    announce_object(call, upload_headers, None)
    known = {part.number: part for part in upload.current_parts(record=upload_headers)}
    parts = bounded_map(_CONCURRENCY, lambda each: _matching_part(upload, each, known.get(each.number)), requested)
    _check_sizes(call, parts)
    announce_object(call, upload_headers, sum(part.size for part in parts))
    kind = kind_of(upload_headers)
    if kind is not None and kind.is_chosen:
        for each in requested:
            if each.checksums.keys() - {kind.algorithm}:
                raise _invalid(each, f"it has only the checksum {kind.algorithm.upper()}")
    checksum = kind.of_parts([(part.checksum, part.size) for part in parts]) if kind is not None else None
    _check_checksum(call, kind, checksum)
    result = _Result(_etag(parts), checksum, is_chosen=_is_chosen(kind), encryption=upload_headers.get(ENCRYPTION, ""))
    unused = sorted(known.keys() - {part.number for part in parts})
    return replace(result, version=_store_object(call, upload, upload_headers, parts, unused, result))


# Validating the request


def requested_parts(root: Element) -> list[RequestedPart]:
    """Parses the list of parts in the request's body. Raises S3Error."""
    found: list[RequestedPart] = []
    for element in root.findall("Part"):
        number, etag = text_in(element, "PartNumber") or "", text_in(element, "ETag")
        if not (number.isascii() and number.isdigit()) or etag is None:
            raise S3Error("MalformedXML", "Every Part element must have a PartNumber and an ETag.")
        stated = {name: text_in(element, f"Checksum{name.upper()}") for name in SIZES}
        values = {name: value for name, value in stated.items() if value}
        found.append(RequestedPart(int("0" + number.lstrip("0")[:9]), etag.strip('"').lower(), values))
        if len(found) > PART_NUMBER_MAX:
            raise invalid_argument("PartNumber", number, f"An upload can have at most {PART_NUMBER_MAX} parts.")
        if len(found) > 1 and found[-1].number <= found[-2].number:
            raise S3Error("InvalidPartOrder")
    if not found:
        raise S3Error("MalformedXML", "The request must list at least one Part.")
    return found


def _matching_part(upload: StoredUpload, requested: RequestedPart, known: UploadedPart | None) -> UploadedPart:
    """Returns the stored part that matches the client's entry. Raises S3Error."""
    part = known
    if part is None or part.etag != requested.etag:
        part = upload.parts.stored(requested.number)
    if part is None or part.etag != requested.etag:
        raise _invalid(requested, "it is missing, or its ETag does not match")
    checksum = part.checksum
    if checksum is not None and requested.checksums.get(checksum.algorithm, checksum.value) != checksum.value:
        raise _invalid(requested, f"its {checksum.algorithm.upper()} checksum does not match")
    return part


def _invalid(requested: RequestedPart, why: str) -> S3Error:
    fields = {"PartNumber": str(requested.number), "ETag": requested.etag}
    return S3Error("InvalidPart", f"Part {requested.number} cannot be used: {why}.", fields)


def _check_sizes(call: S3Call, parts: Sequence[UploadedPart]) -> None:
    """Raises S3Error if a part is too small or the total differs from x-amz-mp-object-size."""
    least = call.settings.min_segment_size
    small = next((part for part in parts[:-1] if part.size < least), None)
    if small is not None:
        fields = {
            "ProposedSize": str(small.size),
            "MinSizeAllowed": str(least),
            "PartNumber": str(small.number),
            "ETag": small.etag,
        }
        raise S3Error("EntityTooSmall", f"Every part except the last must be at least {least} bytes.", fields)
    stated = call.environ.get(_OBJECT_SIZE)
    size = sum(part.size for part in parts)
    if stated is not None and stated != str(size):
        raise S3Error("InvalidRequest", f"The parts total {size} bytes, but x-amz-mp-object-size is {stated[:20]}.")


def _check_checksum(call: S3Call, kind: ChecksumKind | None, found: Checksum | None) -> None:
    """Raises S3Error if the checksum or checksum type that the client states for the whole object is wrong."""
    type_ = call.environ.get("HTTP_X_AMZ_CHECKSUM_TYPE")
    if kind is not None and kind.is_chosen and type_ not in (None, kind.type):
        raise S3Error("InvalidRequest", f"The upload was created with the checksum type {kind.type}.")
    for algorithm in SIZES:
        stated: str | None = call.header(body_checksum.HEADER + algorithm)
        if stated is None:
            continue
        if found is None or found.algorithm != algorithm:
            why = (
                f"The upload was not created with the checksum algorithm {algorithm.upper()}, which this request names."
            )
            raise S3Error("InvalidRequest", why)
        if stated not in (found.value, found.value.partition("-")[0]):
            why = f"The {algorithm.upper()} of the object is {found.value}, not {stated[:80]}."
            raise S3Error("BadDigest", why, {"ExpectedDigest": stated[:128], "CalculatedDigest": found.value})


def _is_chosen(kind: ChecksumKind | None) -> bool:
    return kind is not None and kind.is_chosen


def _etag(parts: Sequence[UploadedPart | RequestedPart]) -> str:
    """Returns the S3 ETag of an object that consists of these parts."""
    digests = b"".join([bytes.fromhex(part.etag) for part in parts])
    return f"{hashlib.md5(digests, usedforsecurity=False).hexdigest()}-{len(parts)}"


# Storing the object


@dataclass(frozen=True, slots=True)
class _Result:
    """The result of a completion. The ETag is unquoted, and is_chosen is true if the client requested the checksum."""

    etag: str
    checksum: Checksum | None
    version: str = ""
    is_chosen: bool = False
    encryption: str = ""


def _store_object(
    call: S3Call,
    upload: StoredUpload,
    upload_headers: Mapping[str, str],
    parts: Sequence[UploadedPart],
    unused: Sequence[int],
    result: _Result,
) -> str:
    """Stores the object's manifest, and returns its version id. Raises S3Error."""
    condition = WriteCondition.of(call)
    if condition is not None:
        condition.check()
    segments, of_manifest = manifest_of(call, upload, parts, result.encryption)
    headers = _object_headers(upload_headers) | of_manifest
    headers[environ_key(S3_ETAG)] = result.etag
    listed_class = storage_classes.row_parameters(storage_classes.of_object(upload_headers))
    headers[environ_key(ROW_ETAG)] = joined("", {"s3_etag": result.etag, **listed_class})
    list_owner(call, headers)
    if result.checksum is not None:
        headers[checksums.STORED_KEY] = result.checksum.stored + ("" if result.is_chosen else checksums.NOT_CHOSEN)
    if values := stored_values(call, names_uploader=False):
        headers[environ_key(POLICY_VALUES)] = values
    store = partial(ObjectService.complete_upload, upload=upload.shown_id, unused=unused, chosen=parts)
    put = partial(call.forward, "PUT", query=_PUT_MANIFEST, headers=headers, condition=condition)
    response = put(facts={keys.OBJECT_CALL: store, keys.SEGMENTS: segments})
    if response.status == HTTPStatus.SERVICE_UNAVAILABLE and met_damage.get() is not None:
        response.discard()
        response = put(facts={keys.OBJECT_CALL: partial(store, may_be_lost=True), keys.SEGMENTS: segments})
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return response.headers.get(VERSION_ID, "")


def manifest_of(
    call: S3Call, upload: StoredUpload, parts: Sequence[UploadedPart], encrypted: str, *, is_authorized: bool = False
) -> tuple[list[KnownSegment], dict[str, str]]:
    """Stores any nested manifests. Returns the segments and the environ entries of the object. Raises S3Error."""
    stored = upload.parts
    segments = [
        KnownSegment(f"/{stored.container}/{stored.name(part.number)}", part.etag, part.size, part.modified)
        for part in parts
        if part.size
    ]
    headers = {environ_key(_ROW_SIZE): "0", environ_key(UPLOAD_ID): upload.id}
    if len(segments) > PARTS_PER_MANIFEST:
        headers[environ_key(PARTS)] = f"{len(segments)}/{PARTS_PER_MANIFEST}"
        store = partial(_store_nested_manifest, call, upload, segments, encrypted, is_authorized)
        segments = bounded_map(_CONCURRENCY, store, range(0, len(segments), PARTS_PER_MANIFEST))
    return segments, headers


def _store_nested_manifest(
    call: S3Call,
    upload: StoredUpload,
    segments: Sequence[KnownSegment],
    encrypted: str,
    is_authorized: bool,
    first: int,
) -> KnownSegment:
    """Stores a nested manifest of some parts, and returns it as a segment for the object's manifest. Raises S3Error."""
    some = segments[first : first + PARTS_PER_MANIFEST]
    content = json.dumps([(each.name, each.etag, each.size, each.last_modified) for each in some])
    digest = hashlib.sha256(content.encode()).hexdigest()[:32]
    name = f"/{upload.parts.container}/{manifest_name(upload.id, first + 1, digest)}"
    store = partial(ObjectService.put_nested_manifest, upload=upload.shown_id, first=first + 1, digest=digest)
    facts = {keys.OBJECT_CALL: store, keys.SEGMENTS: some}
    headers = {KEY: quoted(call.key), _ROW_SIZE: "0", **({ENCRYPTION: encrypted} if encrypted else {})}
    response = call.subrequest(
        "PUT", key=call.key, query=_PUT_MANIFEST, headers=headers, is_authorized=is_authorized, facts=facts
    )
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    size = sum(segment.size for segment in some)
    return KnownSegment(name, response.headers["etag"].strip('"'), size, is_manifest=True)


def _object_headers(upload_headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the object's headers from CreateMultipartUpload, as environ keys."""
    found = {"CONTENT_TYPE": upload_headers.get("content-type", "")}
    if _SWIFTS_HAS_TYPE in upload_headers:
        found["CONTENT_TYPE"] = upload_headers.get(_SWIFTS_TYPE, "")
    for name, value in upload_headers.items():
        is_inherited = name in _INHERITED or name.startswith(_INHERITED_PREFIXES)
        if is_inherited and name not in _NOT_INHERITED and name not in (_SWIFTS_TYPE, _SWIFTS_HAS_TYPE):
            found[environ_key(name)] = value
    return found


def _response(call: S3Call, result: _Result) -> Response:
    environ = call.environ
    place = f"{url_scheme(environ)}://{environ.get('HTTP_HOST', '')}"
    content: list[tuple[str, Content]] = [
        ("Location", place + quoted(text_of(environ["PATH_INFO"]))),
        ("Bucket", call.bucket),
        ("Key", call.key),
        ("ETag", f'"{result.etag}"'),
    ]
    if result.checksum is not None and (result.is_chosen or call.settings.minio.reports_default_checksum):
        content += [(result.checksum.element, result.checksum.value), ("ChecksumType", result.checksum.type)]
    headers = {"content-type": "application/xml", **written_version({VERSION_ID: result.version or "null"})}
    headers |= expiration_of_write(call) | encryption.response_headers(call, {ENCRYPTION: result.encryption})
    return Response(HTTPStatus.OK, headers, document("CompleteMultipartUploadResult", content))


OPERATIONS = {("POST", "object", "uploadId"): complete}
