"""The head of a log: a small file through which the processes of a node learn what is durable.

The holder of the log's lock overwrites it after each sync, and readers never look beyond the end that it names. The
file itself is seldom synced. After a power failure it may be behind, and recovery moves it forward (recovery.py).

The head has a second name, the witness, which is a hard link beside the drive's sync state. It outlives the log's
directory, and so shows how much has been lost if that directory is removed or replaced with an older copy.
"""

import os
import struct
from contextlib import suppress
from typing import NamedTuple
from zlib import crc32

from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import SYNC_STATES

HEAD = "head"
_FIELDS = struct.Struct("<QQQd?")
HEAD_BYTES = _FIELDS.size + 4


def witness_path(directory: str) -> str:
    """Returns the second name of the head of the log in a directory."""
    drive, top = os.path.split(os.path.dirname(directory))
    return f"{drive}/{SYNC_STATES}/{top}.{HEAD}"


def has_log(directory: str) -> bool:
    """Returns whether a log exists or has been lost. Raises OSError."""
    for path in (directory, witness_path(directory)):
        with suppress(FileNotFoundError, NotADirectoryError):
            os.stat(path)
            return True
    return False


def contradicts_witness(fs: Fs, directory: str, head_fd: int) -> bool:
    """Returns whether the witness is another file with another content, so that the log is an older or foreign copy.

    A copy of a whole drive may have two files with the same content.
    """
    path = witness_path(directory)
    try:
        is_same_file = os.path.samestat(os.stat(path), os.fstat(head_fd))
    except FileNotFoundError:
        return False
    return not is_same_file and fs.content(path) != os.pread(head_fd, HEAD_BYTES, 0)


class Head(NamedTuple):
    """The content of the file.

    epoch: A random number that names the index. It changes whenever the index is rebuilt.
    end: The position (rows.py) up to which the log is durable.
    checkpoint: The position up to which the index covers the log.
    promised_s: The monotonic time after which no promise was given, so that writers need not look for older ones.
    is_rebuilding: Whether the index is incomplete. Nothing may be read or written until it is complete.
    """

    epoch: int
    end: int
    checkpoint: int
    promised_s: float
    is_rebuilding: bool = False

    def encode(self) -> bytes:
        fields = _FIELDS.pack(*self)
        return fields + crc32(fields).to_bytes(4, "little")

    @classmethod
    def decode(cls, data: bytes) -> Head | None:
        """Returns None if the data is damaged."""
        if len(data) != HEAD_BYTES or crc32(data[:-4]).to_bytes(4, "little") != data[-4:]:
            return None
        return cls(*_FIELDS.unpack_from(data))
