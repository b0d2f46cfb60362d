"""The pure rules by which a drive sums up the entries of a key, and admits a write to it (core/entries.py).

The functions take the entries as a KeyRecords, which an engine provides. Positions are in ticks. See
doc/decisions/0074-version-entries.md.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple, Protocol

from objstore.core.entries import entry_id, null_position
from objstore.core.errors import Conflict, KeyPromised, LostPromise, Promised
from objstore.core.hashing import WHOLE_KEY_TICKS, entry_digest
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.entries import EntryPage, EntryState, KeyHead
from objstore.core.wire.object_read import WRITTEN
from objstore.storage.address import ObjectAddress
from objstore.storage.promises import BootTime, Promise, WriteAdmission
from objstore.storage.resolve import TOMBSTONE, LiveSet

PAGE_ENTRIES, PAGE_COMMITTED = 256, 16
"""A page ends after this many entries of any kind, or this many committed ones."""

_DIGEST_MASK = (1 << 64) - 1
_ODD = 0x9E3779B97F4A7C15


class KeyRecords(Protocol):
    """What one drive has of one key."""

    @property
    def null(self) -> LiveSet: ...

    def entry(self, ticks: int) -> LiveSet: ...

    def below(self, ticks: int) -> Iterator[tuple[int, LiveSet]]:
        """Yields the entries with lower ids, the greatest first."""

    def removed_run(self, floor: int) -> tuple[int, int]:
        """Skips some tombstones at the top, all above `floor`. Returns the id below which to go on, and their sum."""


class LatestEntry(NamedTuple):
    """The head of a key, with the live set of that entry or else of the null entry.

    prepared: The positions of the prepared entries above it.
    last_removal: If the key has no committed entry, the greatest position of a tombstone.
    """

    head: KeyHead
    live: LiveSet
    prepared: tuple[int, ...] = ()
    last_removal: Timestamp | None = None

    def address(self, null: ObjectAddress) -> ObjectAddress:
        """Returns the address of this entry."""
        return null if self.head.is_null else entry_address(null, self.head.name_in(null.name), self.head.position)

    def is_described_by(self, headers: Mapping[str, str]) -> bool:
        """Returns whether the response to a later read of the entry still describes the same body."""
        return self.live.data is not None and headers.get(WRITTEN) == self.live.data.timestamp.internal

    @property
    def names(self) -> tuple[str, ...]:
        """Names that change exactly when the key's current state does, as Promise.names."""
        return (self.head.settled.dump(), *(self.live.visible_names if self.head.position else ()))


def tombstone_digest(ticks: int) -> int:
    """Returns what the tombstone of an id adds to a digest. Equal sums of ids must not give equal digests."""
    mixed = ticks * _ODD & _DIGEST_MASK
    return (mixed ^ mixed >> 29) * _ODD & _DIGEST_MASK


def latest_entry(key: KeyRecords) -> LatestEntry:
    null = key.null
    of_null = null_position(null.data.timestamp).ticks if null.data is not None else 0
    position, is_null, live = of_null, null.data is not None, null
    start, removed = key.removed_run(of_null)
    prepared = []
    for ticks, found in key.below(start):
        if ticks < of_null:
            break
        if found.data is not None:
            position, is_null, live = ticks, False, found
            break
        if found.fragments:
            prepared.append(ticks)
        elif found.tombstone is not None:
            removed += tombstone_digest(ticks)
    if null.tombstone is not None and null.tombstone.timestamp.ticks > position:
        removed += tombstone_digest(null.tombstone.timestamp.ticks + WHOLE_KEY_TICKS)
    prepared += [ticks for ticks in _prepared_positions(null) if ticks > position]
    is_unsettled = bool(prepared) or (position > 0 and bool(_prepared_positions(live)))
    head = KeyHead(position, is_null, removed & _DIGEST_MASK, is_unsettled)
    last_removal = Timestamp(greatest_position(key)) if removed and not position else None
    return LatestEntry(head, live, tuple(prepared), last_removal)


def greatest_position(key: KeyRecords) -> int:
    """Returns the position that a new entry must exceed, or 0 if the drive has no record of the key."""
    null = key.null
    of_null = [file.timestamp.ticks for file in (null.data, null.tombstone, *null.fragments[:1]) if file is not None]
    return max([next((ticks for ticks, live in key.below(WHOLE_KEY_TICKS) if live.names), 0), *of_null])


def entry_page(key: KeyRecords, below: int, reclaimable_ticks: int) -> EntryPage:
    """Returns the page below an id. Tombstones with earlier timestamps than reclaimable_ticks are RECLAIMABLE."""

    def removal(live: LiveSet) -> EntryState:
        is_old = live.tombstone is not None and live.tombstone.timestamp.ticks < reclaimable_ticks
        return EntryState.RECLAIMABLE if is_old else EntryState.REMOVED

    states: dict[int, EntryState] = {}
    lowest = committed_count = 0
    for ticks, live in key.below(below):
        if live.data is not None:
            states[ticks], committed_count = EntryState.COMMITTED, committed_count + 1
        elif live.fragments or live.tombstone is not None:
            states[ticks] = EntryState.PREPARED if live.fragments else removal(live)
        if len(states) == PAGE_ENTRIES or committed_count == PAGE_COMMITTED:
            lowest = ticks
            break
    null = key.null
    of_null = dict.fromkeys(_prepared_positions(null), EntryState.PREPARED)
    if null.data is not None:
        of_null[null_position(null.data.timestamp).ticks] = EntryState.COMMITTED
    elif null.tombstone is not None:
        of_null.setdefault(null.tombstone.timestamp.ticks, removal(null))
    return EntryPage(latest_entry(key).head, states, lowest, of_null, greatest_position(key))


def _prepared_positions(live: LiveSet) -> list[int]:
    committed = live.data.timestamp if live.data is not None else None
    return [null_position(file.timestamp).ticks for file in live.fragments if file.timestamp != committed]


# Addresses


def entry_address(null: ObjectAddress, name: str, ticks: int) -> ObjectAddress:
    """Returns the address of an entry of the key that has this null entry. `name` includes account and container."""
    digest = entry_digest(bytes.fromhex(null.hash_hex), ticks)
    return ObjectAddress(null.device, null.partition, null.policy_index, name, digest.hex())


def key_address(of_entry: ObjectAddress) -> ObjectAddress:
    """Returns the address under which the promises of a key are stored, given that of any of its entries."""
    return entry_address(of_entry, of_entry.name, WHOLE_KEY_TICKS)


def names_whole_key(address: ObjectAddress) -> bool:
    return address.name.endswith("\0") and address.name.count("\0") == 1 and not address.name.startswith("/.")


def id_in(address: ObjectAddress) -> int | None:
    """Returns the id of the entry with this address, or None for the null entry and for all other objects."""
    text = entry_id(address.name) if "\0" in address.name and not address.name.startswith("/.") else None
    return None if text is None else int(text.replace(".", ""))


# Admission


def admit(
    address: ObjectAddress,
    name: str,
    admission: WriteAdmission,
    last_promise: Callable[[ObjectAddress], Promise | None],
    look: Callable[[], KeyRecords],
) -> tuple[WriteAdmission, ObjectAddress | None]:
    """Checks the write of a record or file against its key, which look() returns. Raises Conflict or LostPromise.

    Returns the checks that remain for the entry itself, and the address of the promise that the write fulfils.
    """
    if admission.is_post:
        return admission, None
    own, stamp, is_removal = id_in(address), admission.timestamp, name.endswith(TOMBSTONE)
    whole = key_address(address)
    promise = last_promise(whole)
    is_addition = address.is_keyed and not is_removal
    if promise is None and not is_addition:
        return admission, None
    key = look()
    promise = open_promise(promise, key)
    if not is_addition:
        position = null_position(stamp).ticks if own is None and not is_removal else own
        check_other_write(address.name, position, is_removal, address.is_keyed, promise, admission.machine())
        return admission, None
    if own is not None and key.entry(own).names:
        pass  # The entry's own checks report that its id is taken.
    elif admission.order is WriteOrder.PROMISED:
        check_promised(address.name, stamp, key, promise, admission.machine())
    else:
        check_addition(address.name, stamp, key, promise)
    return admission._replace(order=WriteOrder.LAST), whole if admission.order is WriteOrder.PROMISED else None


def open_promise(promise: Promise | None, key: KeyRecords) -> Promise | None:
    """Returns the promise of a key unless the drive has its entry or its tombstone."""
    if promise is None or key.entry(promise.timestamp.ticks).names:
        return None
    null = key.null
    return (
        None if any(file and file.timestamp == promise.timestamp for file in (null.data, *null.fragments)) else promise
    )


def check_addition(name: str, stamp: Timestamp, key: KeyRecords, promise: Promise | None) -> None:
    """Raises Conflict unless a new entry follows every entry, tombstone and promise of its key."""
    floor = max(greatest_position(key), promise.timestamp.ticks if promise is not None else 0)
    if stamp.ticks <= floor:
        raise Conflict(name, Timestamp(max(floor, stamp.ticks + 1)))  # Its own timestamp would suggest a rival.


def check_promised(name: str, stamp: Timestamp, key: KeyRecords, promise: Promise | None, now: BootTime) -> None:
    """Raises LostPromise unless a new entry has the key's promise, and the key has not changed since."""
    if promise is None or not promise.is_kept(stamp, latest_entry(key).names, now):
        raise LostPromise(name)


def check_other_write(
    name: str, own: int | None, is_removal: bool, is_of_client: bool, promise: Promise | None, now: BootTime
) -> None:
    """Raises Promised if an open promise of the key blocks a removal, or the copy of an earlier entry.

    own: The position that the write concerns, or None for the tombstone of the null entry.
    is_of_client: The promise then blocks a removal until it is resolved, and not only until it expires.
    """
    if promise is None or own == promise.timestamp.ticks or not (is_removal or (own or 0) < promise.timestamp.ticks):
        return
    if promise.blocks_others(now):
        raise Promised(name, promise.timestamp)
    if is_removal and is_of_client:
        raise KeyPromised(name, promise.timestamp)


def check_promise(name: str, stamp: Timestamp, latest: LatestEntry, seen: KeyHead, touched: Timestamp) -> None:
    """Raises Conflict unless the key is as the proxy has seen it, and the promised entry would be the latest.

    touched: The timestamp of the last change of the latest entry, as far as the proxy knows.
    """
    changed = latest.live.timestamp if latest.head.position else None
    floor = Timestamp(max((latest.head.position, *latest.prepared)))
    if latest.head.settled != seen or stamp.ticks <= floor.ticks or (changed is not None and changed > touched):
        raise Conflict(name, floor)
