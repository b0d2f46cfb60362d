"""The status of each ring: its version, digest, balance and dispersion, pending moves, and nodes with a different
file."""

import time
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from objstore.admin.rings import RingAdmin
from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.rebalance.changes import NodeAddress
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.local_steps import LocalStepScheduler
from objstore.cluster.state.node_state import differing_rings
from objstore.cluster.state.ring_manifest import BUILDER_SUFFIX, RING_SUFFIX, digest_of, read_manifest
from objstore.ring.builder.file import load_builder
from objstore.ring.builder.state import RingBuilder
from objstore.ring.model import Ring
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import format_address
from objstore.runtime.process import lock


@dataclass(frozen=True, slots=True)
class RingSummary:
    """The status of one ring.

    sha256: The digest of the ring file.
    balance, dispersion: Percentages.
    waiting: The partitions that may not move yet, for at most wait_s seconds. It is None without a local builder.
    draining: The partition replicas that are still assigned to drives with zero weight.
    differs: The nodes whose ring file is different.
    """

    ring: str
    version: int | None
    sha256: str
    drives: int
    replicas: float
    balance: float
    dispersion: float
    waiting: int | None
    wait_s: int
    draining: int
    differs: tuple[str, ...]
    part_power: int


@dataclass(frozen=True, slots=True)
class DriveShare:
    """A drive's share of a ring.

    partitions: The partition replicas that are assigned to the drive.
    wanted: The number that its weight calls for.
    leaving: The replicas that are moving away from it. It stays in their quorums until they have arrived.
    """

    node: str
    drive: str
    zone: int
    partitions: int
    wanted: float
    leaving: int


def shares(ring: Ring, nodes: Mapping[str, NodeAddress]) -> list[DriveShare]:
    """Returns the share of every drive, grouped by node. `nodes` maps node names to addresses."""
    counts = Counter[int]()
    for row in ring.rows:
        counts.update(row)
    leaving = Counter(move.source for move in ring.moves.values())
    devices = [device for device in ring.devices if device is not None]
    per_weight = counts.total() / (sum(device.weight for device in devices) or 1.0)
    names = {(node.ip, node.port(kind)): name for name, node in nodes.items() for kind in STORAGE_KINDS}
    found = [
        DriveShare(
            names.get((device.ip, device.port)) or format_address((device.ip, device.port)),
            device.device,
            device.zone,
            counts[device.id],
            device.weight * per_weight,
            leaving[device.id],
        )
        for device in devices
    ]
    return sorted(found, key=lambda share: (len(share.node), share.node, share.drive))


def ring_summaries(rings: RingAdmin) -> tuple[int | None, list[str], list[RingSummary]]:
    """Returns the version of the ring set, notes on problems such as manually installed rings, and each ring's summary.

    The version is None if there is no rings.json. Raises DomainError or OSError.
    """
    etc = rings.directory.etc
    notes: list[str] = []
    if rings.has_builders and any(presence.matching(etc, f"*{BUILDER_SUFFIX}")):
        notes = RingCoordinator(etc).foreign()
    manifest = read_manifest(etc, Fs())
    remote: list[tuple[str, str]] = []
    known, problem = rings.cluster
    notes += [problem] if problem else []
    if known is not None:
        remote = list(differing_rings(known))
        notes += [node.problem for node in known.nodes if node.problem]
        # On the ring coordinator, the notes already include these.
        notes += [] if rings.has_builders else [f"{known.holder}: {text}" for text in known.foreign]
    facts = [_summarize(rings, etc / f"{name}{RING_SUFFIX}", name, ring, remote) for name, ring in rings.rings.items()]
    return None if manifest is None else manifest.version, notes, facts


def ring_status(rings: RingAdmin) -> dict[str, Any]:
    """Returns the output of `objstore ring status` as JSON values.

    nodes: The state of each node. It is empty for a single-machine cluster.
    steps: What the next step of a change is waiting for.
    """
    version, notes, facts = ring_summaries(rings)
    known, _ = rings.cluster
    return {
        "version": version,
        "rings": [asdict(fact) for fact in facts],
        "notes": notes,
        "nodes": [] if known is None else known.to_json()["nodes"],
        "steps": steps_text(rings),
    }


def steps_text(rings: RingAdmin) -> str:
    """Returns what the next step is waiting for, or "" if there is no step or the ring coordinator does not respond."""
    if rings.client is not None:
        known, _ = rings.cluster
        return "" if known is None else known.steps
    text = LocalStepScheduler(rings.directory, call_with_timeout).text()
    if text and not lock.is_held(rings.directory.run):
        return f"{text}; no step starts until the cluster is running: objstore up {rings.directory.root}"
    return text


def _summarize(rings: RingAdmin, path: Path, name: str, ring: Ring, remote: Iterable[tuple[str, str]]) -> RingSummary:
    """Summarizes one ring. `remote` holds (node, ring file) for each file that differs on a remote node."""
    digest = digest_of(path.read_bytes())
    builder_path = path.with_name(f"{name}{BUILDER_SUFFIX}")
    builder = load_builder(builder_path) if rings.has_builders and presence.exists(builder_path) else None
    shown = builder or RingBuilder.from_ring(ring, 0)
    now_s = int(time.time())
    return RingSummary(
        name,
        ring.version,
        digest,
        sum(device is not None and device.weight > 0 for device in ring.devices),
        ring.replica_count,
        shown.balance(),
        shown.dispersion,
        None if builder is None else builder.waiting_count(now_s),
        0 if builder is None else builder.seconds_until_moves(now_s),
        _draining(ring),
        (*_differing(rings, path.name, digest), *(node for node, file in remote if file == path.name)),
        ring.part_power,
    )


def _draining(ring: Ring) -> int:
    drained = {device.id for device in ring.devices if device is not None and not device.weight}
    return sum(sum(map(drained.__contains__, row)) for row in ring.rows) if drained else 0


def _differing(rings: RingAdmin, file_name: str, digest: str) -> tuple[str, ...]:
    """Returns the local nodes whose servers read a different file of this name, or lack it."""
    found: dict[str, None] = {}
    for server in rings.servers:
        path = server.swift_dir / file_name
        # The directory's own file is not read again, because a step may have replaced it in the meantime.
        if not presence.exists(path) or (not _is_same_folder(path, rings) and digest_of(path.read_bytes()) != digest):
            found[server.node] = None
    return tuple(found)


def _is_same_folder(path: Path, rings: RingAdmin) -> bool:
    return path.parent.samefile(rings.directory.etc)
