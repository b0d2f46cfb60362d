"""The writes on all drives, and the objects that result from them. SQLite holds both, so that memory stays bounded.

The names of an object's writes on all drives are resolved together, as one server resolves its own. While a bucket
moves between policies, the newest state in any policy counts (decision 44).
"""

import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

from objstore.core.entries import HIDDEN, entry_id, is_shown, key_of, listed_type, null_position, whole_key
from objstore.core.names import RESERVED
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.version_names import inverted_id
from objstore.storage import inspection
from objstore.storage.metadata_merge import merged
from objstore.storage.replicas import DamagedObject
from objstore.storage.resolve import DATA, META, LiveSet, resolve
from objstore.storage.salvage import LogRemoval, SalvagedWrite, UnreadablePart, WritePlace

_SCHEMA = """
PRAGMA journal_mode = OFF;
PRAGMA synchronous = OFF;
CREATE TABLE write (policy, hash, name, file BLOB, offset, size, drive);
CREATE INDEX write_hash ON write (hash);
CREATE TABLE object (path BLOB PRIMARY KEY, hash) WITHOUT ROWID;
CREATE TABLE mark (kind, key BLOB, PRIMARY KEY (kind, key)) WITHOUT ROWID;
"""


class NotRescued(Exception):
    """An object cannot be copied. The message is the reason."""


@dataclass(frozen=True, slots=True)
class FoundObject:
    """The newest version of an object.

    headers: Its effective headers.
    copies: Its replicas, or its fragments with their indexes, whose metadata is intact.
    is_committed: False for fragments whose commit is on none of the drives.
    """

    path: str
    timestamp: Timestamp
    headers: dict[str, str]
    copies: tuple[tuple[int | None, SalvagedWrite], ...]
    is_committed: bool


class RescueCatalog:
    """All methods may raise sqlite3.Error if the catalog's file system fails or is full."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._db = connection

    @classmethod
    def create(cls, file: Path) -> RescueCatalog:
        file.unlink(missing_ok=True)
        connection = sqlite3.connect(file)
        connection.executescript(_SCHEMA)
        return cls(connection)

    def close(self) -> None:
        self._db.close()

    def add_drive(self, number: int, drive: Path) -> Iterator[UnreadablePart]:
        """Records the writes on a drive, and yields what cannot be read."""
        for item in inspection.scan_writes(drive):
            if isinstance(item, WritePlace):
                row = (item.policy_index, item.hash_hex, item.name, _key(item.file), item.offset, item.size, number)
                self._db.execute("INSERT INTO write VALUES (?, ?, ?, ?, ?, ?, ?)", row)
            elif isinstance(item, LogRemoval):
                query = "SELECT rowid, name FROM write WHERE hash = ? AND policy = ? AND drive = ? AND size > 0"
                rows = self._db.execute(query, (item.hash_hex, item.policy_index, number)).fetchall()
                dead = [(row,) for row, name in rows if (name == item.only if item.only else name not in item.kept)]
                self._db.executemany("DELETE FROM write WHERE rowid = ?", dead)
            else:
                yield item

    def find_names(self) -> Iterator[UnreadablePart]:
        """Records the path of every object that is not deleted, and yields the objects whose path cannot be read."""
        for (hash_hex,) in self._db.execute("SELECT DISTINCT hash FROM write ORDER BY hash"):
            places = self._places(hash_hex)
            if _newest(places) is None:
                continue
            # An older version or a POST also has the path, if the metadata of the newest version is damaged.
            named = next(_opened(place for place in places if place.name.endswith((DATA, META))), None)
            if named is None:
                yield UnreadablePart(places[0].file, "the name of an object is damaged on all given drives")
            else:
                self._db.execute("INSERT OR REPLACE INTO object VALUES (?, ?)", (_key(named[1].path), hash_hex))

    def paths(self, prefix: str = "") -> Iterator[str]:
        """Yields the paths that begin with a prefix, in the order of their bytes."""
        query = "SELECT path FROM object WHERE path >= ? AND path < ? ORDER BY path"
        for (path,) in self._db.execute(query, (_key(prefix), _key(prefix) + b"\xff")):
            yield path.decode("utf-8", "surrogatepass")

    def keys(self, prefix: str = "") -> Iterator[str]:
        """Works like paths(), but yields the path of a key once instead of its entries (core/entries.py)."""
        return (path for path, _ in groupby(self.paths(prefix), _key_path))

    def current(self, path: str) -> FoundObject | None:
        """Works like get(), but a key with entries has its latest one, unless that is hidden or a delete marker."""
        newest = next(self.paths(whole_key(path)), None) if _may_have_entries(path) else None
        if newest is not None and Timestamp.parse(inverted_id(newest.rpartition(RESERVED)[2])) < self._null_position(
            path
        ):
            newest = None
        found = self.get(newest or path)
        is_absent = found is None or not is_shown(listed_type(found.headers.get("content-type", ""), found.headers))
        return None if is_absent and _may_have_entries(path) else found

    def has_objects(self, prefix: str) -> bool:
        """Returns whether any key with a prefix may have a current object."""
        try:
            return any(self.current(path) is not None for path in self.keys(prefix))
        except NotRescued:
            return True

    def entry_version(self, path: str) -> tuple[str, str] | None:
        """Returns the key and the id of an entry, or None for a plain object. The null entry's id is its position."""
        name = path.split("/", 3)[-1]
        if (version_id := entry_id(name)) is not None:
            return key_of(name), version_id
        is_entry = next(self.paths(whole_key(path)), None) is not None
        with suppress(NotRescued):
            is_entry = is_entry or bool((found := self.get(path)) and found.headers.get(HIDDEN))
        return (name, self._null_position(path).normal) if is_entry else None

    def get(self, path: str) -> FoundObject | None:
        """Returns an object, or None if it is deleted or on none of the drives. Raises NotRescued."""
        row = self._db.execute("SELECT hash FROM object WHERE path = ?", (_key(path),)).fetchone()
        newest = None if row is None else _newest(self._places(row[0]))
        if newest is None:
            return None
        live, places = newest
        timestamp = (live.data or live.fragments[0]).timestamp
        files = {place.name: next(iter(resolve([place.name]).fragments), None) for place in places}
        wanted = (
            place
            for place in places
            if (
                file.timestamp == timestamp
                if (file := files[place.name])
                else live.data and place.name == live.data.name
            )
        )
        copies = tuple(
            (file.fragment_index if (file := files[at.name]) else None, each) for at, each in _opened(wanted)
        )
        if not copies:
            raise NotRescued("the metadata of its newest version is damaged on all given drives")
        headers = copies[0][1].headers
        posts = _opened(place for place in places if live.meta and place.name == live.meta.name)
        if (post := next(posts, None)) is not None:
            headers = merged(headers, post[1].headers, None, timestamp)
        return FoundObject(path, timestamp, headers, copies, live.data is not None)

    def mark(self, kind: str, key: str) -> None:
        """Adds a key to a set that may be too large for memory."""
        self._db.execute("INSERT OR IGNORE INTO mark VALUES (?, ?)", (kind, _key(key)))

    def is_marked(self, kind: str, key: str) -> bool:
        return bool(self._db.execute("SELECT 1 FROM mark WHERE kind = ? AND key = ?", (kind, _key(key))).fetchone())

    def _null_position(self, path: str) -> Timestamp:
        """Returns the position of a key's null entry, or ZERO. It is known even if the metadata is damaged."""
        row = self._db.execute("SELECT hash FROM object WHERE path = ?", (_key(path),)).fetchone()
        newest = None if row is None else _newest(self._places(row[0]))
        if newest is None:
            return ZERO
        return Timestamp(null_position((newest[0].data or newest[0].fragments[0]).timestamp).ticks)

    def _places(self, hash_hex: str) -> list[WritePlace]:
        query = "SELECT policy, name, file, offset, size FROM write WHERE hash = ? ORDER BY policy, rowid DESC"
        return [
            WritePlace(policy, hash_hex, name, file.decode("utf-8", "surrogatepass"), offset, size)
            for policy, name, file, offset, size in self._db.execute(query, (hash_hex,))
        ]


def _newest(places: Sequence[WritePlace]) -> tuple[LiveSet, list[WritePlace]] | None:
    """Returns the live set and the places of the policy with the newest state, or None if that is a deletion.

    Uncommitted fragments count only if there is no other state, because their commit may be on a drive that is absent.
    """
    by_policy = [list(group) for _, group in groupby(places, lambda place: place.policy_index)]
    states = [(resolve({place.name for place in group}), group) for group in by_policy]
    decided = [(file.timestamp, live, group) for live, group in states if (file := live.data or live.tombstone)]
    if not decided:
        return next((state for state in states if state[0].fragments), None)
    _, live, group = max(decided, key=lambda each: each[0])
    return (live, group) if live.data else None


def _key_path(path: str) -> str:
    name = path.split("/", 3)[-1]
    return path.removesuffix(name) + key_of(name)


def _may_have_entries(path: str) -> bool:
    return RESERVED not in path


def _opened(places: Iterable[WritePlace]) -> Iterator[tuple[WritePlace, SalvagedWrite]]:
    for place in places:
        try:
            yield place, inspection.open_write(place)
        except DamagedObject, OSError:
            continue


def _key(text: str) -> bytes:
    return text.encode("utf-8", "surrogatepass")
