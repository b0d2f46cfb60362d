"""The seam through which all code that opens or lists drives checks their identity (ring/identity/drive_guard.py).

A server or daemon builds its components inside guarding(). Each component that is given the same `devices` directory
obtains the guard in its constructor and keeps it.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Protocol


class Guard(Protocol):
    def problem(self, name: str) -> str:
        """Returns why the drive must not be used and what to do, or "" if it is usable.

        Costs one stat() of the drive.
        """

    def is_drive(self, name: str) -> bool:
        """Returns whether an entry of the `devices` directory is a drive of this node, not an unrelated folder."""


class _Unguarded:
    def problem(self, name: str) -> str:
        return ""

    def is_drive(self, name: str) -> bool:
        return True


_UNGUARDED = _Unguarded()
_current: ContextVar[tuple[str, Guard] | None] = ContextVar("drive guard", default=None)


@contextmanager
def guarding(root: Path | str, guard: Guard) -> Iterator[None]:
    token = _current.set((os.path.realpath(root), guard))
    try:
        yield
    finally:
        _current.reset(token)


def guard_of(root: Path | str) -> Guard:
    """Returns the guard of a `devices` directory. Outside of guarding(), the result accepts every drive."""
    current = _current.get()
    return current[1] if current is not None and current[0] == os.path.realpath(root) else _UNGUARDED
