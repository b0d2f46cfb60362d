"""Finds the names of one key that may have a multipart object."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from objstore.core.names import ClientPath
from objstore.core.row_etag import split
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.listing_rows import Row
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.store import NameState

_is_md5 = re.compile(r"[0-9a-f]{32}").fullmatch


class PossibleOwner(NamedTuple):
    """A name that may have a multipart object, and the row that says so, if any."""

    name: ClientPath
    row: Row | None = None


def is_multipart_row(row: Row, etag: str) -> bool:
    """Returns whether a row may describe a multipart object with an S3 ETag, or with any if that is empty."""
    md5, parameters = split(row["hash"])
    if "swift_meta" in parameters or not _is_md5(md5):
        return True  # The column is damaged, or encrypted while the pipeline has no encryption filter or not this key.
    own = parameters.get("s3_etag", "").strip('"')
    # Such a row has both parameters, so damage to the name of one does not hide the object.
    return etag in ("", own) if own else "slo_etag" in parameters


def check_stored(row: Row, state: NameState) -> None:
    """Raises StoreUnavailable unless a row's name has its object, or a later write or tombstone.

    The object may have been quarantined, and is then neither known to be gone nor known not to need any parts.
    """
    if state.changed.ticks < Timestamp.from_isoformat(row["last_modified"]).ticks:
        raise StoreUnavailable("A listed version of the key cannot be read, and may need the parts.")


def listed_multipart_names(
    store: BoundStore, container: ClientPath, prefix: str, etag: str, own: str
) -> Iterator[PossibleOwner]:
    """Yields the name `own` if it is given, which may exist before its row, and then the names of matching rows."""
    if own:
        yield PossibleOwner(container._replace(obj=own))
    for row in store.rows(container, prefix):
        if row["name"] != own and is_multipart_row(row, etag):
            yield PossibleOwner(container._replace(obj=row["name"]), row)
