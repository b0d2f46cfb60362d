"""Sync states for the drives of a cluster directory whose daemons do not run."""

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.cluster.local.servers import scan_servers
from objstore.replication.backfill import RING_KNOWN_S, Backfill
from objstore.ring.formats.ring_file import load
from objstore.runtime.disk.fs import Fs
from tests.support.clock import SimClock


def make_stale(drive, datadirs=("accounts", "containers", "objects")):
    """Makes a drive stale without any sign that it has replaced another, as damaged sync states do."""
    Fs().make_directories(f"{drive}/votes")
    for datadir in datadirs:
        Fs().replace_file(f"{drive}/votes/{datadir}", b"")


def backfill(directory, node, now_s, *, rounds=2, withheld=lambda ring_name, partition: False):
    """Runs the real backfill on a node's drives, with peers that confirm every partition that is not withheld."""
    for server in scan_servers(directory):
        kind = server.role.removesuffix("-server")
        for path in directory.etc.glob(f"{kind}*.ring.gz") if server.node == node else ():
            name, ring, clock = path.name.removesuffix(".ring.gz"), load(path), SimClock(now_s)
            states = SyncStateStore(server.devices, directory.cache(node), f"{kind}s{name.removeprefix(kind)}", clock)

            def verify(_, partitions, name=name):
                return {each for each in partitions if not withheld(name, each)}

            process = Backfill(states, Fs(), clock, verify=verify)
            for device in ring.devices:
                for _ in range(rounds if device is not None and (device.ip, device.port) == server.address else 0):
                    if (lacking := process.lacking(device.device, ring, device.id)) is not None:
                        clock.advance(RING_KNOWN_S + 1)
                        process.catch_up(device.device, lacking)
