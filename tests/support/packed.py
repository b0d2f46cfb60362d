"""Builders and probes for tests of the packed engine. Every object is in partition "0"."""

from contextlib import closing
from hashlib import md5
from pathlib import Path

import pytest

from objstore.proxy.server.write import body_budget, local_staging
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk import prepared
from objstore.runtime.disk.sql import Connection
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Absent, Engine
from objstore.storage.packed import batch, compaction, engine, index, log, recovery, small_files, tail, writer
from objstore.storage.packed.head import Head
from objstore.storage.packed.records import BODY_BYTES_MAX
from objstore.storage.packed.rows import OFFSET_MASK
from tests.support.objects import make_address, ts

NOW = 1_700_000_000.0
LARGE = b"L" * (BODY_BYTES_MAX + 1)


def shrink_limits(patch: pytest.MonkeyPatch, volume_bytes: int = 2000) -> None:
    """Makes a few small objects enough for merges, new volumes, and compactions and rebuilds of several steps."""
    patch.setattr(tail, "RECORDS_MAX", 7)
    patch.setattr(index, "_ROWS_AT_ONCE", 3)
    patch.setattr(log, "VOLUME_BYTES_MIN", volume_bytes)
    patch.setattr(prepared, "BYTES_MIN", 1500)
    patch.setattr(compaction, "ACTIVE_DEAD_BYTES_MIN", 500)
    patch.setattr(compaction, "STEP_RECORDS", 4)
    patch.setattr(recovery, "STEP_RECORDS", 40)


def lower_threshold(patch: pytest.MonkeyPatch) -> None:
    """Makes 64 KiB the largest packed body, so that a test reaches streamed uploads and files with little data."""
    patch.setattr(body_budget, "OBJECT_BYTES_MAX", 1 << 16)
    patch.setattr(local_staging, "OBJECT_BYTES_MAX", 0)
    for module in (batch, engine, small_files, writer):
        patch.setattr(module, "BODY_BYTES_MAX", 1 << 16)


def write_only_files(patch: pytest.MonkeyPatch) -> None:
    """Makes all servers of this process store what they get as files, as it is on the drives of an upgraded store."""
    patch.setattr(batch.RecordWrites, "add", lambda *_: False)


def address(name: object) -> ObjectAddress:
    return make_address(str(name), partition="0")


def store(engine: Engine, name: object, body: bytes, at: float = NOW, **headers: str) -> None:
    engine.store(address(name), body, crc32c(body), ts(at), {"etag": md5(body).hexdigest(), **headers})


def body_of(engine: Engine, name: object) -> bytes | None:
    stored = engine.open(address(name))
    if isinstance(stored, Absent):
        return None
    with stored:
        return stored.body.pread(stored.size, 0)


def maintain(engine: Engine) -> None:
    """Runs the engine's maintenance to its end."""
    assert any(not engine.maintain("sda", 0) for _ in range(2000)), "the maintenance does not end"


def pack_files(engine: Engine) -> int:
    partition = engine.partition("sda", 0, "0")
    return sum(iter(lambda: partition.pack_files(3), 0))


def log_directory(root: Path) -> Path:
    return root / "sda" / "objects" / "packed"


def volumes(root: Path) -> list[Path]:
    return sorted(log_directory(root).glob("*.v1"))


def end_of_log(root: Path) -> int:
    """Returns the offset at which the records of the last volume end. Prepared space may follow it."""
    return Head.decode((log_directory(root) / "head").read_bytes()).end & OFFSET_MASK


def index_of(root):
    (path,) = log_directory(root).glob("index-*.db")
    return path


def edit_index(root, statement):
    with closing(Connection(index_of(root))) as connection:
        connection.execute(statement)


def remove_index(root: Path) -> None:
    for path in log_directory(root).glob("index-*"):
        path.unlink()


def is_stale(root: Path) -> bool:
    return (root / "sda" / "votes" / "objects").exists()
