"""Compares the schema of a database with the expected one, and creates its derived objects again.

Swift's releases and migrated files word some definitions differently, and they must all pass. Damage that leaves valid
SQL behind is as small as one character. A definition therefore counts as damaged only if it is missing, or if it is
almost the expected one. A damaged trigger of another wording shows in the hash and the counts after the next write.
"""

import functools
from collections.abc import Mapping
from contextlib import closing
from typing import NamedTuple

from objstore.core.prefixes import shared_prefix
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.account import schema as account_schema
from objstore.storage.db.account.schema import columns
from objstore.storage.db.connection import connect
from objstore.storage.db.container import current
from objstore.storage.db.container import schema as container_schema
from objstore.storage.db.location import ACCOUNTS, CONTAINERS

_OPTIONAL = "objstore_"
_DEFINITIONS = "SELECT name, type, sql FROM sqlite_master WHERE sql IS NOT NULL AND name NOT LIKE 'sqlite%'"


class _Definition(NamedTuple):
    kind: str
    statement: str
    columns: frozenset[str]


def is_old(connection: Connection, datadir: str) -> bool:
    """Returns whether a file has a schema of an early release of Swift, which its next change will migrate."""
    if datadir == ACCOUNTS:
        return bool(columns(connection, "account_stat")) and account_schema.needs_migration(connection)
    if not columns(connection, "container_info"):
        query = "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = 'container_stat'"
        return connection.execute(query).fetchone() is not None
    return columns(connection, "shard_range") < _expected(CONTAINERS)["shard_range"].columns


def schema_problem(connection: Connection, datadir: str, *, of_tables: bool = False) -> str:
    """Describes the first damaged definition, or returns "".

    of_tables: Examines only the tables that cannot be derived from others.
    """
    found = {name: (kind, statement) for name, kind, statement in connection.execute(_DEFINITIONS)}
    for name, expected in _expected(datadir, current.is_derived(connection)).items():
        if of_tables and (expected.kind != "table" or name.startswith(_OPTIONAL)):
            continue
        if name not in found:
            if expected.kind != "index":  # Early releases of Swift have other indexes.
                return f"the {expected.kind} {name} is missing"
        elif found[name][0] != expected.kind or _is_misspelled(str(found[name][1]), expected.statement):
            return f"the definition of the {expected.kind} {name} is damaged"
        elif expected.columns and not expected.columns <= columns(connection, name):
            return f"the table {name} lacks columns"
    return ""


def drop_derived(connection: Connection) -> None:
    """Drops all indexes, views and triggers, inside a transaction, so that rows can be changed in place."""
    for name, kind, _ in connection.execute(_DEFINITIONS).fetchall():
        if kind != "table":
            quoted = name.replace('"', '""')
            connection.execute(f'DROP {kind} IF EXISTS "{quoted}"')


def create_derived(connection: Connection, datadir: str) -> None:
    """Undoes drop_derived(), apart from the objects of current.py."""
    for definition in _expected(datadir).values():
        if definition.kind != "table":
            connection.execute(definition.statement)


@functools.cache
def _expected(datadir: str, has_entries: bool = False) -> Mapping[str, _Definition]:
    """Returns the definitions of a new database, in the order of their creation."""
    with closing(connect(":memory:", create=True)) as new:
        (account_schema if datadir == ACCOUNTS else container_schema).create_tables(new)
        if has_entries and datadir == CONTAINERS:
            new.execute("INSERT INTO container_info (account) VALUES ('')")
            current.derive(new)
        return {
            name: _Definition(kind, statement, columns(new, name) if kind == "table" else frozenset())
            for name, kind, statement in new.execute(_DEFINITIONS).fetchall()
        }


def _is_misspelled(statement: str, expected: str) -> bool:
    """Returns whether exactly one character is changed, added or missing, apart from spaces and case."""
    if statement == expected:
        return False
    texts = ["".join(each.lower().split()) for each in (statement, expected)]
    same = len(shared_prefix(texts)) + len(shared_prefix([each[::-1] for each in texts]))
    return texts[0] != texts[1] and same >= max(map(len, texts)) - 1
