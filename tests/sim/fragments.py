"""The state in which the fragments of an erasure-coded policy must be after the faults have ended and the daemons ran.

Each primary has exactly its own fragment of each object, committed and with the bytes that a PUT would write, and all
have the same POST. Nothing is prepared, nothing is left on another drive, and every drive is in sync.
"""

import hashlib
from collections import defaultdict
from collections.abc import Iterator, Mapping

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import StoredObject
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.erasure.encoder import encode_whole
from objstore.storage.resolve import LiveSet, hash_parts, resolve, versions_of
from tests.sim.disk import SimFs
from tests.sim.nodes import Node
from tests.sim.world import World


def fragment_problems(world: World, bodies: Mapping[str, bytes]) -> Iterator[str]:
    """Yields the problems. bodies: What a GET returns for each object that exists, by /v1/account/container/object."""
    ring = world.ring("object")
    paths = {world.secrets.hash_path(*path.split("/", 4)[2:]): path for path in bodies}
    found: dict[tuple[int, str], dict[str, LiveSet]] = defaultdict(dict)
    for node, disk in _drives(world):
        for partition, hash_hex, names in node.store.replicas(node.root / disk, 0):
            live = resolve(names)
            if live.fragments or live.tombstone:
                found[int(partition), hash_hex][disk] = live
    for (partition, hash_hex), held in sorted(found.items()):
        primaries, name = ring.primaries(partition), paths.get(hash_hex, hash_hex)
        members = {each.name: each.index if each.shares is None else each.shares for each in ring.members(partition)}
        for disk, live in held.items():
            versions = versions_of(live)
            if disk not in members:
                yield f"{name}: left on {disk}, which is no primary: {live.names}"
            elif versions.prepared:
                yield f"{name}: still prepared on {disk}: {live.names}"
            elif [each.index for each in versions.fragments] not in ([], [members[disk]]):
                yield f"{name}: {disk} has {live.names}; expected index {members[disk]}"
        if len({tuple(hash_parts(held[disk])) if disk in held else () for disk in members}) > 1:
            names = {disk: held[disk].names if disk in held else () for disk in members}
            yield f"{name}: the primaries differ: {names}"
        elif hash_hex in paths:
            yield from _wrong_bytes(world, name, hash_hex, partition, primaries, bodies[name])
    for hash_hex in paths.keys() - {hash_hex for _, hash_hex in found}:
        yield f"{paths[hash_hex]}: was returned, but has no fragments"
    yield from _stale(world)


def _drives(world: World) -> list[tuple[Node, str]]:
    """Returns the drives that are in the ring."""
    known = {each.device for each in world.ring("object").devices if each is not None}
    return [(node, disk) for node in world.nodes for disk in node.disks if disk in known]


def _wrong_bytes(
    world: World, path: str, hash_hex: str, partition: int, primaries: tuple[ReplicaLocation, ...], body: bytes
) -> Iterator[str]:
    assert world.scheme is not None
    archives = encode_whole(world.scheme, body, hashlib.md5(body).hexdigest())
    for primary, archive in zip(primaries, archives, strict=True):
        node = next(each for each in world.nodes if each.ip == primary.device.ip)
        context = EngineContext(Devices(node.root, mount_check=False), world.secrets, SystemClock(), SimFs())
        address = ObjectAddress(primary.name, str(partition), 0, path.removeprefix("/v1"), hash_hex)
        try:
            stored = engines_for(world.policies, context)[0].open(address)
        except Exception as error:
            yield f"{path}: the fragment on {primary.name}: {error!r}"
            continue
        if not isinstance(stored, StoredObject):
            yield f"{path}: no fragment on {primary.name}"
            continue
        with stored:
            if stored.body.pread(stored.size + 1, 0) != archive:
                yield f"{path}: wrong bytes in the fragment on {primary.name}"


def _stale(world: World) -> Iterator[str]:
    ring = world.ring("object")
    for node, disk in _drives(world):
        states = SyncStateStore(node.root, node.root.parent / "cache", "objects", SystemClock())
        own = [each for each in range(ring.partition_count) if disk in (one.name for one in ring.primaries(each))]
        if stale := [each for each in own if not states.has(disk, str(each))]:
            yield f"{disk}: still stale for the partitions {stale}"
