"""The step that precedes every PUT and DELETE in a bucket with snapshots.

The proxy calls it for each single write, so it also binds the daemons whose pipelines have no object layer.
"""

from functools import lru_cache

from objstore.core.entries import key_of
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.snapshots import catalog_of
from objstore.core.wire.consistency.lease import LEASE_S
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.pins import pin
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.authz.request_parser import visible_container
from objstore.runtime import green


class SnapshotGuard:
    """The guard of one worker. `info` is that of the container in `name`, which has snapshots."""

    def __init__(self, store: ObjectStore) -> None:
        self._store = store
        self._first_seen_s = lru_cache(maxsize=1024)(lambda *snapshot: store.clock.monotonic())

    def before_change(self, environ: Environ, name: ClientPath, info: ContainerInfo) -> Response | None:
        """Pins the key before a PUT or DELETE of it, or of one of its entries. Returns a refusal or None."""
        bucket, catalog = name.container or "", catalog_of(info.sysmeta)
        if visible_container(bucket) != bucket:
            return None  # Snapshots do not cover hidden containers.
        key = name._replace(obj=key_of(name.obj or ""))
        latest = catalog.snapshots[-1]
        if not latest.is_ready:
            # Another proxy could otherwise put a write that follows this one into the snapshot.
            known_s = self._first_seen_s(name.account, bucket, latest) + LEASE_S
            green.sleep(max(0.0, known_s - self._store.clock.monotonic()))
        try:
            pin(BoundStore(self._store, environ), key, catalog, latest.epoch)
        except OperationRefused as refused:
            return refused.response
        return None
