"""The operations on whole keys of one policy on one drive (storage/keys.py has the rules)."""

from collections.abc import Callable, Mapping
from functools import partial

from objstore.core.entries import key_of, null_position
from objstore.core.hashing import HashSecrets
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.storage import keys
from objstore.storage.address import ObjectAddress
from objstore.storage.files.places import ObjectPlaces
from objstore.storage.keys import LatestEntry, id_in, key_address
from objstore.storage.packed.keys import DriveKey, consistently
from objstore.storage.packed.log import Log, Transaction
from objstore.storage.packed.view import LogView
from objstore.storage.packed.volumes import note_entries
from objstore.storage.promises import BootTime, Promise, WriteAdmission
from objstore.storage.resolve import TOMBSTONE
from objstore.wire.consistency.promise import WriteOrder
from objstore.wire.entries import EntryPage


class DriveKeys:
    """The keys of one policy on one drive. `null` is the address of a key's null entry. The methods raise OSError."""

    def __init__(
        self, log: Log, places: ObjectPlaces, secrets: HashSecrets, now: Callable[[], BootTime], markers: DamageMarkers
    ) -> None:
        self._markers = markers
        self._log = log
        self._places = places
        self._secrets = secrets
        self._now = now
        self._marked: tuple[int, int] | None = None

    def latest(self, null: ObjectAddress) -> LatestEntry:
        return consistently(partial(self._look, null), id)[0]

    def page(self, null: ObjectAddress, below: int, reclaimable_ticks: int) -> EntryPage:
        return consistently(partial(self._look, null), lambda key: keys.entry_page(key, below, reclaimable_ticks))[1]

    def locked(self, null: ObjectAddress, transaction: Transaction, *, has_files: bool) -> DriveKey:
        """Returns a key as the holder of the log's lock sees it."""
        return self._key(null, lambda: transaction.view, transaction.rows, has_files)

    def admit(
        self,
        address: ObjectAddress,
        name: str,
        admission: WriteAdmission,
        last_promise: Callable[[ObjectAddress], Promise | None],
        view: LogView | None,
        written: Mapping[bytes, bytes] = {},
        *,
        has_files: bool = True,
    ) -> tuple[WriteAdmission, ObjectAddress | None]:
        """Checks the write of a record or file against its key, under the log's lock. Raises Conflict or LostPromise.

        Returns the checks that remain for the entry itself, and the address of the promise that the write fulfils.
        """
        own, stamp, is_removal = id_in(address), admission.timestamp, name.endswith(TOMBSTONE)
        if own is not None and view is not None and view.identity != self._marked:
            note_entries(self._log.fs, self._log.directory)
            self._marked = view.identity
        if admission.is_post:
            return admission, None
        whole = key_address(address)
        promise = last_promise(whole)
        is_addition = address.is_keyed and not is_removal
        if promise is None and not is_addition:
            return admission, None
        key = self._key(address if own is None else self._null_of(address), lambda: view, written, has_files)
        promise = keys.open_promise(promise, key)
        if not is_addition:
            position = null_position(stamp).ticks if own is None and not is_removal else own
            keys.check_other_write(address.name, position, is_removal, address.is_keyed, promise, self._now())
        elif own is not None and key.entry(own).names:
            pass  # The entry's own checks report that its id is taken.
        elif admission.order is WriteOrder.PROMISED:
            keys.check_promised(address.name, stamp, key, promise, self._now())
        else:
            keys.check_addition(address.name, stamp, key, promise)
        if not is_addition:
            return admission, None
        return admission._replace(order=WriteOrder.LAST), whole if admission.order is WriteOrder.PROMISED else None

    def _null_of(self, entry: ObjectAddress) -> ObjectAddress:
        _, account, container, name = entry.name.split("/", 3)
        return entry._replace(hash_hex=self._secrets.hash_path(account, container, key_of(name)))

    def _look(self, null: ObjectAddress) -> DriveKey:
        return self._key(null, self._log.view)

    def _key(
        self,
        null: ObjectAddress,
        view: Callable[[], LogView | None],
        written: Mapping[bytes, bytes] = {},
        has_files: bool = True,
    ) -> DriveKey:
        suffixes = self._places.suffixes(null) if has_files else ()
        return DriveKey(view, bytes.fromhex(null.hash_hex), suffixes, written, self._markers)
