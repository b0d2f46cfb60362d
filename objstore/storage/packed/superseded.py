"""The files that tombstone records have superseded, and that are removed after the response to their deletion.

Readers ignore such files, but removing one takes a lock and up to two syncs. A batch therefore only lists its objects:

    tmp[-N]/superseded/<random name>     one line `<partition> <hash>` for each object

The list is durable before the tombstones are. It only says where to look: PolicyDrive.settle() decides what is
superseded, so a list whose batch has failed removes nothing. The object server works off the lists soon after its
batches (object/handlers/freeing.py), and Engine.maintain() those that a crash has left.
"""

import random
import re
from collections.abc import Sequence

from objstore.core.errors import DriveFull
from objstore.storage.address import ObjectAddress
from objstore.storage.files.relinking import file_names
from objstore.storage.packed.drive import PolicyDrive

LISTS_MAX = 256
"""A drive that has this many lists is not keeping up, so its batches remove their files themselves."""
SPARE_SHARE = 0.1
"""On a drive with less free space, the next write may need the space of a deleted object."""
_entries = re.compile(r"^([0-9]+) ([0-9a-f]{32})$", re.MULTILINE).findall


def postpone_removal(drive: PolicyDrive, addresses: Sequence[ObjectAddress]) -> bool:
    """Lists objects durably, or returns False if their files must go at once. The caller holds the log's lock."""
    fs, directory = drive.fs, _directory(drive)
    try:
        drive.files.free_space.check(drive.layout.path, 0)
        free_bytes, total_bytes = fs.free_space(drive.layout.path)
        if free_bytes < SPARE_SHARE * total_bytes or len(file_names(directory)) >= LISTS_MAX:
            return False
        fs.make_directories(directory)
        text = "".join(f"{address.partition} {address.hash_hex}\n" for address in addresses)
        fs.create_file(f"{directory}/{random.getrandbits(64):016x}", text.encode())
    except DriveFull, OSError:
        return False
    return True


def remove_postponed(drive: PolicyDrive) -> bool:
    """Removes the files of one list, and returns whether there was one. Raises OSError or DomainError.

    A list that fails stays. The choice is random, so that it does not block the others.
    """
    names = file_names(directory := _directory(drive))
    if not names:
        return False
    if drive.log.view() is not None:
        drive.log.begin().close()  # The batch that has written the list may still be running.
    path = f"{directory}/{random.choice(names)}"
    for partition, hash_hex in _entries((drive.fs.content(path) or b"").decode("latin-1")):
        drive.settle(drive.address(partition, hash_hex))
    drive.fs.unlink(path)
    return True


def _directory(drive: PolicyDrive) -> str:
    return f"{drive.layout.temporary(drive.policy_index)}/superseded"
