"""Lists and deletes the versions in a container of the Swift API. All functions raise ClientError."""

import json
from collections.abc import Iterator, Mapping
from itertools import takewhile
from typing import Any

from objstore.client.account import Account
from objstore.client.copying.version import MARKER, ListedObject, listed_ticks
from objstore.client.errors import ClientError
from objstore.core.version_names import NULL, PROMOTE, is_deleted
from objstore.http.status import HTTPStatus

VERSIONING, VERSION_ID = "x-versions-enabled", "x-object-version-id"
_CURRENT_ID = "x-object-current-version-id"
_PAGE_ROWS, _KEY_PAGE_ROWS = 1000, 50


def versions_of(account: Account, container: str, key: str | None, *, is_versioned: bool) -> Iterator[ListedObject]:
    """Yields the versions of one key or of all keys."""
    if key is None:
        return listing_of(account, container, is_versioned=is_versioned)
    rows = listing_of(account, container, key, is_versioned=is_versioned, page_rows=_KEY_PAGE_ROWS)
    return takewhile(lambda row: row.key == key, rows)


def listing_of(
    account: Account,
    container: str,
    prefix: str = "",
    after: str = "",
    *,
    is_versioned: bool,
    page_rows: int = _PAGE_ROWS,
) -> Iterator[ListedObject]:
    """Yields the versions of the keys that have a prefix and follow `after`."""
    query = {"format": "json", "limit": str(page_rows), "prefix": prefix} | ({"versions": ""} if is_versioned else {})
    position = {"marker": after} if after else {}
    while True:
        body = account.get(f"/{container}", query | position).body
        try:
            rows = [_row(item) for item in json.loads(body or "[]")]
        except ValueError, TypeError, KeyError, AttributeError, RecursionError:
            raise ClientError(f"{container}: the listing cannot be parsed") from None
        yield from rows
        if not rows:
            return
        following = {"marker": rows[-1].key} | ({"version_marker": rows[-1].id} if is_versioned else {})
        if following == position:
            raise ClientError(f"{container}: the listing does not advance past {rows[-1].key!r}")
        position = following


def put_marker(account: Account, path: str, headers: Mapping[str, str] | None = None) -> str:
    """Sends a DELETE exactly once, and returns the id of the delete marker, or ''."""
    also = (HTTPStatus.NOT_FOUND,)  # The marker is stored even if the object has no current version.
    return account.session.request("DELETE", path, headers=headers, also=also, repeats=False).headers.get(
        VERSION_ID, ""
    )


def remove_version(account: Account, container: str, key: str, version_id: str, *, is_objstore: bool = False) -> None:
    """Deletes a version, and makes the previous one current, which the Swift API does not do by itself.

    is_objstore: The store is known to be objstore, in which restoring a version adds a copy of it.
    """
    path, query, also = f"/{container}/{key}", {"version-id": version_id}, (HTTPStatus.NOT_FOUND,)
    left = next(
        (each for each in versions_of(account, container, key, is_versioned=True) if each.id != version_id), None
    )
    if left and not left.is_marker and not left.is_latest and left.id != NULL:
        if is_objstore and version_id != NULL:
            # Release 0.4 ignores the parameter, and then has no current version until the PUT.
            deleted = account.session.request("DELETE", path, query=query | {PROMOTE: ""}, also=also)
            if deleted.headers.get(_CURRENT_ID) == left.id:
                return
        copy_id = account.session.request("PUT", path, query={"version-id": left.id}).headers.get(VERSION_ID, left.id)
        if copy_id != left.id and version_id != NULL:  # It is objstore after all, so the copy is not needed.
            account.session.request("DELETE", path, query=query, also=also)
            query = {"version-id": copy_id, PROMOTE: ""}
    if version_id != NULL or not left:
        account.session.request("DELETE", path, query=query, also=also)


def _row(item: Any) -> ListedObject:
    version_id = str(item.get("version_id", NULL))
    etag = MARKER if is_deleted(item["content_type"]) else str(item.get("slo_etag") or item["hash"]).strip('"')
    ticks = listed_ticks(version_id, item["last_modified"])
    return ListedObject(item["name"], version_id, etag, int(item["bytes"]), ticks, bool(item.get("is_latest", True)))
