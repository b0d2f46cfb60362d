"""Commits and removes the fragment files of one hash directory. See doc/formats/fragments.md.

Both run under the partition's lock, under which fragments are also linked and versions are aborted. A commit is a
rename, so a crash leaves the version either prepared or committed. The older version goes only after the rename is
durable.
"""

import os
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import CommitResult
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.files.cleanup import clean
from objstore.storage.files.hashes import PartitionHashes
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.reader import live_in
from objstore.storage.files.writer import OtherRecords
from objstore.storage.fragments import commit_result, is_committed, unmarked
from objstore.storage.reclaim import CleaningRules
from objstore.storage.resolve import LiveSet, committed_name, overflow_owner, resolve


@dataclass(frozen=True, slots=True)
class FragmentFiles:
    """The fragments of one object. The methods raise OSError or LockTimeout."""

    fs: Fs
    layout: DeviceLayout
    address: ObjectAddress
    other_records: OtherRecords

    def commit(self, timestamp: Timestamp, is_forced: bool, rules: CleaningRules) -> CommitResult:
        """Durably commits a version. It is MISSING if it is prepared, but has no file."""
        directory, abort = self.layout.object(self.address), self.layout.abort(self.address, timestamp)
        if not self._has_directory():
            return CommitResult.MISSING
        with self._changing() as (live, present):
            result = commit_result(live, timestamp, lambda: not is_forced and presence.exists(abort))
            if result is not CommitResult.COMMITTED:
                return result
            names = [file.name for file in unmarked(live, timestamp) if file.name in present]
            if not names and not is_committed(live, timestamp):
                return CommitResult.MISSING
            overflow = self._link_overflow(names, present)
            for name in names:
                self.fs.rename(f"{directory}/{name}", f"{directory}/{committed_name(name)}")
        # The directory is gone if a newer packed record has superseded everything in it.
        with suppress(FileNotFoundError):
            # This is also needed if another request has renamed the file, because that one may not have synced yet.
            self.fs.sync_directory(directory)
            for name in overflow:
                self.fs.unlink(f"{directory}/{name}")
            if present != names:  # Otherwise the directory held nothing that the commit supersedes.
                clean(self.fs, directory, rules)
        return result

    def abort(self, timestamp: Timestamp) -> bool:
        """Durably forbids to prepare or commit a version. Returns False, having done nothing, if it is committed."""
        partition = self.layout.partition(self.address.policy_index, self.address.partition)
        for directory in (partition, self.layout.temporary(self.address.policy_index)):
            self.fs.make_directories(directory)
        with PartitionHashes(self.fs, partition).locked(), self.other_records(self.address, False) as others:
            if is_committed(live_in(self.layout.object(self.address), others), timestamp):
                return False
            self.fs.replace_file(self.layout.abort(self.address, timestamp), b"", mode=0o600)
        return True

    def remove(self, choose: Callable[[LiveSet], list[str]], *, is_damaged: bool = False) -> str | None:
        """Removes the files whose names choose() returns under the lock.

        is_damaged: Marks them as lost, moves them to a new directory in the quarantine instead, and returns that.
        """
        directory, place = self.layout.object(self.address), None
        if not self._listed():
            return None
        with self._changing() as (live, present), ExitStack() as marked:
            names = [name for name in choose(live) if name in present]
            if not names:
                return None
            # Superseded files go first, or they would become live.
            if sum(self.fs.unlink(f"{directory}/{name}") for name in live.obsolete):
                self.fs.sync_directory(directory)
            if is_damaged:
                markers = self.layout.markers(self.fs, self.address.policy_index)
                marked.enter_context(markers.marking(self.address.hash_hex, names))
                place = (
                    f"{self.layout.quarantine(self.address.policy_index)}/{self.address.hash_hex}-{uuid.uuid4().hex}"
                )
                self.fs.make_directories(place)
            for name in [*names, *(each for each in present if overflow_owner(each) in names)]:
                if place is None:
                    self.fs.unlink(f"{directory}/{name}")
                else:
                    self.fs.rename(f"{directory}/{name}", f"{place}/{name}")
            self.fs.sync_directories([directory] if place is None else [place, directory])
            if self.fs.remove_directory(directory):
                self.fs.remove_directory(os.path.dirname(directory))
        return place

    @contextmanager
    def _changing(self) -> Iterator[tuple[LiveSet, list[str]]]:
        """Holds the locks and has invalidated the suffix. Yields the live set, with packed records, and the files."""
        partition = self.layout.partition(self.address.policy_index, self.address.partition)
        with (
            PartitionHashes(self.fs, partition).changing(self.address.suffix),
            self.other_records(self.address, False) as others,
        ):
            present = self._listed()
            yield resolve({*present, *others} if others else present), present

    def _link_overflow(self, owners: list[str], present: list[str]) -> list[str]:
        """Durably links the overflow files of fragments under their committed names. Returns the old names."""
        directory, found = self.layout.object(self.address), []
        for name in present:
            owner = overflow_owner(name)
            if owner is not None and owner in owners:
                with suppress(FileExistsError):
                    self.fs.link_name(
                        f"{directory}/{name}", f"{directory}/{name.replace(owner, committed_name(owner))}"
                    )
                found.append(name)
        if found:
            self.fs.sync_directory(directory)
        return found

    def _has_directory(self) -> bool:
        try:
            os.stat(f"{self.layout.object(self.address)}/")
        except FileNotFoundError, NotADirectoryError:
            return False
        return True

    def _listed(self) -> list[str]:
        try:
            return os.listdir(self.layout.object(self.address))
        except FileNotFoundError, NotADirectoryError:
            return []
