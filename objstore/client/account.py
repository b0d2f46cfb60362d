"""Operations on the containers and objects of one account, built on client/session.py.

Paths are unquoted text of the form /container[/object], and '' is the account. Source: Swift API reference.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, unquote, urlsplit

from objstore.client.errors import ClientError, RequestRefused, Stopped
from objstore.client.exchange import BytesBody, ReplayableBody, StreamingResponse
from objstore.client.login import ApiResponse
from objstore.client.session import Headers, Session
from objstore.core.names import quoted
from objstore.core.undo import AT, NEXT_MARKER, SHOWN_AT
from objstore.http.status import HTTPStatus, is_success

PUBLIC_READ_STATEMENT = "ObjstorePublicRead"
"""The Sid of the policy statement with which `objstore bucket` lets anyone read all objects of a bucket."""
EDIT_ATTEMPTS = 5
"""How often a client reads and writes a setting that others keep changing."""
_PAGE_ROWS = 10_000
_REPORT = {"Accept": "application/json"}
_BULK_LINES = 1000
"""The number of names in one bulk delete, unless the cluster's limit is lower."""


@dataclass(frozen=True, slots=True)
class ListingEntry:
    """One entry of a listing.

    size_bytes: The size of an object, or the total size of a container.
    count: The number of objects in a container.
    is_directory: The entry is a common prefix of names that were rolled up at the delimiter.
    is_manifest: The entry is a static large object. This is set only if the cluster's listings report it.
    is_multipart: That manifest is the result of a multipart upload.
    """

    name: str
    size_bytes: int = 0
    etag: str = ""
    content_type: str = ""
    last_modified: str = ""
    count: int = 0
    is_directory: bool = False
    is_manifest: bool = False
    is_multipart: bool = False


@dataclass(frozen=True, slots=True)
class BulkResult:
    """The result of a bulk delete. Each error is a (path, status line) pair."""

    deleted: int
    missing: int
    errors: tuple[tuple[str, str], ...]


class Account:
    """One account. Every method raises ClientError, whose subclass RequestRefused carries the status.

    at: The time, in Unix seconds, as of which objects are read, listed and copied, or '' for the present.
    version_id: The version of an object that is read and copied, or '' for the current one.
    """

    def __init__(self, session: Session, at: str = "", version_id: str = "") -> None:
        self.session = session
        self.at = at
        self._selector = {AT: at} if at else {"version-id": version_id} if version_id else {}
        self._info: Mapping[str, Any] | None = None

    @property
    def name(self) -> str:
        return unquote(urlsplit(self.session.storage_url).path.rstrip("/").rpartition("/")[2])

    def head(self, path: str = "", query: Mapping[str, str] | None = None) -> Headers | None:
        """Returns the headers of an account, container or object, or None if it does not exist."""
        query = self._with_selector(query)
        try:
            response = self.session.request("HEAD", path, query=query, also=(HTTPStatus.NOT_FOUND,))
        except RequestRefused as refused:
            if self.at and refused.status == HTTPStatus.BAD_REQUEST:
                # Only the response to a GET has a body that says why the time is refused.
                self.session.request("GET", path, query=query, headers={"Range": "bytes=0-0"})
            raise
        return self._checked(response.headers) if response.status != HTTPStatus.NOT_FOUND else None

    def get(self, path: str, query: Mapping[str, str] | None = None, headers: Headers | None = None) -> ApiResponse:
        """Sends a GET for a short body, which is loaded into memory."""
        return self.session.request("GET", path, query=self._with_selector(query), headers=headers)

    @contextmanager
    def reading(self, path: str, headers: Headers) -> Iterator[StreamingResponse]:
        """Works like Session.reading()."""
        with self.session.reading(path, query=self._with_selector(), headers=headers) as response:
            self._checked(response.headers)
            yield response

    def _with_selector(self, query: Mapping[str, str] | None = None) -> Mapping[str, str] | None:
        return {**(query or {}), **self._selector} if self._selector else query

    def _checked(self, headers: Headers) -> Headers:
        if self.at and SHOWN_AT not in headers:
            raise ClientError("this cluster cannot read a bucket as of an earlier time")
        return headers

    def put(
        self,
        path: str,
        body: ReplayableBody | bytes = b"",
        headers: Headers | None = None,
        query: Mapping[str, str] | None = None,
    ) -> ApiResponse:
        sent = BytesBody(body) if isinstance(body, bytes) else body
        return self.session.request("PUT", path, headers=headers, body=sent, query=query)

    def post(self, path: str, headers: Headers) -> ApiResponse:
        """Sets metadata."""
        return self.session.request("POST", path, headers=headers)

    def versions(self, container: str, name: str) -> list[Mapping[str, Any]]:
        """Returns the listing entries of an object's versions, newest first.

        Without versioning there is at most one.
        """
        response = self.get(f"/{container}", {"versions": "", "prefix": name, "format": "json"})
        try:
            # The listing is sorted, so the exact name comes before longer names with this prefix.
            return [row for row in json.loads(response.body) if row.get("name") == name]
        except ValueError, AttributeError, TypeError, RecursionError:
            raise ClientError("the listing cannot be parsed") from None

    def change_tags(
        self, container: str, name: str, change: Callable[[Mapping[str, str]], Mapping[str, str]]
    ) -> Mapping[str, str]:
        """Replaces the tags of an object, or of the container if `name` is '', by change(current). Returns the new set.

        It starts again if another client has changed them meanwhile.
        """
        path, query, also = f"/{container}", {"tags-of": name}, (HTTPStatus.PRECONDITION_FAILED, HTTPStatus.CONFLICT)
        for _ in range(EDIT_ATTEMPTS):
            found = self.get(path, {**query, "limit": "1"})
            if (tags := change(current := _tags(found))) == current:
                return current
            headers = {"Content-Type": "application/json", "If-Match": found.headers.get("etag", "")}
            body = BytesBody(json.dumps(tags).encode())
            response = self.session.request("POST", path, query=query, headers=headers, body=body, also=also)
            if is_success(response.status):
                return _tags(response)
        raise ClientError("other clients keep changing these tags; try again")

    def access(self, container: str, name: str, user: str) -> Mapping[str, Any]:
        """Returns the access report that doc/formats/console.md describes.

        name: The object, or '' for the container.
        user: The user to report on, or '' for all users.
        """
        response = self.get(f"/{container}", {"access-of": name, "user": user, "limit": "1"})
        return _object(response, "this cluster does not support access reports")

    def bucket_move(self, container: str, policy: str = "", *, starts: bool = False) -> Mapping[str, Any]:
        """Returns the report about a container's move that doc/formats/console.md describes.

        policy: Adds the plan for a move to this storage policy.
        starts: Starts that move, unless the plan refuses it.
        """
        query, also = {"bucket-move": policy, "limit": "1"}, (HTTPStatus.CONFLICT,)
        response = self.session.request("POST" if starts else "GET", f"/{container}", query=query, also=also)
        return _object(response, "this cluster cannot move buckets")

    def is_public_bucket(self, container: str) -> bool:
        """Returns whether `objstore bucket` has made a container's objects public, as far as this user can tell."""
        try:
            rights = self.access(container, "", "").get("rights", ())
        except Stopped:
            raise
        except ClientError:
            return False
        return any(each["is_allowed"] and PUBLIC_READ_STATEMENT in each["names"] for each in rights)

    def copy(self, source: str, to: str) -> str:
        """Copies an object on the server, and returns the ETag of the copy, or '' if it is not reported.

        The server sends whitespace as a heartbeat, which keeps the connection alive during a large copy.
        """
        headers = {"X-Copy-From": quoted(source), **_REPORT}
        response = self.session.request("PUT", to, query=self._with_selector({"heartbeat": "on"}), headers=headers)
        found = response.headers if response.status != HTTPStatus.ACCEPTED else _copy_report(f"PUT {to}", response.body)
        return found.get("etag", "").strip('"')

    def delete(self, path: str, query: Mapping[str, str] | None = None) -> bool:
        """Deletes a container or object, and returns whether it existed. After a retry this is unknown, and True."""
        response = self.session.request("DELETE", path, query=query, also=(HTTPStatus.NOT_FOUND,))
        return response.status != HTTPStatus.NOT_FOUND or response.attempts > 1

    def delete_many(self, paths: Iterable[str]) -> BulkResult:
        """Deletes up to bulk_lines objects with one request."""
        lines = "".join(f"{quote(path.encode('utf-8', 'surrogateescape'))}\n" for path in paths)
        headers = {"Content-Type": "text/plain", **_REPORT}
        response = self.session.request(
            "POST", query={"bulk-delete": ""}, headers=headers, body=BytesBody(lines.encode("ascii"))
        )
        return _bulk_result("bulk delete", response)

    def delete_large(self, path: str) -> BulkResult:
        """Deletes a static large object and its segments."""
        query = {"multipart-manifest": "delete"}
        response = self.session.request("DELETE", path, query=query, headers=_REPORT, also=(HTTPStatus.NOT_FOUND,))
        if response.status == HTTPStatus.NOT_FOUND:
            return BulkResult(0, 1, ())
        return _bulk_result(f"DELETE {path}", response)

    def objects(
        self, container: str, prefix: str = "", delimiter: str = "", *, limit: int = 0, is_unseen_empty: bool = False
    ) -> Iterator[ListingEntry]:
        """Yields the objects of a container, and fetches the pages on demand.

        limit: If not 0, only one page of this size is fetched.
        is_unseen_empty: Treats a container that is missing or write-only as empty.
        """
        yield from self._listing(f"/{container}", prefix, delimiter, limit, is_unseen_empty)

    def containers(self, prefix: str = "", delimiter: str = "") -> Iterator[ListingEntry]:
        yield from self._listing("", prefix, delimiter, 0, False)

    def _listing(
        self, path: str, prefix: str, delimiter: str, limit: int, is_unseen_empty: bool
    ) -> Iterator[ListingEntry]:
        query = {"limit": str(limit or _PAGE_ROWS), "prefix": prefix, **({"delimiter": delimiter} if delimiter else {})}
        also = (HTTPStatus.NOT_FOUND, HTTPStatus.FORBIDDEN) if is_unseen_empty else ()
        for rows, _ in self.pages(path, query, also):
            yield from map(_row, rows)
            if limit:
                return

    def pages(
        self, path: str, query: Mapping[str, str], also: Iterable[int] = ()
    ) -> Iterator[tuple[list[dict[str, Any]], Headers]]:
        """Yields the rows and the headers of each page of a listing. The statuses in `also` end it."""
        marker = ""
        while True:
            page_query = self._with_selector({"format": "json", **query, "marker": marker})
            response = self.session.request("GET", path, query=page_query, also=also)
            if not is_success(response.status):
                return
            headers = self._checked(response.headers)
            rows, last = _rows(response.body)
            last = unquote(headers.get(NEXT_MARKER, "")) or last
            # A page that does not advance would cause an endless loop. One of an earlier state can end with the folder
            # that contains its marker.
            is_end = last <= marker and not (self.at and last and last != marker and marker.startswith(last))
            yield [] if is_end else rows, headers
            if is_end:
                return
            marker = last

    # Capabilities of the cluster

    @property
    def info(self) -> Mapping[str, Any]:
        """The content of /info, or an empty mapping if the cluster does not provide it."""
        if self._info is None:
            response = self.session.get_from_root("/info")
            try:
                found = json.loads(response.body) if is_success(response.status) else {}
            except ValueError, RecursionError:
                found = {}
            self._info = found if isinstance(found, dict) else {}
        return self._info

    def limit(self, section: str, key: str, default: int) -> int:
        """Returns a positive number from /info, or the default."""
        entry = self.info.get(section)
        value = entry.get(key) if isinstance(entry, Mapping) else None
        return value if isinstance(value, int) and value > 0 else default

    @property
    def bulk_lines(self) -> int:
        """The maximum number of names in one bulk delete, or 0 if the cluster does not support bulk delete."""
        if "bulk_delete" not in self.info:
            return 0
        return min(_BULK_LINES, self.limit("bulk_delete", "max_deletes_per_request", _BULK_LINES))


def _bulk_result(what: str, response: ApiResponse) -> BulkResult:
    """Parses the report of a bulk request. Raises ClientError."""
    try:
        report = json.loads(response.body)
        errors = tuple((str(path), str(status)) for path, status in report["Errors"])
        result = BulkResult(int(report["Number Deleted"]), int(report["Number Not Found"]), errors)
        status = str(report["Response Status"])
    except ValueError, KeyError, TypeError, RecursionError:
        raise ClientError(f"{what}: the response cannot be parsed") from None
    if not errors and not status.startswith("2") and not (result.deleted or result.missing):
        raise ClientError(f"{what}: status {status}")
    # After a retry, what is missing was most likely deleted by the attempt whose response was lost.
    return BulkResult(result.deleted + result.missing, 0, errors) if response.attempts > 1 else result


def _tags(response: ApiResponse) -> Mapping[str, str]:
    found = _object(response, "this cluster offers tags only through the S3 API")
    return {str(key): str(value) for key, value in found.items()}


def _object(response: ApiResponse, otherwise: str) -> Mapping[str, Any]:
    """Returns the JSON object in a response. Raises ClientError if the cluster returned a listing instead."""
    try:
        found = json.loads(response.body)
    except ValueError, RecursionError:
        found = None
    if not isinstance(found, dict):
        raise ClientError(otherwise)
    return found


def _copy_report(what: str, body: bytes) -> Mapping[str, str]:
    """Returns the headers in the report of a copy, with lower-case names. Raises ClientError."""
    try:
        report = {str(name).lower(): str(value) for name, value in json.loads(body).items()}
        status = int(report["response status"].split()[0])
    except ValueError, KeyError, AttributeError, IndexError, RecursionError:
        raise ClientError(f"{what}: the report of the copy cannot be parsed") from None
    if not is_success(status):
        raise RequestRefused(f"{what}: status {report['response status']}", status)
    return report


def _rows(body: bytes) -> tuple[list[dict[str, Any]], str]:
    """Returns the rows of a page, and the name of the last one."""
    try:
        rows = json.loads(body)
        return rows, ["", *(_row(item).name for item in rows)][-1]
    except ValueError, TypeError, KeyError, AttributeError, RecursionError:
        raise ClientError("the listing cannot be parsed") from None


def _row(item: Any) -> ListingEntry:
    if "subdir" in item:
        return ListingEntry(str(item["subdir"]), is_directory=True)
    return ListingEntry(
        str(item["name"]),
        int(item.get("bytes", 0)),
        str(item.get("hash", "")),
        str(item.get("content_type", "")),
        str(item.get("last_modified", "")),
        int(item.get("count", 0)),
        is_manifest="slo_etag" in item,
        is_multipart="slo_etag" in item and "s3_etag" in item,
    )
