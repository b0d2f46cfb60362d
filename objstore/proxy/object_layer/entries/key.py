"""The entries of one key."""

from collections.abc import Iterator
from typing import NamedTuple

from objstore.core.entries import FORMER_ID, LATEST_MARKER, entry_name, null_name, null_position
from objstore.core.entry_rows import ListedEntry, in_order
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import RESERVED, ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.undo import NO_VERSION
from objstore.core.version_names import AFTER_IDS, NULL, VERSION_ID
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import WRITTEN
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import NameState, ObjectStore
from objstore.proxy.object_layer.part_owners import PossibleOwner, is_multipart_row

SHOWN_ID = VERSION_ID.lower()
_FIRST_ROWS = 10
"""The page size if only the newest entries are needed."""


class KeyEntries(NamedTuple):
    """The entries of the key `path`, read with the system's permissions. An id of None means the null entry."""

    store: BoundStore
    path: ClientPath

    @classmethod
    def of(cls, store: ObjectStore, request: ObjectRequest) -> KeyEntries:
        return cls(BoundStore.of(store, request), request.path)

    def name_of(self, at: Timestamp | None) -> ClientPath:
        return entry_path(self.path, at)

    def current(self) -> NameState:
        """Reads the current object. Its header SHOWN_ID has its id."""
        return self.store.head(self.path)

    def current_id(self) -> str:
        """Returns the id of the current object, or '' if the key has none."""
        return self.current().headers.get(SHOWN_ID, "")

    def stored(self, at: Timestamp | None) -> NameState:
        return self.store.head(self.name_of(at))

    def find(self, at: Timestamp) -> tuple[ClientPath, NameState]:
        """Returns the name under which the version with an id is stored, and what that name has.

        The position of the null entry is an id for it too. The Swift API lists that once it is not current.
        """
        found = self.stored(at)
        if not found.is_there and (null := self.null_at(at)) is not None:
            return self.name_of(None), null
        return self.name_of(at), found

    def null_at(self, at: Timestamp) -> NameState | None:
        """Returns the null entry if it has this position, or had this id before the upgrade."""
        null = self.stored(None)
        return null if null.is_there and (position_of(null) == at or null.headers.get(FORMER_ID) == at.normal) else None

    def entries(self, *, is_brief: bool = False) -> Iterator[ListedEntry]:
        """Yields the listed entries, from the latest."""
        key = self.path.obj or ""
        query = {OF_VERSIONS: "true", "end_marker": key + RESERVED + AFTER_IDS}
        return in_order(self.store.rows(self.path, key, expected=_FIRST_ROWS * is_brief, more=query))

    def latest_id(self) -> str:
        """Returns the id that the Swift API lists for the current version, or else for the newest, or NO_VERSION."""
        headers = self.current().headers
        if SHOWN_ID in headers or headers.get(LATEST_MARKER, NULL) != NULL:
            return headers.get(SHOWN_ID) or headers[LATEST_MARKER]
        return next((entry.position for entry in self.entries(is_brief=True)), NO_VERSION)

    def multipart_names(self, etag: str) -> Iterator[PossibleOwner]:
        """Yields each name that may have a multipart object with an S3 ETag, or with any if that is empty."""
        yield PossibleOwner(self.path)  # The current entry may exist before its row does.
        for entry in self.entries():
            if is_multipart_row(entry.row, etag):
                name = self.name_of(None) if entry.is_null else self.path._replace(obj=entry.row["name"])
                yield PossibleOwner(name, entry.row)


def entry_path(key: ClientPath, at: Timestamp | None) -> ClientPath:
    """Returns the path of the entry with an id, or of the null entry."""
    return key._replace(obj=null_name(key.obj or "") if at is None else entry_name(key.obj or "", at))


def position_of(null: NameState) -> Timestamp:
    return Timestamp(null_position(timestamp_in(null.headers, WRITTEN)).ticks)
