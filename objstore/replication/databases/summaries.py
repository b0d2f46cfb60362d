"""Collects the summaries of the databases in some partitions, for the local replicator and for a peer's.

Only databases that have changed are opened (storage/db/scanner.py). Pending rows are merged first, because the hash of
the rows does not cover them. A database without a summary counts as different from every other replica, so any doubt
leads to a full exchange. Summaries never justify a removal.
"""

import math
import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

import apsw

from objstore.core.errors import DomainError
from objstore.core.wire.replication import database_summaries as wire
from objstore.core.wire.replication.summaries import parse_request
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.dispatch import Handler
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.replication.databases.removal import has_copies
from objstore.runtime.clock import Clock
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.errors import disk_errors
from objstore.storage.db import on_disk
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.location import Location
from objstore.storage.db.on_disk import FileSignature
from objstore.storage.db.pending.journal import journal_at, pending_bytes
from objstore.storage.db.replication.summary import LocalSummary, build_together, merge_pending, summary_of
from objstore.storage.db.scanner import DatabaseScanner, UnreadableDatabase

RESPONSE_S = 1.0
"""A server starts on no further partition after this time. The replicator then requests the others again."""
RESPONSE_DATABASES = 10_000
"""The same limit as a number of databases."""
MERGING_S = 3.0
"""The time for merging the pending rows of one partition. Its remaining databases with such rows get no summary."""
BUILT_AT_ONCE = 50


@dataclass(frozen=True, slots=True)
class LocalPartition:
    """The databases of one partition on a local drive.

    stamp, contents: The change token and the value of on_disk.contents(), from before the databases were read.
    summaries: An item for every database directory, by hash.
    """

    number: int
    stamp: bytes
    contents: bytes
    summaries: dict[str, LocalSummary | None]

    def shared(self) -> wire.PartitionDatabases:
        return wire.PartitionDatabases(self.stamp, {name: each.shared for name, each in self.summaries.items() if each})


class SummaryReader:
    """The reader of one process, for one kind of database."""

    def __init__(self, databases: Databases, clock: Clock) -> None:
        self._databases = databases
        self._clock = clock
        self._scanner = DatabaseScanner(summary_of, clock)

    def replicating(self, devices: Devices, replicate: Handler) -> Handler:
        """Returns a REPLICATE handler that also serves requests for summaries."""

        def respond(request: Request) -> Response:
            if not wire.is_request(request.header):
                return replicate(request)
            device_path = devices.path(request.backend_path(2, 2).device)
            partitions = parse_request(request.body.read(wire.REQUEST_BYTES + 1), wire.REQUEST_BYTES)
            check = partial(self._databases.threads.check, device_path)
            found = unless_stalled(partial(self.read, device_path, partitions, RESPONSE_S), check)
            body = wire.encode_response(each.shared() for each in found)
            return Response(HTTPStatus.OK, {"content-type": wire.CONTENT_TYPE}, body)

        return respond

    def read(self, device_path: str, partitions: Sequence[int], budget_s: float = math.inf) -> list[LocalPartition]:
        """Returns the first partitions, and at least one. Raises DeviceUnavailable or OSError."""
        threads, until_s = self._databases.threads, self._clock.monotonic() + budget_s
        found: list[LocalPartition] = []
        with disk_errors(os.path.basename(device_path)):
            self._build(device_path)
            while not self._is_done(found, partitions, until_s):
                waiting = threads.read(device_path, self._read_on, device_path, partitions, found, until_s)
                if waiting:
                    self._merge(waiting)
                    found[-1].summaries.update(threads.read(device_path, self._read_again, waiting))
        return found

    def has_changed(self, device_path: str, partition: int, hash_hex: str, summary: LocalSummary) -> bool:
        """Returns whether a database has changed since it had this summary. Raises DeviceUnavailable or OSError."""
        location = Location(device_path, self._databases.kind.datadir, str(partition), hash_hex)

        def look() -> bool:
            now = self._summary(location, on_disk.file_signature(location))
            return bool(pending_bytes(location)) if now is None else now.shared != summary.shared

        return self._databases.threads.read(device_path, look)

    def _is_done(self, found: list[LocalPartition], partitions: Sequence[int], until_s: float) -> bool:
        is_enough = sum(len(each.summaries) for each in found) >= RESPONSE_DATABASES
        return len(found) == len(partitions) or (bool(found) and (is_enough or self._clock.monotonic() >= until_s))

    def _build(self, device_path: str) -> None:
        """Builds the files of new databases with shared syncs. Any that remain are built by their merge."""
        rows, until_s = journal_at(device_path, self._databases.kind.datadir), self._clock.monotonic() + RESPONSE_S
        unbuilt = self._databases.threads.read(device_path, rows.unbuilt)
        for start in range(0, len(unbuilt), BUILT_AT_ONCE):
            if self._clock.monotonic() < until_s:
                with suppress(DomainError, OSError, apsw.Error):
                    build_together(self._databases, unbuilt[start : start + BUILT_AT_ONCE])

    def _merge(self, locations: Sequence[Location]) -> None:
        until_s = self._clock.monotonic() + MERGING_S
        for location in locations:
            if self._clock.monotonic() < until_s:
                # The database then has no summary, and the full exchange reports the error.
                with suppress(DomainError, OSError, apsw.Error):
                    merge_pending(Database(self._databases, location))

    # The following methods run in a native thread.

    def _read_on(
        self, device_path: str, partitions: Sequence[int], found: list[LocalPartition], until_s: float
    ) -> list[Location]:
        """Appends partitions to `found` until one has databases with pending rows, and returns those."""
        datadir = self._databases.kind.datadir
        waiting: list[Location] = []
        while not waiting and not self._is_done(found, partitions, until_s):
            number = partitions[len(found)]
            (stamp,) = on_disk.change_tokens(device_path, datadir, (number,), self._clock.now().seconds)
            signed = [(each, on_disk.file_signature(each)) for each in on_disk.locations(device_path, datadir, number)]
            summaries = {each.hash: self._summary(each, signature) for each, signature in signed}
            waiting = [each for each, _ in signed if summaries[each.hash] is None and pending_bytes(each)]
            found.append(LocalPartition(number, stamp, on_disk.contents_of(signed), summaries))
        return waiting

    def _read_again(self, locations: Sequence[Location]) -> dict[str, LocalSummary | None]:
        return {each.hash: self._summary(each, on_disk.file_signature(each)) for each in locations}

    def _summary(self, location: Location, signature: FileSignature | None) -> LocalSummary | None:
        try:
            if signature is None or pending_bytes(location) or has_copies(location):
                return None
            return self._scanner.result(location, signature)
        except UnreadableDatabase, OSError:
            return None
