"""An inventory of a cluster's drives: every object, database and pending update, and whether it is on its primaries.

The module only reads the drives and sends no requests. A Place is one drive of one server, as the rings name it.
"""

import hashlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import apsw

from objstore.cluster.local.servers import ServerFile
from objstore.core.policy import ErasureScheme
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.fragments import FRAGMENT_INDEX, OBJECT_ETAG, OBJECT_LENGTH
from objstore.proxy.middleware.objects.slo.headers import SLO_ETAG
from objstore.replication.fragments.rebuild import decoder_for
from objstore.ring.formats.ring_file import load
from objstore.ring.model import Device, Ring
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.merge import split_bytes
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.erasure.header import BadFragment
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.replicas import DamagedObject
from objstore.storage.resolve import hash_parts, resolve, versions_of
from tests.support.drive_objects import DriveObjects, hash_directories, listed

_BLOCK = 1 << 20


@dataclass(frozen=True, slots=True, order=True)
class Place:
    """A drive, with its node's name, its server's address and its mount point."""

    node: str
    device: str
    address: tuple[str, int]
    path: str

    def __str__(self) -> str:
        return f"{self.node}/{self.device}"


@dataclass(frozen=True, slots=True)
class Body:
    """One replica of an object.

    problem: How the replica is corrupt, or "" if it is intact.
    shown_etag: The ETag that clients see. For a manifest it is derived from the segments.
    listed: The size and ETag in a listing.
    stored_size: The bytes on the drive. For a fragment, all other fields describe the whole object.
    """

    name: str
    etag: str
    size: int
    content_type: str
    problem: str = ""
    shown_etag: str = ""
    listed: tuple[int, str] = (0, "")
    stored_size: int = 0


@dataclass(slots=True)
class Copies:
    """All replicas of an object. names: The live files in each place that has any. homes: The primaries."""

    policy_index: int
    partition: int
    hash: str
    homes: tuple[Place, ...]
    names: dict[Place, tuple[str, ...]] = field(default_factory=dict)
    bodies: dict[Place, Body] = field(default_factory=dict)

    @property
    def is_at_home(self) -> bool:
        """Whether the object is identical on all primaries and exists nowhere else.

        Fragments must be committed, and each must have the index of its primary.
        """
        if set(self.names) != set(self.homes):
            return False
        live_sets = [resolve(self.names[home]) for home in self.homes]
        return len({tuple(hash_parts(live)) for live in live_sets}) == 1 and all(
            [each[1:] for each in versions_of(live).fragments] in ([], [(index, True)])
            for index, live in enumerate(live_sets)
        )

    @property
    def body(self) -> Body | None:
        """A replica of the newest version across all places, intact if possible, or None for a deleted object."""
        data = resolve({name for names in self.names.values() for name in names}).data
        if data is None:
            return None
        holding = [self.bodies[place] for place, names in self.names.items() if data.name in names]
        return min(holding, key=lambda body: bool(body.problem))

    def __str__(self) -> str:
        found = next((body.name for body in self.bodies.values() if body.name), self.hash)
        where = ", ".join(f"{place}: {' '.join(names)}" for place, names in sorted(self.names.items()))
        return f"{found} (partition {self.partition}, at home on {' '.join(map(str, sorted(self.homes)))}; {where})"


@dataclass(slots=True)
class Database:
    """All replicas of an account or container database. names is (account,) or (account, container)."""

    kind: str
    partition: int
    hash: str
    homes: tuple[Place, ...]
    places: list[Place] = field(default_factory=list)
    names: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.kind} {'/'.join(self.names)}"


class Disks:
    """The drives of a cluster.

    swift_dir: The directory of its rings.
    servers: The server files of all nodes.
    within: The command prefix with which a process reaches these servers, if they are in network namespaces.
    """

    def __init__(self, swift_dir: Path, servers: Sequence[ServerFile], within: Sequence[str] = ()) -> None:
        self.within = tuple(within)
        self.cluster: Cluster = load_cluster(swift_dir)
        self.rings = {kind: load(swift_dir / f"{kind}.ring.gz") for kind in ("account", "container")}
        self.object_rings = {
            policy.index: load(swift_dir / f"{policy.ring_name}.ring.gz") for policy in self.cluster.policies
        }
        self._servers = {server.address: server for server in servers if server.node != "-"}

    def place(self, device: Device) -> Place:
        server = self._servers[device.ip, device.port]
        return Place(server.node, device.device, server.address, f"{server.devices.resolve()}/{device.device}")

    def places(self, ring: Ring) -> list[Place]:
        return [self.place(device) for device in ring.devices if device is not None]

    def homes(self, ring: Ring, partition: int) -> tuple[Place, ...]:
        return tuple(self.place(node.device) for node in ring.primaries(partition))

    def objects(self, *, reads_bodies: bool = True) -> list[Copies]:
        """Returns every object and tombstone of all policies. reads_bodies: Also verify the body of each replica."""
        return [
            copies for index, ring in self.object_rings.items() for copies in self._objects(index, ring, reads_bodies)
        ]

    def _objects(self, index: int, ring: Ring, reads_bodies: bool) -> Iterable[Copies]:
        found: dict[tuple[str, str], Copies] = {}
        scheme = next(policy.erasure for policy in self.cluster.policies if policy.index == index)
        for place in self.places(ring):
            drive = DriveObjects(place.path, index)
            for partition, hash_hex in drive.all():
                names = _in_effect(drive.names(partition, hash_hex))
                if not names:
                    continue
                copies = found.get((partition, hash_hex))
                if copies is None:
                    homes = self.homes(ring, int(partition))
                    copies = found[partition, hash_hex] = Copies(index, int(partition), hash_hex, homes)
                copies.names[place] = names
                if reads_bodies and any(name.endswith(".data") for name in names):
                    copies.bodies[place] = _judged(partial(drive.open, partition, hash_hex), scheme)
        return found.values()

    def databases(self, kind: str) -> list[Database]:
        ring = self.rings[kind]
        found: dict[tuple[str, str], Database] = {}
        for place in self.places(ring):
            for partition, hash_hex, directory in hash_directories(f"{place.path}/{kind}s"):
                files = [name for name in listed(directory) if name.endswith(".db")]
                if not files:
                    continue
                database = found.get((partition, hash_hex))
                if database is None:
                    homes = self.homes(ring, int(partition))
                    database = found[partition, hash_hex] = Database(kind, int(partition), hash_hex, homes)
                database.places.append(place)
                database.names = database.names or _names_in(f"{directory}/{files[0]}", kind)
        return list(found.values())

    def pending(self) -> list[str]:
        """Returns the pending container updates."""
        return [
            f"{place}: {path.name}"
            for index, ring in self.object_rings.items()
            for place in self.places(ring)
            for path in Path(DeviceLayout(place.path).pending(index)).glob("*/*-*")
        ]

    def quarantined(self) -> list[str]:
        every = {place for ring in (*self.rings.values(), *self.object_rings.values()) for place in self.places(ring)}
        return [
            str(path) for path in {each.path: each for each in every} for path in Path(path).glob("quarantined/*/*")
        ]


def _in_effect(names: Iterable[str]) -> tuple[str, ...]:
    """Returns the live file names. A .meta file without data is ignored, since a replica may keep one with a
    tombstone."""
    live = resolve(names)
    files = (live.data, live.meta, live.content_type_meta) if live.data else (live.tombstone,)
    return tuple(sorted({file.name for file in (*files, *live.fragments, *live.markers) if file is not None}))


def _judged(open_replica: Callable[[], StoredObject | Absent], scheme: ErasureScheme | None) -> Body:
    try:
        found = open_replica()
    except (DamagedObject, OSError) as error:
        return Body("", "", 0, "", str(error) or "damaged")
    if isinstance(found, Absent):
        return Body("", "", 0, "", "gone meanwhile")
    with found:
        headers: Mapping[str, str] = found.headers
        if scheme is None:
            etag, size, problem = headers["etag"], found.size, _body_problem(found)
        else:
            etag, size, problem = headers[OBJECT_ETAG], int(headers[OBJECT_LENGTH]), _archive_problem(found, scheme)
        content_type = headers.get("content-type", "")
        _, joined_size = split_bytes(content_type)
        row = int(joined_size or size), headers.get(ROW_ETAG, etag)
        shown = headers.get(SLO_ETAG, etag)
        return Body(found.address.name, etag, size, content_type, problem, shown, row, found.size)


def _body_problem(found: StoredObject) -> str:
    digest, offset = hashlib.md5(), 0
    while data := found.body.pread(_BLOCK, offset):
        digest.update(data)
        offset += len(data)
    return "" if (digest.hexdigest(), offset) == (found.etag, found.size) else "wrong bytes"


def _archive_problem(found: StoredObject, scheme: ErasureScheme) -> str:
    decoder = decoder_for(scheme, found.headers)
    layout = decoder.layout
    try:
        for number in range(layout.segment_count):
            data = found.body.pread(layout.fragment_size(number), layout.archive_offset(number))
            decoder.verify(number, int(found.headers[FRAGMENT_INDEX]), data)
    except BadFragment as error:
        return str(error)
    return "" if found.size == layout.archive_size else "wrong size"


def _names_in(path: str, kind: str) -> tuple[str, ...]:
    """Returns the names that are stored in a database, or none if it cannot be read."""
    columns = "account" if kind == "account" else "account, container"
    try:
        connection = Connection(path, "ro", 10)
        try:
            row = connection.execute(f"SELECT {columns} FROM {kind}_stat").fetchone()
        finally:
            connection.close()
    except apsw.Error:
        return ()
    return tuple(row or ())
