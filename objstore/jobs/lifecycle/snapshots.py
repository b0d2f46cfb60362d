"""The upkeep of a bucket's snapshots: their schedule, and the deletion of pins that none of them needs.

Every primary of the hidden container follows the schedule, and the catalog's conditional write lets one of them win. No
snapshot is therefore missed or created twice while a node is down. The primaries take turns by day with the pins.
"""

import logging
import math
from collections import Counter
from collections.abc import Callable

from objstore.backend.daemon.pass_ import FAILURES
from objstore.core.snapshots import SnapshotCatalog, SnapshotRefused
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import OBJECT_CALL
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.object_layer.snapshots.catalog import BucketSnapshots

_log = logging.getLogger("objstore.container-lifecycle")


class SnapshotUpkeep:
    """The upkeep of one bucket by one node. `due_s` is the Unix time at which it has work again."""

    def __init__(self, client: InternalClient, account: str, bucket: str) -> None:
        self._client = client
        self._path = f"/v1/{account}/{bucket}"
        self.due_s = math.inf
        self._marker = ""
        self._swept: tuple[int, SnapshotCatalog] | None = None

    def run(self, now_s: float, sweep_day: int | None, has_time: Callable[[], bool]) -> Counter[str]:
        """sweep_day: The number of the day if it is this node's turn with the pins."""
        problems: list[str] = []

        def maintain(objects: ObjectService, request: ObjectRequest) -> SubResponse:
            snapshots = BucketSnapshots(BoundStore.of(objects.store, request), request.path)
            try:
                catalog = snapshots.maintain(int(now_s))
                if sweep_day is not None:
                    self._sweep(snapshots, catalog, sweep_day, has_time)
                self.due_s = now_s if self._marker else catalog.next_change_s()
            except (OperationRefused, SnapshotRefused) as error:
                problems.append(str(error))
            return request.respond(Response(HTTPStatus.NO_CONTENT))

        response = self._client.request("HEAD", self._path, facts={OBJECT_CALL: maintain})
        response.discard()
        if response.is_success and not problems:
            return Counter()
        problem = problems[0] if problems else f"status {response.status}"
        _log.warning("bucket=%r problem=%r: snapshots not maintained; a later pass will retry", self._path, problem)
        return Counter({FAILURES: 1})

    def _sweep(
        self, snapshots: BucketSnapshots, catalog: SnapshotCatalog, day: int, has_time: Callable[[], bool]
    ) -> None:
        """Continues the sweep. A new one begins at most once a day, and only if the catalog has changed."""
        if self._swept is not None and not self._marker and (self._swept[0] == day or self._swept[1] == catalog):
            if catalog.snapshots:
                return
        self._marker = snapshots.sweep(catalog, self._marker)
        self._swept = day, catalog
        while self._marker and has_time():
            self._marker = snapshots.sweep(catalog, self._marker)
