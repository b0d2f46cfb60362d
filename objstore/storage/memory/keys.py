"""The entries of a key in memory, for the rules of storage/keys.py."""

from collections.abc import Iterator

from objstore.core.hashing import WHOLE_KEY_TICKS, entry_digest, entry_ticks
from objstore.storage.address import ObjectAddress
from objstore.storage.keys import id_in
from objstore.storage.memory.drive import MemoryDrive
from objstore.storage.resolve import NOTHING, LiveSet


class MemoryKey:
    """The KeyRecords of the key to which an address belongs. The caller of the constructor holds the drive's lock."""

    def __init__(self, drive: MemoryDrive, address: ObjectAddress) -> None:
        self.null = NOTHING
        self._entries: dict[int, LiveSet] = {}
        key = entry_digest(bytes.fromhex(address.hash_hex), 0)
        for hash_hex, found in drive.contents(address.policy_index, address.partition).objects.items():
            if entry_digest(digest := bytes.fromhex(hash_hex), 0) != key:
                continue
            if id_in(address._replace(name=found.name)) is None:
                self.null = found.live
            else:
                self._entries[entry_ticks(digest)] = found.live

    def entry(self, ticks: int) -> LiveSet:
        return self._entries.get(ticks, NOTHING)

    def below(self, ticks: int) -> Iterator[tuple[int, LiveSet]]:
        return ((each, self._entries[each]) for each in sorted(self._entries, reverse=True) if each < ticks)

    def removed_run(self, floor: int) -> tuple[int, int]:
        return WHOLE_KEY_TICKS, 0
