"""The promises of a packed drive, as the holder of the log's lock reads and changes them (promise_files.py)."""

from objstore.core.errors import Promised
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import is_part_path
from objstore.core.wire.consistency.promise import UnresolvedPromise
from objstore.storage.address import ObjectAddress
from objstore.storage.packed.log import Transaction
from objstore.storage.packed.promise_files import EARLIER, LAST, PromiseFiles, slot_of
from objstore.storage.packed.rows import NAME_BYTES_MAX
from objstore.storage.promises import BootTime, Promise, unresolved_promises


class PromiseChanges:
    """The promises during one transaction. Call write_files() after its commit. The methods raise OSError."""

    __slots__ = ("_files", "_transaction", "_known", "_is_in_file")

    def __init__(self, files: PromiseFiles, transaction: Transaction) -> None:
        self._files = files
        self._transaction = transaction
        self._known: dict[bytes, Promise | None] = {}
        self._is_in_file: dict[bytes, bool] = {}
        """For each changed slot, whether the change belongs in its file and not in the log."""

    def last(self, address: ObjectAddress) -> Promise | None:
        return self._read(slot_of(address))

    def unresolved(self, address: ObjectAddress, now: BootTime) -> list[UnresolvedPromise]:
        return unresolved_promises(self.last(address), self._read(slot_of(address, EARLIER)), now)

    def give(self, address: ObjectAddress, promise: Promise, replaced: Promise | None) -> None:
        """Stores a promise. Raises Promised if `replaced`, which is the unresolved last one, still holds."""
        if replaced is not None:
            if replaced.blocks_others(BootTime(promise.boot, promise.given_s)):
                # This also applies to an equal timestamp, which two proxies may both have chosen.
                raise Promised(address.name, replaced.timestamp)
            if replaced.is_later_than(self._read(earlier := slot_of(address, EARLIER))):
                self._change(earlier, replaced)
        self._transaction.note_promise()
        slot = slot_of(address)
        if self._is_new_part(address, promise) and self._files.create_unsynced(slot, promise):
            self._known[slot] = promise
        else:
            self._change(slot, promise)

    def _is_new_part(self, address: ObjectAddress, promise: Promise) -> bool:
        """Returns whether a promise is the first for a part of an upload, and so needs no sync (decision 85)."""
        slot = slot_of(address)
        is_unused = slot not in self._is_in_file and slot not in self._transaction.view.tail.promises
        return not promise.names and is_unused and is_part_path(address.name)

    def fulfil(self, address: ObjectAddress) -> None:
        """Removes the last promise, whose write the transaction has added."""
        self._change(slot_of(address), None)

    def release(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        for slot in (slot_of(address, LAST), slot_of(address, EARLIER)):
            if (found := self._read(slot)) is not None and found.timestamp == timestamp:
                self._change(slot, None)

    def write_files(self) -> None:
        for slot, is_file in self._is_in_file.items():
            if is_file:
                self._files.write(slot, self._known[slot])

    def _read(self, slot: bytes) -> Promise | None:
        if slot not in self._known:
            self._known[slot] = self._files.read(slot, self._transaction.view.tail.promises)
        return self._known[slot]

    def _change(self, slot: bytes, promise: Promise | None) -> None:
        # A new promise is a record. So is a removal if a record in the tail would hide that of the file.
        has_record = slot in self._transaction.view.tail.promises or not self._is_in_file.get(slot, True)
        is_logged = promise is not None or has_record
        self._known[slot], self._is_in_file[slot] = promise, not is_logged
        if is_logged:
            self._transaction.add_promise(slot, b"" if promise is None else promise.encode(NAME_BYTES_MAX - 1))
