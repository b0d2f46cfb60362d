"""The broker of account databases, used by the account server and the account daemons.

An account database holds the account's metadata, its timestamps and one row for each container. See
doc/formats/databases.md.
"""

import uuid
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from objstore.core.listing import Selection
from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.account import hidden_containers, schema
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.database import Database
from objstore.storage.db.errors import MissingStat
from objstore.storage.db.kind import DatabaseKind
from objstore.storage.db.location import ACCOUNTS
from objstore.storage.db.merge import ContainerRow
from objstore.storage.db.pending import records
from objstore.storage.db.rows import merge_container_rows
from objstore.storage.db.saved_settings import read_account_settings
from objstore.storage.db.stat_times import NEVER, raise_time, valid_deletion
from objstore.storage.db.walk import Row, walk

DELETED = "DELETED"

KIND = DatabaseKind(
    datadir=ACCOUNTS,
    server="account",
    stat_table="account_stat",
    parse_row=records.container_row,
    merge_rows=merge_container_rows,
    needs_migration=schema.needs_migration,
    migrate=schema.migrate,
    read_settings=read_account_settings,
)

_INFO = (
    "SELECT account, created_at, put_timestamp, delete_timestamp, status, status_changed_at, container_count, "
    "object_count, bytes_used, hash, id, metadata FROM account_stat"
)
_LIST = "SELECT name, object_count, bytes_used, put_timestamp, storage_policy_index FROM container"


class AccountStat(NamedTuple):
    """The single row of the account_stat table. Timestamps are in their stored text form."""

    account: str
    created_at: str
    put_timestamp: str
    delete_timestamp: str
    status: str
    status_changed_at: str
    container_count: int
    object_count: int
    bytes_used: int
    hash: str
    id: str
    metadata: str

    @property
    def is_marked_deleted(self) -> bool:
        """Whether a client has deleted the account, so that the reaper has to empty it."""
        return self.status == DELETED

    @property
    def is_deleted(self) -> bool:
        return self.status == DELETED or (self.container_count in (None, 0) and self.was_deleted)

    @property
    def was_deleted(self) -> bool:
        """Whether a DELETE has followed the last PUT."""
        return NEVER != self.delete_timestamp > self.put_timestamp


@dataclass(frozen=True, slots=True)
class AccountPolicyUsage:
    container_count: int
    object_count: int
    bytes_used: int

    def without(self, container_count: int, object_count: int) -> AccountPolicyUsage:
        return AccountPolicyUsage(
            self.container_count - container_count, self.object_count - object_count, self.bytes_used
        )


@dataclass(frozen=True, slots=True)
class AccountState:
    """A consistent view of an account, for the response to a HEAD. `total` is the usage of all policies together."""

    info: AccountStat
    policies: Mapping[int, AccountPolicyUsage]
    total: AccountPolicyUsage


class AccountBroker:
    """The operations on one account's database."""

    __slots__ = ("database",)

    def __init__(self, database: Database) -> None:
        self.database = database

    @property
    def exists(self) -> bool:
        return self.database.exists

    def create(
        self, account: str, put_timestamp: Timestamp, now: Timestamp, items: meta.Metadata | None = None
    ) -> bool:
        """Creates the database. Returns False if it already exists."""
        new_id = f"{uuid.uuid4()}-{self.database.location.device}"
        return self.database.create(
            lambda connection: initialize(connection, account, put_timestamp, now, new_id, items or {})
        )

    def info(self, *, fresh: bool = True) -> AccountStat:
        """Returns the account's stat row. Raises NotFound if there is no database."""
        return self.database.query(read_info, fresh=fresh)

    def state(self, *, for_clients: bool = False, is_complete: bool = False) -> AccountState:
        """Returns the state of the account. With `for_clients`, usage is counted as hidden_containers.py describes.

        For is_complete, see Database.view().
        """
        return self.database.view(
            lambda connection, _: self._read_state(connection, for_clients), is_complete=is_complete
        )

    def page(
        self, selection: Selection, *, for_clients: bool = False, is_complete: bool = False
    ) -> tuple[AccountState, list[Row | str]]:
        """Returns the state of the account and one page of its listing.

        Each item of the page is a subdirectory or a tuple (name, object count, bytes, put timestamp, policy).
        """

        def read(connection: Connection, files: Sequence[str]) -> tuple[AccountState, list[Row | str]]:
            state, page = self._read_state(connection, for_clients), walk(connection, _LIST, "", (), selection)
            # If the listing includes hidden containers, their bytes appear in their own rows.
            adds_bytes = for_clients and not selection.allow_reserved
            return state, hidden_containers.with_hidden_bytes(connection, page) if adds_bytes else page

        return self.database.view(read, is_complete=is_complete)

    def put(self, timestamp: Timestamp, items: meta.Metadata, check: Callable[[meta.Metadata], None]) -> AccountStat:
        """Applies an account PUT to an existing database: raises the put timestamp and merges the metadata.

        Returns the stat row from before the change, so that the caller can see whether the account was deleted. An
        account that is marked deleted, or that was deleted at or after `timestamp`, is not changed.
        """

        def change(connection: Connection) -> AccountStat:
            before = read_info(connection)
            if before.is_marked_deleted or (before.is_deleted and before.delete_timestamp >= timestamp.internal):
                return before
            raise_timestamp(connection, "put_timestamp", timestamp)
            if before.is_deleted:
                connection.execute("UPDATE account_stat SET status_changed_at = ?", (timestamp.internal,))
            update_metadata(connection, before, items, check)
            return before

        return self.database.write(change)

    def post(self, items: meta.Metadata, check: Callable[[meta.Metadata], None]) -> AccountStat:
        """Merges metadata and returns the stat row from before the change. A deleted account is not changed."""

        def change(connection: Connection) -> AccountStat:
            before = read_info(connection)
            if not before.is_deleted:
                update_metadata(connection, before, items, check)
            return before

        return self.database.write(change)

    def delete(self, timestamp: Timestamp) -> AccountStat:
        """Marks the account deleted and returns the stat row from before the change.

        The account may still have containers, which the reaper removes later.
        """

        def change(connection: Connection) -> AccountStat:
            before = read_info(connection)
            if not before.is_deleted and before.put_timestamp < timestamp.internal:
                connection.execute(
                    "UPDATE account_stat SET status = ?, status_changed_at = ?, delete_timestamp = ?, metadata = ?",
                    (
                        DELETED,
                        timestamp.internal,
                        timestamp.internal,
                        meta.text_of(meta.cleared_for_deletion(meta.parse(before.metadata), timestamp)),
                    ),
                )
            return before

        return self.database.write(change)

    def report(self, row: ContainerRow) -> None:
        """Stores a container's report about itself, and returns when the row is durable. Raises NotFound."""
        self.database.append([records.container_record(row)])

    def report_many(self, rows: Sequence[ContainerRow]) -> None:
        """Stores several reports like report(), with one sync for all of them."""
        self.database.append([records.container_record(row) for row in rows], is_batch=True)

    def _read_state(self, connection: Connection, for_clients: bool) -> AccountState:
        hidden: hidden_containers.PolicyCounts = {}
        is_committed = not connection.in_transaction  # See Database.query().
        with read_transaction(connection):
            info, policies = read_info(connection), read_policies(connection)
            if for_clients and not info.is_deleted:
                usage = hidden_containers.hidden_usage(connection, info.id, self.database.derived)
                hidden = usage.total
                if is_committed:
                    self.database.derived = usage
        total = AccountPolicyUsage(info.container_count or 0, info.object_count, info.bytes_used)
        for index, counts in hidden.items():
            total = total.without(*counts)
            if index in policies:
                policies[index] = policies[index].without(*counts)
        return AccountState(info, policies, total)


def initialize(
    connection: Connection,
    account: str,
    put_timestamp: Timestamp,
    now: Timestamp,
    new_id: str,
    items: meta.Metadata,
) -> None:
    """Creates the tables and the stat row of a new account."""
    schema.create_tables(connection)
    text = meta.text_of(items) if items else ""
    connection.execute(
        "INSERT INTO account_stat (account, created_at, id, put_timestamp, status_changed_at, metadata, "
        "container_count) VALUES (?, ?, ?, ?, ?, ?, 0)",
        (account, now.internal, new_id, put_timestamp.internal, put_timestamp.internal, text),
    )


def read_info(connection: Connection) -> AccountStat:
    """Returns the stat row. Raises MissingStat."""
    row = connection.execute(_INFO).fetchone()
    if row is None:
        raise MissingStat
    info = AccountStat._make(row)
    if info.delete_timestamp != NEVER:
        return info._replace(delete_timestamp=valid_deletion(info.put_timestamp, info.delete_timestamp))
    return info


def read_policies(connection: Connection) -> dict[int, AccountPolicyUsage]:
    return {
        index: AccountPolicyUsage(*usage)
        for index, *usage in connection.execute(
            "SELECT storage_policy_index, container_count, object_count, bytes_used FROM policy_stat ORDER BY 1"
        )
    }


def raise_timestamp(connection: Connection, column: str, timestamp: Timestamp) -> None:
    """Sets a timestamp column to `timestamp`, unless the column already holds a newer one."""
    raise_time(connection, "account_stat", column, timestamp.internal)


def update_metadata(
    connection: Connection,
    info: AccountStat,
    items: meta.Metadata,
    check: Callable[[meta.Metadata], None] = lambda metadata: None,
) -> None:
    """Merges items into the metadata. `check` receives the merged metadata and may raise to reject it."""
    if not items:
        return
    result = meta.merged(meta.parse(info.metadata), items)
    check(result)
    connection.execute("UPDATE account_stat SET metadata = ?", (meta.text_of(result),))
