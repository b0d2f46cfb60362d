"""Real reconstructors for StorageNodes with an erasure-coded default policy, and direct access to their fragments."""

import hashlib
import shutil
from collections import Counter
from collections.abc import Iterable

from objstore.backend.consistency.sync_state import SyncStateStore, mark_stale
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.pass_ import PassReport
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import Fragment, fragment_headers
from objstore.object.passes.reconstruct.factory import factory
from objstore.object.passes.reconstruct.settings import ObjectReconstructorSettings
from objstore.ring.formats.ring_file import load
from objstore.runtime.checksum import crc32c
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.erasure.encoder import encode_whole
from objstore.storage.resolve import versions_of
from tests.support.fragments import archive_of
from tests.support.replication import RECENT, run_pass

OLD, NEW = Timestamp.from_seconds(RECENT), Timestamp.from_seconds(RECENT + 10)


def daemon_context(nodes, node: int, name: str, settings_class, clock=None, **settings) -> DaemonContext:
    """Returns the context from which a factory builds a daemon for one node of StorageNodes."""
    cache = nodes.directory / f"cache{node}"
    cache.mkdir(exist_ok=True)
    parsed = settings_class.from_pairs({"recon_cache_path": str(cache), "conn_timeout": "10", **settings})[0]
    devices, address = Devices(nodes.device_root(node), False), ("127.0.0.1", nodes.port(node, name.partition("-")[0]))
    cluster = load_cluster(nodes.directory)
    return DaemonContext(name, parsed, cluster, devices, address, clock or SystemClock(), {}.get, None)


class CodedDrives:
    """The drives and reconstructors of StorageNodes(scheme=…). Objects are named like "/AUTH_r/c/o"."""

    def __init__(self, nodes, **settings) -> None:
        self.nodes = nodes
        self.scheme = nodes.scheme
        self.cluster = load_cluster(nodes.directory)
        self.ring = load(nodes.directory / "object.ring.gz")
        self.reconstructors = [self.reconstructor(node, **settings) for node in range(nodes.node_count)]

    def reconstructor(self, node: int, **settings):
        return factory(
            daemon_context(self.nodes, node, "object-reconstructor", ObjectReconstructorSettings, **settings)
        )

    def close(self) -> None:
        for each in self.reconstructors:
            each.transfers.calls.client.close()
            each.transfers.threads.close()

    def run(self, *nodes: int) -> Counter:
        """Runs a pass on these nodes, or on all, and returns the summed counts."""
        return sum(
            (Counter(run_pass(self.reconstructors[node])) for node in nodes or range(self.nodes.node_count)), Counter()
        )

    def report(self, node: int) -> dict:
        """Returns the recon entries of the node's last pass."""
        return self.reconstructors[node].finished(PassReport(0.0, 0.0, 1))

    def engine(self, node: int):
        return self.reconstructors[node].transfers.engines[0]

    def partition(self, name: str) -> int:
        return self.ring.partition(self.cluster.secrets.digest(*name.split("/", 3)[1:]))

    def primaries(self, name: str) -> list[int]:
        """Returns the node of each fragment index."""
        return [each.id for each in self.ring.primaries(self.partition(name))]

    def address(self, name: str, node: int) -> ObjectAddress:
        digest = self.cluster.secrets.hash_path(*name.split("/", 3)[1:])
        return ObjectAddress(f"sd{node}", str(self.partition(name)), 0, name, digest)

    def archives(self, body: bytes) -> list[bytes]:
        return encode_whole(self.scheme, body, hashlib.md5(body).hexdigest())

    def put(self, name: str, body: bytes, indexes: Iterable[int] | None = None, at=OLD, *, is_committed=True) -> None:
        """Stores these fragments, or all, on their primaries."""
        for index in range(self.scheme.fragment_count) if indexes is None else indexes:
            self.store(self.primaries(name)[index], name, body, Fragment(at, index, is_committed))

    def store(self, node: int, name: str, body: bytes, fragment: Fragment, archive: bytes | None = None) -> None:
        scheme = self.scheme
        archive = self.archives(body)[fragment.index] if archive is None else archive
        described = fragment_headers(
            fragment.index, hashlib.md5(body).hexdigest(), len(body), f"{scheme.ec_type} {scheme}", scheme.segment_size
        )
        headers = {"content-type": "text/plain", "etag": hashlib.md5(archive).hexdigest(), **described}
        address = self.address(name, node)
        self.engine(node).store(address, archive, crc32c(archive), fragment.timestamp, headers, fragment=fragment)

    def versions(self, name: str, node: int):
        return versions_of(self.engine(node).live(self.address(name, node)))

    def archive(self, name: str, node: int) -> bytes | None:
        return archive_of(self.engine(node), self.address(name, node))

    def assert_whole(self, name: str, body: bytes, at: Timestamp = OLD) -> None:
        """Asserts that each primary has exactly its own fragment, committed, and that no other node has any."""
        primaries = self.primaries(name)
        for node in range(self.nodes.node_count):
            own = (Fragment(at, primaries.index(node)),) if node in primaries else ()
            assert self.versions(name, node).fragments == own, f"node {node}"
        assert [self.archive(name, node) for node in primaries] == self.archives(body)

    def replace_drive(self, node: int) -> None:
        """Puts an empty, stale drive in the place of the node's."""
        drive = self.nodes.device_root(node) / f"sd{node}"
        shutil.move(drive, self.nodes.directory / f"replaced{node}")
        drive.mkdir()
        mark_stale(Fs(), drive)

    def is_in_sync(self, name: str, node: int) -> bool:
        states = SyncStateStore(
            self.nodes.device_root(node), self.nodes.directory / f"cache{node}", "objects", SystemClock()
        )
        return states.has(f"sd{node}", str(self.partition(name)))
