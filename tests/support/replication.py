"""Real object replicators for StorageNodes, one per node, which communicate over real sockets."""

import hashlib
import logging
import random
import socket
import time
from dataclasses import dataclass
from pathlib import Path

from objstore.config.cluster import Cluster, load_cluster
from objstore.core.hashing import suffix_of
from objstore.core.limits import Limits
from objstore.core.policy import Policies, Policy
from objstore.core.timestamp import Timestamp
from objstore.daemon.pass_ import EVERYTHING
from objstore.http.client.pool import ConnectionPool
from objstore.http.server.listener import Server
from objstore.object.app import build
from objstore.object.passes.local_rings import LocalServer, ObjectRings
from objstore.object.passes.replicate.daemon import HandoffOptions, ObjectReplicator
from objstore.object.passes.replicate.transfer import ObjectTransfers
from objstore.object.settings import ObjectServerSettings
from objstore.peers.exchange import BackendCaller
from objstore.peers.node_client import NodeClient, Timeouts
from objstore.peers.object_replication import ReplicateCalls
from objstore.replication.objects.ssync_sender import SsyncSender
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.green_fs import GreenFs
from objstore.storage.address import ObjectAddress
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.files.engine import DiskEngine
from tests.support.identities import KEYED, accepting_the_key

RECENT = float(int(time.time()) - 3600)
"""One hour ago. The servers use the real clock, so this must be much more recent than the reclaim age."""


def make_replicator(nodes, node, *, rsync=None, clock=None, timeout_s=60.0, port=None, **rules) -> ObjectReplicator:
    """Returns the replicator of one node of StorageNodes. rsync: An RsyncPush, or None to use ssync."""
    cluster = load_cluster(nodes.directory)
    clock = clock or SystemClock()
    devices = Devices(nodes.device_root(node), mount_check=False)
    port = port or nodes.port(node, "object")
    return assemble(devices, cluster, clock, port, rsync=rsync, timeout_s=timeout_s, **rules)


def assemble(devices, cluster, clock, port, *, rsync=None, timeout_s=60.0, **rules) -> ObjectReplicator:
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
    """Direct access to the drives of StorageNodes, to inspect them and to create states that no proxy would."""

    def __init__(self, nodes) -> None:
        self.nodes = nodes
        self.cluster = load_cluster(nodes.directory)
        self.ring = ObjectRings(nodes.directory, self.cluster.policies).seen[0]

    def engine(self, node) -> DiskEngine:
        return DiskEngine(Devices(self.nodes.device_root(node), False), self.cluster.secrets, SystemClock())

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
        """Returns the file names in the object's directory on a node."""
        directory = self.directory(node, name)
        return sorted(path.name for path in directory.iterdir()) if directory.is_dir() else []

    def read(self, node: int, name: str):
        """Returns the body and headers of the object on a node, or None if it is not there."""
        found = self.engine(node).open(self.address(name, node))
        if not hasattr(found, "body"):
            return None
        with found:
            return found.body.pread(found.size, 0), found.headers


@dataclass
class Exchange:
    """One recorded exchange. passed: [direction, bytes] in wire order, with adjacent pieces of one direction joined."""

    method: str
    path: str
    passed: list

    def note(self, way, data):
        if data and self.passed and self.passed[-1][0] == way:
            self.passed[-1][1] += data
        elif data:
            self.passed.append([way, bytes(data)])


class _HeardInput:
    """A wsgi.input that records what is read from it."""

    def __init__(self, body, exchange):
        self._body = body
        self._exchange = exchange

    def readline(self, limit=-1):
        line = self._body.readline(limit)
        self._exchange.note(">", line)
        return line

    def readinto(self, buffer):
        count = self._body.readinto(buffer)
        self._exchange.note(">", bytes(buffer[:count]))
        return count


class LoneServer:
    """One object server with several drives, on loopback. It records all its traffic in `exchanges`."""

    def __init__(self, folder: Path, devices, secrets, clock) -> None:
        self.folder = folder
        self.devices = devices
        self.secrets = secrets
        self.clock = clock
        self.exchanges: list[Exchange] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        self.policies = Policies([Policy(0, "gold", is_default=True)])

    def __enter__(self):
        for device in self.devices:
            (self.folder / "devices" / device).mkdir(parents=True)
        pairs = {"devices": str(self.folder / "devices"), "mount_check": "no", "fallocate_reserve": "0"}
        settings, _ = ObjectServerSettings.from_pairs(pairs)
        cluster = Cluster(self.folder, self.secrets, self.policies, Limits())
        self._app = build(settings, cluster, clock=self.clock)
        self._server = Server(
            self._listener, self._heard, logger=logging.getLogger("test"), admission=accepting_the_key()
        )
        self._task = green.spawn(self._server.serve)
        self.engine = self._engine(Fs())
        return self

    def __exit__(self, *_):
        self._server.drain(0)
        self._task.kill()
        self._listener.close()

    def _heard(self, environ, start_response):
        exchange = Exchange(environ["REQUEST_METHOD"], environ["PATH_INFO"], [])
        self.exchanges.append(exchange)
        environ["wsgi.input"] = _HeardInput(environ["wsgi.input"], exchange)

        def said():
            for piece in response:
                exchange.note("<", piece)
                yield piece

        response = self._app(environ, start_response)
        return said()

    def _engine(self, fs):
        return DiskEngine(Devices(self.folder / "devices", False), self.secrets, self.clock, fs=fs)

    def address(self, device, partition, name) -> ObjectAddress:
        return ObjectAddress(device, str(partition), 0, name, self.secrets.hash_path(*name.split("/", 3)[1:]))

    def directory(self, address: ObjectAddress) -> Path:
        partition = self.folder / "devices" / address.device / "objects" / address.partition
        return partition / suffix_of(address.hash_hex) / address.hash_hex

    def put(self, address, body, at: Timestamp, headers) -> None:
        etag = hashlib.md5(body).hexdigest()
        with self.engine.create(address, len(body)) as writer:
            writer.write(body)
            writer.commit(at, {"content-type": "text/plain", "etag": etag, **headers})

    def replicator(self, *, rsync=None) -> ObjectReplicator:
        """Returns a replicator for all drives. A PassScope can restrict it."""
        return assemble(
            Devices(self.folder / "devices", False),
            Cluster(self.folder, self.secrets, self.policies, Limits()),
            self.clock,
            self.port,
            rsync=rsync,
        )
