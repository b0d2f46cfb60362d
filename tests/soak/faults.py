"""The faults of the soak test, which the seed chooses one after another. Transient faults are in passing.py.

A drive, a database or a byte is destroyed only if enough intact replicas exist elsewhere, because a cluster with three
replicas guarantees no more than that. Every fault is logged with its time.
"""

import os
import random
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from objstore.core.errors import DomainError
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.packed import log
from tests.soak.clients import Gate
from tests.soak.passing import Fault, Links, Log, Nodes, Processes, Splitting
from tests.support.drive_objects import DriveObjects
from tests.support.lying_there import Disks

CALM_S = 120.0
"""How long a destructive fault waits for the cluster to converge. After that, the fault is skipped and logged."""


class Target(Nodes, Protocol):
    """The interface that faults need from a cluster."""

    def device_path(self, node: str, device: str = "d1") -> Path: ...

    def disks(self) -> Disks: ...


class RingChanges(Protocol):
    """A cluster whose drives can be changed."""

    def change_drives(self, chance: random.Random) -> str:
        """Starts a planned change, and returns its description."""

    def is_changing(self) -> bool: ...


class Faults:
    """is_whole: Returns whether the cluster has converged. Destructive faults pause the clients and wait for that."""

    def __init__(
        self,
        target: Target,
        seed: int,
        gate: Gate,
        is_whole: Callable[[], bool],
        splitting: Splitting | None = None,
        say: Callable[[str], None] = lambda text: None,
        destroys_every_s: float = 12.0,
        changes: RingChanges | None = None,
    ) -> None:
        self._target = target
        self._random = random.Random(f"{seed}/faults")
        self._gate = gate
        self._is_whole = is_whole
        self._destroys_every_s = destroys_every_s
        self._log = Log(say)
        self._mild: list[Fault] = Processes(target, target.nodes, self._random, self._log).kinds
        self._mild += [self._byte_flipped, self._byte_flipped, self._logs_sealed, self._index_lost]
        self._destructive = [self._disk_emptied, self._database_lost, self._records_lost]
        if splitting is not None:
            self._mild += Links(splitting, target.nodes, self._random, self._log).kinds
        self._changes = changes
        if changes is not None:
            self._destructive += [self._drives_changed] * 2
        self.calm_s = 0.0
        """The time for which the clients were paused."""

    @property
    def log(self) -> list[str]:
        return self._log.lines

    def run(self, is_over: threading.Event) -> None:
        """Injects faults until the run is over. All transient faults are undone by then."""
        next_s = time.monotonic() + self._destroys_every_s / 2
        if self._changes is not None:
            is_over.wait(self._destroys_every_s / 2)
            self._drives_changed()
        while not is_over.is_set():
            # During a change, the cluster is not whole for minutes, and the clients must not wait for that.
            if time.monotonic() >= next_s and not (self._changes and self._changes.is_changing()):
                self._random.choice(self._destructive)()
                next_s = time.monotonic() + self._destroys_every_s
            else:
                self._random.choice(self._mild)(is_over)
            is_over.wait(self._random.uniform(0.1, 1.0))

    def _drives_changed(self) -> None:
        assert self._changes is not None
        self._log(self._changes.change_drives(self._random))

    def _byte_flipped(self, is_over: threading.Event) -> None:
        """Flips a byte in one replica of an object whose replicas are all intact."""
        found = [
            copies
            for copies in self._target.disks().objects()
            if copies.is_at_home
            and len(copies.bodies) == len(copies.homes)
            and all(body.size and not body.problem for body in copies.bodies.values())
        ]
        if not found:
            return
        copies = self._random.choice(sorted(found, key=lambda each: each.hash))
        place = self._random.choice(sorted(copies.homes))
        (name,) = [name for name in copies.names[place] if name.endswith(".data")]
        path, offset = DriveObjects(place.path, copies.policy_index).body_place(copies.partition, copies.hash, name)
        body = copies.bodies[place]
        with suppress(FileNotFoundError):  # Overwritten or deleted meanwhile.
            flip(path, offset + self._random.randrange(body.stored_size))
            self._log(f"a byte of {body.name} on {place} flipped ({name})")

    def _logs_sealed(self, is_over: threading.Event) -> None:
        """Starts new volumes, because a run writes too little for the replicators to compact anything otherwise."""
        power = self._target.disks().object_rings[0].part_power
        for node in self._target.nodes:
            drive = DriveDirectories(str(self._target.device_path(node)))
            with suppress(DomainError):
                log.Log(Fs(), SystemClock(), drive, 0, lambda: power).seal()
        self._log("the logs are sealed")

    def _index_lost(self, is_over: threading.Event) -> None:
        node = self._random.choice(self._target.nodes)
        for path in self._packed(node).glob("index-*"):
            away(path)
        self._log(f"index of {node} lost")

    def _records_lost(self) -> None:
        node, is_whole_log = self._random.choice(self._target.nodes), self._random.random() < 0.5

        def lose() -> None:
            volumes = sorted(self._packed(node).glob("*.v1"))
            away(self._packed(node) if is_whole_log or not volumes else self._random.choice(volumes))

        self._destroy(f"{'log' if is_whole_log else 'a volume'} of {node} lost", lose)

    def _packed(self, node: str) -> Path:
        return Path(DriveDirectories(str(self._target.device_path(node))).packed(0))

    def _disk_emptied(self) -> None:
        node = self._random.choice(self._target.nodes)
        self._destroy(f"disk of {node} emptied", lambda: empty(self._target.device_path(node)))

    def _database_lost(self) -> None:
        databases = [each for kind in ("container", "account") for each in self._target.disks().databases(kind)]
        if not databases:
            return
        database = self._random.choice(sorted(databases, key=lambda each: each.hash))
        place = self._random.choice(sorted(database.homes))
        path = Path(place.path, f"{database.kind}s", str(database.partition), database.hash[-3:], database.hash)
        self._destroy(f"database of {database} on {place} lost", lambda: away(path))

    def _destroy(self, what: str, act: Callable[[], None]) -> None:
        """Destroys data once writes are paused and every replica is on its primary, so that enough replicas remain."""
        began_s = time.monotonic()
        with self._gate.closed():
            while not self._is_whole():
                if time.monotonic() - began_s > CALM_S:
                    self._log(f"left out, for the cluster was not whole in {CALM_S:.0f} s: {what}")
                    break
                time.sleep(0.2)
            else:
                act()
                self._log(f"{what} (after {time.monotonic() - began_s:.1f} s of calm)")
        self.calm_s += time.monotonic() - began_s


def flip(path: Path, position: int) -> None:
    """Changes one byte of a file in place, as a bad drive would."""
    with path.open("r+b") as file:
        file.seek(position)
        byte = file.read(1)
        if byte:
            file.seek(position)
            file.write(bytes([byte[0] ^ 0x40]))


def empty(device: Path) -> None:
    """Empties a drive with one rename per directory, because servers may be writing there."""
    for name in sorted(os.listdir(device)):
        if not name.startswith("lost-"):
            away(device / name)


def away(path: Path) -> None:
    """Moves a path to a directory on the same file system that no server reads."""
    device = next(parent for parent in (path, *path.parents) if parent.parent.parent.name == "nodes")
    graveyard = device.parent.parent.parent / "lost"
    graveyard.mkdir(exist_ok=True)
    with suppress(FileNotFoundError):
        path.rename(graveyard / f"{time.monotonic_ns()}-{path.name}")
