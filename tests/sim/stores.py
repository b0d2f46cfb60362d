"""The simulator's direct access to the objects of each engine: listing replicas, and losing or corrupting them.

Everything else in the simulator is the same for all engines. `drive` is the directory of a drive.
"""

import copy
import os
import random
import shutil
from collections import Counter
from collections.abc import Callable, Container, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import eventlet

from objstore.core.policy import policy_directory
from objstore.core.timestamp import Timestamp
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk import prepared
from objstore.storage.drive import DriveDirectories
from objstore.storage.memory.drive import memory_drive
from objstore.storage.packed import (
    batch,
    compaction,
    engine,
    index,
    log,
    objects,
    recovery,
    small_files,
    tail,
    writer,
)
from objstore.storage.packed.index import Index
from objstore.storage.packed.log import Log, Rebuilding
from objstore.storage.packed.rows import OFFSET_BITS, OFFSET_MASK, entries_of, names_of
from objstore.storage.resolve import DATA
from tests.sim.disk import SimFs, with_effect
from tests.sim.host import HOST, current_process
from tests.support.durability import ByChance, Content


class StoredReplica(NamedTuple):
    """One object on one drive, with the names of its files or records."""

    partition: str
    hash_hex: str
    names: list[str]


class FileStore:
    """The objects that the packed engine keeps as files."""

    def replicas(self, drive: Path, policy_index: int) -> Iterator[StoredReplica]:
        for path in sorted((drive / policy_directory("objects", policy_index)).glob("*/???/" + "?" * 32)):
            yield StoredReplica(path.parts[-3], path.name, os.listdir(path))

    def lose(self, drive: Path, timestamp: Timestamp) -> None:
        """Durably removes the data of one upload, and the suffix hashes that included it."""
        for path in (drive / "objects").glob(f"*/*/*/{timestamp.internal}*{DATA}"):
            path.unlink()
            (path.parents[2] / "hashes.pkl").unlink(missing_ok=True)
            for directory in (path.parent, path.parents[2]):
                SimFs.shadow.directory_synced(str(directory))

    def corrupt(self, drive: Path, chance: random.Random, spared: Container[str] = ()) -> tuple[str, str] | None:
        """Silently corrupts one body of policy 0, if there is any, and returns its hash and the name of its data.

        spared: The names of data that must stay intact. If the choice falls on one, nothing is corrupted.
        """
        files = sorted((drive / "objects").glob(f"*/*/*/*{DATA}"))
        if not files:
            return None
        path = chance.choice(files)
        if path.name in spared:
            return None
        content = Content.of(str(path))
        content.data = _corrupted(content.data)
        with open(path, "r+b") as file:
            file.write(content.data)
            file.truncate()
        SimFs.shadow.files[os.stat(path).st_ino] = content
        return path.parent.name, path.name

    def save(self, drive: Path, saved: Path) -> None:
        """Completes `saved`, which is a copy of the drive's directory and will later take its place."""

    def power_cut(self, drive: Path) -> None:
        """Replaces the drive's directory with one that holds what was synced, and a random part of the rest."""
        SimFs.shadow.power_cut(str(drive), ByChance(HOST.random))


class PackedStore(FileStore):
    """The objects of the packed engine. Its large objects are files."""

    diskfile_module = "egg:objstore#packed"
    has_write_channels = True

    def __init__(self) -> None:
        self.events = Counter[str]()

    def install(self) -> None:
        """Makes the few objects of a run enough for merges, new volumes, compactions and rebuilds of several steps."""
        tail.RECORDS_MAX, index._ROWS_AT_ONCE, log.VOLUME_BYTES_MIN = 4, 2, 1500
        prepared.BYTES_MIN = 1500
        compaction.ACTIVE_DEAD_BYTES_MIN, compaction.STEP_RECORDS, recovery.STEP_RECORDS = 500, 3, 12
        # The largest bodies of the mixes stay files, and those of a few KiB are treated as large records.
        batch.BODY_BYTES_MAX = small_files.BODY_BYTES_MAX = engine.BODY_BYTES_MAX = writer.BODY_BYTES_MAX = 1 << 16
        objects.BLOCK_BYTES_MIN = compaction.HOLE_BYTES_MIN = 4096
        SimFs.write_at, SimFs.punch_hole = with_effect("write_at", "overwrite"), with_effect("punch_hole", "overwrite")
        Index.merge = self._traced(Index.merge, "merges its tail")
        compaction.Compaction._compact = self._traced(compaction.Compaction._compact, "compacts a volume")
        recovery.Recovery._mark_stale = self._traced(recovery.Recovery._mark_stale, "has lost records")

    def _traced(self, method: Callable[..., Any], text: str) -> Callable[..., Any]:
        def traced(*arguments: Any) -> Any:
            self.events[text] += 1
            HOST.trace(f"{getattr(current_process(), 'name', 'the simulator')}: a log {text}")
            return method(*arguments)

        return traced

    def lose_records(self, drive: Path, chance: random.Random) -> None:
        """Durably removes the log of policy 0, or one of its files, or the end of a volume."""
        directory = Path(DriveDirectories(str(drive)).packed(0))
        volumes = [path for path in sorted(directory.glob("*.v1")) if path.stat().st_size]
        if not volumes:
            return
        what = chance.choice(("the log", "a volume", "the end of a volume", "the index"))
        HOST.trace(f"{drive.name} loses {what}")
        volume = chance.choice((volumes[-1], chance.choice(volumes)))
        if what == "the log":
            shutil.rmtree(directory)
        elif what == "the end of a volume":
            with volume.open("r+b") as file:
                file.truncate(chance.randrange(volume.stat().st_size))
                SimFs.shadow.file_synced(file.fileno())
        else:
            for path in [volume] if what == "a volume" else directory.glob("index-*"):
                path.unlink()
        SimFs.shadow.directory_synced(str(directory.parent if what == "the log" else directory))

    def replicas(self, drive: Path, policy_index: int) -> Iterator[StoredReplica]:
        names = {(each.partition, each.hash_hex): each.names for each in super().replicas(drive, policy_index)}
        found = _log_of(drive, policy_index)
        if (view := found.view()) is not None:
            for key, row in view.partition_rows(0, 0).items():
                place = str(int.from_bytes(key[:4]) >> 32 - found.power()), key.hex()
                names[place] = sorted({*names.get(place, ()), *names_of(row)})
        return iter([StoredReplica(*place, each) for place, each in sorted(names.items())])

    def lose(self, drive: Path, timestamp: Timestamp) -> None:
        super().lose(drive, timestamp)
        with _log_of(drive, 0).begin() as transaction:
            for key, row in transaction.view.partition_rows(0, 0).items():
                if (kept := [name for name in names_of(row) if not _is_data_of(name, timestamp)]) != [*names_of(row)]:
                    transaction.keep(key, kept)

    def corrupt(self, drive: Path, chance: random.Random, spared: Container[str] = ()) -> tuple[str, str] | None:
        view = _log_of(drive, 0).view()
        rows = {} if view is None else view.partition_rows(0, 0)
        found = [(key, entry) for key in sorted(rows) for entry in entries_of(rows[key]).values() if entry.body_size]
        if view is None or not found:
            return super().corrupt(drive, chance, spared)
        key, entry = chance.choice(found)
        if entry.name in spared:
            return None
        offset = (entry.position & OFFSET_MASK) + entry.size - 1 - chance.randrange(entry.body_size)
        with open(f"{view.directory}/{view.volumes[entry.position >> OFFSET_BITS].name}", "r+b") as file:
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 0x40]), offset)
            SimFs.shadow.file_synced(file.fileno())
        return key.hex(), entry.name


class UnbatchedStore(PackedStore):
    """The packed engine on the paths that small objects rarely take: all writes are HTTP requests, and make files."""

    has_write_channels = False

    def install(self) -> None:
        super().install()
        batch.RecordWrites.add = lambda *_: False
        small_files.BODY_BYTES_MAX = -1


def _is_data_of(name: str, timestamp: Timestamp) -> bool:
    """Returns whether a file or record holds the body of an upload, or a fragment of it."""
    return name.startswith(timestamp.internal) and name.endswith(DATA)


def _log_of(drive: Path, policy_index: int) -> Log:
    ring = drive.parents[1] / "etc" / f"{policy_directory('object', policy_index)}.ring.gz"
    power = load(ring).part_power
    found = Log(SimFs(), SystemClock(), DriveDirectories(str(drive)), policy_index, lambda: power)
    while True:
        try:
            found.checked_view()
            return found
        except Rebuilding:
            eventlet.sleep(0.01)


class MemoryStore:
    """The objects of the memory engine. They outlive simulated processes, like a drive that syncs every write."""

    diskfile_module = "egg:objstore#testing.memory"
    has_write_channels = True

    def replicas(self, drive: Path, policy_index: int) -> Iterator[StoredReplica]:
        for (policy, partition), contents in sorted(memory_drive(str(drive)).partitions.items()):
            if policy == policy_index:
                for hash_hex, found in sorted(contents.objects.items()):
                    yield StoredReplica(partition, hash_hex, list(found.files))

    def lose(self, drive: Path, timestamp: Timestamp) -> None:
        for replica in list(self.replicas(drive, 0)):
            contents = memory_drive(str(drive)).contents(0, replica.partition)
            for name in [each for each in replica.names if _is_data_of(each, timestamp)]:
                del contents.objects[replica.hash_hex].files[name]
                contents.touch()

    def corrupt(self, drive: Path, chance: random.Random, spared: Container[str] = ()) -> tuple[str, str] | None:
        found = [(each, name) for each in self.replicas(drive, 0) for name in each.names if name.endswith(DATA)]
        if not found:
            return None
        replica, name = chance.choice(found)
        if name in spared:
            return None
        file = memory_drive(str(drive)).contents(0, replica.partition).objects[replica.hash_hex].files[name]
        file.content = _corrupted(file.content)
        return replica.hash_hex, name

    def save(self, drive: Path, saved: Path) -> None:
        source, target = memory_drive(str(drive)), memory_drive(str(drive), saved.stat().st_ino)
        target.partitions = copy.deepcopy(source.partitions)
        target.promises, target.earlier_promises = dict(source.promises), dict(source.earlier_promises)

    def power_cut(self, drive: Path) -> None:
        """Cuts the power for the drive's files, and moves all objects to the directory that replaces it."""
        old = memory_drive(str(drive))
        SimFs.shadow.power_cut(str(drive), ByChance(HOST.random))
        new = memory_drive(str(drive))
        new.partitions, new.promises, new.earlier_promises = old.partitions, old.promises, old.earlier_promises
        old.partitions, old.promises, old.earlier_promises = {}, {}, {}


Store = PackedStore | MemoryStore
STORES: dict[str, Store] = {"packed": PackedStore(), "unbatched": UnbatchedStore(), "memory": MemoryStore()}


def _corrupted(data: bytes) -> bytes:
    """Returns the data with one bit flipped, or without its second half."""
    if data and HOST.random.random() < 0.7:
        at = HOST.random.randrange(len(data))
        return data[:at] + bytes([data[at] ^ 0x40]) + data[at + 1 :]
    return data[: len(data) // 2] or b"?"
