"""The steps that a move shares with its later retries."""

import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial

from objstore.client.errors import ClientError, Stopped
from objstore.migrate.importing.drives.client import DriveS3
from objstore.migrate.importing.drives.pair import DriveStores
from objstore.migrate.importing.drives.volume import MinioVolume
from objstore.migrate.importing.free_space import MoveSpace
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.minio_admin import MinioAdmin
from objstore.migrate.importing.moving.bucket import MoveContext
from objstore.migrate.importing.moving.host import MoveHost, RunningCluster
from objstore.migrate.importing.moving.key_files import is_elsewhere, remove_if_empty
from objstore.migrate.importing.moving.removals import Removals
from objstore.migrate.importing.moving.running import StoppedMinio
from objstore.migrate.importing.stored_keys import stored_keys
from objstore.migrate.importing.takeover_errors import TakeoverError, described
from objstore.migrate.importing.takeover_files import Leftover
from objstore.proxy.s3.protocol.target import is_bucket_name, is_reserved
from objstore.runtime.disk.fs import Fs

PATIENCE_S = 60.0
"""The parts of an aborted upload are deleted in two steps of the expirer, each of which waits for downloads."""
_DAMAGED = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)


def open_volume(host: MoveHost) -> MinioVolume:
    """Raises TakeoverError."""
    try:
        return MinioVolume.open(host.files.named, host.display.notice, may_be_moved=True)
    except (ClientError, OSError) as error:
        raise TakeoverError(f"cannot read MinIO's drives: {error}") from None


def open_journal(host: MoveHost) -> ImportJournal:
    """Replaces a damaged journal, which a move can do without. Raises OSError or sqlite3.Error."""
    path = host.files.journal
    try:
        with closing(ImportJournal.open(path)) as journal:
            is_damaged = not journal.is_intact()
    except sqlite3.Error as error:
        if not (is_damaged := getattr(error, "sqlite_errorcode", 0) & 0xFF in _DAMAGED):
            raise
    if is_damaged:
        host.display.notice(f"{path} is damaged, so the move goes on without it")
        for suffix in ("-wal", ""):
            Fs().unlink(f"{path}{suffix}")
    return ImportJournal.open(path)


@contextmanager
def moving(
    host: MoveHost, cluster: RunningCluster, source: DriveS3, space: MoveSpace, minio: StoppedMinio
) -> Iterator[MoveContext]:
    """MinIO's files are removed only if a move has passed its point of no return."""
    drives, s3, display = source.volume.drives, cluster.s3, host.display
    with closing(open_journal(host)) as journal, stored_keys(cluster.config) as stored:
        stores = DriveStores(source, s3, MinioAdmin(s3), journal, cluster.workers, display.notice)
        removals = Removals(journal, drives, [*drives, *cluster.drives]) if host.files.is_moved else None
        yield MoveContext(stores, stored, space, removals, display, partial(minio.check, drives))


def bucket_order(volume: MinioVolume, notice: Callable[[str], None]) -> list[str]:
    """Returns the buckets with valid names. A link comes first, because it may lead into another bucket's files."""
    names = [name for name in volume.buckets() if is_bucket_name(name) and not is_reserved(name)]
    linked = [name for name in names if is_elsewhere(volume.drives, name)]
    for name in linked:
        notice(f"{name}: its folder is a link or a mount point, so it is copied and keeps its files")
    return list(dict.fromkeys([*linked, *names]))


def end(host: MoveHost, context: MoveContext, losses: Sequence[str], leftover: Leftover) -> None:
    """Records the result. `losses` has a line for each item that was not imported. Raises TakeoverError or OSError."""
    if (removals := context.removals) is not None:
        with suppress(sqlite3.Error):  # The record of the last removal may stay, because a repetition is harmless.
            removals.finish()
    host.files.set_retry(leftover)
    host.files.end(losses)
    if removals is not None and not losses:  # A retry or a continuation finds a bucket by its folders.
        for bucket in context.stores.source.volume.buckets():
            for drive in removals.drives:
                with suppress(OSError):
                    remove_if_empty(str(drive / bucket), Fs())


@contextmanager
def as_refusal(host: MoveHost) -> Iterator[None]:
    """Turns the failures of the drives, the journal and the cluster into TakeoverError."""
    try:
        yield
    except Stopped:
        raise
    except sqlite3.Error as error:
        raise TakeoverError(f"{host.files.journal}: {error}") from None
    except (ClientError, OSError) as error:
        raise TakeoverError(described(error)) from None
