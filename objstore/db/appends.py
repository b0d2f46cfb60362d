"""Appending records for a database, and merging them in the background. See db/database.py for the rules."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from objstore.core.errors import DeviceUnavailable, DomainError, LockTimeout, NotFound
from objstore.db.database_writer import LOCK_TIMEOUT_S, DatabaseWriter
from objstore.db.errors import NeedsWrite
from objstore.db.location import Location
from objstore.db.pending import journal
from objstore.db.pending import records as pending
from objstore.db.pending.journal import JournalAppend
from objstore.db.pending.tail import Tail
from objstore.db.shared_resources import SharedResources
from objstore.runtime import green

REOPENED_MAX = 3
"""The number of attempts of an append whose directory is replaced while it runs."""


def append_batch(database: DatabaseWriter, records: Sequence[bytes]) -> None:
    """Writes one batch of records to one database's pending file, on behalf of AppendGroups."""
    shared, location = database.shared, database.location
    with holding_tail(shared, location) as kept:
        size_bytes = shared.threads.run_batch(location.device_path, append_at, shared, location, kept, records)
    if size_bytes > pending.PENDING_CAP_BYTES:
        merge_later(database)


@contextmanager
def holding_tail(shared: SharedResources, location: Location) -> Iterator[list[Tail]]:
    """Excludes this process's other appends, and yields a list with the database's tail, if one is open."""
    shared.gates.enter(location.directory, LOCK_TIMEOUT_S)
    kept = [tail] if (tail := shared.tails.take(location)) else []
    try:
        yield kept
    except DeviceUnavailable:
        for tail in kept:
            shared.threads.release_later(location.device_path, tail.close)
        kept = []
        raise
    except BaseException as error:
        if not isinstance(error, (NeedsWrite, DomainError)):
            kept = []  # If the caller is killed, the tail stays with the thread that may still use it.
        raise
    finally:
        for tail in kept:
            shared.tails.give(tail)
        shared.gates.leave(location.directory)


def append_at(shared: SharedResources, location: Location, kept: list[Tail], records: Sequence[bytes]) -> int:
    """Returns the new size of the pending records. `kept` is as in holding_tail(). Raises NotFound."""
    fs = shared.fs
    if shared.uses_journal:
        journal.journal_of(location).append(fs, [append := JournalAppend(location, b"".join(records))])
        if append.size is None:
            raise NotFound(location.hash)
        return append.size
    for _ in range(REOPENED_MAX):
        tail = kept.pop() if kept else Tail.open(fs, location)
        try:
            size_bytes = tail.append(fs, records, LOCK_TIMEOUT_S)
        except Exception:
            tail.close()  # Otherwise the event loop would close it when the error is discarded.
            raise
        if size_bytes is not None:
            location.note_change()
            kept.append(tail)
            return size_bytes
        tail.close()
    raise LockTimeout(location.lock_path, LOCK_TIMEOUT_S)


def merge_later(database: DatabaseWriter) -> None:
    if database.location.directory not in database.shared.merging:
        database.shared.merging.add(database.location.directory)
        green.spawn(_merge, database)


def _merge(database: DatabaseWriter) -> None:
    """Merges a pending file that has grown too long, or has been previewed too often. No request waits for this."""
    shared = database.shared
    try:
        database.flush()
    except Exception as error:  # The rows are durable, and the next reader or writer tries again.
        shared.logger.error("hash=%s error=%r: the pending rows could not be merged", database.location.hash, error)
    finally:
        shared.merging.discard(database.location.directory)
