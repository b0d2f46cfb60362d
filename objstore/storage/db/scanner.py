"""Queries over all databases of a drive that open only the databases that have changed.

A partition is skipped while its change token (runtime/disk/change_tokens.py) is the same, and a database while the
signature of its files (on_disk.py) is. Everything here only reads, blocks, and runs in native threads.
"""

import time
from collections.abc import Callable
from contextlib import closing

import apsw

from objstore.core.change_tokens import is_same
from objstore.runtime.clock import Clock
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import on_disk
from objstore.storage.db.connection import BUSY_TIMEOUT_S, Busy, connect, read_transaction, retry_while_busy
from objstore.storage.db.errors import MissingStat
from objstore.storage.db.location import Location
from objstore.storage.db.on_disk import FileSignature

RESULTS_MAX = 50_000
"""The number of results that a scanner keeps. Further databases are opened whenever their partition has changed."""
LIFE_S = 86_400.0
"""A scanner forgets everything this often, including the databases that are gone."""


class UnreadableDatabase(Exception):
    """A database cannot be read, temporarily or permanently. The auditor deals with permanent damage."""


def read_file[T](path: str, query: Callable[[Connection], T], timeout_s: float = BUSY_TIMEOUT_S) -> T:
    """Runs a query on a connection of its own. It does not see pending rows. Raises UnreadableDatabase.

    timeout_s: How long to wait for a writer.
    """

    def attempt() -> T:
        with closing(connect(path)) as connection, read_transaction(connection):
            return query(connection)

    try:
        return retry_while_busy(attempt, time.sleep, timeout_s)
    except (apsw.Error, Busy, MissingStat, ValueError) as error:
        raise UnreadableDatabase(f"{path}: {error!r}") from error


class DatabaseScanner[T]:
    """The results of one query for many databases. Threads may share it.

    query: Its result may depend only on the database's files. It may raise UnreadableDatabase.
    """

    def __init__(self, query: Callable[[Location], T], clock: Clock) -> None:
        self._query = query
        self._clock = clock
        self._results: dict[str, tuple[int, T]] = {}
        self._matches: dict[tuple[str, str, int], tuple[bytes, tuple[Location, ...]]] = {}
        self._forget_s = clock.monotonic() + LIFE_S

    def result(self, location: Location, signature: FileSignature | None = None) -> T:
        """Returns the query's result for a database. Raises UnreadableDatabase or OSError.

        signature: The current signature, if the caller has it.
        """
        self._expire()
        signature = signature or on_disk.file_signature(location)
        known = self._results.get(location.directory)
        if known is not None and known[0] == hash(signature):
            return known[1]
        is_stable = signature is not None and signature.is_stable(self._clock.now().seconds)
        found = self._query(location)
        if is_stable and (known is not None or len(self._results) < RESULTS_MAX):
            self._results[location.directory] = hash(signature), found
        return found

    def matches(self, device_path: str, datadir: str, partition: int) -> tuple[Location, ...]:
        """Returns the databases of a partition that have a true result or are unreadable. Raises OSError."""
        self._expire()
        (token,) = on_disk.change_tokens(device_path, datadir, (partition,), self._clock.now().seconds)
        known = self._matches.get((device_path, datadir, partition))
        if known is None or not is_same(token, known[0]):
            known = token, tuple(filter(self._is_match, on_disk.locations(device_path, datadir, partition)))
            self._matches[device_path, datadir, partition] = known
        return known[1]

    def _is_match(self, location: Location) -> bool:
        try:
            return bool(self.result(location))
        except UnreadableDatabase:
            return True

    def _expire(self) -> None:
        if self._clock.monotonic() >= self._forget_s:
            self._results, self._matches, self._forget_s = {}, {}, self._clock.monotonic() + LIFE_S
