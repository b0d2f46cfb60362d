"""Builders for account and container databases on a temporary drive."""

import logging
import shutil
import time
from collections.abc import Iterable
from contextlib import AbstractContextManager, closing, suppress
from pathlib import Path
from unittest import mock

from objstore.core.errors import DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import on_disk
from objstore.storage.db.account import broker
from objstore.storage.db.account.broker import AccountBroker
from objstore.storage.db.container import broker as container
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.database import Databases

SECRETS = HashSecrets(b"vector-prefix", b"vector-suffix")
VECTORS = Path(__file__).parents[1] / "vectors" / "disk"
LOGGER = logging.getLogger("objstore.test")
NOW = Timestamp.parse("1700000000.00000")


def time_of(seconds: float) -> Timestamp:
    """A timestamp some seconds after NOW."""
    return Timestamp(NOW.ticks + round(seconds * 100_000))


def container_databases(fs: Fs | None = None) -> Databases:
    return Databases(container.KIND, LOGGER, fs or Fs(time.sleep))


def account_databases(fs: Fs | None = None) -> Databases:
    return Databases(broker.KIND, LOGGER, fs or Fs(time.sleep))


def merge_pending_rows(drives: Iterable[Path]) -> None:
    """Does now what the container servers do later. A new container has no file before that."""
    with closing(container_databases()) as databases:
        for drive in map(str, drives):
            for partition in on_disk.partitions(drive, "containers"):
                for location in on_disk.locations(drive, "containers", partition):
                    with suppress(DomainError):
                        databases.at(drive, location.partition, location.hash).flush()


def device(tmp_path: Path, name: str = "sda1") -> str:
    path = tmp_path / name
    path.mkdir(exist_ok=True)
    return str(path)


def make_container(
    tmp_path: Path, name: str = "c", policy_index: int = 0, databases: Databases | None = None, create: bool = True
) -> ContainerBroker:
    databases = databases or container_databases()
    hash_hex = SECRETS.hash_path("AUTH_v", name)
    broker = ContainerBroker(databases.at(device(tmp_path), "7", hash_hex))
    if create:
        assert broker.create("AUTH_v", name, NOW, NOW, policy_index)
    return broker


def make_account(tmp_path: Path, name: str = "AUTH_v", databases: Databases | None = None) -> AccountBroker:
    databases = databases or account_databases()
    broker = AccountBroker(databases.at(device(tmp_path), "7", SECRETS.hash_path(name)))
    assert broker.create(name, NOW, NOW)
    return broker


def without_checksums() -> AbstractContextManager[object]:
    """Within this context, a broker's create() makes a file like those that the upgrade finds."""
    return mock.patch.object(Connection, "enable_checksums", lambda self: None)


def adopt_vector(tmp_path: Path, databases: Databases, hash_hex: str, *, with_pending: bool = False) -> str:
    """Copies the database with this hash from the test vectors to its location, and returns its directory."""
    location = databases.at(device(tmp_path), "7", hash_hex).location
    Path(location.directory).mkdir(parents=True)
    for suffix in (".db", ".db.pending") if with_pending else (".db",):
        shutil.copy(VECTORS / f"{hash_hex}{suffix}", location.directory)
    return location.directory


def row(name: str, at: float = 1.0, size: int = 1, deleted: int = 0, policy: int = 0, etag: str = "e") -> ObjectRow:
    """An object's row, written `at` seconds after NOW."""
    if deleted:
        return ObjectRow(name, time_of(at).internal, 0, "application/deleted", "noetag", 1, policy)
    return ObjectRow(name, time_of(at).internal, size, "text/plain", etag, 0, policy)
