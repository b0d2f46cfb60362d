"""Real object replicators for StorageNodes, one per node, which communicate over real sockets."""

import hashlib
import random
import time
from pathlib import Path

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers.exchange import BackendCaller
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.core.hashing import suffix_of
from objstore.core.timestamp import Timestamp
from objstore.http.client.pool import ConnectionPool
from objstore.object.passes.local_rings import LocalServer, ObjectRings
from objstore.object.passes.replicate.daemon import HandoffOptions, ObjectReplicator
from objstore.object.passes.replicate.transfer import ObjectTransfers
from objstore.replication.objects.ssync_sender import SsyncSender
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.green_fs import GreenFs
from objstore.storage.address import ObjectAddress
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.packed.engine import PackedEngine
from tests.support.identities import KEYED
from tests.support.objects import FileWritingEngine

RECENT = float(int(time.time()) - 3600)
"""One hour ago. The servers use the real clock, so this must be much more recent than the reclaim age."""


def make_replicator(nodes, node, *, rsync=None, clock=None, timeout_s=60.0, port=None, **rules) -> ObjectReplicator:
    """Returns the replicator of one node of StorageNodes. rsync: An RsyncPush, or None to use ssync."""
    cluster = load_cluster(nodes.directory)
    clock = clock or SystemClock()
    devices = Devices(nodes.device_root(node), mount_check=False)
    port = port or nodes.port(node, "object")
    rings = ObjectRings(cluster.swift_dir, cluster.policies)
    engines = engines_for(
        cluster.policies, EngineContext(devices, cluster.secrets, clock, GreenFs(), part_power=rings.part_power)
    )
    threads = DeviceThreads(2)
    caller = BackendCaller(ConnectionPool(KEYED), 10.0, timeout_s)
    calls = ReplicateCalls(
        NodeClient("object-replicator", Timeouts(10.0, timeout_s), ConnectionPool(KEYED)), rings.part_power
    )
    return ObjectReplicator(
        engines=engines,
        devices=devices,
        policies=cluster.policies,
        rings=rings,
        here=LocalServer(frozenset({"127.0.0.1"}), port),
        calls=calls,
        deliverer=ObjectTransfers(
            engines, cluster.secrets, calls, SsyncSender(caller, timeout_s, timeout_s), threads, rsync
        ),
        threads=threads,
        clock=clock,
        rules=HandoffOptions(**rules),
        random=random.Random(1),
    )


def run_pass(replicator, scope=EVERYTHING):
    """Runs every job of a pass sequentially and returns the summed counts."""
    total, jobs = {}, list(replicator.jobs(scope)) or list(replicator.further_jobs())
    while jobs:
        for job in jobs:
            for name, count in replicator.run(job).items():
                total[name] = total.get(name, 0) + count
        jobs = list(replicator.further_jobs())
    return total


class Copies:
    """Direct access to the drives of StorageNodes, to inspect them and to create states that no proxy would.

    writes_files: Whether small objects are stored as files, as they are on the drives of an upgraded store.
    """

    def __init__(self, nodes, *, writes_files: bool = False) -> None:
        self.writes_files = writes_files
        self._engines: dict[tuple[int, bool], PackedEngine] = {}
        self.nodes = nodes
        self.cluster = load_cluster(nodes.directory)
        self.ring = ObjectRings(nodes.directory, self.cluster.policies).seen[0]

    def engine(self, node) -> PackedEngine:
        if (key := (node, self.writes_files)) not in self._engines:
            kind = FileWritingEngine if self.writes_files else PackedEngine
            devices = Devices(self.nodes.device_root(node), False)
            self._engines[key] = kind(devices, self.cluster.secrets, SystemClock(), lambda _: self.ring.part_power)
        return self._engines[key]

    def partition(self, name: str) -> int:
        return self.ring.partition(self.cluster.secrets.digest(*name.split("/", 3)[1:]))

    def primaries(self, name: str) -> list[int]:
        """Returns the numbers of an object's primary nodes."""
        return self.primaries_of(self.partition(name))

    def primaries_of(self, partition: int) -> list[int]:
        return [node.id for node in self.ring.primaries(partition)]

    def handoff(self, name: str) -> int:
        return next(self.ring.handoffs(self.partition(name))).id

    def address(self, name: str, node: int) -> ObjectAddress:
        digest = self.cluster.secrets.hash_path(*name.split("/", 3)[1:])
        return ObjectAddress(f"sd{node}", str(self.partition(name)), 0, name, digest)

    def put(self, node: int, name: str, body: bytes = b"hello", at: float = RECENT, **headers: str) -> None:
        named = {key.replace("_", "-"): value for key, value in headers.items()}
        etag = hashlib.md5(body).hexdigest()
        with self.engine(node).create(self.address(name, node), len(body)) as writer:
            writer.write(body)
            writer.commit(Timestamp.from_seconds(at), {"content-type": "text/plain", "etag": etag, **named})

    def post(self, node: int, name: str, at: float, **headers: str) -> None:
        named = {key.replace("_", "-"): value for key, value in headers.items()}
        self.engine(node).post(self.address(name, node), Timestamp.from_seconds(at), named, None)

    def delete(self, node: int, name: str, at: float) -> None:
        self.engine(node).delete(self.address(name, node), Timestamp.from_seconds(at))

    def directory(self, node: int, name: str) -> Path:
        address = self.address(name, node)
        partition = self.nodes.device_root(node) / address.device / "objects" / address.partition
        return partition / suffix_of(address.hash_hex) / address.hash_hex

    def names(self, node: int, name: str) -> list[str]:
        """Returns the names of the object's records and files on a node."""
        address = self.address(name, node)
        return sorted(self.engine(node).drive(address.device, 0).look(address).names)

    def read(self, node: int, name: str):
        """Returns the body and headers of the object on a node, or None if it is not there."""
        found = self.engine(node).open(self.address(name, node))
        if not hasattr(found, "body"):
            return None
        with found:
            return found.body.pread(found.size, 0), found.headers
