"""ListObjects and ListObjectsV2, which render a page of a container's listing as S3's XML.

The container server selects the page, wherever in the bucket it begins. A page has a thousand rows, so this module
builds one string per row and makes as few calls as possible.
"""

import json
from base64 import b64decode, urlsafe_b64encode
from binascii import Error as NotBase64
from collections.abc import Callable, Mapping, Sequence
from urllib.parse import unquote

from objstore.core.errors import BodyTooLarge
from objstore.core.listing import WRITE_TIMES
from objstore.core.names import quoted
from objstore.core.undo import NEXT_MARKER
from objstore.core.wire.request import MAY_END_EARLY
from objstore.http.s3_documents import HEAD, NAMESPACE, Content, element
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.listing_rows import ListingRows, Row, rows_of
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.listed_owners import owner_elements, owner_of_row
from objstore.proxy.s3.protocol import storage_classes
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.rows import ObjectColumns, escaped_names, objects_of, plain_objects
from objstore.proxy.s3.protocol.times import document_time

LISTING_BYTES_MAX = 64 << 20
_ROWS_MAX = 10_000
"""The most rows in a page of the Swift API. One extra row is requested to learn whether the listing is truncated."""
_OPTIONAL = "x-amz-optional-object-attributes"
SHORT_PAGE = {MAY_END_EARLY: "yes"}
_UNFINISHED = "[objstore:continue]"
"""Ends a marker that is inside a common prefix that no page has shown yet."""
Encode = Callable[[str], str]
Details = Callable[[Sequence[tuple[str, str | None]]], Sequence[str]]
"""Returns further XML elements for each listed (key, version id). The id is None in a listing of current objects."""


def list_objects(call: S3Call, details: Details | None = None) -> Response:
    """Handles both versions of the operation. list-type=2 selects the second."""
    version = call.query.get("list-type") or "1"
    if version not in ("1", "2"):
        raise invalid_argument("list-type", version, "list-type must be 2.")
    return _version_2(call, details) if version == "2" else _version_1(call, details)


def _version_1(call: S3Call, details: Details | None) -> Response:
    query = call.query
    marker, delimiter = query.get("marker", ""), query.get("delimiter", "")
    page = ObjectPage.read(call, marker)
    encode = page.encode
    head: list[tuple[str, Content]] = [
        ("Name", call.bucket),
        ("Prefix", encode(query.get("prefix", ""))),
        ("Marker", encode(marker)),
        ("MaxKeys", page.most),
        *([("Delimiter", encode(delimiter))] if delimiter else []),
        *([("EncodingType", "url")] if page.is_encoded else []),
        ("IsTruncated", page.is_truncated),
    ]
    if page.is_truncated and (delimiter or call.has_short_pages or page.is_short):
        head.append(("NextMarker", encode(page.last)))
    return page.render(head, owner_elements(call, page.owners), restored=restore_statuses(call), details=details)


def _version_2(call: S3Call, details: Details | None) -> Response:
    query = call.query
    token, after, delimiter = query.get("continuation-token"), query.get("start-after", ""), query.get("delimiter", "")
    page = ObjectPage.read(call, _marker_of(token) if token else after)
    encode = page.encode
    head: list[tuple[str, Content]] = [
        ("Name", call.bucket),
        ("Prefix", encode(query.get("prefix", ""))),
        ("KeyCount", page.count),
        ("MaxKeys", page.most),
        *([("Delimiter", encode(delimiter))] if delimiter else []),
        *([("EncodingType", "url")] if page.is_encoded else []),
        ("IsTruncated", page.is_truncated),
        *([("ContinuationToken", token)] if token is not None else []),
        *([("StartAfter", encode(after))] if after else []),
    ]
    if page.is_truncated:
        head.append(("NextContinuationToken", urlsafe_b64encode(page.last.encode("utf-8", "surrogateescape")).decode()))
    owners = owner_elements(call, page.owners) if query.get("fetch-owner", "").lower() == "true" else None
    return page.render(head, owners, restored=restore_statuses(call), details=details)


def _marker_of(token: str) -> str:
    try:
        # Without validation, invalid characters would be skipped and the token would select a different page.
        return b64decode(token.encode(), b"-_", validate=True).decode()
    except NotBase64, ValueError:
        raise invalid_argument("continuation-token", token, "The continuation token is not valid.") from None


class ObjectPage:
    """One page of a listing: its objects and its common prefixes, each in order. The next page begins after `last`."""

    __slots__ = (
        "objects", "prefixes", "last", "most", "is_truncated", "is_short", "is_encoded", "encode", "classes", "owners"
    )  # fmt: skip

    def __init__(self, listing: str | list[Row], most: int, *, is_encoded: bool) -> None:
        """Takes the first `most` rows of a listing, which is given as JSON or as rows. Raises ValueError."""
        self.most = most
        self.is_short = False
        self.is_encoded = is_encoded
        self.encode: Encode = quoted if is_encoded else str
        self.prefixes: list[str] = []
        self.classes: list[str] = []
        plain = plain_objects(listing) if isinstance(listing, str) else None
        if plain is not None:
            self.is_truncated = 0 < most < len(plain.names)
            self.objects = ObjectColumns(*[column[:most] for column in plain])
            self.classes = [storage_classes.STANDARD] * len(self.objects.names)
            self.owners = [""] * len(self.objects.names)
            self.last = self.objects.names[-1] if most else ""
            return
        rows: list[Row] = json.loads(listing) if isinstance(listing, str) else listing
        self.is_truncated = 0 < most < len(rows)
        rows = rows[:most]
        objects = [row for row in rows if "name" in row]
        self.objects = objects_of(objects)
        self.classes = [storage_classes.of_row(row) for row in objects]
        self.owners = [owner_of_row(row) for row in objects]
        self.prefixes = [row["subdir"] for row in rows if "subdir" in row]
        self.last = str(rows[-1].get("name") or rows[-1].get("subdir")) if rows else ""

    @classmethod
    def read(cls, call: S3Call, marker: str) -> ObjectPage:
        """Fetches the page after the marker, as the client's parameters specify it. Raises S3Error."""
        most = limit_of(call, "max-keys", min(call.settings.max_bucket_listing, _ROWS_MAX - 1))
        is_encoded = is_url_encoded(call)
        prefix, delimiter = call.query.get("prefix", ""), call.query.get("delimiter", "")
        # The request is sent even for max-keys=0, to check that the bucket exists and the client may list it.
        parameters = {
            "limit": str(max(most, 1) + 1),
            "marker": swift_marker(call, marker) or marker,
            "prefix": prefix,
            "delimiter": delimiter,
            WRITE_TIMES: "true",
        }
        query = "&".join([f"{name}={quoted(value)}" for name, value in parameters.items() if value])
        response = call.subrequest(
            "GET", query=f"format=json&{query}{call.past_query}", headers=SHORT_PAGE, facts={keys.ACCEPTS_ROWS: True}
        )
        if not response.is_success:
            raise call.failure(response)
        is_text = not isinstance(response.body, ListingRows)
        try:
            listing = response.read(LISTING_BYTES_MAX).decode() if is_text else rows_of(response)
            page = cls(listing, most, is_encoded=is_encoded)
        except ValueError, BodyTooLarge:
            raise S3Error("InternalError") from None
        if NEXT_MARKER in response.headers and most and not page.is_truncated:
            page.is_truncated = page.is_short = True
            page.last = s3_marker(call, unquote(response.headers[NEXT_MARKER]))
        return page

    @property
    def count(self) -> int:
        return len(self.objects.names) + len(self.prefixes)

    def render(
        self,
        head: Sequence[tuple[str, Content]],
        owners: Sequence[str] | None,
        *,
        restored: Mapping[str, str] = {},
        details: Details | None = None,
    ) -> Response:
        """Renders the page. `owners` has the Owner element of each object, if those are shown.

        restored: The result of restore_statuses().
        """
        classes = {name: element("StorageClass", name) + restored.get(name, "") for name in set(self.classes)}
        sizes, etags, names, modified = self.objects
        further = [""] * len(names) if details is None else details([(name, None) for name in names])
        contents = [
            f"<Contents><Key>{name}</Key><LastModified>{moment}</LastModified><ETag>&quot;{etag}&quot;</ETag>"
            f"<Size>{size}</Size>{shown}{classes[storage_class]}{more}</Contents>"
            for size, etag, name, moment, shown, storage_class, more in zip(
                sizes,
                etags,
                escaped_names(names, is_encoded=self.is_encoded),
                [document_time(text) for text in modified],
                owners or [""] * len(names),
                self.classes,
                further,
                strict=True,
            )
        ]
        prefixes = [
            f"<CommonPrefixes><Prefix>{prefix}</Prefix></CommonPrefixes>"
            for prefix in escaped_names(self.prefixes, is_encoded=self.is_encoded)
        ]
        text = "".join([element(name, value) for name, value in head] + contents + prefixes)
        body = f'{HEAD}<ListBucketResult xmlns="{NAMESPACE}">{text}</ListBucketResult>'.encode()
        return Response(HTTPStatus.OK, {"content-type": "application/xml"}, body)


def common_prefix(key: str, prefix: str, delimiter: str) -> str:
    """Returns the common prefix that a listing shows in place of a key, or "" if there is none.

    S3 lists only the common prefixes that sort after the marker. A marker inside one therefore skips all of it, whereas
    the Swift API skips only a common prefix that equals the marker.
    """
    end = key.find(delimiter, len(prefix)) if delimiter and key.startswith(prefix) else -1
    return "" if end < 0 else key[: end + len(delimiter)]


def swift_marker(call: S3Call, marker: str) -> str:
    """Returns the marker of the Swift API that continues after all versions of a key, or "" if it is the key itself."""
    if call.has_short_pages:
        return marker
    folder = common_prefix(marker, call.query.get("prefix", ""), call.query.get("delimiter", ""))
    position = marker.removesuffix(_UNFINISHED)
    return position if folder and position != marker and position.startswith(folder) else folder


def s3_marker(call: S3Call, position: str) -> str:
    """Returns the marker that continues a short page. It is the inverse of swift_marker()."""
    return position if swift_marker(call, position) in ("", position) else position + _UNFINISHED


def limit_of(call: S3Call, name: str, most: int) -> int:
    """Returns the page size in the named query parameter, capped at `most`. Raises S3Error."""
    text = call.query.get(name)
    if text is None or text == "":
        return most
    if not (text.isascii() and text.isdigit()):
        raise invalid_argument(name, text, f"{name} must be a non-negative integer.")
    return min(int(text[:10]), most)


def restore_statuses(call: S3Call) -> dict[str, str]:
    """Returns the RestoreStatus element for each storage class that has one, if it is requested. Raises S3Error."""
    requested = call.header(_OPTIONAL)
    if not requested:
        return {}
    if {name.strip() for name in requested.split(",")} != {"RestoreStatus"}:
        raise invalid_argument(_OPTIONAL, requested, f"{_OPTIONAL} must be RestoreStatus.")
    return dict.fromkeys(storage_classes.ARCHIVED, element("RestoreStatus", [("IsRestoreInProgress", False)]))


def is_url_encoded(call: S3Call) -> bool:
    """Returns whether the client requests encoding-type=url. Raises S3Error for any other encoding."""
    kind = call.query.get("encoding-type", "")
    if kind.lower() not in ("", "url"):
        raise invalid_argument("encoding-type", kind, "The only supported encoding-type is url.")
    return kind != ""


OPERATIONS = {("GET", "bucket", ""): list_objects}
