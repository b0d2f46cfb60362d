"""Transfer of a whole database to a peer that has none or is far behind.

1. A snapshot is written as a *.tmp file in the database's directory. The replicator removes old ones that it finds.
   It is named after the peer and a slot, and locked. A large file has one slot, so one process sends it at a time.
2. rsync copies the snapshot to the peer's tmp/, if a module is configured. If there is none or rsync fails, the file is
   uploaded in pieces by REPLICATE (doc/decisions/0010).
   Its name there has the slot too, so concurrent senders do not mix their files, and failed transfers do not pile up.
3. complete_rsync or rsync_then_merge installs the file as the peer's database. Only the peer removes the file that it
   replaces.
"""

import os
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial

import apsw

from objstore.backend.peers.database_replication import CallSucceeded, DatabaseLocation, DatabaseMissing, DatabasePeers
from objstore.backend.peers.failure import NodeFailure
from objstore.replication.databases.rsync import DatabaseRsync
from objstore.replication.rsync_login import may_use_rsync
from objstore.replication.rsync_process import watching_peer
from objstore.storage.db.connection import Busy
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.file_copy import snapshot
from objstore.storage.db.live_copy import is_large

PIECE_BYTES = 4 * 1024 * 1024
COPY_SUFFIX = ".tmp"
_SLOTS = 8
"""The most concurrent transfers of a small file to one peer."""


class TransferInProgress(Exception):
    """Other processes or threads are sending the same file to the same peer."""


@dataclass(frozen=True, slots=True)
class DatabaseFileSender:
    """A sender of whole database files.

    rsync: None if rsync is not installed or no module is configured.
    """

    peers: DatabasePeers
    rsync: DatabaseRsync | None = None

    def send(
        self,
        database: Database,
        path: str,
        sender_id: str,
        place: DatabaseLocation,
        *,
        is_merge: bool,
        is_far: bool = False,
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        """Sends the file at `path` to a peer. Raises TransferInProgress.

        sender_id: The database's ID.
        is_merge: Whether the peer already has a replica, which it merges into the file.
        is_far: Whether the peer is in another region.
        """
        device, threads = database.location.device_path, database.shared.threads
        finish = self.peers.rsync_then_merge if is_merge else self.peers.complete_rsync
        held = ExitStack()
        try:
            copy, slot = threads.run(device, _snapshot_for, place.node.id, path, database.shared, held)
            response = self._transfer(database, copy, sender_id + slot, place, is_far)
            return (
                finish(place, sender_id + slot, os.path.basename(path))
                if isinstance(response, CallSucceeded)
                else response
            )
        except (OSError, apsw.Error, Busy) as error:
            return NodeFailure(f"cannot take a snapshot of {path}: {error}")
        finally:
            threads.release(device, held.close)

    def deliver(
        self, database: Database, path: str, file_id: str, places: Sequence[DatabaseLocation]
    ) -> list[CallSucceeded | DatabaseMissing | NodeFailure]:
        """Makes several peers merge a file that no process changes. It is on the drive of `database`.

        All peers have the file before the first installs it, so that its replicator rarely finds the others without it.
        """
        sent = [self._transfer(database, path, file_id, place, is_far=False) for place in places]
        name = os.path.basename(path)
        return [
            self.peers.rsync_then_merge(place, file_id, name) if isinstance(response, CallSucceeded) else response
            for place, response in zip(places, sent, strict=True)
        ]

    def _transfer(
        self, database: Database, copy: str, name: str, place: DatabaseLocation, is_far: bool
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        run = database.shared.threads.run
        device = database.location.device_path
        if self.rsync is not None and may_use_rsync(self.rsync.traffic):
            try:
                push = partial(run, device, self.rsync.push, self.rsync.command(copy, place.node, name, is_far=is_far))
                problem = watching_peer(push, partial(self._is_drive_unavailable, place))
            except ValueError as error:
                problem = str(error)
            if not problem:
                return CallSucceeded()
            database.shared.logger.info(
                "peer=%s hash=%s problem=%r: rsync failed, uploading over HTTP", place, place.hash, problem
            )
        return self._upload(lambda offset: run(device, _piece, copy, offset), name, place)

    def _is_drive_unavailable(self, place: DatabaseLocation) -> bool:
        """Sends a request for a database that does not exist, which takes no locks and gets 404 or 507."""
        response = self.peers.merge_syncs(replace(place, hash="0" * 32), [])
        return isinstance(response, NodeFailure) and response.is_unmounted

    def _upload(
        self, piece: Callable[[int], bytes], name: str, place: DatabaseLocation
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        offset = 0
        while data := piece(offset):
            response = self.peers.upload(place, name, offset, data)
            if not isinstance(response, CallSucceeded):
                return response
            offset += len(data)
        return CallSucceeded()


def _snapshot_for(peer_id: int, path: str, databases: Databases, held: ExitStack) -> tuple[str, str]:
    """Returns the path of a new snapshot, which closing `held` removes, and the suffix that names its slot.

    It runs in a native thread. Raises TransferInProgress.
    """
    for number in range(1 if is_large(path) else _SLOTS):
        slot = f"-{number}" if number else ""
        copy = f"{os.path.dirname(path)}/for-{peer_id}{slot}{COPY_SUFFIX}"
        with ExitStack() as opened:
            fd = os.open(copy, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
            opened.callback(os.close, fd)
            if not databases.fs.hold(fd) or not os.fstat(fd).st_nlink:
                continue
            held.push(opened.pop_all())
        held.callback(_remove, copy)
        if os.fstat(fd).st_size:
            os.ftruncate(fd, 0)
        snapshot(path, copy, databases.prefers_repair)
        return copy, slot
    raise TransferInProgress


def _piece(path: str, offset: int) -> bytes:
    with open(path, "rb") as file:
        file.seek(offset)
        return file.read(PIECE_BYTES)


def _remove(path: str) -> None:
    for name in (path, f"{path}-journal"):
        try:
            os.unlink(name)
        except FileNotFoundError:
            pass
