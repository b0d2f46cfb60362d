"""One pass over the rows of a container that is being moved, which converts their objects."""

import logging
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import urlencode

from objstore.backend.daemon.pace import Pacer
from objstore.backend.daemon.pass_ import FAILURES
from objstore.core.bucket_move import BucketMove, MovePhase
from objstore.core.errors import DomainError
from objstore.core.object_row import ObjectRow
from objstore.core.wire.shard_range import WANTS_ROWS
from objstore.http.wsgi.environ import INFO, Environ
from objstore.http.wsgi.internal_client import InternalClient, rows_of
from objstore.http.wsgi.moves import MOVES, ConversionResult, MoveService
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

PAGE_ROWS = 1000
FAILURES_AT_MOST = 20
"""A slice ends after this many failures. Their cause is usually the same, such as a full or unavailable policy."""
_log = logging.getLogger("objstore.container-mover")


@dataclass(slots=True)
class MoveScan:
    """The scan of one phase. While moving, it visits the rows that name the source. While closing, it visits all.

    Tombstones are converted too: a later write must follow them even if its proxy's clock is behind.

    marker: The last name up to which all rows have been visited.
    problem: The latest reason why an object could not be converted, or "". The scan must then be repeated.
    """

    client: InternalClient
    account: str
    container: str
    move: BucketMove
    marker: str = ""
    problem: str = ""
    is_finished: bool = False

    def advance(self, concurrency: int, pacer: Pacer, has_time: Callable[[], bool], counts: Counter[str]) -> None:
        """Converts objects until the scan is finished or the time is up. Raises ListingFailed."""
        environ = self.client.services()

        def visit(row: ObjectRow) -> bool:
            if self.move.phase is MovePhase.MOVING and row.storage_policy_index != self.move.source:
                return True
            if counts[FAILURES] >= FAILURES_AT_MOST or not has_time():
                return False
            if environ[INFO].container(environ, self.account, self.container).move != self.move:
                return False  # After a reversal, the object would only have to be converted back.
            size_bytes = self._convert(environ, row, counts)
            pacer.charge(green.monotonic(), size_bytes)
            green.sleep(pacer.wait_s(green.monotonic()))
            return True

        while not self.is_finished and has_time():
            rows = self._page()
            self.is_finished = not rows
            for row, is_visited in zip(rows, bounded_map(concurrency, visit, rows), strict=True):
                if not is_visited:
                    return
                self.marker = row.name

    def _page(self) -> list[ObjectRow]:
        path = f"/v1/{self.account}/{self.container}"
        query = urlencode({"marker": self.marker, "limit": PAGE_ROWS}, errors="surrogateescape")
        response = self.client.request("GET", path, query=query, headers=dict([WANTS_ROWS]))
        return [ObjectRow(**item) for item in rows_of(response, path)]

    def _convert(self, environ: Environ, row: ObjectRow, counts: Counter[str]) -> int:
        """Converts one name, and returns the number of bytes that were copied."""
        moves: MoveService = environ[MOVES]
        names = self.account, self.container, row.name
        try:
            result, size_bytes = moves.convert(environ, names, self.move.source, self.move.target, row)
        except DomainError as error:
            _log.warning("name=%r problem=%r: not converted; a later scan will retry", "/".join(names), str(error))
            self.problem = f"{row.name}: {error}"
            counts[FAILURES] += 1
            return 0
        if result is ConversionResult.MISSING:
            _log.warning("name=%r: listed but not stored; the reconciler will look for it", "/".join(names))
        counts[result.value] += 1
        counts["bytes"] += size_bytes
        return size_bytes
