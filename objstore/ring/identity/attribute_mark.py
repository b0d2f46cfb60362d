"""The extended attribute on a drive's labels, which shows that the drive as a whole has kept its attributes.

A copy with `cp -rp` or plain `tar` drops the attributes, and so the metadata of every object that is stored as a file.
The servers would quarantine each of these. A drive without the mark may also come from Swift or an earlier release, so
the guard (drive_guard.py) examines its files before it refuses or marks it.
"""

import os
from collections.abc import Iterable
from contextlib import suppress

from objstore.ring.identity.drive_label import DIRECTORY
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

ACCEPTANCE = f"{DIRECTORY}/accept-lost-attributes"
"""The file that an operator creates to use a drive despite the loss. It is removed once the drive has the mark."""
_NAME = "objstore.attributes"


def is_marked(drive: str, ring_names: Iterable[str]) -> bool:
    """Returns whether any of these labels has the mark."""
    for ring_name in ring_names:
        with suppress(OSError):
            if Fs().get_attribute(f"{drive}/{DIRECTORY}/{ring_name}", _NAME) is not None:
                return True
    return False


def is_loss_accepted(drive: str) -> bool:
    return presence.exists(f"{drive}/{ACCEPTANCE}")


def mark(fs: Fs, drive: str, ring_name: str) -> None:
    """Marks a label durably. Raises OSError."""
    fd = fs.open_read(f"{drive}/{DIRECTORY}/{ring_name}")
    try:
        fs.set_attributes(fd, {_NAME: b"1"})
        fs.sync(fd)
    finally:
        os.close(fd)
    if is_loss_accepted(drive):
        fs.unlink(f"{drive}/{ACCEPTANCE}")
