"""The members of sqlite3.Connection that objstore does not use itself, but that programs for release 0.5 may call."""

from __future__ import annotations

import os
import sqlite3
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any, Self

import apsw

RowFactory = Callable[[Any, tuple[Any, ...]], Any]
_LEVELS = ("", "DEFERRED", "IMMEDIATE", "EXCLUSIVE")
_CHANGES = ("INSERT", "UPDATE", "DELETE", "REPLACE")
"""The statements before which sqlite3 begins a transaction."""


class ReleasedInterface(ABC):
    """The base of sql.Connection."""

    __slots__ = ("_native", "_isolation_level", "_row_factory", "_text_factory")
    _native: apsw.Connection

    def __init__(self) -> None:
        self._isolation_level: str | None = None
        self._row_factory: RowFactory | None = None
        self._text_factory: Callable[[bytes], Any] = str

    @abstractmethod
    def _call(self, method: Callable[..., Any], *arguments: object) -> Any:
        """Calls a method of APSW, and raises the errors of sqlite3."""

    # Transactions

    @property
    def isolation_level(self) -> str | None:
        return self._isolation_level

    @isolation_level.setter
    def isolation_level(self, level: str | None) -> None:
        if level is not None and level.upper() not in _LEVELS:
            raise ValueError(f"the isolation level must be None or one of {_LEVELS}")
        if level is None and self._native.in_transaction:
            self._call(self._native.execute, "COMMIT")
        self._isolation_level = level and level.upper()

    def _begin_before(self, statement: str) -> None:
        if not self._native.in_transaction and statement.lstrip().upper().startswith(_CHANGES):
            self._native.execute(f"BEGIN {self._isolation_level}")

    # Rows

    @property
    def row_factory(self) -> RowFactory | None:
        return self._row_factory

    @row_factory.setter
    def row_factory(self, factory: RowFactory | None) -> None:
        self._row_factory = factory
        self._native.row_trace = self.row_trace_for(factory)

    @property
    def text_factory(self) -> Callable[[bytes], Any]:
        return self._text_factory

    @text_factory.setter
    def text_factory(self, factory: Callable[[bytes], Any]) -> None:
        self._text_factory = factory
        self._native.row_trace = self.row_trace_for(self._row_factory)

    def row_trace_for(self, factory: RowFactory | None) -> RowFactory | None:
        """Returns the function of APSW that applies the text factory and a row factory."""
        make_row, make_text = _named_row if factory is sqlite3.Row else factory, self._text_factory
        if make_text is str:
            return make_row

        def convert(cursor: apsw.Cursor, values: tuple[Any, ...]) -> Any:
            values = tuple(make_text(each.encode()) if isinstance(each, str) else each for each in values)
            return values if make_row is None else make_row(cursor, values)

        return convert

    # Extensions of SQL

    def create_aggregate(self, name: str, n_arg: int, aggregate_class: type[Any] | None) -> None:
        factory = aggregate_class and _callbacks(aggregate_class, "step", "finalize")
        self._call(self._native.create_aggregate_function, name, factory, n_arg)

    def create_window_function(self, name: str, num_params: int, aggregate_class: type[Any] | None, /) -> None:
        factory = aggregate_class and _callbacks(aggregate_class, "step", "finalize", "value", "inverse")
        self._call(self._native.create_window_function, name, factory, num_params)

    def create_collation(self, name: str, callback: Callable[[str, str], int] | None, /) -> None:
        self._call(self._native.create_collation, name, callback)

    def enable_load_extension(self, enable: bool, /) -> None:
        self._call(self._native.enable_load_extension, enable)

    def load_extension(self, path: str, /, *, entrypoint: str | None = None) -> None:
        self._call(self._native.load_extension, path, entrypoint)

    # Control

    def set_authorizer(self, authorizer_callback: Callable[..., int] | None) -> None:
        self._call(self._native.set_authorizer, authorizer_callback)

    def getlimit(self, category: int, /) -> int:
        return self.setlimit(category, -1)

    def setlimit(self, category: int, limit: int, /) -> int:
        if (earlier := int(self._call(self._native.limit, category, limit))) < 0:
            raise sqlite3.ProgrammingError(f"{category} is not a category of limits")
        return earlier

    def interrupt(self) -> None:
        self._call(self._native.interrupt)

    # Whole databases and values

    def serialize(self, *, name: str = "main") -> bytes:
        return bytes(self._call(self._native.serialize, name))

    def deserialize(self, data: bytes, /, *, name: str = "main") -> None:
        self._call(self._native.deserialize, name, data)

    def iterdump(self) -> Iterator[str]:
        with closing(sqlite3.connect(":memory:")) as copy:
            copy.deserialize(self.serialize())
            yield from copy.iterdump()

    def blobopen(self, table: str, column: str, row: int, /, *, readonly: bool = False, name: str = "main") -> Blob:
        return Blob(self._call(self._native.blob_open, name, table, column, row, not readonly), self._call)


class Blob:
    """Works like sqlite3.Blob."""

    def __init__(self, native: apsw.Blob, call: Callable[..., Any]) -> None:
        self._native, self._call = native, call

    def read(self, length: int = -1, /) -> bytes:
        return bytes(self._call(self._native.read, length))

    def write(self, data: bytes, /) -> None:
        self._call(self._native.write, data)

    def seek(self, offset: int, origin: int = os.SEEK_SET, /) -> None:
        self._call(self._native.seek, offset, origin)

    def tell(self) -> int:
        return self._native.tell()

    def close(self) -> None:
        self._call(self._native.close)

    def __len__(self) -> int:
        return self._native.length()

    def __getitem__(self, index: int | slice) -> int | bytes:
        position = self.tell()
        self.seek(0)
        content = self.read()
        self.seek(position)
        return content[index]

    def __setitem__(self, index: Any, value: Any) -> None:
        position, content = self.tell(), bytearray(self[:])
        content[index] = value
        if len(content) != len(self):
            raise IndexError("an assignment cannot change the size of a blob")
        self.seek(0)
        self.write(bytes(content))
        self.seek(position)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _callbacks(kind: type[Any], *names: str) -> Callable[[], tuple[Any, ...]]:
    """Returns the factory of APSW for an aggregate class of sqlite3: it creates a state, followed by its methods."""
    return lambda: (kind(), *(getattr(kind, name) for name in names))


def _named_row(cursor: apsw.Cursor, values: tuple[Any, ...]) -> sqlite3.Row:
    """A Row takes its names only from a cursor of sqlite3."""
    names = ", ".join('0 AS "{}"'.format(name.replace('"', '""')) for name, _ in cursor.get_description())
    with closing(sqlite3.connect(":memory:")) as connection:
        return sqlite3.Row(connection.execute(f"SELECT {names}"), values)
