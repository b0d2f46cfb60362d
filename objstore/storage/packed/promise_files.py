"""The promise files of a packed drive (storage/promises.py), and the log's records that change them.

An object has two slots for promises, each of which is a file in tmp[-N]. A record in the log's tail takes precedence
over the file, as a row in the tail does over the index. Before the checkpoint passes such records, they are applied to
the files. Most promises have been fulfilled by then, and never become a file.

The record is a filler with the object's key. Its name is the letter of the slot, followed by the content of the file,
or by nothing if the slot is empty. The index and compaction therefore need not know it.
"""

import os
from collections.abc import Mapping
from typing import NamedTuple

from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.drive import DriveDirectories
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.relinking import file_names
from objstore.storage.promises import Promise

LAST, EARLIER = b"L", b"E"
"""The letters of the slots. A slot is identified by the object's key, followed by its letter."""


def slot_of(address: ObjectAddress, letter: bytes = LAST) -> bytes:
    return bytes.fromhex(address.hash_hex) + letter


class PromiseFiles(NamedTuple):
    """The files of one policy on one drive. The methods raise OSError."""

    fs: Fs
    drive: DriveDirectories
    policy_index: int

    def read(self, slot: bytes, logged: Mapping[bytes, bytes]) -> Promise | None:
        """Returns the promise in a slot. `logged` has the contents of the slots that the tail has changed."""
        content = logged.get(slot)
        if content is None and presence.exists(path := self._path(slot)):
            content = self.fs.content(path)
        return Promise.decode(content)

    def write(self, slot: bytes, promise: Promise | None) -> None:
        """Durably writes the file of a slot, or removes it."""
        if promise is None:
            self.fs.unlink(self._path(slot))
        else:
            self.fs.make_directories(self.drive.temporary(self.policy_index))
            promise.write(self.fs, self._path(slot))

    def create_unsynced(self, slot: bytes, promise: Promise) -> bool:
        """Creates the file of a slot, which a power failure may lose. Returns False if there already is one."""
        self.fs.make_directories(self.drive.temporary(self.policy_index))
        try:
            fd = self.fs.open_new(self._path(slot), 0o600)
        except FileExistsError:
            return False
        try:
            self.fs.write(fd, promise.encode())
        finally:
            os.close(fd)
        return True

    def apply(self, logged: Mapping[bytes, bytes]) -> None:
        """Brings the files up to date with the records of a tail. The caller holds the index's lock."""
        present = set(file_names(self.drive.temporary(self.policy_index))) if logged else ()
        for slot, content in logged.items():
            if content or (present and self._path(slot).rpartition("/")[2] in present):
                self.write(slot, Promise.decode(content))

    def _path(self, slot: bytes) -> str:
        layout, address = DeviceLayout(self.drive.path), ObjectAddress("", "", self.policy_index, "", slot[:-1].hex())
        return layout.promise(address) if slot.endswith(LAST) else layout.earlier_promise(address)
