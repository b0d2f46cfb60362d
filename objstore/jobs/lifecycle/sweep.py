"""The daily sweep of one container of a storage class, which deletes the bodies to which no stub refers.

A write that replaces a stub deletes its body itself. The sweep finds the bodies that are left by a crash, a write in
doubt, a bucket move or the account reaper. Each day it checks a seventh of those that are older than reclaim_age, by
which time a stub that was in doubt has spread or never will. proxy/server/mover/transition.py makes the decision.
"""

import logging
import zlib
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime

from objstore.backend.daemon.pass_ import FAILURES
from objstore.core.errors import DomainError
from objstore.core.stubs import BODIES_ACCOUNT, BodyContainer
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import WRITTEN
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import INFO, InfoService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.moves import MOVES, MoveService
from objstore.jobs.lifecycle.listing import stored_rows
from objstore.runtime import green

SWEEP_DAYS = 7
BODIES_RELEASED = "bodies_released"
_log = logging.getLogger("objstore.container-lifecycle")


class BodySweep:
    """One sweep, which advances in slices. `client` is the bare proxy, and only bodies before `before_s` are old."""

    def __init__(self, client: InternalClient, container: str, day: int, before_s: float) -> None:
        self.day = day
        self.is_finished = False
        self._client = client
        self._environ = client.services()
        self._name = container
        self._container = BodyContainer.parse(container)
        self._path = f"/v1/{BODIES_ACCOUNT}/{container}"
        self._before_s = before_s
        self._rows = stored_rows(client, self._path, "")
        self._is_empty = True

    def advance(self, has_time: Callable[[], bool], counts: Counter[str]) -> None:
        """Continues until the sweep ends or has_time() is false. Raises ListingFailed."""
        for row in self._rows:
            self._is_empty = False
            if zlib.crc32(row["name"].encode()) % SWEEP_DAYS == self.day % SWEEP_DAYS:
                self._settle(row, counts)
                green.sleep(0)
                if not has_time():
                    return
        if self._is_empty and not self.is_finished:
            self._delete_container()
        self.is_finished = True

    def _settle(self, row: Row, counts: Counter[str]) -> None:
        if datetime.fromisoformat(row["last_modified"]).replace(tzinfo=UTC).timestamp() >= self._before_s:
            return
        moves: MoveService = self._environ[MOVES]
        owner, stub = self._container.stub_of(row["name"], row["bytes"], row["hash"])
        try:
            if self._is_old(row["name"]) and moves.settle(self._environ, owner, stub):
                counts[BODIES_RELEASED] += 1
        except DomainError as error:
            _log.warning("name=%r problem=%r: its body is kept; a later sweep will retry", "/".join(owner), str(error))
            counts[FAILURES] += 1

    def _is_old(self, name: str) -> bool:
        """Confirms the age of a row with that of its body. A new body may still be waiting for its stub."""
        infos: InfoService = self._environ[INFO]
        found = infos.stored_object(self._environ, BODIES_ACCOUNT, self._name, name)
        if not is_success(found.status) and found.status != HTTPStatus.NOT_FOUND:
            raise DomainError(f"the body cannot be read (status {found.status})")
        return not is_success(found.status) or timestamp_in(found.headers, WRITTEN).seconds < self._before_s

    def _delete_container(self) -> None:
        """Deletes the empty container if that of its stubs is gone. The proxy refuses this if a body has arrived."""
        infos: InfoService = self._environ[INFO]
        if infos.container(self._environ, *self._container[2:]).status == HTTPStatus.NOT_FOUND:
            self._client.request("DELETE", self._path).discard()
