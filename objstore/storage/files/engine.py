"""The objects that are files, with the layout and metadata of doc/formats/objects.md."""

import uuid
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack
from functools import cached_property, partial

from objstore.core.change_tokens import UNSTABLE
from objstore.core.errors import PowerMismatch, Promised, StagedBodyMissing
from objstore.core.part_power import PowerState, partition_at
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.fragments import CommitResult, Fragment
from objstore.core.wire.staging import StagedBody
from objstore.runtime.clock import Clock
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import Devices, FreeSpaceTracker, Reserve
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.block_checksums import BLOCK_BYTES_MIN, BlockChecksums, BlockHasher
from objstore.storage.drive_power import DrivePower
from objstore.storage.engine import (
    CONTENT_TYPE_TIMESTAMP,
    TIMESTAMP,
    StagingWriter,
    Writer,
    WriteSettings,
    data_headers,
)
from objstore.storage.files.fragments import FragmentFiles
from objstore.storage.files.hashes import PartitionHashes
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.metadata import Metadata
from objstore.storage.files.partitions import PartitionDirectories
from objstore.storage.files.places import ObjectPlaces
from objstore.storage.files.reader import live_in
from objstore.storage.files.relinking import link
from objstore.storage.files.scrub import scrub_partition
from objstore.storage.files.staging import DiskStagingWriter, claim, copy_staged
from objstore.storage.files.stored_partition import FilePartition
from objstore.storage.files.writer import (
    PREALLOCATE_FROM_BYTES,
    AnonymousFile,
    DiskWriter,
    FileCheck,
    OtherRecords,
)
from objstore.storage.outbox.intent_markers import boot_id
from objstore.storage.promises import BootTime, Promise, WriteAdmission, refuse_newer
from objstore.storage.quarantine import move_to_quarantine
from objstore.storage.reclaim import CleaningRules
from objstore.storage.replicas import ScrubResult
from objstore.storage.resolve import LiveSet, data_name, meta_name, tombstone_name


class DiskEngine:
    """The files on the drives of one node, for PackedEngine. Most methods are the files' part of those of Engine.

    reserve: The free space that uploads may not use.
    reclaim_age_s: How long tombstones are kept.
    horizon: Returns the reclaim horizon (storage/reclaim.py).
    other_records: Holds the log's lock, and yields the names of an object's records.
    check_file: Checks a file against the promises, and the other entries of the file's key.
    erasure_coded: The indexes of the policies whose hashes.pkl has a hash for each fragment index.
    part_power: Returns the partition power of a policy's ring, or None without a ring.
    """

    def __init__(
        self,
        devices: Devices,
        clock: Clock,
        *,
        fs: Fs,
        reserve: Reserve,
        reclaim_age_s: float,
        settings: WriteSettings,
        other_records: OtherRecords,
        erasure_coded: Collection[int],
        horizon: Callable[[], float],
        part_power: Callable[[int], int | None],
        check_file: FileCheck,
    ) -> None:
        self._check_file = check_file
        self.devices = devices
        self._clock = clock
        self.fs = fs
        self._directories = PartitionDirectories(devices)
        self.free_space = FreeSpaceTracker(reserve)
        self._reclaim_age_s = reclaim_age_s
        self._horizon = horizon
        self._settings = settings
        self._other_records = other_records
        self._erasure_coded = erasure_coded
        self._part_power = part_power
        self._places: dict[tuple[str, int], ObjectPlaces] = {}

    def check_free_space(self, device: str, incoming_bytes: int) -> None:
        self.free_space.check(self.devices.path(device), incoming_bytes)

    def create(self, address: ObjectAddress, size_bytes: int | None) -> Writer:
        file = self._new_file(address)
        writer = DiskWriter(file, self._settings, self._rules, self.boot_time)
        self._begin(file, file.open, writer, size_bytes)
        return writer

    def stage(self, address: ObjectAddress, size_bytes: int | None, token: str) -> StagingWriter:
        file = self._new_file(address)
        path = file.layout.staged(address, token)
        writer = DiskStagingWriter(file, self._settings, self._rules, self.boot_time, path)
        self._begin(file, file.open_elsewhere, writer, size_bytes)
        return writer

    def resume(self, address: ObjectAddress, staged: StagedBody, create: Callable[[], Writer] | None = None) -> Writer:
        """With `create`, the body is always copied, into the upload that it returns."""
        file = self._new_file(address)
        path = file.layout.staged(address, staged.token)
        with disk_errors(address.device), ExitStack() as on_error:
            try:
                if create is None and (checksums := claim(self.fs, path, staged)) is not None:
                    on_error.callback(file.close)
                    file.open_existing(path)
                    writer: Writer = DiskWriter(file, self._settings, self._rules, self.boot_time, checksums)
                else:
                    writer = on_error.enter_context(self.create(address, staged.size) if create is None else create())
                    copy_staged(self.fs, path, writer)
            except FileNotFoundError:
                raise StagedBodyMissing(f"the body that was staged for {address.name} is gone") from None
            on_error.pop_all()
        return writer

    def _new_file(self, address: ObjectAddress) -> AnonymousFile:
        layout = self._layout(address.device)
        placed, places = self.placed(address), self._places_of(address)
        return AnonymousFile(self.fs, layout, placed, self._other_records, places, self._check_file)

    def _begin(self, file: AnonymousFile, open_file: Callable[[], None], writer: DiskWriter, size: int | None) -> None:
        if not file.address.may_use_reserve:
            self.free_space.take(file.layout.path, size or 0)
        with disk_errors(file.address.device):
            try:
                open_file()
                if size is not None and size >= PREALLOCATE_FROM_BYTES and self._settings.preallocate:
                    self.fs.preallocate(file.fd, size)
            except BaseException:
                file.close()
                raise
        if size is None or size > self._settings.past_cache_from_bytes:
            writer.enable_direct_io()

    def store(
        self,
        address: ObjectAddress,
        body: bytes | bytearray | memoryview,
        crc: int,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
        fragment: Fragment | None = None,
    ) -> None:
        layout = self._layout(address.device)
        if not address.may_use_reserve:
            self.free_space.take(layout.path, len(body))
        stored = Metadata(address.name, data_headers(timestamp, headers, len(body), crc))
        admission = WriteAdmission(timestamp, order, self.boot_time, fragment=fragment)
        checksums = None
        if len(body) > BLOCK_BYTES_MIN:
            hasher = BlockHasher()
            hasher.update(body)
            checksums = hasher.checksums if hasher.crc32c == crc else None
        name = data_name(timestamp, fragment)
        self._write(layout, address, body, name, stored, admission, checksums)

    def post(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        content_type_timestamp: Timestamp | None,
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        stored = {TIMESTAMP: timestamp.internal, **headers}
        if content_type_timestamp is not None:
            stored[CONTENT_TYPE_TIMESTAMP] = content_type_timestamp.internal
        name = meta_name(timestamp, content_type_timestamp)
        layout, admission = (
            self._layout(address.device),
            WriteAdmission(timestamp, order, self.boot_time, is_post=True),
        )
        self._write(layout, address, b"", name, Metadata(address.name, stored), admission)

    def delete(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        stored = Metadata(address.name, {TIMESTAMP: timestamp.internal})
        layout, admission = (
            self._layout(address.device),
            WriteAdmission(timestamp, order, self.boot_time),
        )
        self._write(layout, address, b"", tombstone_name(timestamp), stored, admission)

    def commit_version(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        *,
        is_forced: bool = False,
    ) -> CommitResult:
        return self._change(address, lambda at: self._fragments(at).commit(timestamp, is_forced, self._rules()))

    def abort_version(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        return self._change(address, lambda at: self._fragments(at).abort(timestamp), is_repeatable=False)

    def is_aborted(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        return presence.exists(self._layout(address.device).abort(address, timestamp))

    def remove_fragments(
        self, address: ObjectAddress, choose: Callable[[LiveSet], list[str]], *, is_damaged: bool = False
    ) -> str | None:
        """Works like FragmentFiles.remove()."""
        return self._change(address, lambda at: self._fragments(at).remove(choose, is_damaged=is_damaged))

    def _fragments(self, address: ObjectAddress) -> FragmentFiles:
        return FragmentFiles(self.fs, self._layout(address.device), address, self._checked_records)

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        self._change(address, lambda at: self._promise(at, timestamp, data, touched), is_repeatable=False)

    def _promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        layout = self._layout(address.device)
        partition = layout.partition(address.policy_index, address.partition)
        with disk_errors(address.device):
            for directory in (partition, layout.temporary(address.policy_index)):
                # Create them durably: the write will find them, and it syncs only the directories that it creates.
                self.fs.make_directories(directory)
            with PartitionHashes(self.fs, partition).locked(), self._checked_records(address, True) as others:
                live = live_in(layout.object(address), others)
                refuse_newer(address.name, live, timestamp, data, touched)
                now = self.boot_time()
                path = layout.promise(address)
                found = Promise.read(self.fs, path)
                if found is not None and found.blocks_others(now):
                    # This also applies to an equal timestamp, which two proxies may both have chosen.
                    raise Promised(address.name, found.timestamp)
                earlier = layout.earlier_promise(address)
                if found is not None and found.is_later_than(Promise.read(self.fs, earlier)):
                    found.write(self.fs, earlier)
                Promise(timestamp, now.now_s, now.boot, live.visible_names).write(self.fs, path)

    def withdraw(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        self._change(address, lambda at: self._withdraw(at, timestamp), is_repeatable=False)

    def _withdraw(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        layout = self._layout(address.device)
        partition = layout.partition(address.policy_index, address.partition)
        with disk_errors(address.device):
            self.fs.make_directories(partition)
            with PartitionHashes(self.fs, partition).locked():
                self._places_of(address).check(address)
                for path in (layout.promise(address), layout.earlier_promise(address)):
                    found = Promise.read(self.fs, path)
                    if found is not None and found.timestamp == timestamp:
                        self.fs.unlink(path)

    def quarantine_if(self, address: ObjectAddress, still: Callable[[], bool]) -> str | None:
        """Quarantines an object if still() confirms, under the partition's lock, that it is the corrupt version.

        Files are linked only under that lock, so a write that arrived after the corruption was detected is not
        quarantined.
        """
        layout = self._layout(address.device)
        directory = layout.object(address)
        if not presence.lexists(directory):
            return None
        partition = layout.partition(address.policy_index, address.partition)
        with disk_errors(address.device), PartitionHashes(self.fs, partition).changing(address.suffix):
            if not still():
                return None
            with layout.markers(self.fs, address.policy_index).marking(address.hash_hex, live_in(directory).names):
                return self._move_to_quarantine(layout, address.policy_index, directory)

    def hashes(
        self,
        device: str,
        policy_index: int,
        partition: str,
        recalculate: Collection[str] = (),
        *,
        relist: bool = False,
    ) -> dict[str, str]:
        layout = self._layout(device)
        directory = layout.partition(policy_index, partition)
        if not _is_partition(partition):
            return {}
        with disk_errors(device):
            places = self.places(device, policy_index)
            belongs = places.gather(partition)
            if not _is_directory(device, directory):
                return {}
            stored = PartitionHashes(self.fs, directory, policy_index in self._erasure_coded, belongs)
            before = places.current()
            found = stored.current(
                self._rules(),
                lambda path: self._move_to_quarantine(layout, policy_index, path),
                recalculate=recalculate,
                list_all=relist,
            )
            if before is not None and (after := places.current()) is not None and after.power != before.power:
                stored.forget()  # The hashes may omit objects that have arrived.
                raise PowerMismatch(directory, after.power, before.power)
            return found

    def overlooked(
        self, device: str, policy_index: int, partition: str, *, is_quick: bool = False, since_ns: int | None = None
    ) -> ScrubResult:
        with disk_errors(device):
            directory = self._layout(device).partition(policy_index, partition)
            return scrub_partition(self.fs, directory, self._rules(), is_quick=is_quick, since_ns=since_ns)

    def invalidate(self, device: str, policy_index: int, partition: str, suffixes: Collection[str]) -> None:
        directory = self._layout(device).partition(policy_index, partition)
        if suffixes and _is_partition(partition) and _is_directory(device, directory):
            with disk_errors(device):
                PartitionHashes(self.fs, directory).invalidate(suffixes)

    def partitions(self, device: str, policy_index: int) -> list[str]:
        self._layout(device)
        return self.places(device, policy_index).partitions(self._directories.numbered(device, policy_index))

    def partition(self, device: str, policy_index: int, partition: str) -> FilePartition:
        return FilePartition(
            self.fs,
            self._clock,
            self._directories.path(device, policy_index, partition),
            ObjectAddress(device, partition, policy_index, "", ""),
            self.places(device, policy_index),
        )

    def placement(self, device: str, policy_index: int) -> DrivePower | None:
        self._layout(device)
        with disk_errors(device):
            return self.places(device, policy_index).agreed()

    def relink(self, device: str, policy_index: int, state: PowerState) -> Iterator[int]:
        self._layout(device)
        return self.places(device, policy_index).sweep(state)

    def link_ahead(self, address: ObjectAddress, next_power: int) -> None:
        top, hash_hex = self._layout(address.device).data(address.policy_index), address.hash_hex
        with disk_errors(address.device):
            link(self.fs, top, int(address.partition), hash_hex, partition_at(hash_hex, next_power), self._rules())

    def change_tokens(self, device: str, policy_index: int, partitions: Sequence[int], now_s: float) -> list[bytes]:
        self._layout(device)
        ungathered = self.places(device, policy_index).ungathered(partitions)
        tokens = self._directories.stamps(device, policy_index, partitions, now_s)
        return [UNSTABLE if each in ungathered else token for each, token in zip(partitions, tokens, strict=True)]

    def places(self, device: str, policy_index: int) -> ObjectPlaces:
        """Returns the places of a drive that the caller has checked."""
        places = self._places.get((device, policy_index))
        if places is None:
            power = partial(self._part_power, policy_index)
            places = ObjectPlaces(self.fs, self._clock, self.devices.path(device), policy_index, power)
            places = self._places.setdefault((device, policy_index), places)
        return places

    def placed(self, address: ObjectAddress) -> ObjectAddress:
        """Works like ObjectPlaces.placed()."""
        with disk_errors(address.device):
            return self._places_of(address).placed(address)

    def _places_of(self, address: ObjectAddress) -> ObjectPlaces:
        return self.places(address.device, address.policy_index)

    def _change[T](
        self, address: ObjectAddress, change: Callable[[ObjectAddress], T], *, is_repeatable: bool = True
    ) -> T:
        self._layout(address.device)
        with disk_errors(address.device):
            return self._places_of(address).change(address, change, is_repeatable=is_repeatable)

    def _checked_records(self, address: ObjectAddress, is_promise: bool) -> AbstractContextManager[tuple[str, ...]]:
        self._places_of(address).check(address)
        return self._other_records(address, is_promise)

    def _write(
        self,
        layout: DeviceLayout,
        address: ObjectAddress,
        body: bytes | bytearray | memoryview,
        name: str,
        stored: Metadata,
        admission: WriteAdmission,
        checksums: BlockChecksums | None = None,
    ) -> None:
        """Durably writes one complete file of a hash directory."""
        placed, places = self.placed(address), self._places_of(address)
        file = AnonymousFile(self.fs, layout, placed, self._other_records, places, self._check_file)
        with disk_errors(address.device):
            try:
                # A POST or DELETE usually targets an existing object.
                file.open(expects_directory=not body)
                if body:
                    self.fs.write(file.fd, body)
                file.publish(name, stored, self._rules(), admission, is_small=True, checksums=checksums)
            finally:
                file.close()

    def _move_to_quarantine(self, layout: DeviceLayout, policy_index: int, path: str) -> str | None:
        return move_to_quarantine(self.fs, path, layout.quarantine(policy_index), lambda: uuid.uuid4().hex)

    def _layout(self, device: str) -> DeviceLayout:
        """Raises DeviceUnavailable."""
        return DeviceLayout(self.devices.path(device))

    def _rules(self) -> CleaningRules:
        return CleaningRules.of(self._clock.now(), self._reclaim_age_s, self._horizon())

    @cached_property
    def _boot(self) -> str:
        return boot_id()

    def boot_time(self) -> BootTime:
        return BootTime(self._boot, self._clock.monotonic())


def _is_directory(device: str, path: str) -> bool:
    with disk_errors(device):
        return presence.is_dir(path)


def _is_partition(text: str) -> bool:
    return text.isascii() and text.isdigit()
