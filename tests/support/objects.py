"""Builders for tests of the storage engines: addresses, engines and uploads."""

import shutil
from pathlib import Path
from typing import Any

from objstore.core.hashing import HashSecrets
from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Engine, WriteSettings
from objstore.storage.memory.engine import MemoryEngine
from objstore.storage.outbox.store import Outbox
from objstore.storage.packed.engine import PackedEngine
from objstore.storage.packed.writer import PackedWriter
from objstore.storage.resolve import META
from tests.support.clock import SimClock

SECRETS = HashSecrets(b"vector-prefix", b"vector-suffix")
LARGE_METADATA = {f"x_object_meta_{number}": "v" * 250 for number in range(40)}
"""More metadata than fits in the extended attributes of a file on ext4."""
MD5_OF_HELLO = "5d41402abc4b2a76b9719d911017c592"


def ts(seconds: float, offset: int = 0) -> Timestamp:
    return Timestamp.from_seconds(seconds, offset)


def make_address(
    obj: str = "o", *, device: str = "sda", partition: str = "5", policy_index: int = 0, account: str = "AUTH_v"
) -> ObjectAddress:
    digest = SECRETS.hash_path(account, "c", obj)
    return ObjectAddress(device, partition, policy_index, f"/{account}/c/{obj}", digest)


class FileWritingEngine(PackedEngine):
    """Writes small objects as files too, as they are on the drives of an upgraded store. Its batches still pack."""

    def create(self, address, size_bytes):
        writer = PackedWriter(self, self.drive(address.device, address.policy_index), address)
        writer.use_file(size_bytes)
        return writer

    def _add(self, address, name, *arguments):
        has_records = self.drive(address.device, address.policy_index).has_records(address)
        return has_records and name.endswith(META) and super()._add(address, name, *arguments)


def make_disk_engine(
    root: Path, clock: SimClock | None = None, fs: Fs | None = None, settings: WriteSettings | None = None
) -> PackedEngine:
    """Returns an engine without a ring, which writes every object as files, in the partition of its address."""
    return make_packed_engine(root, clock, fs, power=None, writes_files=True, settings=settings)


def make_memory_engine(root: Path, clock: SimClock | None = None) -> MemoryEngine:
    (root / "sda").mkdir(parents=True, exist_ok=True)
    return MemoryEngine(Devices(root, mount_check=False), clock or SimClock())


def make_packed_engine(
    root: Path,
    clock: SimClock | None = None,
    fs: Fs | None = None,
    *,
    power: int | None = 0,
    writes_files: bool = False,
    **options: Any,
) -> PackedEngine:
    """With the default partition power, every object belongs in partition "0"."""
    (root / "sda").mkdir(parents=True, exist_ok=True)
    devices = Devices(root, mount_check=False)
    options.setdefault("prepares_space", True)
    kind = FileWritingEngine if writes_files else PackedEngine
    return kind(devices, SECRETS, clock or SimClock(), lambda index: power, fs=fs, **options)


def outbox_of(engine: MemoryEngine | PackedEngine) -> Outbox:
    """Returns the outbox on the drives of an engine."""
    return Outbox(engine.devices, engine.fs)


def put(
    engine: Engine,
    address: ObjectAddress,
    body: bytes = b"hello",
    at: float = 1_700_000_000.0,
    **headers: str,
) -> None:
    """Stores an object. Underscores in header names become dashes."""
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    kept = {"content-type": "text/plain", "etag": MD5_OF_HELLO, **named}
    with engine.create(address, len(body)) as writer:
        writer.write(body)
        writer.commit(ts(at), kept)


def directory_of(root: Path, address: ObjectAddress) -> Path:
    top = "objects" if address.policy_index == 0 else f"objects-{address.policy_index}"
    return root / address.device / top / address.partition / address.suffix / address.hash_hex


def copy_files(source: Path, target: Path, pattern: str = "*") -> None:
    """Copies files of an object with their metadata, as rsync does."""
    for path in source.glob(pattern):
        target.mkdir(parents=True, exist_ok=True)
        shutil.copy2(path, target)


def names_of(root: Path, address: ObjectAddress) -> list[str]:
    directory = directory_of(root, address)
    return sorted(path.name for path in directory.iterdir()) if directory.is_dir() else []
