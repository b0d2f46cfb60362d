"""Lists the buckets and the versions of an S3 store."""

from collections.abc import Iterator, Mapping
from urllib.parse import unquote_plus
from xml.etree.ElementTree import Element

from objstore.client.copying.version import MARKER, ListedObject, listed_ticks
from objstore.client.errors import ClientError
from objstore.client.s3 import S3Client, response_document
from objstore.core.version_names import NULL
from objstore.http.s3_documents import text_in

_PAGE_ROWS = 1000
_KEY_PAGE_ROWS = 50


def bucket_names(s3: S3Client) -> list[str]:
    """Raises ClientError."""
    names: list[str] = []
    query: dict[str, str] = {}
    while True:
        page = response_document(s3.request("GET", "", query).body, "ListAllMyBucketsResult")
        names += [text_in(bucket, "Name") or "" for bucket in page.iterfind("Buckets/Bucket")]
        token = text_in(page, "ContinuationToken")
        if not token or token == query.get("continuation-token"):
            return names
        query = {"continuation-token": token}


def versions_of(
    s3: S3Client,
    bucket: str,
    key: str | None,
    *,
    is_versioned: bool,
    page_rows: int = _KEY_PAGE_ROWS,
    headers: Mapping[str, str] | None = None,
) -> Iterator[ListedObject]:
    """Yields the versions of one key or of all keys. Raises ClientError, so that no listing is silently incomplete.

    page_rows: The size of the pages for one key.
    """
    if key is None:
        return listing_of(s3, bucket, is_versioned=is_versioned, headers=headers)
    return _rows(s3, bucket, {"prefix": key, "max-keys": str(page_rows)}, {}, key, is_versioned, headers)


def listing_of(
    s3: S3Client,
    bucket: str,
    prefix: str = "",
    after: str = "",
    *,
    is_versioned: bool,
    headers: Mapping[str, str] | None = None,
) -> Iterator[ListedObject]:
    """Yields the versions of the keys that have a prefix and follow `after`. Raises ClientError."""
    query = {"max-keys": str(_PAGE_ROWS)} | ({"prefix": prefix} if prefix else {})
    position = {"key-marker" if is_versioned else "marker": after} if after else {}
    return _rows(s3, bucket, query, position, None, is_versioned, headers)


def open_uploads(s3: S3Client, bucket: str) -> Iterator[tuple[str, str]]:
    """Yields the key and the id of each multipart upload that is in progress. Raises ClientError."""
    query = {"uploads": "", "encoding-type": "url"}
    while True:
        page = response_document(s3.request("GET", bucket, query).body, "ListMultipartUploadsResult")
        is_encoded = text_in(page, "EncodingType") == "url"
        found = [(_name(each, "Key", is_encoded), each.findtext("UploadId") or "") for each in page.iterfind("Upload")]
        yield from found
        if not found or text_in(page, "IsTruncated") != "true":
            return
        query |= {"key-marker": found[-1][0], "upload-id-marker": found[-1][1]}


def _rows(
    s3: S3Client,
    bucket: str,
    query: dict[str, str],
    position: dict[str, str],
    key: str | None,
    is_versioned: bool,
    headers: Mapping[str, str] | None,
) -> Iterator[ListedObject]:
    query["encoding-type"] = "url"
    if is_versioned:
        query["versions"] = ""
    while True:
        body = s3.request("GET", bucket, query | position, headers=headers).body
        page = response_document(body, "ListVersionsResult" if is_versioned else "ListBucketResult")
        is_encoded = text_in(page, "EncodingType") == "url"
        rows = [_row(each, is_encoded) for each in page if each.tag in ("Contents", "Version", "DeleteMarker")]
        yield from (row for row in rows if key in (None, row.key))
        if text_in(page, "IsTruncated") != "true" or (key is not None and any(row.key > key for row in rows)):
            return
        if is_versioned:
            following = {
                "key-marker": _name(page, "NextKeyMarker", is_encoded),
                "version-id-marker": text_in(page, "NextVersionIdMarker") or "",
            }
        else:
            following = {"marker": _name(page, "NextMarker", is_encoded) or (rows[-1].key if rows else "")}
        following = {name: value for name, value in following.items() if value}
        if not following or following == position:
            raise ClientError(f"{bucket}: the listing is truncated, but does not say where it continues")
        position = following


def _row(element: Element, is_encoded: bool) -> ListedObject:
    key, version_id = _name(element, "Key", is_encoded), text_in(element, "VersionId") or NULL
    etag = MARKER if element.tag == "DeleteMarker" else (text_in(element, "ETag") or "").strip('"')
    try:
        size_bytes = int(text_in(element, "Size") or 0)
        ticks = listed_ticks(version_id, text_in(element, "LastModified") or "")
    except ValueError:
        raise ClientError(f"the listing has an invalid size or time for the key {key!r}") from None
    return ListedObject(key, version_id, etag, size_bytes, ticks, text_in(element, "IsLatest") != "false")


def _name(parent: Element, tag: str, is_encoded: bool) -> str:
    text = parent.findtext(tag) or ""
    return unquote_plus(text) if is_encoded else text
