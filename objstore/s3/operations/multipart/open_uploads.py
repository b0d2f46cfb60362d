"""Enumerates a bucket's open uploads in listing order, including those that Swift's own S3 API created."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from objstore.core.names import quoted
from objstore.core.row_etag import split
from objstore.core.uploads import (
    AFTER_IDS,
    CHECKSUM_PARAMETER,
    UploadState,
    start_time_of,
    swift_upload_container,
    upload_name,
)
from objstore.http.s3_documents import Content
from objstore.s3.call import S3Call
from objstore.s3.operations.multipart.checksum_kind import ChecksumKind
from objstore.s3.operations.multipart.upload import UploadAccounts, rows_of, uploads_of
from objstore.s3.protocol import storage_classes

_SWIFTS_MARKER = re.compile(r"(.+)/([A-Za-z0-9_=-]{48})", re.DOTALL).fullmatch
_SWIFTS_PART = re.compile(r"(.+/[A-Za-z0-9_=-]{48}/)[0-9]+", re.DOTALL).fullmatch
_AFTER_NUMBERS, _AFTER_IDS = ":", "~"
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


def own_uploads(call: S3Call, prefix: str, key_marker: str, upload_marker: str) -> Iterator[OpenUpload]:
    """Yields this store's open uploads after the markers. Raises S3Error."""
    marker = upload_name(UploadState.OPEN, key_marker, upload_marker or AFTER_IDS) if key_marker else ""
    with uploads_of(call, "GET") as uploads:
        for key, upload, row in uploads.listed(UploadState.OPEN, prefix, marker, _PAGE_ROWS):
            kind = ChecksumKind.load(split(row["hash"])[1].get(CHECKSUM_PARAMETER, "").replace("/", "; "))
            parties = UploadAccounts.load(row["hash"])
            began = start_time_of(upload).isoformat  # A completion that fails changes the time in the row.
            yield OpenUpload(key, upload, began, kind, parties, storage_classes.of_row(row))


def uploads_created_by_swift(call: S3Call, prefix: str, key_marker: str, upload_marker: str) -> list[OpenUpload]:
    """Returns the uploads after the markers that Swift's own S3 API created. Their parts are listed too, and
    skipped."""
    container = swift_upload_container(call.bucket)
    if not call.info(call.account, container).exists:
        return []
    after = (key_marker, upload_marker or _AFTER_IDS) if key_marker else ("", "")
    marker = key_marker
    uploads: list[OpenUpload] = []
    while True:
        query = f"format=json&prefix={quoted(prefix)}&marker={quoted(marker)}"
        rows = rows_of(call, call.subrequest("GET", bucket=container, query=query))
        for row in rows:
            found = _SWIFTS_MARKER(row["name"])
            if found is not None and (found[1], found[2]) > after:
                uploads.append(OpenUpload(found[1], found[2], row["last_modified"]))
        if not rows:
            return sorted(uploads)
        marker = rows[-1]["name"]
        part = _SWIFTS_PART(marker)
        if part is not None:
            marker = part[1] + _AFTER_NUMBERS


def kind_elements(kind: ChecksumKind | None) -> list[tuple[str, Content]]:
    if kind is None or not kind.is_chosen:
        return []
    return [("ChecksumAlgorithm", kind.algorithm.upper()), ("ChecksumType", kind.type)]
