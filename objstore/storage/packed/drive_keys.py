"""The operations on whole keys of one policy on one drive (storage/keys.py has the rules)."""

from collections.abc import Callable, Mapping
from functools import partial

from objstore.core.entries import key_of
from objstore.core.hashing import HashSecrets
from objstore.core.wire.entries import EntryPage
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.storage import keys
from objstore.storage.address import ObjectAddress
from objstore.storage.files.places import ObjectPlaces
from objstore.storage.keys import LatestEntry, id_in
from objstore.storage.packed.keys import DriveKey, consistently
from objstore.storage.packed.log import Log, Transaction
from objstore.storage.packed.view import LogView
from objstore.storage.promises import Promise, WriteAdmission


class DriveKeys:
    """The keys of one policy on one drive. `null` is the address of a key's null entry. The methods raise OSError."""

    def __init__(self, log: Log, places: ObjectPlaces, secrets: HashSecrets, markers: DamageMarkers) -> None:
        self._markers = markers
        self._log = log
        self._places = places
        self._secrets = secrets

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
        """Works like keys.admit(), under the log's lock."""

        def look() -> DriveKey:
            null = address if id_in(address) is None else self._null_of(address)
            return self._key(null, lambda: view, written, has_files)

        return keys.admit(address, name, admission, last_promise, look)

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
