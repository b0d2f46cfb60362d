"""The information about a remote object that a transfer needs before it reads or replaces the object."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal

from objstore.client.account import Account, ListingEntry
from objstore.client.errors import RequestRefused
from objstore.client.location import RemoteLocation
from objstore.client.transfer.segments import ManifestSegment, read_manifest
from objstore.http.status import HTTPStatus

MTIME = "X-Object-Meta-Mtime"
"""The source file's modification time, in fractional seconds. python-swiftclient and rclone use the same header."""
_MANIFEST = {"multipart-manifest": "get", "format": "parts"}
_MD5 = re.compile("[0-9a-f]{32}")
_SECONDS = re.compile(r"-?[0-9]{1,10}(\.[0-9]{1,12})?", re.ASCII)
_OWN = frozenset({
    "cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires",
    "x-delete-at", "x-robots-tag",
})  # fmt: skip
SWIFT_ONLY = frozenset({"x-delete-at", "x-robots-tag"})
_META = "x-object-meta-"
_VERSIONS = ("x-versions-enabled", "x-versions-location", "x-history-location")
_UNSEEN_CONTAINER = {"x-versions-enabled": "unknown"}
"""The headers that are assumed for a container that the user may not list. It may keep versions."""


@dataclass(frozen=True, slots=True)
class RemoteObjectInfo:
    """The size, ETag and kind of a remote object.

    etag: The ETag without quotes, or '' if there is none. For a manifest it is the MD5 of the segments' ETags.
    is_joined: The object is a dynamic large object, which has no list of its segments.
    is_sure: The values come from the object itself. In a listing, symlinks and large objects may look like plain
    objects.
    """

    size_bytes: int
    etag: str
    is_manifest: bool
    is_joined: bool = False
    is_sure: bool = False
    headers: Mapping[str, str] | None = None

    @property
    def md5(self) -> str:
        """The MD5 of the content, or '' if it is unknown."""
        is_plain = not self.is_manifest and not self.is_joined
        return self.etag if is_plain and _MD5.fullmatch(self.etag) else ""


def info_of_row(row: ListingEntry) -> RemoteObjectInfo:
    return RemoteObjectInfo(row.size_bytes, row.etag, row.is_manifest)


def info_of_headers(headers: Mapping[str, str], size_bytes: int | None = None) -> RemoteObjectInfo:
    """Returns the information in the headers of a response to HEAD or GET."""
    length = headers.get("content-length", "")
    return RemoteObjectInfo(
        size_bytes if size_bytes is not None else int(length) if length.isdigit() else 0,
        headers.get("etag", "").strip('"'),
        headers.get("x-static-large-object", "").lower() in ("true", "1"),
        "x-object-manifest" in headers,
        is_sure=True,
        headers=headers,
    )


def head_object(account: Account, place: RemoteLocation) -> RemoteObjectInfo | None:
    """Returns the information about an object, or None if it does not exist. Raises ClientError."""
    headers = account.head(place.path)
    return info_of_headers(headers) if headers is not None else None


def fetch_segments(account: Account, place: RemoteLocation) -> list[ManifestSegment]:
    """Returns the segments of a static large object, or all parts of a multipart object. Raises ClientError."""
    return read_manifest(account.get(place.path, _MANIFEST).body)


def user_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers of an object that its owner has set. `headers` must have lower-case names.

    A copy or a POST loses these headers unless it sends them again.
    """
    return {name: value for name, value in headers.items() if name in _OWN or name.startswith(_META)}


def s3_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns those user_headers() that the creation of a multipart upload can set, with S3's names."""
    return {
        f"x-amz-meta-{name.removeprefix(_META)}" if name.startswith(_META) else name: value
        for name, value in user_headers(headers).items()
        if name not in SWIFT_ONLY
    }


def container_headers(account: Account, container: str, prefix: str = "") -> Mapping[str, str] | None:
    """Returns the headers of a container, or None if it does not exist. Raises ClientError.

    prefix: The name that the caller works on. A user who may list only some prefixes gets the headers from a listing.
    """
    try:
        return account.head(f"/{container}")
    except RequestRefused as error:
        if error.status != HTTPStatus.FORBIDDEN:
            raise
    query, also = {"prefix": prefix, "limit": "1"}, (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND)
    response = account.session.request("GET", f"/{container}", query=query, also=also)
    if response.status == HTTPStatus.FORBIDDEN:
        return _UNSEEN_CONTAINER  # The requests for its objects show what the user may do.
    return None if response.status == HTTPStatus.NOT_FOUND else response.headers


def keeps_versions(container: Mapping[str, str]) -> bool:
    """Returns whether the container with these headers may keep objects readable after a replacement or a deletion."""
    return any(container.get(name, "").lower() not in ("", "false") for name in _VERSIONS)


def mtime_text(mtime_ns: int) -> str:
    return f"{mtime_ns // 1_000_000_000}.{mtime_ns % 1_000_000_000 // 1000:06d}"


def mtime_ns_of(headers: Mapping[str, str]) -> int | None:
    """Returns the modification time of the file that an object was copied from, or None if it is not recorded."""
    text = headers.get(MTIME.lower(), "")
    return int(Decimal(text) * 1_000_000_000) if _SECONDS.fullmatch(text) else None
