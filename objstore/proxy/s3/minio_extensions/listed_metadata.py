"""Listings with metadata=true, which add each object's metadata and tags. `mc find` filters by them.

The rows of a listing have neither, so each object is read with HeadObject and GetObjectTagging. A listing therefore
shows exactly what these operations show to the same client, and leaves out what they refuse.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from urllib.parse import urlencode

from objstore.core.snapshots import READS_SNAPSHOT
from objstore.core.undo import S3_AT
from objstore.http.s3_documents import Content, element
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.operations import listings, objects, tagging, versions
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.snapshot_buckets import read_snapshot
from objstore.proxy.s3.steps import pace, step
from objstore.runtime.concurrency.bounded_map import bounded_map

PARAMETER = "metadata"
KEYS_MAX = 250
"""The most keys in a page. Each costs up to three reads, and clients wait about a minute for a response."""
_CONCURRENCY = 16
_STANDARD = frozenset(
    {"cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires"}
)
_is_shown = re.compile(
    r"x-amz-(meta-[a-z0-9_.-]*|object-lock-[a-z-]+|replication-status|server-side-encryption|storage-class)"
).fullmatch
"""A name becomes that of an XML element, which cannot have the other characters that HTTP allows."""


def list_objects(call: S3Call) -> Response:
    return listings.list_objects(_with_short_pages(call), partial(_details, call))


def list_versions(call: S3Call) -> Response:
    return versions.list_versions(_with_short_pages(call), partial(_details, call))


def _with_short_pages(call: S3Call) -> S3Call:
    call.query = {**call.query, "max-keys": str(listings.limit_of(call, "max-keys", KEYS_MAX))}
    return call


def _details(call: S3Call, listed: Sequence[tuple[str, str | None]]) -> list[str]:
    """Implements listings.Details."""
    return bounded_map(_CONCURRENCY, lambda each: _elements(call, *each), listed)


def _elements(call: S3Call, key: str, version_id: str | None) -> str:
    """Returns the elements UserMetadata and UserTags of an object, as far as the client may read them."""
    pace(call)
    query = {} if version_id is None else {"versionId": version_id}
    at = call.header(S3_AT) or call.query.get(S3_AT)
    head = _read(call, objects.read, "HEAD", key, (query | {S3_AT: at}) if at else query)
    text = "" if head is None else element("UserMetadata", _metadata(head.headers))
    if head is not None and "x-amz-tagging-count" not in head.headers:
        return text
    if at:  # GetObjectTagging cannot read at an earlier time, so it is given the version of that time.
        if head is None:
            return text
        query = {"versionId": head.headers.get("x-amz-version-id", "null")}
    response = _read(call, tagging.read_object, "GET", key, {**query, "tagging": ""})
    if response is None:
        return text
    assert isinstance(response.body, bytes)
    found = parsed(response.body, "Tagging").iter("Tag")
    tags = [(tag.findtext("Key", ""), tag.findtext("Value", "")) for tag in found]
    return text + element("UserTags", urlencode(tags)) if tags else text


def _read(
    call: S3Call, operation: Callable[[S3Call], Response], method: str, key: str, query: Mapping[str, str]
) -> Response | None:
    """Runs an operation. Returns None if it is refused or the object is gone, and raises S3Error if the store fails."""
    read = step(call, method, key, query)
    snapshot = read.environ.pop(READS_SNAPSHOT, None)
    try:
        response = operation(read) if snapshot is None else read_snapshot(operation, snapshot, read)
    except S3Error as error:
        if error.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            raise
        return None
    if hasattr(response.body, "close"):
        response.body.close()
    return response


def _metadata(headers: Mapping[str, str]) -> Content:
    """Spells the names as MinIO does, because its SDKs do not normalize them."""
    return [
        (name if name in _STANDARD else "-".join(map(str.capitalize, name.split("-"))), _text(value))
        for name, value in headers.items()
        if name in _STANDARD or _is_shown(name)
    ]


def _text(wsgi_text: str) -> str:
    return wsgi_text.encode("latin-1").decode("utf-8", "replace")
