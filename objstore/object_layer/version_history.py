"""The interface to the versions of one key, which both formats implement (histories.py)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple, Protocol

from objstore.core.names import ClientPath
from objstore.core.row_etag import split
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.version_names import NULL
from objstore.http.wsgi.listing_rows import Row
from objstore.object_access.bound import BoundStore
from objstore.object_access.store import NameState


class VersionRow(NamedTuple):
    """A version or delete marker, as it appears in the listing. `written` differs from `at` only for a null version."""

    at: Timestamp
    is_null: bool
    is_marker: bool
    written: Timestamp = ZERO

    @property
    def id(self) -> str:
        return NULL if self.is_null else self.at.normal


class VersionHistory(Protocol):
    """The versions of one key, read with the system's permissions. The methods raise OperationRefused."""

    def listed(self, *, is_brief: bool = False) -> Iterator[VersionRow]:
        """Yields the versions, newest first. With `is_brief`, the caller usually needs only the first few."""

    def find(self, at: Timestamp) -> tuple[ClientPath, NameState]:
        """Returns the name under which the version with an id is stored, and what that name has."""

    def latest_id(self) -> str:
        """Returns the id that the Swift API lists for the current version, or else for the newest, or NO_VERSION."""

    def multipart_names(self, etag: str, at: Timestamp | None) -> Iterator[ClientPath]:
        """Yields each name that may have a multipart object with an S3 ETag, or with any if that is empty.

        at: The timestamp of one such object, if it is known. The key itself comes first.
        """


def is_multipart_row(row: Row, etag: str) -> bool:
    """Returns whether a row may describe a multipart object with an S3 ETag, or with any if that is empty."""
    md5, parameters = split(row["hash"])
    if "swift_meta" in parameters or md5 == "unknown":
        return True  # The column is encrypted, and the pipeline has no encryption filter or not this key.
    own = parameters.get("s3_etag", "").strip('"')
    return bool(own) and etag in ("", own)


def listed_multipart_names(
    store: BoundStore, container: ClientPath, prefix: str, etag: str, own: str
) -> Iterator[ClientPath]:
    """Yields the name `own` if it is given, which may exist before its row, and then the names of matching rows."""
    if own:
        yield container._replace(obj=own)
    for row in store.rows(container, prefix):
        if row["name"] != own and is_multipart_row(row, etag):
            yield container._replace(obj=row["name"])
