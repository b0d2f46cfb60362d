"""The search for recently written objects, after a server was killed (storage/outbox/intent_markers.py).

An object is in a suffix that was invalidated before its commit (hashes.py), and its directory has changed since then.
Only a few suffixes are therefore inspected, and no object file is opened.
"""

import os
from collections.abc import Iterator

from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_hash
from objstore.storage.files.hashes import INVALID, PICKLE
from objstore.storage.files.replica import suffixes
from objstore.storage.outbox import intent_markers


def changed_since(fs: Fs, partition_path: str, since_ns: int) -> Iterator[str]:
    """Yields the hash of each object whose directory has changed since the given time. Raises OSError."""
    for suffix in _changed_suffixes(fs, partition_path, since_ns):
        for hash_hex in filter(is_hash, _listed(f"{partition_path}/{suffix}")):
            if intent_markers.changed_ns(f"{partition_path}/{suffix}/{hash_hex}") >= since_ns:
                yield hash_hex


def _changed_suffixes(fs: Fs, path: str, since_ns: int) -> list[str]:
    """Returns the invalidated suffixes, or all suffixes if that list has since been consumed or was never
    reliable."""
    digests_ns = intent_markers.changed_ns(f"{path}/{PICKLE}")
    if not digests_ns or digests_ns >= since_ns:
        return suffixes(path)
    listed = (fs.content(f"{path}/{INVALID}") or b"").decode("ascii", "replace").split()
    return [suffix for suffix in suffixes(path) if suffix in listed] if listed else []


def _listed(directory: str) -> list[str]:
    try:
        return sorted(os.listdir(directory))
    except FileNotFoundError, NotADirectoryError:
        return []
