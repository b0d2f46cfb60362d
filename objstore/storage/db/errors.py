"""The errors with which an operation on a database reports what it has found."""

from objstore.core.errors import Damaged


class MissingStat(Exception):
    """The database has no stat row. Read functions raise this, and Database converts it to Corrupt."""


class ReadFailed(Damaged):
    """The drive has failed a read of a database. Only the auditor decides that this is permanent."""

    def __init__(self, path: str, reason: str) -> None:
        super().__init__("A listing")
        self.path, self.reason = path, reason


class NeedsWrite(Exception):
    """A read or a preview has found pending rows that it must leave to a merge, or an older schema (is_old)."""

    def __init__(self, *, is_old: bool) -> None:
        self.is_old = is_old
