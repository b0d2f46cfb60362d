"""The broker of container databases, used by the container server and the container daemons.

A container database holds the container's metadata, its timestamps, its shard ranges and one row for each object. See
doc/formats/databases.md.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from objstore.core.bucket_move import MOVE_HEADER
from objstore.core.errors import InsufficientStorage, NotFound
from objstore.core.listing import Selection
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.container_change import CLOSED_ITEM, is_confirmed
from objstore.core.wire.shard_range import ShardRange
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import (
    acknowledged,
    current,
    generations,
    imported_ids,
    schema,
    seals,
    shards,
    sync_links,
)
from objstore.storage.db.container.creation import ContainerCreation
from objstore.storage.db.container.deletion_steps import CLOSED, DELETED, DeletionStep
from objstore.storage.db.container.listing import OF_POLICY, ListingPage, read_listing, read_page
from objstore.storage.db.container.moved import move_in, spans_policies
from objstore.storage.db.container.stat import (
    ContainerPolicyUsage,
    ContainerStat,
    closed_at,
    has_objects,
    is_empty,
    read_info,
    read_policies,
    read_totals,
    reopened_at,
    with_last_report,
)
from objstore.storage.db.container.stat_changes import (
    delete_finally,
    initialize,
    insert_creation,
    mark_deleted,
    raise_timestamp,
    set_policy,
    update_metadata,
)
from objstore.storage.db.database import Database
from objstore.storage.db.kind import DatabaseKind
from objstore.storage.db.location import CONTAINERS, epoch_of
from objstore.storage.db.merge import merge_objects
from objstore.storage.db.pending import records
from objstore.storage.db.rows import merge_object_rows
from objstore.storage.db.saved_settings import read_container_settings
from objstore.storage.db.walk import rows_and_tombstones, walk

_Pending = ObjectRow | DeletionStep | ContainerCreation
_PARSERS: dict[int, Callable[[tuple[Any, ...]], _Pending]] = {
    len(each._fields): each.parse for each in (DeletionStep, ContainerCreation)
}


def _parse_pending(items: tuple[Any, ...]) -> _Pending:
    return _PARSERS.get(len(items), records.object_row)(items)


def _rows_among(items: Sequence[_Pending]) -> list[ObjectRow]:
    return [item for item in items if isinstance(item, ObjectRow)]


def _merge_pending(connection: Connection, items: Sequence[_Pending]) -> None:
    if rows := _rows_among(items):
        merge_object_rows(connection, rows)
    for step in (item for item in items if isinstance(item, DeletionStep)):
        if step.kind == DELETED:
            delete_finally(connection, read_info(connection), step.timestamp)
        else:
            closing = meta.with_timestamp([(CLOSED_ITEM, step.value)], step.timestamp)
            update_metadata(connection, read_info(connection), closing)


def _is_costly(connection: Connection, items: Sequence[Any]) -> bool:
    rows = list(_rows_among(items))
    return current.are_first_entries(connection, rows) or imported_ids.are_first(connection, rows)


KIND = DatabaseKind(
    datadir=CONTAINERS,
    server="container",
    stat_table="container_info",
    parse_row=_parse_pending,
    merge_rows=_merge_pending,
    needs_migration=schema.needs_migration,
    migrate=schema.migrate,
    is_costly=_is_costly,
    read_settings=read_container_settings,
    create_tables=schema.create_tables,
    insert_creation=insert_creation,
)

UNSHARDED = "unsharded"
SHARDING = "sharding"
SHARDED = "sharded"
COLLAPSED = "collapsed"

_ROWS = f"SELECT {', '.join(ObjectRow._fields)} FROM object"


_SET_REPORTED = (
    "UPDATE container_info SET reported_put_timestamp = ?, reported_delete_timestamp = ?, "
    "reported_object_count = ?, reported_bytes_used = ?"
)


@dataclass(frozen=True, slots=True)
class ContainerState:
    """A view of a container, for the response to a HEAD.

    sharding: UNSHARDED, SHARDING, SHARDED or COLLAPSED.
    layout: The result of shards.layout().
    policies: The counts of each policy in a shard, and in a container that is being moved. Otherwise it is None.
    generation, is_retired: See generations.MapState.
    """

    info: ContainerStat
    sharding: str
    layout: str = ""
    policies: dict[int, ContainerPolicyUsage] | None = None
    generation: str = ""
    is_retired: bool = False

    @property
    def is_gone(self) -> bool:
        """Whether requests get 404, because the container is deleted or is a retired shard."""
        return self.info.is_deleted or (self.is_retired and self.sharding != SHARDED)


@dataclass(frozen=True, slots=True)
class PutResult:
    """The result of a container PUT.

    info: The stat row after the PUT.
    is_created: The container did not exist, or was deleted.
    is_mismatch: The request named a policy other than the container's (409).
    is_stale: The container was deleted at or after the request's timestamp.
    is_closed: The container is deleted, and its shards are being removed.
    """

    info: ContainerStat
    is_created: bool
    is_mismatch: bool = False
    is_stale: bool = False
    is_closed: bool = False


@dataclass(frozen=True, slots=True)
class DeleteResult:
    """The result of a container DELETE.

    existed: The container was live before the request.
    is_deleted: The container is not live now.
    closed_at: The result of closed_at() before the request.
    is_reopened: The container is kept, because it has been reopened since the caller closed it.
    """

    info: ContainerStat
    existed: bool
    is_empty: bool
    closed_at: str = ""
    is_reopened: bool = False

    @property
    def is_deleted(self) -> bool:
        return self.info.is_deleted


class RowsRetired(Exception):
    """The container has been retired since the caller read its state."""


class ContainerBroker:
    """The operations on one container's database."""

    __slots__ = ("database",)

    def __init__(self, database: Database) -> None:
        self.database = database

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ContainerBroker) and self.database == other.database

    def __hash__(self) -> int:
        return hash(self.database)

    @property
    def exists(self) -> bool:
        return self.database.exists

    def create(
        self,
        account: str,
        container: str,
        put_timestamp: Timestamp,
        now: Timestamp,
        policy_index: int,
        items: meta.Metadata | None = None,
    ) -> bool:
        """Creates the database. Returns False if it already exists."""
        new_id = new_replica_id(self.database)

        def fill(connection: Connection) -> None:
            initialize(connection, account, container, put_timestamp, now, policy_index, new_id, items or {})

        return self.database.create(fill)

    def info(self, *, fresh: bool = True) -> ContainerStat:
        """Returns the container's stat row, with its last acknowledged report. Raises NotFound."""
        info = self.state(fresh=fresh).info
        return self.database.read_in_thread(lambda: with_last_report(info, self.database.location.current()))

    def state(self, *, fresh: bool = True) -> ContainerState:
        """Returns the state for the response to a HEAD. Raises NotFound if there is no database."""
        files = self.database.files()
        if not files:
            raise NotFound(self.database.location.hash)
        epoch = epoch_of(files[-1])
        try:
            newest = self.database.query(partial(_read_state, epoch=epoch), path=files[-1], fresh=fresh)
            if len(files) == 1 or newest.generation:
                return newest
            # During sharding, the rows are still in the retiring database, and later changes are in the fresh one.
            old = self.database.read(read_info, path=files[0], fresh=False)
        except NotFound:
            if self.database.files() == files:
                raise
            return self.state(fresh=fresh)  # The sharder has just finished and removed the retiring database.
        info = newest.info.with_counts(old.object_count, old.bytes_used, old.unlisted_count)
        return ContainerState(info, SHARDING, newest.layout)

    def view[T](
        self, read_more: Callable[[Connection, ContainerState], T], *, is_complete: bool
    ) -> tuple[ContainerState, T | None]:
        """Returns the state and the result of read_more(), both of one moment. See Database.view(). Raises NotFound.

        While Swift shards the container, read_more() is not called, because the rows are in another file.
        """

        def read(connection: Connection, files: Sequence[str]) -> tuple[ContainerState, T] | None:
            with read_transaction(connection):
                state = _state(connection, epoch_of(files[-1]))
                return (state, read_more(connection, state)) if len(files) == 1 else None

        if (found := self.database.view(read, is_complete=is_complete)) is not None:
            return found
        if is_complete:
            with suppress(InsufficientStorage):
                self.database.flush()
        return self.state(), None

    def listing(self, selection: Selection, policy_index: int | None, *, fresh: bool = True) -> bytes:
        """Returns one page of the rows of a policy, or of all for None, as a JSON list of objects and subdirectories.

        While Swift shards the container, the page comes from the retiring database. Raises NotFound or RowsRetired.
        """
        return self.page(selection, policy_index, fresh=fresh).body

    def page(
        self,
        selection: Selection,
        policy_index: int | None,
        *,
        fresh: bool = True,
        with_unshown: bool = False,
        with_seal: bool = False,
    ) -> ListingPage:
        """Works like listing(). With with_unshown, the result also has the digest of the keys that the page omits."""

        def read(connection: Connection) -> ListingPage:
            with read_transaction(connection):
                if shards.map_state(connection).is_retired:
                    raise RowsRetired
                return page_of(connection, selection, policy_index, with_unshown=with_unshown, with_seal=with_seal)

        files = self.database.files()
        return self.database.query(read, path=files[0] if len(files) > 1 else None, fresh=fresh)

    def rows(self, selection: Selection, policy_index: int | None) -> list[ObjectRow]:
        """Returns the first rows of a selection, including tombstones. During sharding, both files are merged."""
        where, values = ("", ()) if policy_index is None else (OF_POLICY, (policy_index,))

        def read(connection: Connection) -> list[ObjectRow]:
            found = rows_and_tombstones(connection, _ROWS, where, values, selection)
            return [ObjectRow._make(row) for row in found]

        retiring = self.database.files()[:-1]
        found = self.database.query(read)
        for path in retiring:
            with suppress(NotFound):  # The sharder has just finished, so the shards have these rows.
                found += self.database.read(read, path=path, fresh=False)
        return sorted(merge_objects(found).values(), reverse=selection.reverse)[: selection.limit]

    def live_rows(self, selection: Selection, policy_index: int) -> list[ObjectRow]:
        """Returns the first rows of a selection in the current file, without tombstones."""
        found = self.database.query(lambda connection: walk(connection, _ROWS, OF_POLICY, (policy_index,), selection))
        return [ObjectRow._make(row) for row in found]

    def shard_for_update(self, name: str) -> ShardRange | None:
        """Returns the shard that stores the row of a name, or None if this container stores it."""
        return self.database.read(lambda connection: shards.range_for_update(connection, name), fresh=False)

    def shard_ranges(self, *, with_deleted: bool = False) -> tuple[list[ShardRange], ShardRange | None]:
        """Returns the other shard ranges in order, and the container's own range if it is stored."""
        return self.shard_table(with_deleted=with_deleted)[:2]

    def shard_table(self, *, with_deleted: bool = False) -> tuple[list[ShardRange], ShardRange | None, str]:
        """Works like shard_ranges(), and also returns the generation of these ranges."""

        def read(connection: Connection) -> tuple[list[ShardRange], ShardRange | None, str]:
            with read_transaction(connection):
                ranges = shards.read_ranges(connection, with_deleted=with_deleted)
                return ranges, shards.own_range(connection), shards.map_state(connection).generation

        return self.database.read(read, fresh=False)

    def root(self) -> str:
        """Returns account/container of a shard's root, or of this container if it is no shard."""
        return shards.root_of(self.database.read(read_info, fresh=False))

    def publish(self, generation: Timestamp, ranges: Sequence[ShardRange]) -> bool:
        """Stores a generation unless a later one is known. Returns False if Swift's sharder has other ranges here.

        In a shard, the only generation is that of its retirement, which also deletes the container.
        """

        def change(connection: Connection) -> bool:
            if not shards.map_state(connection).generation:
                is_cleaving = len(self.database.location.files()) > 1
                if is_cleaving or not generations.may_publish(shards.read_ranges(connection), ranges):
                    return False
            shards.merge_ranges(connection, generations.published(generation.normal, ranges))
            if not shards.is_root(info := read_info(connection)):
                mark_deleted(
                    connection, info, max(generation, Timestamp(Timestamp.parse(info.put_timestamp).ticks + 1))
                )
            return True

        return self.database.write(change)

    def merge_shard_ranges(self, ranges: Sequence[ShardRange], reclaimed_before: Timestamp = ZERO) -> None:
        """Merges reported shard ranges durably. Replicas usually agree, and then nothing is written."""
        changes = partial(shards.range_changes, incoming=ranges, reclaimed_before=reclaimed_before)
        if self.database.read(changes, fresh=False):
            self.database.write(lambda connection: shards.merge_ranges(connection, changes(connection)))

    def merge_shard_counts(self, ranges: Sequence[ShardRange]) -> shards.CountsResult:
        """Merges only the counts of reported shard ranges, durably."""
        return self.database.write(lambda connection: shards.merge_counts(connection, ranges))

    def policies(self) -> dict[int, ContainerPolicyUsage]:
        """Returns the counts of each policy. Rows of a policy other than the container's are misplaced."""
        return self.database.query(read_policies)

    def put(
        self,
        timestamp: Timestamp,
        items: meta.Metadata,
        check: Callable[[meta.Metadata], None],
        policy_index: int | None,
        default_index: int,
    ) -> PutResult:
        """Applies a container PUT to an existing database. A PUT that is not newer than a deletion changes nothing.

        policy_index: The policy that the request names, if any.
        default_index: The policy for a deleted container that is created again without a named policy.
        """

        def change(connection: Connection) -> PutResult:
            before = read_totals(connection)
            if before.is_deleted:
                if before.delete_timestamp >= timestamp.internal:
                    return PutResult(before, False, is_stale=True)
                own = shards.own_range(connection) if shards.map_state(connection).generation else None
                if own is not None and own.deleted:
                    return PutResult(before, False, is_closed=True)
                # A deletion that was never confirmed has left the settings.
                mark_deleted(connection, before, Timestamp.parse(before.delete_timestamp))
                before = before._replace(metadata=read_info(connection).metadata)
                index = default_index if policy_index is None else policy_index
                set_policy(connection, before, index, timestamp.internal)
                connection.execute("UPDATE container_info SET status_changed_at = ?", (timestamp.internal,))
            elif policy_index is not None and policy_index != before.storage_policy_index:
                return PutResult(before, False, is_mismatch=True)
            raise_timestamp(connection, "put_timestamp", timestamp)
            update_metadata(connection, before, items, check)
            return PutResult(read_totals(connection), before.is_deleted)

        return self.database.write(change)

    def post(
        self, timestamp: Timestamp | None, items: meta.Metadata, check: Callable[[meta.Metadata], None]
    ) -> ContainerStat:
        """Merges metadata and returns the stat row from before the change. A deleted container is not changed.

        timestamp: Also raises put_timestamp, unless it is None.
        """

        def change(connection: Connection) -> ContainerStat:
            before = read_totals(connection)
            if not before.is_deleted:
                if timestamp is not None:
                    raise_timestamp(connection, "put_timestamp", timestamp)
                update_metadata(connection, before, items, check)
            return before

        return self.database.write(change)

    def close(self, timestamp: Timestamp, value: str, *, if_empty: bool) -> ContainerStat:
        """Closes a container for its deletion, or reopens it with the value "". Returns the stat row afterwards.

        A deleted container is not changed, and with if_empty, neither is one with objects.
        """
        step = DeletionStep(CLOSED, timestamp, value)

        def change(connection: Connection) -> tuple[ContainerStat, list[bytes] | None]:
            before = read_totals(connection)
            if before.is_deleted or (if_empty and has_objects(connection, before)):
                return before, []
            _merge_pending(connection, [step])
            return read_totals(connection), _records_of(connection, before, step)

        return self.database.log(change)

    def delete(
        self, timestamp: Timestamp, *, is_final: bool = False, is_checked: bool = False, closed_since: str = ""
    ) -> DeleteResult:
        """Deletes an empty container. The result shows if it was kept because it has objects or a newer PUT.

        A DELETE that confirms an earlier one (core/wire/container_change.py) ignores the rows that have arrived since.

        is_final: A newer PUT counts as having created the container again, so metadata older than the deletion is
        removed.
        is_checked: The caller has found the listed databases empty, so the counts of the shards are outdated.
        closed_since: The timestamp with which the caller has closed the container.
        """
        needs_no_check = is_checked or is_confirmed(timestamp.internal)
        retiring = [] if needs_no_check else self.database.files(builds=False)[:-1]
        is_retiring_empty = all(self.database.read(is_empty, path=path, fresh=False) for path in retiring)

        def change(connection: Connection) -> tuple[DeleteResult, list[bytes] | None]:
            before = read_totals(connection)
            existed = not before.is_deleted
            if not needs_no_check and (not is_retiring_empty or has_objects(connection, before)):
                return DeleteResult(before, existed, is_empty=False), []
            if closed_since and not before.was_deleted and reopened_at(before) > closed_since:
                return DeleteResult(before, existed, is_empty=True, is_reopened=True), []
            (delete_finally if is_final else mark_deleted)(connection, before, timestamp)
            after = read_info(connection)
            result = DeleteResult(after.with_counts(0, 0, 0) if is_checked else after, existed, True, closed_at(before))
            return result, _records_of(connection, before, DeletionStep(DELETED, timestamp))

        if is_final:
            return self.database.log(change, changes_settings=True)
        return self.database.write(lambda connection: change(connection)[0])

    def add(self, row: ObjectRow, content_type_time: str | None = None, meta_time: str | None = None) -> None:
        """Adds an object's row, and returns when it is durable. Raises NotFound if there is no database."""
        self.database.append([records.object_record(row, content_type_time, meta_time)])

    def add_many(self, rows: Sequence[ObjectRow]) -> None:
        """Adds several rows like add(), with one sync for all of them."""
        if rows:
            self.database.append([records.object_record(row) for row in rows], is_batch=True)
        elif not self.exists:
            self.database.append([])

    def add_if_first(self, row: ObjectRow, rivals: Selection) -> bytes | None:
        """Adds a row durably unless a selection has live rows. Returns None if it was added, and else their listing.

        Raises NotFound if there is no database, or if shards may have such rows.
        """

        def change(connection: Connection) -> tuple[bytes | None, list[bytes]]:
            if shards.layout(connection):
                raise NotFound(self.database.location.hash)
            if not walk(connection, _ROWS, "", (), rivals):
                merge_object_rows(connection, [row])
                if walk(connection, _ROWS, "", (), rivals):  # A newer tombstone would have won.
                    return None, [records.object_record(row)]
            return read_listing(connection, rivals, None), []

        return self.database.log(change)

    def update_sync_link(self) -> None:
        """Updates the drive's links to synced and to moving containers from the current metadata (sync_links.py)."""
        try:
            metadata = self.state(fresh=False).info.metadata
        except NotFound:
            metadata = ""
        sync_links.update_link(self.database, metadata)
        if MOVE_HEADER in metadata:
            sync_links.update_move_link(self.database, metadata)

    def acknowledge(self, info: ContainerStat) -> None:
        """Records that all replicas of the account have these values, which info() has returned.

        The updater skips the container until they change. A report clears the columns if they are in use, so that the
        next one needs no commit.
        """
        database = self.database
        report = info.put_timestamp, info.delete_timestamp, info.count_to_report, info.bytes_used
        replica = info.id, info.storage_policy_index

        def store(*, is_committing: bool = False) -> bool:
            if (path := database.location.current()) is None:
                return False
            is_visible = is_committing or info.last_report in (acknowledged.NEVER, acknowledged.read(path, *replica))
            return is_visible and acknowledged.write(path, *replica, report)

        def change(connection: Connection) -> None:
            if store(is_committing=True):
                connection.execute(_SET_REPORTED, acknowledged.NEVER)
            else:
                self._commit_report(report, connection)

        with disk_errors(database.location.device):
            is_stored = database.shared.threads.run_short(database.location.device_path, store)
        if not is_stored:
            database.write(change)

    def reported(self, put: str, delete: str, object_count: int, bytes_used: int) -> None:
        """Commits values to the reported_* columns. They replace those that acknowledge() has recorded."""
        self.database.write(partial(self._commit_report, (put, delete, object_count, bytes_used)))

    def _commit_report(self, report: acknowledged.Report, connection: Connection) -> None:
        for path in self.database.location.files():
            acknowledged.remove(path)
        connection.execute(_SET_REPORTED, report)


def page_of(
    connection: Connection,
    selection: Selection,
    policy_index: int | None,
    *,
    with_unshown: bool,
    with_seal: bool,
) -> ListingPage:
    """Reads the result of ContainerBroker.page() inside a transaction."""
    page = read_page(connection, selection, policy_index, with_unshown=with_unshown)
    return page._replace(seal=seals.seal_of(connection)) if with_seal else page


def new_replica_id(database: Database) -> str:
    return database.location.new_replica_id()


def _read_state(connection: Connection, epoch: str | None) -> ContainerState:
    """Returns the state of a database whose file name has this epoch."""
    with read_transaction(connection):
        return _state(connection, epoch)


def _state(connection: Connection, epoch: str | None) -> ContainerState:
    managed, layout = generations.MapState(), ""
    if shards.has_ranges(connection):
        managed, layout = shards.map_state(connection), shards.layout(connection)
    info = read_totals(connection) if layout else read_info(connection)
    if managed.is_retired:
        return ContainerState(info, SHARDED if shards.is_root(info) else UNSHARDED, layout, None, *managed[:2])
    own = None if epoch is None or managed.generation else shards.own_range(connection)
    if own is None or own.epoch != epoch:
        move = move_in(info.metadata)
        has_policies = move.is_running if move else spans_policies(info.account, info.metadata)
        policies = read_policies(connection) if has_policies else None
        return ContainerState(info, UNSHARDED, layout, policies, managed.generation)
    if not shards.read_ranges(connection):
        return ContainerState(info, COLLAPSED)
    return ContainerState(
        info.with_counts(*shards.usage(connection), shards.unlisted_count(connection)), SHARDED, layout
    )


def _records_of(connection: Connection, info: ContainerStat, step: DeletionStep) -> list[bytes] | None:
    """Returns None for a container with shards or links, whose upkeep reads only the committed state."""
    is_plain = not (sync_links.may_have_link(info.metadata) or shards.has_ranges(connection))
    return [step.record] if is_plain else None
