"""Removal of obsolete and expired files from one hash directory.

Writers clean a directory after their own write, and the hasher cleans it before hashing. Only the files that resolve()
reports as obsolete are removed immediately. Tombstones, POSTs without data and recognized leftovers are removed when
they are old enough. A file with an unrecognized name is never removed. See doc/formats/objects.md.
"""

import os

from objstore.runtime.disk.fs import Fs
from objstore.storage.reclaim import CleaningRules, reclaimable
from objstore.storage.resolve import LiveSet, is_rsync_temporary, overflow_owner, resolve

LEFTOVER_AGE_S = 86_400.0
"""The age at which a temporary file left by rsync or by a crashed writer is removed."""


def clean(fs: Fs, directory: str, rules: CleaningRules) -> LiveSet:
    """Cleans a hash directory and returns the remaining live set. Raises OSError if it cannot be listed."""
    names = os.listdir(directory)
    live = resolve(names)
    for name in live.obsolete:
        fs.discard(f"{directory}/{name}")
    # Keep a tombstone while a file that it supersedes is present: a power failure could undo one removal but not the
    # other.
    expired = [] if live.obsolete else reclaimable(live, rules)
    removed = {file.name for file in expired if fs.unlink(f"{directory}/{file.name}")}
    if removed:
        for overflow in [name for name in names if overflow_owner(name) in removed]:
            fs.unlink(f"{directory}/{overflow}")
    for name in live.unexpected:
        if (is_rsync_temporary(name) or overflow_owner(name)) and _is_leftover(f"{directory}/{name}", rules):
            fs.unlink(f"{directory}/{name}")
    return resolve(set(live.names) - removed) if removed else live


def _is_leftover(path: str, rules: CleaningRules) -> bool:
    try:
        changed_s = os.lstat(path).st_ctime
    except FileNotFoundError:
        return False
    return rules.now.seconds - changed_s > LEFTOVER_AGE_S
