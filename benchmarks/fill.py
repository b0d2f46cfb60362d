"""Fills the drives of a stopped cluster with the data that requests would have created, in minutes instead of hours.

    fill(ClusterDirectory(path), Contents(objects=100_000, deleted=100_000, containers=10_000))

Everything is stored on all its primaries: objects and tombstones, their rows in the containers, and the containers with
their counts in a single account. The suffix hashes and the replicators' caches of in-sync partitions
(replication/in_sync_cache.py) are written too, because a first full comparison would take longer than all the rest.
Small objects are packed, and large ones are files.
"""

import hashlib
import multiprocessing
import os
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice
from pathlib import Path

from objstore.cluster.directory import DEVICE, ClusterDirectory
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.replication.in_sync_cache import InSyncCache
from objstore.ring.formats.ring_file import load
from objstore.ring.model import ReplicaLocation, Ring
from objstore.ring.part_powers import part_powers
from objstore.runtime.checksum import crc32c
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.change_tokens import STABLE_AFTER_S
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.storage.address import ObjectAddress
from objstore.storage.db import on_disk
from objstore.storage.db.account import broker
from objstore.storage.db.connection import connect
from objstore.storage.db.container import broker as container
from objstore.storage.db.container import stat_changes
from objstore.storage.db.kind import DatabaseKind
from objstore.storage.db.location import Location
from objstore.storage.db.merge import ContainerRow
from objstore.storage.db.rows import merge_container_rows, merge_object_rows
from objstore.storage.db.sync_points import INCOMING, max_row, raise_sync_points
from objstore.storage.engine import Engine
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.files.partitions import PartitionDirectories
from objstore.storage.packed.records import BODY_BYTES_MAX

ACCOUNT = "AUTH_admin"
BODY = b"0123456789abcdef" * 64
AGE_S = 3600
"""The age of all generated data."""
_CONTENT_TYPE = "text/plain"
_TICKS_BETWEEN = 123_457
"""The time between the writes of adjacent objects in a listing, in ticks of 10 µs."""
_ROWS_AT_ONCE = 10_000
_RECORDS_AT_ONCE = 2000
_PLACES = {"account": DEVICE, "container": DEVICE, "object": f"{DEVICE}-0"}
"""Part of the file name of each replicator's cache of in-sync partitions."""


class HastyFs(Fs):
    """A file system that never syncs. The files of a benchmark need not survive a power failure."""

    def sync(self, fd: int) -> None:
        return None

    sync_data = sync

    def sync_directory(self, path: str) -> None:
        return None

    def sync_directories(self, paths: Sequence[str]) -> None:
        return None


@dataclass(frozen=True, slots=True)
class Contents:
    """The numbers of objects and of tombstones (`deleted`). Both are spread evenly over the containers."""

    objects: int = 0
    deleted: int = 0
    containers: int = 1
    object_bytes: int = len(BODY)

    @property
    def body(self) -> bytes:
        return (BODY * (self.object_bytes // len(BODY) + 1))[: self.object_bytes]

    @property
    def are_packed(self) -> bool:
        return self.object_bytes <= BODY_BYTES_MAX

    def names_in(self, number: int) -> Iterator[tuple[str, bool]]:
        """Yields the name of each object in a container, and whether it is deleted."""
        yield from ((f"o{index:08d}", False) for index in range(number, self.objects, self.containers))
        yield from ((f"x{index:08d}", True) for index in range(number, self.deleted, self.containers))


def container_name(number: int) -> str:
    return f"c{number:06d}"


def fill(directory: ClusterDirectory, contents: Contents) -> None:
    """Writes the contents, using one process per core."""
    assert contents.containers > 0, "objects are in containers"
    now = Timestamp.from_seconds(float(int(SystemClock().now().seconds) - AGE_S))
    shares = os.cpu_count() or 1
    with multiprocessing.get_context("spawn").Pool(shares) as pool:
        tasks = [partial(_fill_share, directory, contents, now, share, shares) for share in range(shares)]
        if contents.are_packed:
            tasks += [partial(_pack, directory, contents, now, node) for node in directory.node_names()]
        for result in [pool.apply_async(task) for task in tasks]:
            result.get()
        _Disks(directory).add_account(contents, now)
        for result in [pool.apply_async(_hash, (directory, node)) for node in directory.node_names()]:
            result.get()
    time.sleep(2 * STABLE_AFTER_S)
    _agree(directory)


def add_listing(directory: ClusterDirectory, name: str, names: Sequence[str]) -> None:
    """Adds a container whose listing has these names, in byte order and each with its own timestamp.

    Only the rows are created, not the objects.
    """
    now = Timestamp.from_seconds(float(int(SystemClock().now().seconds) - AGE_S))
    disks = _Disks(directory)
    etag = hashlib.md5(BODY, usedforsecurity=False).hexdigest()

    def initialize(connection: Connection, new_id: str) -> None:
        stat_changes.initialize(connection, ACCOUNT, name, now, now, 0, new_id, {})
        for start in range(0, len(names), _ROWS_AT_ONCE):
            rows = [
                ObjectRow(
                    each, Timestamp(now.ticks - at * _TICKS_BETWEEN).internal, len(BODY), _CONTENT_TYPE, etag, 0, 0
                )
                for at, each in enumerate(names[start : start + _ROWS_AT_ONCE], start)
            ]
            merge_object_rows(connection, rows)

    disks.add_database(container.KIND, (ACCOUNT, name), initialize)


def policy_engine(directory: ClusterDirectory, node: str, fs: Fs) -> Engine:
    """Returns the engine of policy 0 for a node's drives."""
    cluster = load_cluster(directory.etc)
    devices, powers = Devices(directory.nodes / node, False), part_powers(cluster.swift_dir, cluster.policies)
    context = EngineContext(devices, cluster.secrets, SystemClock(), fs, part_power=powers)
    return engines_for(cluster.policies, context)[0]


def _hash(directory: ClusterDirectory, node: str) -> None:
    """Computes the suffix hashes of a node's files."""
    disks = _Disks(directory)
    for partition in disks.places(node).on_device(DEVICE, 0):
        disks.engines[node].hashes(DEVICE, 0, partition)


def _agree(directory: ClusterDirectory) -> None:
    """Records in the replicators' caches that all replicas are in sync."""
    disks = _Disks(directory)
    for kind, ring in disks.rings.items():
        stamps = {node: disks.stamps(kind, node, range(ring.partition_count)) for node in directory.node_names()}
        for node in directory.node_names():
            agreements = InSyncCache(time.monotonic)
            for partition in disks.partitions(kind, node):
                copies = {disks.node(kind, each): each for each in ring.primaries(partition)}
                del copies[node]
                others = [(each, stamps[name][partition]) for name, each in copies.items()]
                agreements.note(partition, stamps[node][partition], others, disks.contents(kind, node, partition))
            directory.cache(node).mkdir(parents=True, exist_ok=True)
            agreements.save(directory.cache(node) / f"{kind}-replicator-{_PLACES[kind]}.agreements")


def _pack(directory: ClusterDirectory, contents: Contents, now: Timestamp, node: str) -> None:
    _Disks(directory).add_records(contents, now, node)


def _fill_share(directory: ClusterDirectory, contents: Contents, now: Timestamp, share: int, shares: int) -> None:
    disks = _Disks(directory)
    for number in range(share, contents.containers, shares):
        disks.add_container(contents, number, now)


class _Body:
    def __init__(self, data: bytes) -> None:
        self.data = data
        self.crc = crc32c(data)
        self.etag = hashlib.md5(data, usedforsecurity=False).hexdigest()
        self.headers = {"content-type": _CONTENT_TYPE, "etag": self.etag}


class _Disks:
    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory
        self._cluster = load_cluster(directory.etc)
        self.rings = {name: load(directory.etc / f"{name}.ring.gz") for name in ("account", "container", "object")}
        self._nodes = {
            (kind, port): node
            for kind, ring in self.rings.items()
            for port, node in zip(_ports(ring), directory.node_names(), strict=True)
        }
        self.engines = {node: policy_engine(directory, node, HastyFs()) for node in directory.node_names()}

    def add_records(self, contents: Contents, now: Timestamp, node: str) -> None:
        """Packs a node's objects. Their order is unrelated to their partitions, as it is after real writes."""
        body, writes = _Body(contents.body), self._writes_of(contents, node)
        while some := list(islice(writes, _RECORDS_AT_ONCE)):
            with self.engines[node].batch(DEVICE, 0) as batch:
                for address, is_deleted in some:
                    if is_deleted:
                        batch.delete(address, now)
                    else:
                        batch.store(address, body.data, body.crc, now, body.headers)

    def _writes_of(self, contents: Contents, node: str) -> Iterator[tuple[ObjectAddress, bool]]:
        ring = self.rings["object"]
        held = [
            any(self.node("object", each) == node for each in ring.primaries(partition))
            for partition in range(ring.partition_count)
        ]
        for number in range(contents.containers):
            in_container = container_name(number)
            for name, is_deleted in contents.names_in(number):
                digest = self._cluster.secrets.digest(ACCOUNT, in_container, name)
                if held[partition := ring.partition(digest)]:
                    path = f"/{ACCOUNT}/{in_container}/{name}"
                    yield ObjectAddress(DEVICE, str(partition), 0, path, digest.hex()), is_deleted

    def add_container(self, contents: Contents, number: int, now: Timestamp) -> None:
        """Creates a container, and its objects unless they are packed."""
        name, body, rows = container_name(number), _Body(contents.body), []
        for each, is_deleted in contents.names_in(number):
            if not contents.are_packed:
                self._add_files(name, each, now, None if is_deleted else body)
            size, etag = (0, "noetag") if is_deleted else (contents.object_bytes, body.etag)
            rows.append(ObjectRow(each, now.internal, size, _CONTENT_TYPE, etag, int(is_deleted), 0))
        live = sum(not row.deleted for row in rows)

        def initialize(connection: Connection, new_id: str) -> None:
            stat_changes.initialize(connection, ACCOUNT, name, now, now, 0, new_id, {})
            merge_object_rows(connection, rows)
            connection.execute(
                "UPDATE container_info SET reported_put_timestamp = ?, reported_object_count = ?, "
                "reported_bytes_used = ?",
                (now.internal, live, live * contents.object_bytes),
            )

        self.add_database(container.KIND, (ACCOUNT, name), initialize)

    def add_account(self, contents: Contents, now: Timestamp) -> None:
        """Creates the account. All containers must exist already."""
        rows = []
        for number in range(contents.containers):
            live = len(range(number, contents.objects, contents.containers))
            rows.append(
                ContainerRow(container_name(number), now.internal, "0", live, live * contents.object_bytes, 0, 0)
            )

        def initialize(connection: Connection, new_id: str) -> None:
            broker.initialize(connection, ACCOUNT, now, now, new_id, {})
            merge_container_rows(connection, rows)

        self.add_database(broker.KIND, (ACCOUNT,), initialize)

    def places(self, node: str) -> PartitionDirectories:
        return PartitionDirectories(Devices(self._directory.nodes / node, False))

    def stamps(self, kind: str, node: str, partitions: Sequence[int]) -> list[bytes]:
        now_s = time.time()
        if kind == "object":
            return self.engines[node].change_tokens(DEVICE, 0, partitions, now_s)
        return on_disk.change_tokens(f"{self._directory.nodes}/{node}/{DEVICE}", f"{kind}s", partitions, now_s)

    def partitions(self, kind: str, node: str) -> list[int]:
        if kind == "object":
            return list(map(int, self.engines[node].partitions(DEVICE, 0)))
        return on_disk.partitions(f"{self._directory.nodes}/{node}/{DEVICE}", f"{kind}s")

    def contents(self, kind: str, node: str, partition: int) -> bytes:
        if kind == "object":
            return b""
        device = f"{self._directory.nodes}/{node}/{DEVICE}"
        return on_disk.contents(on_disk.locations(device, f"{kind}s", partition))

    def _add_files(self, in_container: str, name: str, now: Timestamp, body: _Body | None) -> None:
        """Stores an object or, without a body, a tombstone."""
        ring = self.rings["object"]
        digest = self._cluster.secrets.digest(ACCOUNT, in_container, name)
        partition = ring.partition(digest)
        first, *others = ring.primaries(partition)
        address = ObjectAddress(first.name, str(partition), 0, f"/{ACCOUNT}/{in_container}/{name}", digest.hex())
        engine = self.engines[self.node("object", first)]
        if body is None:
            engine.delete(address, now)
        else:
            engine.store(address, body.data, body.crc, now, body.headers)
        below = f"objects/{partition}/{address.suffix}/{address.hash_hex}"
        file = f"{now.internal}.{'ts' if body is None else 'data'}"
        for other in others:
            # Hard links are equivalent to copies here, because a committed file is never modified.
            target = f"{self._device('object', other)}/{below}"
            os.makedirs(target)
            os.link(f"{self._device('object', first)}/{below}/{file}", f"{target}/{file}")

    def add_database(
        self, kind: DatabaseKind, names: tuple[str, ...], initialize: Callable[[Connection, str], None]
    ) -> None:
        """Builds a database once, in memory, and writes it to each primary. The replicas differ only in their
        fixed-length id and their sync points."""
        digest = self._cluster.secrets.digest(*names)
        ring = self.rings[kind.server]
        partition = ring.partition(digest)
        new_id = str(uuid.uuid4())
        connection = connect(":memory:", create=True)
        connection.execute("BEGIN")
        initialize(connection, f"{new_id}-{DEVICE}")
        connection.execute("COMMIT")
        ids = {node: str(uuid.uuid4()) for node in ring.primaries(partition)}
        last_row = max_row(connection, "container" if kind is broker.KIND else "object")
        for node, own_id in ids.items():
            # Without sync points, the first write would make each replicator offer every row.
            connection.execute(f"DELETE FROM {INCOMING}")
            raise_sync_points(connection, [(f"{each}-{DEVICE}", last_row) for each in ids.values() if each != own_id])
            place = Location(self._device(kind.server, node), kind.datadir, str(partition), digest.hex())
            os.makedirs(place.directory)
            Path(place.new_path).write_bytes(connection.serialize("main").replace(new_id.encode(), own_id.encode()))
        connection.close()

    def _device(self, kind: str, node: ReplicaLocation) -> str:
        return f"{self._directory.nodes}/{self.node(kind, node)}/{node.name}"

    def node(self, kind: str, node: ReplicaLocation) -> str:
        return self._nodes[kind, node.address[1]]


def _ports(ring: Ring) -> list[int]:
    """Returns the ring's ports, which sort in the same order as the node names."""
    return sorted({device.port for device in ring.devices if device is not None})
