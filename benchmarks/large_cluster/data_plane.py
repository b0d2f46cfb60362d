"""The connections and memory of a proxy worker, and the cost of readiness checks and of idle replication.

One process serves every address in the rings, and another is the proxy worker and then the replicator. One worker's
connections to N servers are as many as a server receives from the workers of N nodes, so the serving process also shows
what these cost a storage server.
"""

import logging
import multiprocessing
import os
import socket
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from itertools import count, islice
from multiprocessing.connection import Connection
from pathlib import Path

from benchmarks.large_cluster.figures import Figures
from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.http.client.pool import ConnectionPool
from objstore.http.server.listener import Server
from objstore.http.wsgi.readiness import ReadinessQuestion
from objstore.http.wsgi.response import Response
from objstore.proxy.server.app import app_factory as proxy_factory
from objstore.proxy.server.readiness.service import ClusterReadiness
from objstore.replication.backfill import Backfill
from objstore.replication.in_sync_cache import InSyncCache
from objstore.ring.formats.ring_file import load, load_shared
from objstore.ring.local import local_devices
from objstore.ring.lookup import partitions_of
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from tests.support.clock import SimClock
from tests.support.identities import OPEN
from tests.support.large_cluster import DRIVES, LargeCluster
from tests.support.storage_nodes import KINDS, PATIENT, ProxyClient

_CLIENTS = 16
_BUCKETS = 4
_OBJECTS_PER_NODE = 2
_PASSES = 3
_PASS_S = 30
_TOKEN = b"t" * 16
_START_S = 3600


def servers(cluster: LargeCluster, figures: Figures) -> None:
    context, etc, root = multiprocessing.get_context("spawn"), cluster.coordinator.etc, cluster.agents.root / "shared"
    for name in DRIVES:
        (root / name).mkdir(parents=True)
    node = cluster.members.nodes[1]
    with ExitStack() as stack:

        def start(target, *arguments) -> tuple[int, Connection]:
            receiving, sending = context.Pipe(duplex=False)
            process = context.Process(target=target, args=(sending, etc, root, *arguments))
            process.start()
            sending.close()
            stack.callback(process.join)
            stack.callback(process.kill)
            return process.pid, receiving

        pid, ready = start(_serve)
        ready.recv()
        _, results = start(_call, pid, len(cluster.members.nodes), (node.ip, node.ports["object"]))
        figures |= results.recv()


def _serve(ready: Connection, etc: Path, root: Path) -> None:
    logging.disable(logging.ERROR)
    settings = {"devices": str(root), "mount_check": "no", "fallocate_reserve": "0"}
    listeners = []
    for kind, factory in KINDS.items():
        app = _unchanged(factory({"swift_dir": str(etc)}, **settings))
        for address in {(each.ip, each.port) for each in filter(None, load(etc / f"{kind}.ring.gz").devices)}:
            listeners.append(socket.create_server(address))
            green.spawn(Server(listeners[-1], app, logger=logging.getLogger(__name__)).serve)
    green.sleep(0)
    ready.send(True)
    green.sleep(_START_S)


def _unchanged(app):
    """Makes a server confirm all change tokens, as in an idle cluster."""

    def serve(environ, start_response):
        if environ["REQUEST_METHOD"] != "REPLICATE":
            return app(environ, start_response)
        environ["wsgi.input"].read()
        return Response(204)(environ, start_response)

    return serve


def _call(results: Connection, etc: Path, root: Path, server_pid: int, nodes: int, own: tuple[str, int]) -> None:
    figures = Figures()
    _proxy(figures, etc, server_pid, nodes)
    _replicator(figures, etc, root, own)
    results.send(dict(figures))


def _proxy(figures: Figures, etc: Path, server_pid: int, nodes: int) -> None:
    app = proxy_factory({"swift_dir": str(etc)}, account_autocreate="yes", **PATIENT)
    proxy, statuses = ProxyClient(app), Counter[int]()

    def work(paths: Sequence[str]) -> None:
        for path in paths:
            statuses.update([proxy.put(path, body=b"x").status, proxy.get(path).status])

    account = next(_spread(etc, "account", (f"/v1/AUTH_{number}" for number in count())))
    buckets = list(islice(_spread(etc, "container", (f"{account}/c{number}" for number in count())), _BUCKETS))
    objects = _spread(etc, "object", (f"{buckets[number % _BUCKETS]}/o{number}" for number in count()))
    statuses.update(proxy.put(bucket).status for bucket in buckets)
    work(list(islice(objects, 2 * _BUCKETS)))
    figures["proxy worker: memory at the start, MB"] = _memory_mb(os.getpid())
    server_mb, paths = _memory_mb(server_pid), list(islice(objects, _OBJECTS_PER_NODE * nodes))
    for task in [green.spawn(work, paths[start::_CLIENTS]) for start in range(_CLIENTS)]:
        task.join()
    figures["proxy worker: failed requests"] = sum(number for status, number in statuses.items() if status >= 300)
    connections = _socket_count()
    figures["proxy worker: connections after two objects for each node"] = connections
    figures["proxy worker: memory then, MB"] = _memory_mb(os.getpid())
    figures["storage server: growth with as many connections, MB"] = _memory_mb(server_pid) - server_mb
    readiness = ClusterReadiness(app._services)
    with figures.cpu("readiness: a survey"):
        is_ready = readiness.is_ready(ReadinessQuestion.WRITE)
        readiness._survey.wait(_START_S)
    figures["readiness: probes of a survey"] = sum(len(each.responses) for each in readiness._survey.rings.values())
    figures["readiness: is ready"] = int(is_ready)
    with figures.cpu("metrics of a proxy: a survey and the tolerance"):
        readiness.tolerated_failures()
        readiness._full_survey.wait(_START_S)
        readiness.tolerated_failures()


def _spread(etc: Path, kind: str, paths: Iterator[str]) -> Iterator[str]:
    """Yields the paths whose replicas are on drives with different names, since all nodes share their drives."""
    ring, secrets = load_shared(etc / f"{kind}.ring.gz"), load_cluster(etc).secrets
    for path in paths:
        primaries = ring.primaries(ring.partition(secrets.digest(*path.split("/")[2:])))
        if len({each.name for each in primaries}) == len(primaries):
            yield path


def _replicator(figures: Figures, etc: Path, root: Path, own: tuple[str, int]) -> None:
    """Runs the parts of an idle pass that depend on the cluster's size: token checks, sync state and ring lookups."""
    ring, clock, traffic = load_shared(etc / "object.ring.gz"), SimClock(), Counter[str]()
    calls = ReplicateCalls(NodeClient("object-replicator", Timeouts(60, 60), ConnectionPool(OPEN)))
    drives = local_devices(ring, {own[0]}, own[1]).values()
    caches = []
    for drive in drives:
        cache, partitions = InSyncCache(clock.monotonic), list(partitions_of(ring.rows, drive.id))
        for partition in partitions:
            cache.note(partition, _TOKEN, [(each, _TOKEN) for each in ring.primaries(partition) if each.id != drive.id])
        caches.append((cache, partitions))

    def ask(node, partition, body):
        traffic.update(requests=1, bytes=len(body))
        return calls.stamps(node, 0, partition, body)

    def check_tokens() -> None:
        clock.advance(_PASS_S)
        for cache, partitions in caches:
            found = cache.compare(partitions, ask)
            assert not found.failures and not found.changed, found

    check_tokens()
    figures["replication of one ring: requests of a node's first pass"] = traffic["requests"]
    traffic.clear()
    name = "replication of one ring, each idle pass of a node"
    with figures.cpu(f"{name}: token checks", _PASSES):
        for _ in range(_PASSES):
            check_tokens()
    figures[f"{name}: requests"] = traffic["requests"] / _PASSES
    figures[f"{name}: sent, kB"] = traffic["bytes"] / _PASSES / 1e3
    backfill = Backfill(SyncStateStore(root, root / "cache", "objects", SystemClock()), Fs(), SystemClock(), ask)
    for label in ("replication of one ring: a node's backfill check of a new ring", f"{name}: backfill check"):
        with figures.cpu(label):
            for drive in drives:
                backfill.lacking(drive.device, ring, drive.id)
    with figures.cpu("replication: finding the node's drives, for 100 databases"):
        for _ in range(100):
            local_devices(ring, {own[0]}, own[1])


def _memory_mb(pid: int) -> float:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 1e6


def _socket_count() -> int:
    with os.scandir("/proc/self/fd") as entries:
        return sum(os.readlink(entry.path).startswith("socket:") for entry in entries)
