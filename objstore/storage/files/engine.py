"""The engine that stores objects as files, with the layout and metadata of doc/formats/objects.md."""

import uuid
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from functools import cached_property, partial

from objstore.core.change_tokens import UNSTABLE
from objstore.core.errors import Corrupt, DeviceUnavailable, NameCollision, PowerMismatch, Promised, StagedBodyMissing
from objstore.core.hashing import HashSecrets
from objstore.core.part_power import PowerState, partition_at
from objstore.core.timestamp import Timestamp
from objstore.runtime.clock import Clock
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import NO_RESERVE, Devices, FreeSpaceTracker, Reserve
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.block_checksums import BLOCK_BYTES_MIN, BlockChecksums, BlockHasher
from objstore.storage.drive_power import DrivePower
from objstore.storage.engine import (
    CONTENT_TYPE_TIMESTAMP,
    TIMESTAMP,
    Absent,
    Batch,
    StagingWriter,
    StoredObject,
    Writer,
    WriteSettings,
    data_headers,
)
from objstore.storage.files.fragments import FragmentFiles
from objstore.storage.files.hashes import PartitionHashes
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.metadata import BadMetadata, Metadata
from objstore.storage.files.partitions import PartitionDirectories
from objstore.storage.files.places import ObjectPlaces
from objstore.storage.files.reader import close_object, live_in, open_object, read_metadata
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
    no_other_records,
)
from objstore.storage.fragments import (
    Wanted,
    discarded_names,
    focused,
    holds_only,
    is_committed,
    is_one_of_several,
    removed_names,
)
from objstore.storage.outbox.intent_markers import boot_id
from objstore.storage.promises import BootTime, Promise, WriteAdmission, refuse_newer, unresolved_promises
from objstore.storage.quarantine import move_to_quarantine
from objstore.storage.reclaim import RECLAIM_AGE_S, CleaningRules, no_horizon
from objstore.storage.replicas import DamagedObject, NameMismatch, ScrubResult
from objstore.storage.resolve import META, LiveSet, data_name, meta_name, tombstone_name
from objstore.storage.separate_writes import SeparateWrites
from objstore.wire.consistency.promise import UnresolvedPromise, WriteOrder
from objstore.wire.fragments import CommitResult, Fragment
from objstore.wire.staging import StagedBody


class DiskEngine:
    """The Engine for the drives of one node.

    reserve: The free space that uploads may not use.
    reclaim_age_s: How long tombstones are kept.
    horizon: Returns the reclaim horizon (storage/reclaim.py).
    other_records: The records of an engine that leaves only some objects to this one.
    check_file: That engine's check of a file against its promises, and the other entries of the file's key.
    erasure_coded: The indexes of the policies whose hashes.pkl has a hash for each fragment index.
    part_power: Returns the partition power of a policy's ring, or None without a ring.
    """

    def __init__(
        self,
        devices: Devices,
        secrets: HashSecrets,
        clock: Clock,
        *,
        fs: Fs | None = None,
        reserve: Reserve = NO_RESERVE,
        reclaim_age_s: float = RECLAIM_AGE_S,
        settings: WriteSettings | None = None,
        other_records: OtherRecords = no_other_records,
        erasure_coded: Collection[int] = (),
        horizon: Callable[[], float] = no_horizon,
        part_power: Callable[[int], int | None] = lambda policy_index: None,
        check_file: FileCheck | None = None,
    ) -> None:
        self._check_file = check_file
        self.devices = devices
        self._secrets = secrets
        self._clock = clock
        self.fs = fs or Fs()
        self._directories = PartitionDirectories(devices, self.fs)
        self.free_space = FreeSpaceTracker(reserve)
        self._reclaim_age_s = reclaim_age_s
        self._horizon = horizon
        self._settings = settings or WriteSettings()
        self._other_records = other_records
        self.erasure_coded = erasure_coded
        self._part_power = part_power
        self._places: dict[tuple[str, int], ObjectPlaces] = {}

    def open(self, address: ObjectAddress, preferences: Wanted = None) -> StoredObject | Absent:
        layout = self._layout(address.device, address.policy_index)
        try:
            with disk_errors(address.device):
                return self._places_of(address).read(
                    address, lambda at: open_object(self.fs, layout.object(at), at, preferences), close_object
                )
        except DamagedObject as error:
            reason = error.reason
        except NameMismatch as error:
            if self._hash_of(error.name) == address.hash_hex:
                raise NameCollision(address.name) from None
            reason = f"holds {error.name!r}, which belongs elsewhere"
        address = self.placed(address)
        self._quarantine_damaged(address, preferences)
        raise Corrupt(layout.object(address), reason)

    def live(self, address: ObjectAddress) -> LiveSet:
        layout = self._layout(address.device, address.policy_index)
        with disk_errors(address.device):
            return self._places_of(address).read(address, lambda at: live_in(layout.object(at)))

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
        layout = self._layout(address.device, address.policy_index)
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
        layout = self._layout(address.device, address.policy_index)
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
            self._layout(address.device, address.policy_index),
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
            self._layout(address.device, address.policy_index),
            WriteAdmission(timestamp, order, self.boot_time),
        )
        self._write(layout, address, b"", tombstone_name(timestamp), stored, admission)

    def restore(self, address: ObjectAddress, name: str, headers: dict[str, str], body: bytes) -> None:
        """Durably writes the file for a record of another form. No promise blocks it, because it changes no name."""
        layout = self._layout(address.device, address.policy_index)
        self.free_space.take(layout.path, len(body))
        self._write(layout, address, body, name, Metadata(address.name, headers), None)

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
        return presence.exists(self._layout(address.device, address.policy_index).abort(address, timestamp))

    def discard_version(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        self.remove_fragments(address, lambda live: discarded_names(live, timestamp))
        return not is_committed(self.live(address), timestamp)

    def remove_fragment(self, address: ObjectAddress, fragment: Fragment) -> None:
        self._remove(address, fragment.timestamp, fragment.index, is_damaged=False)

    def remove_fragments(
        self, address: ObjectAddress, choose: Callable[[LiveSet], list[str]], *, is_damaged: bool = False
    ) -> str | None:
        """Works like FragmentFiles.remove()."""
        return self._change(address, lambda at: self._fragments(at).remove(choose, is_damaged=is_damaged))

    def _fragments(self, address: ObjectAddress) -> FragmentFiles:
        return FragmentFiles(
            self.fs, self._layout(address.device, address.policy_index), address, self._checked_records
        )

    def batch(self, device: str, policy_index: int) -> AbstractContextManager[Batch]:
        return nullcontext(SeparateWrites(self))

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        self._change(address, lambda at: self._promise(at, timestamp, data, touched), is_repeatable=False)

    def _promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        layout = self._layout(address.device, address.policy_index)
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
        layout = self._layout(address.device, address.policy_index)
        partition = layout.partition(address.policy_index, address.partition)
        with disk_errors(address.device):
            self.fs.make_directories(partition)
            with PartitionHashes(self.fs, partition).locked():
                self._places_of(address).check(address)
                for path in (layout.promise(address), layout.earlier_promise(address)):
                    found = Promise.read(self.fs, path)
                    if found is not None and found.timestamp == timestamp:
                        self.fs.unlink(path)

    def unresolved_promises(self, address: ObjectAddress) -> list[UnresolvedPromise]:
        layout = self._layout(address.device, address.policy_index)
        with disk_errors(address.device):
            # Read in this order, so that a promise that concurrently becomes the earlier one is not missed.
            last = Promise.read(self.fs, layout.promise(address))
            return unresolved_promises(last, Promise.read(self.fs, layout.earlier_promise(address)), self.boot_time())

    def quarantine(self, address: ObjectAddress, seen: Timestamp | None = None, index: int | None = None) -> str | None:
        layout = self._layout(address.device, address.policy_index)
        if not presence.lexists(layout.object(address)):  # The auditor also finds files in wrong partitions.
            address = self.placed(address)
        if (place := self._quarantine_posts(address)) is not None:
            return place
        if seen is None:
            return self.quarantine_if(address, lambda: True)
        if is_one_of_several(self.live(address), seen, index):
            return self._remove(address, seen, index, is_damaged=True)
        return self.quarantine_if(address, lambda: holds_only(live_in(layout.object(address)), seen, index))

    def quarantine_if(self, address: ObjectAddress, still: Callable[[], bool]) -> str | None:
        """Quarantines an object if still() confirms, under the partition's lock, that it is the corrupt version.

        Files are linked only under that lock, so a write that arrived after the corruption was detected is not
        quarantined.
        """
        layout = self._layout(address.device, address.policy_index)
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
        layout = self._layout(device, policy_index)
        directory = layout.partition(policy_index, partition)
        if not _is_partition(partition):
            return {}
        with disk_errors(device):
            places = self.places(device, policy_index)
            belongs = places.gather(partition)
            if not _is_directory(device, directory):
                return {}
            stored = PartitionHashes(self.fs, directory, policy_index in self.erasure_coded, belongs)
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
            directory = self._layout(device, policy_index).partition(policy_index, partition)
            return scrub_partition(self.fs, directory, self._rules(), is_quick=is_quick, since_ns=since_ns)

    def invalidate(self, device: str, policy_index: int, partition: str, suffixes: Collection[str]) -> None:
        directory = self._layout(device, policy_index).partition(policy_index, partition)
        if suffixes and _is_partition(partition) and _is_directory(device, directory):
            with disk_errors(device):
                PartitionHashes(self.fs, directory).invalidate(suffixes)

    def partitions(self, device: str, policy_index: int) -> list[str]:
        self._layout(device, policy_index)
        return self.places(device, policy_index).partitions(self._directories.numbered(device, policy_index))

    def partition(self, device: str, policy_index: int, partition: str) -> FilePartition:
        return FilePartition(
            self.fs,
            self._secrets,
            self._clock,
            self._directories.path(device, policy_index, partition),
            ObjectAddress(device, partition, policy_index, "", ""),
            self.quarantine,
            partial(self._directories.replicating, device, policy_index, partition),
            self.places(device, policy_index),
        )

    def packed(self, device: str, policy_index: int) -> None:
        return None

    def maintain(self, device: str, policy_index: int) -> bool:
        return False

    def placement(self, device: str, policy_index: int) -> DrivePower | None:
        self._layout(device, policy_index)
        with disk_errors(device):
            return self.places(device, policy_index).agreed()

    def relink(self, device: str, policy_index: int, state: PowerState) -> Iterator[int]:
        self._layout(device, policy_index)
        return self.places(device, policy_index).sweep(state)

    def link_ahead(self, address: ObjectAddress, next_power: int) -> None:
        top, hash_hex = self._layout(address.device, address.policy_index).data(address.policy_index), address.hash_hex
        with disk_errors(address.device):
            link(self.fs, top, int(address.partition), hash_hex, partition_at(hash_hex, next_power), self._rules())

    def change_tokens(self, device: str, policy_index: int, partitions: Sequence[int], now_s: float) -> list[bytes]:
        self._layout(device, policy_index)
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
        self._layout(address.device, address.policy_index)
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
        admission: WriteAdmission | None,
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

    def _remove(
        self, address: ObjectAddress, timestamp: Timestamp, index: int | None, *, is_damaged: bool
    ) -> str | None:
        if is_committed(self.live(address), timestamp):
            self.commit_version(address, timestamp)  # The other indexes may be committed only through this one.
        choose = partial(removed_names, timestamp=timestamp, index=index)
        return self.remove_fragments(address, choose, is_damaged=is_damaged)

    def _quarantine_damaged(self, address: ObjectAddress, wanted: Wanted) -> None:
        if self._quarantine_posts(address) is not None:
            return
        live = self.live(address)
        file = focused(live, wanted).data
        if len(live.fragments) < 2:
            self.quarantine_if(address, lambda: self._is_damaged(address, wanted))
        elif file is not None and self._is_damaged(address, Fragment(file.timestamp, file.fragment_index or 0)):
            self.quarantine(address, file.timestamp, file.fragment_index)

    def _quarantine_posts(self, address: ObjectAddress) -> str | None:
        """Quarantines only the damaged POSTs of an object, if it has any, because its body may be the last copy."""
        directory = self._layout(address.device, address.policy_index).object(address)

        def is_damaged(name: str) -> bool:
            try:
                read_metadata(self.fs, directory, name)
            except FileNotFoundError:
                return False
            except BadMetadata:
                return True
            return False

        def choose(live: LiveSet) -> list[str]:
            return [name for name in live.names if name.endswith(META) and is_damaged(name)]

        with disk_errors(address.device):
            return self.remove_fragments(address, choose, is_damaged=True) if choose(live_in(directory)) else None

    def _is_damaged(self, address: ObjectAddress, wanted: Wanted) -> bool:
        directory = self._layout(address.device, address.policy_index).object(address)
        try:
            found = open_object(self.fs, directory, address, wanted)
        except DamagedObject, NameMismatch:
            return True
        close_object(found)
        return False

    def _move_to_quarantine(self, layout: DeviceLayout, policy_index: int, path: str) -> str | None:
        return move_to_quarantine(self.fs, path, layout.quarantine(policy_index), lambda: uuid.uuid4().hex)

    def _layout(self, device: str, policy_index: int) -> DeviceLayout:
        """Raises DeviceUnavailable, also if the drive has packed objects of the policy that nothing else serves."""
        layout = DeviceLayout(self.devices.path(device))
        if self._other_records is no_other_records and layout.has_packed_records(policy_index):
            raise DeviceUnavailable(
                device,
                f"{layout.packed(policy_index)} holds packed objects, which the engine of policy {policy_index} "
                "cannot read; set its diskfile_module to egg:objstore#packed or egg:objstore#unpacking",
            )
        return layout

    def _rules(self) -> CleaningRules:
        return CleaningRules.of(self._clock.now(), self._reclaim_age_s, self._horizon())

    @cached_property
    def _boot(self) -> str:
        return boot_id()

    def boot_time(self) -> BootTime:
        return BootTime(self._boot, self._clock.monotonic())

    def _hash_of(self, name: str) -> str:
        parts = name.split("/", 3)[1:]
        return self._secrets.hash_path(*parts) if len(parts) == 3 else ""


def _is_directory(device: str, path: str) -> bool:
    with disk_errors(device):
        return presence.is_dir(path)


def _is_partition(text: str) -> bool:
    return text.isascii() and text.isdigit()
