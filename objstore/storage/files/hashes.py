"""Suffix hashes, which two replicas of a partition compare instead of their files. See doc/formats/objects.md.

    hashes.pkl        suffix → MD5 over the live files' names, or None if it must be recomputed; on an
                      erasure-coded policy, suffix → {fragment index or None → MD5};
                      also valid (bool) and updated (seconds)
    hashes.invalid    one suffix per line, appended on every change since hashes.pkl was last updated
    .lock             flock: held to append, to merge hashes.invalid into hashes.pkl, and to link a new file

These invariants hold despite concurrent processes and power failures:

1. A suffix is invalidated before a change to it becomes visible, and both happen within one hold of the lock. A process
   that merges the list either does so earlier, and the suffix is then listed again, or it sees the change.
2. While hashes.pkl exists, every line of hashes.invalid is durable. Otherwise a power failure could keep the new file
   and lose the line, and the stale hash would never be recomputed. Without hashes.pkl, no hash can be stale.
3. A hash is stored only if hashes.pkl has not changed since the invalidations from which it was computed were read, or
   if it is computed and stored within one hold of the lock.
4. A hashes.pkl that knows anything is replaced durably, before the list is truncated. The first one needs no sync,
   because a power failure leaves it complete, or else missing or malformed.
"""

import hashlib
import os
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager

from objstore.core import pickles
from objstore.core.change_tokens import UNSTABLE
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import join_digest, split_digest
from objstore.runtime.disk import presence
from objstore.runtime.disk.change_tokens import change_token_of
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_suffix
from objstore.storage.files.cleanup import clean
from objstore.storage.reclaim import CleaningRules
from objstore.storage.resolve import suffix_hash

PICKLE, INVALID, LOCK = "hashes.pkl", "hashes.invalid", ".lock"
LOCK_TIMEOUT_S = 10.0
MAX_ATTEMPTS = 3
"""The maximum number of computations while hashes.pkl keeps changing. The last result is then used without storing."""
FEW_SUFFIXES = 16
"""Up to this many suffixes are hashed under the partition's lock."""

EMPTY_HASH = hashlib.md5(usedforsecurity=False).hexdigest()
_HASH = re.compile(r"[0-9a-f]{32}\Z")

SuffixHashes = dict[str, str | None]


class PartitionHashes:
    """The suffix hashes of one existing partition directory.

    belongs: Returns whether a hash counts. The directory may also have second links of another partition's objects.
    """

    def __init__(
        self, fs: Fs, directory: str, is_erasure_coded: bool = False, belongs: Callable[[str], bool] = bool
    ) -> None:
        self._fs = fs
        self._belongs = belongs
        self._is_erasure_coded = is_erasure_coded
        self._directory = directory

    def changing(self, suffix: str, unsynced: Sequence[int] = ()) -> AbstractContextManager[None]:
        """Returns a context manager that holds the partition's lock and has invalidated a suffix.

        Files may be linked and unlinked only inside it. `unsynced` lists further descriptors to sync on entry.

        Raises LockTimeout, or FileNotFoundError if the partition directory has been removed.
        """
        return _Changing(self, suffix, unsynced)

    def invalidate(self, suffixes: Collection[str]) -> None:
        with self.locked():
            for suffix in suffixes:
                self.list_changed(suffix)

    def forget(self) -> None:
        """Durably discards all hashes."""
        with self.locked():
            self._fs.unlink(f"{self._directory}/{PICKLE}")
            self._fs.sync_directory(self._directory)

    def current(
        self,
        rules: CleaningRules,
        set_aside: Callable[[str], object],
        *,
        recalculate: Collection[str] = (),
        list_all: bool = False,
    ) -> dict[str, str]:
        """Returns the hash of every non-empty suffix. Recomputes those that are invalid or in `recalculate`.

        set_aside: Quarantines the path of a file that is found where a hash directory should be.
        list_all: Also looks for suffix directories that hashes.pkl does not list.
        """

        def wanted(stored: SuffixHashes, is_valid: bool) -> SuffixHashes:
            """Returns the stored hashes, with None for each suffix that must be computed."""
            hashes = dict(stored)
            if list_all or not is_valid:
                hashes = {name: stored.get(name) for name in _listed(self._directory) if is_suffix(name)}
            for suffix in recalculate:
                if suffix in hashes or presence.is_dir(f"{self._directory}/{suffix}"):
                    hashes[suffix] = None
            return hashes

        if self.changed():
            if (found := self._after_few_changes(wanted, rules, set_aside)) is not None:
                return found
        else:
            # The list is truncated only after hashes.pkl has been replaced, so reading in this order needs no lock.
            stored, is_valid = self._load()
            found = {suffix: digest for suffix, digest in stored.items() if digest is not None}
            # An empty partition needs no hashes.pkl, whose syncs would be most of the cost of filling a new drive.
            if found == stored == wanted(stored, is_valid) and (is_valid or not stored):
                return found
        for _ in range(MAX_ATTEMPTS):
            stored, is_valid = self._fold()
            found = self._computed(wanted(stored, is_valid), rules, set_aside, self._remove_empty)
            if (is_valid and found == stored) or self._store(stored, is_valid, found, rules.now):
                break
        assert found is not None
        return found

    def _after_few_changes(
        self,
        wanted: Callable[[SuffixHashes, bool], SuffixHashes],
        rules: CleaningRules,
        set_aside: Callable[[str], object],
    ) -> dict[str, str] | None:
        """Computes the hashes under the lock, or returns None if too many suffixes have changed for that.

        hashes.pkl is then written once instead of twice. Writing it is most of the replication cost of a write.
        """

        def few() -> SuffixHashes | None:
            stored, is_valid = self._load()
            hashes = wanted(stored | dict.fromkeys(self.changed()), is_valid)
            return hashes if sum(digest is None for digest in hashes.values()) <= FEW_SUFFIXES else None

        if (hashes := few()) is None:
            return None
        # Run once without the lock, so that writers do not wait for disk reads or for cleaning.
        self._computed(hashes, rules, set_aside, self._remove_empty)
        with self.locked():
            if (hashes := few()) is None:
                return None
            found = self._computed(hashes, rules, lambda path: None, self._fs.remove_directory)
            self._write(found, True, rules.now)
            self._truncate_list()
        return found

    def _computed(
        self,
        hashes: SuffixHashes,
        rules: CleaningRules,
        set_aside: Callable[[str], object],
        remove_empty: Callable[[str], object],
    ) -> dict[str, str]:
        """Returns the hashes with each None computed. A suffix that has no hash is omitted."""
        found = dict(hashes)
        for suffix in sorted(suffix for suffix, digest in hashes.items() if digest is None):
            directory = f"{self._directory}/{suffix}"
            found[suffix] = hash_suffix(self._fs, directory, rules, set_aside, remove_empty, self._belongs)
        return {suffix: digest for suffix, digest in found.items() if digest is not None}

    def stored(self) -> SuffixHashes:
        """Returns the hashes of hashes.pkl, including those that have been invalidated since."""
        return self._load()[0]

    def changed(self) -> set[str]:
        """Returns the suffixes that hashes.invalid lists."""
        listed = (self._fs.content(f"{self._directory}/{INVALID}") or b"").decode("ascii", "replace").split("\n")
        return set(filter(is_suffix, listed))

    def _remove_empty(self, directory: str) -> None:
        """Removes an empty directory under the lock, so that a writer can recreate it and link its file atomically."""
        with self.locked():
            self._fs.remove_directory(directory)

    def locked(self) -> AbstractContextManager[None]:
        """Returns the partition's lock. Entering it raises LockTimeout, or FileNotFoundError without the directory."""
        return self._fs.lock(f"{self._directory}/{LOCK}", LOCK_TIMEOUT_S)

    def list_changed(self, suffix: str, unsynced: Sequence[int] = ()) -> None:
        """Appends a suffix to hashes.invalid unless it is already listed. The caller must hold the lock.

        The line is synced if hashes.pkl exists. `unsynced` lists other files to sync in the same call.
        """
        line = f"{suffix}\n".encode()
        fd, is_new = self._fs.open_list(f"{self._directory}/{INVALID}")
        try:
            must_sync = False
            lines = b"" if is_new else self._fs.rest(fd)
            if not _contains_line(lines, line):
                # A power failure may have cut off the last line, which would swallow this one.
                self._fs.write(fd, line if lines[-1:] in (b"", b"\n") else b"\n" + line)
                must_sync = presence.exists(f"{self._directory}/{PICKLE}")
            if must_sync or unsynced:
                try:
                    self._fs.sync_together([*unsynced, fd] if must_sync else unsynced)
                except OSError:
                    self._fs.truncate(fd, len(lines))  # The next write would trust a line that the drive may lack.
                    raise
        finally:
            os.close(fd)
        if is_new and must_sync:
            self._fs.sync_directory(self._directory)

    def _fold(self) -> tuple[SuffixHashes, bool]:
        """Merges hashes.invalid into hashes.pkl. Returns the hashes, and whether they cover every suffix."""
        with self.locked():
            hashes, is_valid = self._load()
            changed = self.changed()
            is_stored = presence.exists(f"{self._directory}/{PICKLE}")
            if changed or not is_stored:
                hashes.update(dict.fromkeys(changed))
                self._write(hashes, is_valid, None)
                self._truncate_list()
            return hashes, is_valid

    def _truncate_list(self) -> None:
        fd = self._fs.open_append(f"{self._directory}/{INVALID}")
        try:
            self._fs.truncate(fd, 0)
        finally:
            os.close(fd)

    def _store(self, expected: SuffixHashes, was_valid: bool, hashes: Mapping[str, str], now: Timestamp) -> bool:
        """Replaces hashes.pkl. Returns False without writing if another process has changed it in the meantime."""
        with self.locked():
            if self._load() != (expected, was_valid):
                return False
            self._write(hashes, True, now)
            return True

    def _load(self) -> tuple[SuffixHashes, bool]:
        """Returns the stored hashes and their `valid` flag, or ({}, False) if hashes.pkl is missing or malformed."""
        content = self._fs.content(f"{self._directory}/{PICKLE}")
        if content is None:
            return {}, False
        try:
            value = pickles.loads(content, encoding="latin-1")
        except pickles.UnsafePickle:
            return {}, False
        if not isinstance(value, dict):
            return {}, False
        is_valid = bool(value.pop("valid", True))
        value.pop("updated", None)
        if not all(isinstance(key, str) and is_suffix(key) for key in value):
            return {}, False
        try:
            joined = {key: join_digest(each) if isinstance(each, dict) else each for key, each in value.items()}
        except ValueError:
            return {}, False
        return {suffix: digest or None for suffix, digest in joined.items()}, is_valid

    def _write(self, hashes: Mapping[str, str | None], is_valid: bool, now: Timestamp | None) -> None:
        value: dict[str, object] = {"valid": is_valid, "updated": now.seconds if now else 0.0, **hashes}
        if self._is_erasure_coded:
            value |= {suffix: split_digest(text) for suffix, text in hashes.items() if text is not None}
        stored, was_valid = self._load()
        write = self._fs.replace_file if was_valid or any(stored.values()) else self._fs.replace_unsynced
        write(f"{self._directory}/{PICKLE}", pickles.dumps(value), mode=0o600)


class _Changing:
    __slots__ = ("_hashes", "_suffix", "_unsynced", "_lock")

    def __init__(self, hashes: PartitionHashes, suffix: str, unsynced: Sequence[int]) -> None:
        self._hashes = hashes
        self._suffix = suffix
        self._unsynced = unsynced
        self._lock = hashes.locked()

    def __enter__(self) -> None:
        self._lock.__enter__()
        try:
            self._hashes.list_changed(self._suffix, self._unsynced)
        except BaseException:
            self._lock.__exit__(None, None, None)
            raise

    def __exit__(self, *_: object) -> None:
        self._lock.__exit__(None, None, None)


def partition_change_token(directory: str, now_s: float) -> bytes:
    """Returns the change token of a partition (runtime/disk/change_tokens.py). now_s is the wall-clock time.

    The token changes with every change that affects the suffix hashes. It is UNSTABLE while hashes.invalid is not
    empty.
    """
    try:
        listed = os.stat(f"{directory}/{INVALID}")
    except OSError:
        return change_token_of(directory, now_s)
    # The list is truncated after it has been merged into a new hashes.pkl.
    return UNSTABLE if listed.st_size else change_token_of(directory, now_s, listed.st_ctime_ns)


def _contains_line(lines: bytes, line: bytes) -> bool:
    return lines.startswith(line) or b"\n" + line in lines


def hash_suffix(
    fs: Fs,
    directory: str,
    rules: CleaningRules,
    set_aside: Callable[[str], object],
    remove_empty: Callable[[str], object],
    belongs: Callable[[str], bool],
) -> str | None:
    """Cleans one suffix directory and returns its hash. If it is then empty, removes it and returns None.

    Also returns None if only POSTs without data remain. These cannot be replicated on their own, so a hash that
    included them would differ permanently.
    """
    live_sets, is_empty, has_unknown = [], True, False
    for name in sorted(_listed(directory)):
        path = f"{directory}/{name}"
        if not _HASH.match(name):
            is_empty, has_unknown = False, True
            continue
        try:
            live = clean(fs, path, rules)
        except NotADirectoryError:
            set_aside(path)
            continue
        except FileNotFoundError:
            continue
        if not live.names:
            remove_empty(path)
            continue
        is_empty = False
        if belongs(name):
            live_sets.append(live)
    if is_empty:
        remove_empty(directory)
    return suffix_hash(live_sets) or (EMPTY_HASH if has_unknown else None)


def _listed(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except FileNotFoundError, NotADirectoryError:
        return []
