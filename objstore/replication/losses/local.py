"""The damage markers of one policy on a local drive, together with the objects that they concern."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.core.part_power import partition_at
from objstore.core.wire.replication.losses import ITEMS_MAX, LossQuery, LossReport, ObjectNames
from objstore.replication.losses.inheritance import drive_report
from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH, DamageMarkers
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress, is_hash
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import Engine
from objstore.storage.losses import UNREADABLE, lost_names, with_index
from objstore.storage.resolve import LiveSet


@dataclass(frozen=True, slots=True)
class LocalLosses:
    """The methods block, and raise DomainError or OSError. power: That of the ring by which partitions are numbered."""

    engine: Engine
    markers: DamageMarkers
    device: str
    policy_index: int
    power: int

    @property
    def has_unidentified(self) -> bool:
        return UNIDENTIFIED in self.markers.of(UNKNOWN_HASH)

    def marked(self, after: str = "") -> Iterator[str]:
        """Lazily yields the hashes of the objects that may have markers."""
        return (each for each in self.markers.hashes_after(after) if is_hash(each) and each != UNKNOWN_HASH)

    def address(self, hash_hex: str) -> ObjectAddress:
        return ObjectAddress(self.device, str(partition_at(hash_hex, self.power)), self.policy_index, "", hash_hex)

    def live(self, hash_hex: str) -> LiveSet:
        return self.engine.live(self.address(hash_hex))

    def names(self, hash_hex: str) -> ObjectNames:
        """Returns the stored names, and the markers that still count."""
        before, live = self.markers.of(hash_hex), self.live(hash_hex)
        marked = {*before, *self.markers.of(hash_hex)}
        return ObjectNames(live.names, [*lost_names(live, marked), *marked.intersection([UNREADABLE])])

    def report(self, query: LossQuery, sync_states: SyncStateStore) -> LossReport:
        before, partitions = drive_report(sync_states, self.markers, self.device, query), set(query.partitions)
        wanted = (each for each in self.marked(query.after) if partition_at(each, self.power) in partitions)
        hashes = query.hashes or list(islice(wanted, ITEMS_MAX))
        objects = {each: self.names(each) for each in hashes}
        is_complete = bool(query.hashes) or len(hashes) < ITEMS_MAX
        after = drive_report(sync_states, self.markers, self.device, query)
        stale, blank = sorted({*before.stale, *after.stale}), sorted({*before.blank, *after.blank})
        return LossReport(stale, objects, is_complete, blank, sorted({*before.added, *after.added}))

    def adopt(self, objects: Iterable[tuple[str, ObjectNames, int]]) -> None:
        """Marks the writes that other members have lost, unless this drive has them.

        objects: The hash of each, its names on the other member, and the fragment index of this drive.
        """
        for hash_hex, names, index in objects:
            if names.marked:
                own = [with_index(name, index) for name in names.marked]
                self.markers.add(hash_hex, lost_names(self.live(hash_hex), [*own, *self.markers.of(hash_hex)]))


def local_losses(engine: Engine, devices: Devices, fs: Fs, policy_index: int, device: str, power: int) -> LocalLosses:
    """Raises DeviceUnavailable."""
    markers = DriveDirectories(devices.path(device)).markers(fs, policy_index)
    return LocalLosses(engine, markers, device, policy_index, power)
