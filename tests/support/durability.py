"""Computes the contents of a drive after a power cut: the synced state, combined with any legal part of the rest.

    shadow = Shadow()
    shadow.file_synced(fd)                  called by an Fs at every sync, as is directory_synced(path)
    shadow.power_cut(root, choices)         rebuilds the tree at root in place

Files remain real files, so SQLite, directory listings and other code that bypasses the Fs seam work as usual. The
Shadow records data as durable only when the code requests it with sync, sync_data or sync_directory. After a power cut:

- A file contains the data of its last sync, the data written since then, or a part of that data (a torn write).
  Only a file that is overwritten within one sector is never torn.
- A directory has the names of its last sync. Every name that was added, removed or replaced since then has either its
  old or its new state. A rename is atomic.
- A SQLite database is as the process left it. Its own syncs (synchronous=EXTRA) bypass the seam, so its commits and
  journals are treated as durable. Its name, the pending file and the surrounding directories are not.

A Choices object selects the outcome, either at random (ByChance) or by enumerating all outcomes (tests/crash).
"""

import os
import random
import shutil
from collections.abc import Mapping
from typing import Protocol

Entries = dict[str, int]
_SQLITE = b"SQLite format 3\0"
_SECTOR_BYTES = 512
_JOURNALS = ("-journal", "-wal")


class Content:
    """The data, attributes and mode of one file."""

    __slots__ = ("data", "attributes", "mode")

    def __init__(self, data: bytes, attributes: Mapping[str, bytes], mode: int) -> None:
        self.data = data
        self.attributes = dict(attributes)
        self.mode = mode

    @classmethod
    def of(cls, path: str) -> Content:
        with open(path, "rb") as file:
            data = file.read()
            names = os.listxattr(file.fileno())
            return cls(
                data, {name: os.getxattr(file.fileno(), name) for name in names}, os.fstat(file.fileno()).st_mode
            )

    def write(self, path: str) -> None:
        with open(path, "wb") as file:
            file.write(self.data)
        for name, value in self.attributes.items():
            os.setxattr(path, name, value)
        os.chmod(path, self.mode & 0o7777)


class Choices(Protocol):
    def happens(self) -> bool:
        """Returns whether an unsynced effect has nevertheless reached the drive."""

    def torn_at(self, size: int) -> int | None:
        """Returns how many leading bytes of an unsynced file were written over the old data, or None for none."""


class ByChance:
    """Random choices. The probability that an effect survives is drawn per power cut: never, sometimes or always."""

    def __init__(self, chance: random.Random) -> None:
        self._chance = chance
        self._greed = chance.choice((0.0, 0.0, 0.5, 1.0))

    def happens(self) -> bool:
        return self._chance.random() < self._greed

    def torn_at(self, size: int) -> int | None:
        return self._chance.randrange(size + 1) if self._chance.random() < 0.3 else None


class Shadow:
    """The durable state of every file and directory, by inode number.

    holds: Keep a descriptor open for each inode, so that its number is not reused. Memory file systems never reuse
    numbers.
    """

    def __init__(self, *, holds: bool = True) -> None:
        self._holds = holds
        self._held: dict[int, int] = {}
        self.files: dict[int, Content] = {}
        self.directories: dict[int, Entries] = {}
        self._parents: dict[int, int] = {}

    def file_synced(self, fd: int) -> None:
        inode = os.fstat(fd).st_ino
        self._hold(f"/proc/self/fd/{fd}", inode)
        self.files[inode] = Content.of(f"/proc/self/fd/{fd}")

    def directory_synced(self, path: str) -> None:
        number = os.stat(path).st_ino
        self._hold(path, number)
        self.directories[number] = entries = _entries(path)
        for name, inode in entries.items():
            # A directory has only one parent, so it has left the old one once it is durable in the new one.
            before = self._parents.get(inode, number)
            self._parents[inode] = number
            if before != number and os.path.isdir(f"{path}/{name}"):
                left = self.directories.get(before, {})
                self.directories[before] = {each: value for each, value in left.items() if value != inode}

    def all_synced(self, path: str) -> None:
        """Marks a whole tree as durable, as after a clean shutdown."""
        self.directory_synced(path)
        for entry in os.scandir(path):
            if entry.is_dir(follow_symlinks=False):
                self.all_synced(entry.path)
            elif entry.is_file(follow_symlinks=False):
                self._hold(entry.path, entry.inode())
                self.files[entry.inode()] = Content.of(entry.path)

    def forget(self, path: str) -> None:
        """Records that the drive at `path` was replaced by an empty one."""
        self.directories[os.stat(path).st_ino] = {}

    def power_cut(self, root: str, choices: Choices) -> None:
        """Rebuilds the tree at root from the durable state and from the unsynced effects that `choices` selects."""
        before = f"{root}.lost"
        os.rename(root, before)
        self.after_power_cut(before, root, choices)
        shutil.rmtree(before)
        self.all_synced(root)

    def after_power_cut(self, root: str, target: str, choices: Choices) -> None:
        """Creates at `target`, which must not exist, the tree that a power cut would now leave at `root`."""
        _Rebuilt(self, root, target, choices).build()

    def close(self) -> None:
        """Releases the inodes."""
        for fd in self._held.values():
            os.close(fd)
        self._held.clear()

    def _hold(self, path: str, inode: int) -> None:
        if self._holds and inode not in self._held:
            self._held[inode] = os.open(path, os.O_PATH)


class _Rebuilt:
    def __init__(self, shadow: Shadow, root: str, target: str, choices: Choices) -> None:
        self._shadow = shadow
        self._root = root
        self._target = target
        self._choices = choices
        self._now: dict[int, Entries] = {}
        self._paths: dict[int, str] = {}
        self._made: dict[int, str] = {}
        self._together: dict[int, bool] = {}
        """Whether the changes to an inode's names survive. One choice per inode makes a rename atomic."""

    def build(self) -> None:
        self._walk(self._root)
        self._directory(os.stat(self._root).st_ino, self._target)

    def _walk(self, path: str) -> None:
        number = os.stat(path).st_ino
        self._paths[number] = path
        self._now[number] = _entries(path)
        for entry in os.scandir(path):
            if entry.is_dir(follow_symlinks=False):
                self._walk(entry.path)
            else:
                self._paths[entry.inode()] = entry.path

    def _directory(self, number: int, path: str) -> None:
        os.mkdir(path)
        durable = self._shadow.directories.get(number, {})
        for name, inode in sorted(self._names(durable, self._now.get(number, durable)).items()):
            if inode in self._now or inode in self._shadow.directories:
                if inode not in self._made:  # A moved directory has only one name.
                    self._made[inode] = f"{path}/{name}"
                    self._directory(inode, f"{path}/{name}")
            else:
                self._file(inode, f"{path}/{name}")

    def _names(self, durable: Entries, now: Entries) -> Entries:
        """Selects the old or the new entry for every name that has changed."""
        together = self._together
        found = {name: inode for name, inode in durable.items() if now.get(name) == inode}
        changed = [name for name in {**durable, **now} if durable.get(name) != now.get(name)]
        for name in changed:
            if name.endswith(_JOURNALS):
                is_new = True
            else:
                moved = [number for number in (durable.get(name), now.get(name)) if number in together]
                is_new = together[moved[0]] if moved else self._choices.happens()
            for number in (durable.get(name), now.get(name)):
                if number is not None:
                    together.setdefault(number, is_new)
            inode = (now if is_new else durable).get(name)
            if inode is not None:
                found[name] = inode
        return found

    def _file(self, number: int, path: str) -> None:
        if number in self._made:
            os.link(self._made[number], path)
        elif (content := self._content(number)) is not None:
            self._made[number] = path
            content.write(path)

    def _content(self, number: int) -> Content | None:
        durable = self._shadow.files.get(number)
        there = self._paths.get(number)
        if there is None:  # The file was unlinked, but the removal did not survive.
            return durable
        now = Content.of(there)
        if now.data.startswith(_SQLITE) or there.endswith(_JOURNALS):
            return now
        if durable is not None and durable.data == now.data and durable.attributes == now.attributes:
            return now
        if self._choices.happens():
            return now
        before = durable or Content(b"", {}, now.mode)
        cut = self._choices.torn_at(len(now.data))
        is_one_sector = len(now.data) == len(before.data) <= _SECTOR_BYTES
        # Pages reach the drive in any order, and attributes with any of them.
        if cut is not None and not is_one_sector:
            return Content(now.data[:cut] + before.data[cut:], before.attributes, now.mode)
        return before


def _entries(path: str) -> Entries:
    return {entry.name: entry.inode() for entry in os.scandir(path)}
