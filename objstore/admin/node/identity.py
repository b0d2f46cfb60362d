"""The cluster identity of a server process and, for a storage server, the identity checks of requests and drives."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from objstore.admin.node.waking import WakeHandler
from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.cluster.local.identity import identity_of, storage_identity, sync_states
from objstore.cluster.local.servers import ServerFile
from objstore.cluster.state.node_ids import NodeIds
from objstore.core.errors import DeviceUnavailable
from objstore.http.client.peer_identity import calling_as
from objstore.http.wsgi.environ import WSGIApp
from objstore.proxy.middleware.identity_check import IdentityCheck
from objstore.replication.backfill import Backfill
from objstore.ring.formats.ring_file import RingFileError, load_shared
from objstore.ring.identity.places import Places
from objstore.runtime.clock import SystemClock
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.server import CLIENT_FACING_ROLES
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs

LABEL_S = 1.0
"""How long a starting server waits for its drives to be checked. A slower drive does not delay the start further."""
_RECORD_S = 10.0
"""How long it waits for the drives that its node has no record of."""


@contextmanager
def server_identity(server: ServerFile, recon_cache: Path | None = None) -> Iterator[Callable[[WSGIApp], WSGIApp]]:
    """Yields a function that wraps the server's application, which must be built inside the block.

    recon_cache: The directory with which a storage server also handles WAKE and records its drives. Raises ConfigError.
    """
    cluster = load_cluster(server.swift_dir)
    if server.role in CLIENT_FACING_ROLES:
        with calling_as(identity_of(cluster)):
            yield lambda app: app
        return
    with storage_identity(server, cluster) as guard:
        # Label the drives now, so that a drive that has never served a request is also detected in another drive's
        # place.
        devices = Devices(server.devices, server.settings.mount_check)
        call_with_timeout({name: partial(_check, devices, name) for name in guard.places.current.own_names}, LABEL_S)
        if recon_cache is not None:
            _record_drives(server, cluster, devices, guard.places.current, recon_cache)

        def wrap(app: WSGIApp) -> WSGIApp:
            if recon_cache is not None:
                app = WakeHandler(app, Path(devices.root), lambda: guard.places.current.own_names, recon_cache)
            return IdentityCheck(app, cluster.secrets, guard.places, NodeIds(cluster.swift_dir).at(server.address))

        yield wrap


def _check(devices: Devices, name: str) -> None:
    with suppress(DeviceUnavailable):
        devices.path(name)


def _record_drives(server: ServerFile, cluster: Cluster, devices: Devices, places: Places, cache: Path) -> None:
    """Writes the sync states without which a drive that is emptied before its replicator's first pass is no loss."""

    def record(states: SyncStateStore, ring_name: str, drive: str) -> None:
        with suppress(DeviceUnavailable, OSError, RingFileError):  # The replicator tries again, and reports it.
            devices.path(drive)
            ring = load_shared(server.swift_dir / f"{ring_name}.ring.gz")
            Backfill(states, Fs(), SystemClock()).lacking(drive, ring, places.rings[ring_name].own[drive].id)

    calls = {}
    for states in sync_states(server, cluster, cache):
        ring_name = places.kind + states.datadir.removeprefix(f"{places.kind}s")
        for drive in places.rings[ring_name].own if ring_name in places.rings else ():
            if states.lacks_record(drive):
                calls[ring_name, drive] = partial(record, states, ring_name, drive)
    call_with_timeout(calls, _RECORD_S)
