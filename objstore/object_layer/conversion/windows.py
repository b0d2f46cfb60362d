"""The rows of a window's keys in both formats."""

from collections.abc import Callable, Iterator
from itertools import groupby, takewhile
from typing import NamedTuple, Protocol

from objstore.core.entry_bounds import after_entries
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import RESERVED, ClientPath
from objstore.core.version_names import AFTER_IDS, versions_container
from objstore.http.wsgi.listing_rows import Row
from objstore.object_access.errors import OperationRefused
from objstore.object_layer.conversion.forms import FormWriter
from objstore.runtime.concurrency.bounded_map import bounded_map

CONCURRENCY = 8
KeyRows = tuple[ClientPath, list[Row]]
"""A key, and its rows in the order of the listing."""


class KeyWindow(NamedTuple):
    """The keys of a bucket after `done`, up to `until` unless that is None."""

    writer: FormWriter
    bucket: ClientPath
    done: str
    until: str | None

    @property
    def hidden(self) -> ClientPath:
        return self.bucket._replace(container=versions_container(self.bucket.container or ""))

    def linked_rows(self) -> Iterator[KeyRows]:
        """Yields the keys that have rows in the hidden container."""
        after = self.done and f"{RESERVED}{self.done}{RESERVED}{AFTER_IDS}"
        return self._by_key(self.writer.store.rows(self.hidden, RESERVED, after=after))

    def entry_rows(self) -> Iterator[KeyRows]:
        """Yields the keys that have rows in the bucket."""
        store, after = self.writer.store, after_entries(self.done)
        return self._by_key(store.rows(self.bucket, "", after=after, more={OF_VERSIONS: "true"}))

    def _by_key(self, rows: Iterator[Row]) -> Iterator[KeyRows]:
        grouped = groupby(rows, lambda row: row["name"].removeprefix(RESERVED).partition(RESERVED)[0])
        for key, own in takewhile(lambda pair: self.until is None or pair[0] <= self.until, grouped):
            yield self.bucket._replace(obj=key), list(own)


class ConversionDirection(Protocol):
    """A module with the steps for one key. Each gets the key and the rows that old_rows() has yielded for it."""

    def old_rows(self, window: KeyWindow) -> Iterator[KeyRows]: ...

    def copy(self, writer: FormWriter, key: ClientPath, rows: list[Row]) -> None: ...

    def swap(self, writer: FormWriter, key: ClientPath, rows: list[Row]) -> None: ...

    def remove_old(self, writer: FormWriter, key: ClientPath, rows: list[Row]) -> list[OperationRefused]:
        """Removes the old forms. One that copy() has missed is copied first, and stays if that fails.

        Its row may have been missing from a damaged listing, so it can be an acknowledged version. The result has the
        errors of these copies.
        """

    def remove_new(self, window: KeyWindow) -> None: ...


def failure_of(copy: Callable[[], object]) -> list[OperationRefused]:
    try:
        copy()
    except OperationRefused as error:
        return [error]
    return []


def remove_linked(window: KeyWindow) -> None:
    """Removes the window's versions from the hidden container."""
    names = [window.hidden._replace(obj=row["name"]) for _, rows in window.linked_rows() for row in rows]
    bounded_map(CONCURRENCY, window.writer.remove, names)


def remove_entries(window: KeyWindow) -> None:
    """Removes the window's entries that have ids."""

    def remove(found: KeyRows) -> None:
        key, rows = found
        remove_latest_last(window.writer, [key._replace(obj=row["name"]) for row in rows if RESERVED in row["name"]])

    bounded_map(CONCURRENCY, remove, [each for each in window.entry_rows() if RESERVED in each[1][-1]["name"]])


def remove_latest_last(writer: FormWriter, names: list[ClientPath]) -> None:
    """Removes entries of one key, which are sorted from the latest. Listings meanwhile show no other than that."""
    bounded_map(CONCURRENCY, writer.remove, names[1:])
    for name in names[:1]:
        writer.remove(name)
