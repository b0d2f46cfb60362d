"""Copies the rows of a source to its destinations, in the background of the server that has a replica of the source.

1. The other replicas push their rows here. Once a quorum has done so, this replica has every acknowledged row.
   It also gets their seal (backend/peers/seals.py), which the destinations inherit.
2. One snapshot is taken and checked. For each destination in turn, a file is built from it and sent to that shard's
   replicas, which merge their own rows into it.
3. The source's table records the ROWIDs that the snapshot covers, so that only later rows are forwarded at retirement.

Merging is idempotent, and neither a missing nor a retired shard accepts a file, so a second or a late copy is harmless.
An attempt that resumes a copy takes a new snapshot, which has all rows of the first one.
"""

import logging
import os
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial

import apsw

from objstore.backend.dbserver.server import DatabaseServer
from objstore.backend.peers.database_replication import CallSucceeded, DatabaseLocation
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.backend.peers.seals import DatabaseSeals
from objstore.backend.peers.shards import LONG_TIMEOUT_S, ShardingFailed, ShardPeers
from objstore.container.copy_directory import CopyDirectory, remove_ended_copies
from objstore.core.errors import DomainError
from objstore.core.wire import sharding
from objstore.core.wire.consistency.times import DIGEST, NO_DATABASE, SPREAD, TIMES, TO, devices_in
from objstore.core.wire.shard_range import ShardRange
from objstore.core.wire.sharding import CopyStatus
from objstore.http.status import HTTPStatus
from objstore.replication.databases.file_transfer import DatabaseFileSender
from objstore.runtime import green
from objstore.runtime.concurrency.background_steps import BackgroundSteps
from objstore.runtime.concurrency.keyed_lock import KeyedLock
from objstore.runtime.disk.errors import disk_errors
from objstore.storage.db.connection import Busy
from objstore.storage.db.container import generations, shard_files
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.database import Database
from objstore.storage.db.file_copy import PACED_BYTES, snapshot
from objstore.storage.db.live_copy import is_large
from objstore.storage.db.maintenance.check import copy_problem

WAIT_S = 1.0
"""How long the request that starts a copy waits for its result."""
_QUEUED_S = 3600.0
_SEND_ATTEMPTS = 2
"""A replica refuses a file if replication replaces its database at the same time."""
_log = logging.getLogger("objstore.container")


@dataclass(frozen=True, slots=True)
class ShardCopier:
    """The copies of one process. A drive runs one large copy at a time, because each needs space and a thread."""

    node: DatabaseServer
    peers: ShardPeers
    files: DatabaseFileSender
    _drives: KeyedLock = field(default_factory=KeyedLock)

    def poll(
        self, broker: ContainerBroker, destinations: Sequence[ShardRange], own_id: int | None, seal: int = 0
    ) -> CopyStatus:
        """Returns the status of a copy. With own_id, the ID of this drive, it starts one that is not running.

        seal: Distinguishes the copy that is repeated for a snapshot with this seal.
        """
        state, location = broker.state(fresh=False), broker.database.location
        if state.is_retired:
            return CopyStatus(sharding.RETIRED)
        threads, device = self.node.databases.threads, location.device_path
        names = [*(each.name for each in destinations), *([str(seal)] if seal else [])]
        directory = CopyDirectory.of(self.node.databases.fs, location, names)
        with disk_errors(location.device):
            status = threads.run_short(device, directory.status)
            if own_id is None or status.state in (sharding.RUNNING, sharding.DONE):
                return status
            fd = threads.run_short(device, directory.lock)
        status, result = status._replace(state=sharding.RUNNING), green.Future()
        if fd is not None:
            green.spawn(lambda: result.set(self._run(broker, state.info.path, destinations, own_id, directory, fd)))
            with suppress(green.TimedOut):
                status = result.wait(WAIT_S)
        return status

    def _run(
        self,
        broker: ContainerBroker,
        path: str,
        ranges: Sequence[ShardRange],
        own_id: int,
        directory: CopyDirectory,
        fd: int,
    ) -> CopyStatus:
        """Makes one attempt, and releases the directory's lock."""
        database, device = broker.database, broker.database.location.device_path
        run = database.shared.threads.run
        try:
            status, covered = run(device, directory.load)
            run(device, directory.save, status._replace(state=sharding.RUNNING, attempts=status.attempts + 1), covered)
            run(device, directory.remove_databases)
            run(device, remove_ended_copies, directory.fs, device)
            is_long = any(database.read_in_thread(is_large, each) for each in database.files())
            with self._drives.held(device, _QUEUED_S) if is_long else nullcontext():
                self._complete(path, own_id)
                DatabaseSeals(self.peers).catch_up(path, own_id)
                state, problem = self._copy(broker, path, ranges, directory), ""
        except (DomainError, OSError, apsw.Error, Busy) as error:
            _log.warning("container=%r problem=%s: its rows were not copied to its new shards", path, error)
            state, problem = sharding.FAILED, str(error)
        except BaseException:
            os.close(fd)
            raise
        try:
            return run(device, _finish, directory, state, problem)
        except (DomainError, OSError) as error:
            return CopyStatus(sharding.FAILED, problem=str(error))
        finally:
            database.shared.threads.release(device, partial(os.close, fd))

    def _complete(self, path: str, own_id: int) -> None:
        """Gives this replica the rows of a quorum. A replica that is in sync before its push has pushed them all."""

        def has_pushed(reply: Reply) -> bool:
            if reply.node.id == own_id or reply.headers[DIGEST] == str(NO_DATABASE):
                return True
            to_here = [(TO, str(own_id))]
            (pushed,) = self.peers.request(path, SPREAD, to_here, nodes=[reply.node], answer_s=LONG_TIMEOUT_S)
            return isinstance(pushed, Reply) and own_id in devices_in(pushed.headers.get(TO))

        results = self.peers.request(path, TIMES)
        replies = [each for each in results if isinstance(each, Reply) and DIGEST in each.headers]
        if not self.peers.is_quorum(path, [each for each in replies if has_pushed(each)]):
            missing = [each for each in results if not isinstance(each, Reply) or each.status != HTTPStatus.NOT_FOUND]
            raise ShardingFailed(path, "too few replicas have pushed their rows", missing)

    def _copy(self, broker: ContainerBroker, path: str, ranges: Sequence[ShardRange], directory: CopyDirectory) -> str:
        database, copy = broker.database, f"{directory.path}/source"
        run, device = database.shared.threads.run, database.location.device_path
        database.flush()
        run(device, self._snapshot, database, copy)
        # A file that has lost its rows to retirement is never copied, because this check follows the snapshot.
        if broker.state(fresh=False).is_retired:
            return sharding.RETIRED
        (status, covered), is_long = run(device, directory.load), run(device, os.path.getsize, copy) > PACED_BYTES
        # The rows are selected by the index, so a damaged one would lose them on all replicas.
        if problem := run(device, copy_problem, copy):
            raise ShardingFailed(path, f"this replica is damaged, and is left to the auditor: {problem}")
        if not status.counts:
            covered = run(device, shard_files.covered_rows, copy, ranges)
        steps = BackgroundSteps()
        for shard in ranges:
            if shard.name not in status.counts:
                with steps.step(device) if is_long else nullcontext():
                    counts = {**status.counts, shard.name: self._deliver(database, copy, shard)}
                status = CopyStatus(sharding.RUNNING, counts)
                run(device, directory.save, status, covered)
        now = self.node.clock.now().normal
        notes = [generations.note(generations.COPIED + name, now, row_id) for name, row_id in covered.items()]
        broker.merge_shard_ranges(notes)
        # A replica that misses the notes gets them by replication, or forwards all its rows.
        for place in self._places(path):
            self.files.peers.merge_shard_ranges(place, notes, database.location.hash)
        return sharding.DONE

    def _snapshot(self, database: Database, copy: str) -> None:
        source, device = database.location.current() or database.location.new_path, database.location.device_path
        size_bytes = os.stat(source).st_size
        self.node.devices.check_reserve(device, size_bytes, self.node.settings.fallocate_reserve)
        snapshot(source, copy)

    def _deliver(self, database: Database, copy: str, shard: ShardRange) -> tuple[int, int]:
        """Gives a quorum of a destination its rows, and returns its objects and bytes."""
        run, device = database.shared.threads.run, database.location.device_path
        members = self._places(shard.name)
        file = f"{os.path.dirname(copy)}/{members[0].hash}.db"
        file_id, missing = run(device, shard_files.build_shard, copy, file, shard), dict.fromkeys(members, "")
        for _ in range(_SEND_ATTEMPTS):
            responses = zip(missing, self.files.deliver(database, file, file_id, list(missing)), strict=True)
            missing = {
                place: response.reason if isinstance(response, NodeFailure) else "the peer has no such database"
                for place, response in responses
                if not isinstance(response, CallSucceeded)
            }
        run(device, database.shared.fs.unlink, file)
        for place, problem in missing.items():
            _log.warning("shard=%r peer=%s problem=%r: rows not delivered", shard.name, place, problem)
        receipts = self.peers.confirm(shard.name, [place.node for place in members if place not in missing])
        return max((each.object_count, each.bytes_used) for each in receipts)

    def _places(self, path: str) -> list[DatabaseLocation]:
        partition, members = self.peers.place(path)
        return [DatabaseLocation(node, partition, self.node.secrets.hash_path(*path.split("/"))) for node in members]


def _finish(directory: CopyDirectory, state: str, problem: str) -> CopyStatus:
    directory.remove_databases()
    status, covered = directory.load()
    directory.save(status := status._replace(state=state, problem=problem), covered)
    return status
