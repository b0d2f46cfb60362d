"""The values with which inspection.py finds and reads every write on a drive, without an engine, an index or a lock."""

from collections.abc import Callable
from typing import NamedTuple


class WritePlace(NamedTuple):
    """Where one PUT, POST, DELETE or commit is stored.

    name: Its name (resolve.py).
    offset, size: The place of a packed record in the volume `file`. The size is 0 for a file.
    """

    policy_index: int
    hash_hex: str
    name: str
    file: str
    offset: int = 0
    size: int = 0


class LogRemoval(NamedTuple):
    """Removes packed records of an object that came earlier from the same drive: all except `kept`, or only `only`."""

    policy_index: int
    hash_hex: str
    kept: tuple[str, ...] = ()
    only: str = ""


class UnreadablePart(NamedTuple):
    """A part of a drive that may hold writes, but cannot be read."""

    where: str
    reason: str


class SalvagedWrite(NamedTuple):
    """The content of a write. Its metadata has been verified, and its body has not.

    path: /account/container/object.
    read: Returns up to `count` bytes of the body from an offset, given (offset, count). Raises OSError.
    """

    path: str
    headers: dict[str, str]
    size: int
    read: Callable[[int, int], bytes]


ScanItem = WritePlace | LogRemoval | UnreadablePart
