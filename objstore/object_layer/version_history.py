"""The interface to the versions of one key, which both formats implement (formats.py)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple, Protocol

from objstore.core.names import ClientPath
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.version_names import NULL
from objstore.object_access.store import NameState


class VersionRow(NamedTuple):
    """A version or delete marker, as it appears in the listing. `written` differs from `at` only for a null version."""

    at: Timestamp
    is_null: bool
    is_marker: bool
    written: Timestamp = ZERO

    @property
    def id(self) -> str:
        return NULL if self.is_null else self.at.normal


class VersionHistory(Protocol):
    """The versions of one key, read with the system's permissions. The methods raise OperationRefused."""

    def listed(self, *, is_brief: bool = False) -> Iterator[VersionRow]:
        """Yields the versions, newest first. With `is_brief`, the caller usually needs only the first few."""

    def find(self, at: Timestamp) -> tuple[ClientPath, NameState]:
        """Returns the name under which the version with an id is stored, and what that name has."""

    def latest_id(self) -> str:
        """Returns the id that the Swift API lists for the current version, or else for the newest, or NO_VERSION."""
