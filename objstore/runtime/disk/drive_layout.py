"""The record of the partition power by which a data directory is laid out.

    <drive>/layout/<datadir>       one line: <partition power> [<next partition power>]

The record names the last state of the ring (core/part_power.py) whose work is complete in that directory. The daemon
that does the work writes it, and the ring coordinator waits for it before it advances the state. A drive that was
absent can be any number of states behind. A drive without a record is new, or was last used by Swift or by an earlier
release, so only its data shows its layout.
"""

import os
from contextlib import suppress
from pathlib import Path

from objstore.core.part_power import HASH_BITS, PowerState
from objstore.runtime.disk.bad_blocks import beginning_around
from objstore.runtime.disk.fs import Fs

DIRECTORY = "layout"
_LINE_BYTES_MAX = 16


def read_layout(drive: Path | str, datadir: str) -> PowerState | None:
    """Returns the record, or None if it is missing or damaged. Raises OSError if the drive cannot be read."""
    try:
        powers = [int(field) for field in beginning_around(f"{drive}/{DIRECTORY}/{datadir}", _LINE_BYTES_MAX).split()]
    except FileNotFoundError, NotADirectoryError, ValueError:
        return None
    return PowerState(*powers) if len(powers) in (1, 2) and all(0 <= each <= HASH_BITS for each in powers) else None


def is_record_due(drive: Path | str, datadir: str, state: PowerState) -> bool:
    """Returns whether a drive has yet to report a state. It needs no record until a power is increased. Raises
    OSError."""
    found = read_layout(drive, datadir)
    return found != state and (found is not None or state.next_power is not None)


def write_layout(fs: Fs, drive: Path | str, datadir: str, state: PowerState) -> None:
    """Replaces the record atomically and durably. The work must already be durable. Raises OSError."""
    with suppress(FileExistsError):
        # Only the last level is created, so that the directory of a missing drive is not created again.
        os.mkdir(f"{drive}/{DIRECTORY}")
        fs.sync_directory(str(drive))
    line = " ".join(str(each) for each in state if each is not None)
    fs.replace_file(f"{drive}/{DIRECTORY}/{datadir}", f"{line}\n".encode())
