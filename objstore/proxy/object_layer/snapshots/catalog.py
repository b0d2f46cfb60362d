"""Changes of a bucket's catalog of snapshots.

The catalog is one object, which only conditional writes change. Each revision is then published: it is copied to the
metadata of the bucket, where every write finds it in the cached info. A copy has the timestamp that the revision
states, so a late one cannot replace a newer one.

A snapshot is added, published, and only then marked as ready. A change of metadata ends after the leases of all proxies
have expired, so every write that begins after that pins its key. The rows are sealed between these steps, so that no
earlier write can join the snapshot later.
"""

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from functools import partial

from objstore.core.existence import Existence
from objstore.core.names import RESERVED, ClientPath
from objstore.core.snapshots import (
    CATALOG_NAME,
    BucketSnapshot,
    KeyPins,
    SnapshotCatalog,
    SnapshotRefused,
    SnapshotSchedule,
    catalog_of,
    snapshots_container,
)
from objstore.core.timestamp import Timestamp
from objstore.core.wire import container_info
from objstore.core.wire.request import POLICY_INDEX
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import EmptyRecord
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.kept_keys import OF_BUCKET, hidden_of
from objstore.proxy.adapter.pins import OF_OBJECT, has_lost, if_pins_are, stored_catalog
from objstore.proxy.adapter.protection_check import protecting
from objstore.proxy.adapter.request import is_enabled
from objstore.proxy.adapter.store import Applied
from objstore.proxy.adapter.terms import WriteTerms
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

_ATTEMPTS = 100
"""How often a change is attempted. Each failure means that another change has succeeded."""
_SWEEP_ROWS, _SWEEP_CONCURRENCY = 1000, 8
_SEAL_PAUSES_S = (0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 0.0)
"""The least pause after each attempt to seal the rows."""
_OF_CONTAINER = "x-container-sysmeta-"
_UNSEALED = "The snapshot could not be completed, because a database of the bucket is unavailable or is being split."
_FAILED = "The snapshots of the bucket could not be changed."


class BucketSnapshots:
    """The snapshots of one bucket. The caller has authorized the client."""

    def __init__(self, store: BoundStore, bucket: ClientPath) -> None:
        self._store = store
        self._bucket = bucket = bucket._replace(obj=None)
        self._hidden = bucket._replace(container=snapshots_container(bucket.container or ""))
        self._name = self._hidden._replace(obj=CATALOG_NAME)

    def read(self) -> SnapshotCatalog:
        return stored_catalog(self._store.resolving(), self._bucket)

    def create(self, name: str) -> BucketSnapshot:
        with self._prepared():
            now_s = int(self._store.clock.now().seconds)
            added = self._change(lambda catalog: catalog.adding(name, now_s))
            found = self._finish(added).named(name)
        if found is None or found.epoch != added.revision:
            raise SnapshotRefused("OperationAborted", f"Another request has created or deleted {name!r} meanwhile.")
        return found

    def delete(self, name: str) -> None:
        is_known = self.read().named(name) is not None
        self._publish(self._change(lambda catalog: catalog.without({name})))  # An earlier attempt may have failed here.
        if not is_known:
            raise SnapshotRefused("NoSuchSnapshot", f"The bucket has no snapshot {name[:64]!r}.")

    def set_schedule(self, schedule: SnapshotSchedule | None) -> None:
        with nullcontext() if schedule is None else self._prepared():
            self._publish(self._change(lambda catalog: catalog._replace(schedule=schedule)))

    def maintain(self, now_s: int) -> SnapshotCatalog:
        """Follows the schedule, and completes interrupted changes. Several nodes may do so at the same time."""
        if self._is_deleted():
            return self._change(lambda catalog: SnapshotCatalog(*catalog[:2]))
        self._require_converted()
        try:
            self._finish(self._change(lambda catalog: catalog.adding_due(now_s)))
        finally:  # At the limit, this makes room for the next attempt.
            catalog = self._change(lambda catalog: catalog.without_outdated(now_s))
            if not self._is_published(catalog):
                self._publish(catalog)
        if catalog.latest_seal or catalog.attempt:
            if not self._store.spread_seals(self._bucket, catalog.latest_seal):
                raise StoreUnavailable("Too few replicas of the bucket's databases can list its snapshots.")
        return catalog

    def sweep(self, catalog: SnapshotCatalog, marker: str) -> str:
        """Deletes the obsolete pins in one page of keys. Returns the marker for the next page, or '' after the last."""
        store = self._store

        def delete(record: tuple[ClientPath, KeyPins]) -> None:
            store.delete(record[0], terms=if_pins_are(store, *record))

        query = {"prefix": RESERVED, "marker": marker or CATALOG_NAME, "limit": str(_SWEEP_ROWS)}
        rows = store.page(self._hidden, query)
        records = [(self._hidden._replace(obj=row["name"]), KeyPins.load(row["content_type"])) for row in rows]
        bounded_map(_SWEEP_CONCURRENCY, delete, [each for each in records if each[1].is_obsolete(catalog)])
        if not (rows or marker) and self._is_deleted():
            store.delete(self._name, terms=self._if_it_is(catalog))
            store.delete(self._hidden)
        return rows[-1]["name"] if rows else ""

    def _is_deleted(self) -> bool:
        """Returns whether the bucket is deleted. Raises if it is not found, but may only have lost its database."""
        if self._store.info(self._bucket).exists:
            return False
        if (found := self._store.container_proof(self._bucket).existence) is not Existence.DELETED:
            raise StoreUnavailable(f"The bucket is missing, but not known to be deleted: {found.value}.")
        # A kept key with a delete marker has no row in the bucket that could refute a false deletion.
        if (versions := self._store.info(hidden_of(self._bucket))).entry_count or versions.lacks_rows:
            raise StoreUnavailable("The bucket seems to be deleted, but it still has versions.")
        return True

    def _require_converted(self) -> None:
        if self._store.info(self._bucket).has_links:
            raise StoreUnavailable(OF_BUCKET)

    @contextmanager
    def _prepared(self) -> Iterator[None]:
        """Checks that the bucket can have snapshots, and creates the hidden container. Raises LockRefused too."""
        self._require_converted()
        info = self._store.info(self._bucket)
        if not is_enabled(info):
            raise SnapshotRefused("InvalidBucketState", "Snapshots need versioning. Enable versioning first.")
        self._store.check_snapshot_support(info.policy_index)
        with protecting(self._store, self._bucket) as problem:
            if problem:
                raise SnapshotRefused("InvalidBucketState", problem)
            if not self._store.info(self._hidden).exists:
                self._send("PUT", self._hidden, {POLICY_INDEX: str(info.policy_index)})
            yield

    def _finish(self, catalog: SnapshotCatalog) -> SnapshotCatalog:
        """Makes the snapshots of a catalog ready, and returns the new catalog."""
        if all(each.is_ready for each in catalog.snapshots):
            return catalog
        self._publish(catalog)
        ready = self._sealed(catalog.revision)
        self._publish(ready)
        return ready

    def _sealed(self, epoch: int) -> SnapshotCatalog:
        """Seals the bucket's rows, and makes the snapshots up to a published revision ready."""
        for pause_s in _SEAL_PAUSES_S:
            started_s = green.monotonic()
            catalog = self._change(lambda later: later.attempting(epoch))
            if not catalog.is_ready_until(epoch):
                if self._store.seal_rows(self._bucket, catalog.attempt, catalog.latest_seal):
                    catalog = self._change(partial(SnapshotCatalog.ready_until, epoch=epoch, seal=catalog.attempt))
            if catalog.is_ready_until(epoch):
                return catalog
            if pause_s:  # An attempt that has replaced this one needs about as long.
                green.sleep(random.uniform(1, 2) * (pause_s + green.monotonic() - started_s))
        raise StoreUnavailable(_UNSEALED)

    def _change(self, change: Callable[[SnapshotCatalog], SnapshotCatalog], *, always: bool = False) -> SnapshotCatalog:
        """Stores change(catalog) as the next revision if it differs, and returns the catalog."""
        for _ in range(_ATTEMPTS):
            old = self.read()
            if (new := change(old)) == old and not always:
                return old
            # A container's deletion has cleared its metadata with a timestamp before its latest PUT.
            created = [container_info.put_at(self._send("HEAD", each).headers).ticks for each in self._guarded()]
            new = new._replace(revision=old.revision + 1, stamp_ticks=max(old.stamp_ticks, *created) + 1)
            headers = {OF_OBJECT + name: value for name, value in new.pieces().items()}
            result = self._store.write(self._name, EmptyRecord(headers), terms=self._if_it_is(old))
            if isinstance(result, Applied):
                return new
            if not has_lost(result):
                break
        raise StoreUnavailable(_FAILED)

    def _if_it_is(self, catalog: SnapshotCatalog) -> WriteTerms:
        def check() -> None:
            if stored_catalog(self._store, self._bucket) != catalog:
                raise OperationRefused(Response(HTTPStatus.PRECONDITION_FAILED))

        return WriteTerms(check)

    def _publish(self, catalog: SnapshotCatalog) -> None:
        """Returns when every proxy uses this revision or a later one."""
        for _ in range(2 if catalog.revision else 0):
            headers = {_OF_CONTAINER + name: value for name, value in catalog.pieces().items()}
            headers["x-timestamp"] = Timestamp(catalog.stamp_ticks).internal
            bounded_map(2, partial(self._send, "POST", headers=headers), self._guarded())
            if self._is_published(catalog):
                return
            # A failed deletion of the bucket has restored the old metadata with a later timestamp.
            catalog = self._change(lambda same: same, always=True)
        if catalog.revision:
            raise StoreUnavailable(_FAILED)

    def _guarded(self) -> list[ClientPath]:
        """Returns the containers whose metadata has the catalog, because they store versions of the bucket."""
        return (
            [self._bucket, hidden_of(self._bucket)] if self._store.info(self._bucket).has_kept_keys else [self._bucket]
        )

    def _is_published(self, catalog: SnapshotCatalog) -> bool:
        infos = [self._store.info(each) for each in self._guarded()]
        return all(catalog_of(each.sysmeta).revision >= catalog.revision for each in infos if each.exists)

    def _send(self, method: str, container: ClientPath, headers: dict[str, str] | None = None) -> SubResponse:
        response = self._store.to_container(method, container, headers or {})
        if not response.is_success and response.status != HTTPStatus.NOT_FOUND:
            raise StoreUnavailable(_FAILED)
        return response
