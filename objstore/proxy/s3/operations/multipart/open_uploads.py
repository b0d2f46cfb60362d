"""Enumerates a bucket's open uploads in listing order."""

from collections.abc import Iterator
from functools import cache, partial
from typing import NamedTuple

from objstore.core.row_etag import split
from objstore.core.uploads import (
    AFTER_IDS,
    CHECKSUM_PARAMETER,
    SWIFT_ID_PARAMETER,
    UploadState,
    is_adopted_id,
    parse_swift_upload,
    start_time_of,
    swift_upload_container,
    upload_name,
)
from objstore.http.s3_documents import Content
from objstore.http.status import HTTPStatus
from objstore.proxy.object_layer.uploads import UploadContainer
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.operations.multipart.checksum_kind import ChecksumKind
from objstore.proxy.s3.operations.multipart.upload import UploadAccounts, uploads_of
from objstore.proxy.s3.protocol import storage_classes

_PAGE_ROWS = 1001
"""A full page of S3, and one more row that shows whether it is truncated."""


class OpenUpload(NamedTuple):
    """An upload in progress. modified has the format of Swift listings, and kind is None if it is unknown."""

    key: str
    upload: str = ""
    modified: str = ""
    kind: ChecksumKind | None = None
    parties: UploadAccounts = UploadAccounts()
    storage_class: str = storage_classes.STANDARD


def open_uploads(call: S3Call, prefix: str, key_marker: str, upload_marker: str) -> Iterator[OpenUpload]:
    """Yields the open uploads after the markers. Raises S3Error."""
    with uploads_of(call, "GET") as uploads:
        yield from _listed(call, uploads, prefix, _stored_marker(uploads, key_marker, upload_marker))


def _stored_marker(uploads: UploadContainer, key: str, upload: str) -> str:
    """Returns the name after which a listing continues. After an adopted upload that has ended, it repeats the key."""
    if not key:
        return ""
    if parse_swift_upload(f"{key}/{upload}") is not None:
        return upload_name(UploadState.OPEN, key, uploads.adopted(key, upload) or "")
    return upload_name(UploadState.OPEN, key, upload or AFTER_IDS)


def _listed(call: S3Call, uploads: UploadContainer, prefix: str, marker: str) -> Iterator[OpenUpload]:
    shows_adopted = cache(partial(_may_list_swifts, call))
    for key, upload, row in uploads.listed(UploadState.OPEN, prefix, marker, _PAGE_ROWS):
        if is_adopted_id(upload) and not shows_adopted():
            continue
        parameters = split(row["hash"])[1]
        kind = ChecksumKind.load(parameters.get(CHECKSUM_PARAMETER, "").replace("/", "; "))
        shown, parties = parameters.get(SWIFT_ID_PARAMETER, upload), UploadAccounts.load(row["hash"])
        began = start_time_of(upload).isoformat  # A completion that fails changes the time in the row.
        yield OpenUpload(key, shown, began, kind, parties, storage_classes.of_row(row))


def _may_list_swifts(call: S3Call) -> bool:
    """Returns whether the client may list the container in which Swift has kept the bucket's uploads."""
    response = call.subrequest("GET", bucket=swift_upload_container(call.bucket), query="format=json&limit=1")
    if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        raise call.failure(response)
    response.discard()
    return response.is_success or response.status == HTTPStatus.NOT_FOUND


def kind_elements(kind: ChecksumKind | None) -> list[tuple[str, Content]]:
    if kind is None or not kind.is_chosen:
        return []
    return [("ChecksumAlgorithm", kind.algorithm.upper()), ("ChecksumType", kind.type)]
