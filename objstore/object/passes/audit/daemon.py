"""The object auditor, which reads every object on the node's drives and quarantines the corrupt ones.

A pass scans each drive twice. The first, quick scan (ZBF) finds zero-byte files, which a power failure leaves on some
file systems. The second (ALL) verifies everything: the metadata and its checksum, the name, the length, and the MD5 and
CRC32C of the body. An inconsistent object is quarantined, and replication restores it from another replica. A checksum
that an S3 client supplied is verified too, and a mismatch is logged. An intact body that lacks block checksums gets
them (storage/block_checksums.py).

Packed objects are not audited by partition. The second scan reads them in their order on the drive.

Invariants:

1. Only data that was read and found wrong is quarantined (storage/integrity.py). An I/O error or a missing drive is
   counted and logged, but never treated as corruption. Quarantine would rename files on a failing drive that a later
   read might still return.
2. A write that arrives while its predecessor is being audited is kept, because quarantine checks again under the
   partition's lock.
3. An interrupted audit resumes where it stopped (object/passes/audit/scans.py), and ends in time
   (backend/daemon/audit_cycle.py).

The auditor also removes old files of interrupted writes from each drive's tmp directories
(storage/temporaries.py). See doc/formats/objects.md.
"""

import logging
import math
import random
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import product

from objstore.backend.daemon.audit_cycle import AuditCycles, by_due_time
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.pace import DueTime, Pacer
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassReport, PassScope, RestRule, any_of
from objstore.core.errors import DeviceUnavailable, InsufficientStorage, LockTimeout
from objstore.core.hashing import HashSecrets
from objstore.core.policy import Policies
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import Fragment
from objstore.object.passes.audit.jobs import AuditMode, AuditorJob, ExtentAuditJob, PartitionAuditJob, SweepJob
from objstore.object.passes.audit.reading import ChecksumReader, read_small
from objstore.object.passes.audit.scans import PolicyScans
from objstore.object.passes.audit.settings import TOMBSTONE_LIFE_S, ObjectAuditorSettings
from objstore.object.passes.watchers import (
    DELETE,
    QUARANTINE,
    SeenObject,
    Watcher,
    WatcherContext,
    guarded,
    load_watchers,
)
from objstore.replication.horizon import ReclaimHorizon
from objstore.ring.part_powers import part_powers
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.settings import reads
from objstore.runtime.disk import presence
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.errors import is_read_error
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.block_checksums import BLOCK_BYTES_MIN
from objstore.storage.client_checksum import ClientChecksum, has_server_checksum
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import Absent, StoredObject, StoredPartition
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.fragments import parts_to_verify
from objstore.storage.integrity import body_problem, client_checksum_problem
from objstore.storage.losses import UNREADABLE
from objstore.storage.replicas import AuditFailure
from objstore.storage.temporaries import old_temporaries, remove_old

PACKED_PER_FILE = 32
"""The number of packed objects that are read at once, and that count as one file for files_per_second."""
LATE_SHARE = 1 / 720
"""The share of verify_days, an hour by default, by which the limits on reads may keep a job beyond its due time."""
STAGES_MAX = 8
"""The most times that a pass returns to the end of a packed log, which clients may extend without a pause."""

PASSED, QUARANTINED, ERRORS, BYTES, REMOVED = "passes", "quarantined", "errors", "bytes", "removed_temporaries"
SWEPT, UNPROTECTED = "swept_temporaries", "without_block_checksums"
_log = logging.getLogger("objstore.object.auditor")


class ObjectAuditor(Pass[AuditorJob]):
    """The Pass of the object auditor."""

    name = "object-auditor"
    rest_rule = RestRule(any_of(QUARANTINED, "deleted"), is_periodic=True)

    def __init__(
        self,
        settings: ObjectAuditorSettings,
        devices: Devices,
        policies: Policies,
        secrets: HashSecrets,
        clock: Clock,
        *,
        fs: Fs | None = None,
        watchers: Sequence[Watcher] = (),
        shuffle: Callable[[list[str]], None] = random.shuffle,
        part_power: Callable[[int], int | None] = lambda policy_index: None,
    ) -> None:
        self._settings = settings
        self._devices = devices
        self._policies = policies
        self._erasure_coded = {policy.index for policy in policies if policy.erasure is not None}
        self._clock = clock
        self._fs = fs or Fs()
        horizon = ReclaimHorizon(settings.recon_directory, "object", clock)
        context = EngineContext(
            devices, secrets, clock, self._fs, settings.reclaim_age, part_power=part_power, horizon=horizon
        )
        self._engines = engines_for(policies, context)
        self._watchers = guarded(watchers)
        self._have_watchers_begun = False
        self._shuffle = shuffle
        self._threads = DeviceThreads(settings.threads_per_disk, devices.root)
        self._part_power = part_power
        self._cycles = AuditCycles(self._fs, clock, settings.verify_s)
        self._scans: dict[tuple[str, int], PolicyScans] = {}
        self._stage_count = 0
        self._due: dict[str, DueTime | None] = {}
        """The due time of each drive's latest job."""
        self._paces: dict[tuple[str, str], Pacer] = {}
        self._counts = {mode: Counter[str]() for mode in AuditMode}

    # Job discovery

    def jobs(self, scope: PassScope) -> Iterator[AuditorJob]:
        self._counts = {mode: Counter[str]() for mode in AuditMode}
        self._scans, self._stage_count = {}, 0
        self._have_watchers_begun = False
        self._cycles.begin_pass()
        if self._settings.temporary_age and scope.partitions is None:
            yield from self._sweeps(scope)
        for device, policy in product(filter(scope.has_device, self._devices.names()), self._policies):
            if scope.has_policy(policy.index):
                with suppress(OSError, DeviceUnavailable, LockTimeout):
                    self._scans[device, policy.index] = self._open_scans(device, policy.index, scope)
        yield from by_due_time([each.jobs(self._cycles.window(each.cycle)) for each in self._scans.values()])

    def next_due_s(self, report: PassReport) -> float:
        return self._cycles.next_due_s(report)

    def further_jobs(self) -> Iterator[AuditorJob]:
        self._stage_count += 1
        if self._stage_count <= STAGES_MAX:
            scans = self._scans.values()
            yield from by_due_time([each.appended_jobs(self._cycles.window(each.cycle)) for each in scans])

    def _open_scans(self, device: str, policy_index: int, scope: PassScope) -> PolicyScans:
        """Raises OSError, DeviceUnavailable or LockTimeout."""
        directory = DriveDirectories(self._devices.path(device)).data(policy_index)
        scans = PolicyScans(self._fs, self._clock, self._engines[policy_index], device, policy_index, directory)
        modes = [AuditMode.EMPTY_ONES, AuditMode.ALL] if self._settings.zero_byte_files_per_second else [AuditMode.ALL]
        cycle = None
        if scope.partitions is None and presence.is_dir(directory):
            cycle = self._cycles.open(directory, lambda: str(self._part_power(policy_index)))
        scans.open(cycle, modes, scope, self._shuffle)
        return scans

    def _sweeps(self, scope: PassScope) -> Iterator[SweepJob]:
        """Yields a job for every drive that has old temporary files."""
        now, age_s = self._clock.now(), self._settings.temporary_age
        for device in filter(scope.has_device, self._devices.names()):
            key = f"{device}/tmp"
            try:
                layout = DriveDirectories(self._devices.path(device))
                indexes = [policy.index for policy in self._policies if scope.has_policy(policy.index)]
                paths = [path for index in indexes for path in old_temporaries(layout.temporary(index), now, age_s)]
            except DeviceUnavailable:
                continue
            except OSError as error:
                yield SweepJob(key, device, problem=str(error))
            else:
                if paths:
                    yield SweepJob(key, device, tuple(paths))

    # Job execution

    def run(self, job: AuditorJob) -> Counts:
        if isinstance(job, SweepJob):
            return self._sweep(job)
        if not self._have_watchers_begun:
            self._have_watchers_begun = True
            for watcher in self._watchers:
                watcher.start(AuditMode.ALL.value)
        counts: Counter[str] = Counter()
        self._due[job.device] = job.due
        try:
            if isinstance(job, ExtentAuditJob):
                self._audit_extent(job, counts)
            else:
                self._audit_partition(job, counts)
        except DeviceUnavailable as error:  # The job remains for the next pass.
            counts.update({ERRORS: 1, FAILURES: 1})
            _log.error("job=%s: not audited, left unchanged: %s", job.key, error)
        except Exception:  # A job that fails every time must not keep the next cycle from beginning.
            self._note_done(job, has_gap=True)
            raise
        else:
            self._note_done(job, has_gap=bool(counts[ERRORS]))
        self._counts[AuditMode.ALL if isinstance(job, ExtentAuditJob) else job.mode].update(counts)
        return counts

    def _note_done(self, job: PartitionAuditJob | ExtentAuditJob, *, has_gap: bool) -> None:
        scans = self._scans.get((job.device, job.policy_index))
        if scans is not None and (save := scans.done(job, has_gap=has_gap)) is not None:
            self._save(job.device, save)

    def _sweep(self, job: SweepJob) -> Counts:
        """Removes old temporary files. Raises OSError, which the runner counts."""
        if job.problem:
            _log.error("device=%s: cannot list its temporary files: %s", job.device, job.problem)
            return {FAILURES: 1}
        now, age_s = self._clock.now(), self._settings.temporary_age
        return {SWEPT: self._threads.run(job.device, remove_old, self._fs, job.paths, now, age_s)}

    def _audit_partition(self, job: PartitionAuditJob, counts: Counter[str]) -> None:
        if job.problem:
            _log.warning("%s", job.problem)
        for hash_hex in self._listed(job, counts):
            address = ObjectAddress(job.device, job.partition, job.policy_index, "", hash_hex)
            self._audit_or_count(address, job.mode, counts)

    def _audit_extent(self, job: ExtentAuditJob, counts: Counter[str]) -> None:
        try:
            packed = self._engines[job.policy_index].packed(job.device, job.policy_index)
            self._wait(job.device, AuditMode.ALL)
            found = self._threads.run(job.device, packed.objects_in, job.extent)
            addresses = [ObjectAddress(job.device, partition, job.policy_index, "", each) for partition, each in found]
            for first in range(0, len(addresses), PACKED_PER_FILE):
                if first:
                    self._wait(job.device, AuditMode.ALL)
                self._audit_small(addresses[first : first + PACKED_PER_FILE], counts)
        except (OSError, InsufficientStorage, LockTimeout) as error:
            counts.update({ERRORS: 1, FAILURES: 1})
            _log.error("job=%s: not audited, left unchanged: %s", job.key, error)

    def _audit_small(self, addresses: Sequence[ObjectAddress], counts: Counter[str]) -> None:
        """Audits objects of one drive and policy together. Any doubtful one is audited again on its own."""
        device, engine = addresses[0].device, self._engines[addresses[0].policy_index]
        found = self._threads.run(device, read_small, engine, self._fs, addresses, self._settings.disk_chunk_size)
        read_bytes = 0
        for address, reader in zip(addresses, found, strict=True):
            if isinstance(reader, Absent):
                continue
            if reader is None or self._body_problem(reader) is not None:
                self._audit_or_count(address, AuditMode.ALL, counts)
                continue
            read_bytes += reader.size
            counts[PASSED] += 1
            self._count_size(reader.size, counts)
            if self._watchers:
                place = engine.partition(device, address.policy_index, address.partition).location(address.hash_hex)
                self._run_watchers(reader.stored, place, counts)
        counts[BYTES] += read_bytes
        self._wait_for_bytes(device, read_bytes)

    def _audit_or_count(self, address: ObjectAddress, mode: AuditMode, counts: Counter[str]) -> None:
        """Audits an object, or counts the error that prevents this. Raises DeviceUnavailable."""
        try:
            self._audit(address, mode, counts)
        except (OSError, InsufficientStorage, LockTimeout) as error:
            self._count_error(counts, address, error)
            if is_read_error(error):
                with suppress(OSError):  # The whole drive may be failing.
                    self._threads.run(address.device, self._markers(address).add, address.hash_hex, [UNREADABLE])

    def _markers(self, address: ObjectAddress) -> DamageMarkers:
        return DriveDirectories(self._devices.path(address.device)).markers(self._fs, address.policy_index)

    def finished(self, report: PassReport) -> Mapping[str, object]:
        if self._have_watchers_begun:
            for watcher in self._watchers:
                watcher.end()
        for scans in list(self._scans.values()):
            if scans.cycle is not None:
                self._save(scans.device, partial(self._cycles.end, scans.cycle))
        return {
            f"object_auditor_stats_{mode.value}": {
                "audit_time": round(report.elapsed_s, 3),
                "bytes_processed": counts[BYTES],
                "errors": counts[ERRORS],
                "passes": counts[PASSED],
                "quarantined": counts[QUARANTINED],
                "start_time": report.started_s,
            }
            for mode, counts in self._counts.items()
        }

    def _listed(self, job: PartitionAuditJob, counts: Counter[str]) -> list[str]:
        """Returns the hash of every object of a partition that can be listed. Raises DeviceUnavailable."""
        engine = self._engines[job.policy_index]
        partition = engine.partition(job.device, job.policy_index, job.partition)
        packed = engine.packed(job.device, job.policy_index) if job.is_files_only else None
        scan = partition.scan if packed is None else partial(packed.scan_files, job.partition)
        found, errors = self._threads.run(job.device, scan)
        for problem in errors:
            self._count_error(counts, job, problem)
        return found

    def _audit(self, address: ObjectAddress, mode: AuditMode, counts: Counter[str]) -> None:
        self._wait(address.device, mode)
        partition = self._engines[address.policy_index].partition(
            address.device, address.policy_index, address.partition
        )
        run, hash_hex = self._threads.run, address.hash_hex
        if mode is AuditMode.EMPTY_ONES:
            if run(address.device, partition.stored_size, hash_hex) != 0:
                return
        elif self._settings.rsync_tempfile_timeout:
            counts[REMOVED] += run(
                address.device, partition.remove_leftovers, hash_hex, self._settings.rsync_tempfile_timeout
            )
        parts: Sequence[Fragment | None] = (None,)
        if address.policy_index in self._erasure_coded and mode is AuditMode.ALL:
            parts = parts_to_verify(*run(address.device, partition.live_sets, [hash_hex]))
        for fragment in parts:
            self._audit_part(partition, address, fragment, mode, counts)

    def _audit_part(
        self,
        partition: StoredPartition,
        address: ObjectAddress,
        fragment: Fragment | None,
        mode: AuditMode,
        counts: Counter[str],
    ) -> None:
        """Audits an object, or one of its fragments."""
        run, hash_hex = self._threads.run, address.hash_hex
        try:
            stored = run(address.device, partition.examine, hash_hex, fragment)
        except AuditFailure as error:
            self._quarantine(address, error.data.timestamp, error.reason, counts, error.data.fragment_index)
            return
        if isinstance(stored, Absent):
            return
        try:
            reason = self._verify_body(stored, counts)
        finally:
            self._threads.release(address.device, stored.close)
        if reason is not None:
            self._quarantine(stored.address, stored.data_timestamp, reason, counts, stored.fragment_index)
            return
        counts[PASSED] += 1
        if mode is AuditMode.ALL:
            self._count_size(stored.size, counts)
            run(address.device, partition.upgrade, hash_hex, stored.data_timestamp)
            if fragment is None or fragment.is_committed:
                self._run_watchers(stored, partition.location(hash_hex), counts)

    def _verify_body(self, stored: StoredObject, counts: Counter[str]) -> str | None:
        """Reads the body, and returns its defect or None. Raises OSError."""
        reader = ChecksumReader(stored, self._settings.disk_chunk_size, self._fs)
        device = stored.address.device
        while True:
            read_bytes = self._threads.run(device, reader.advance)
            counts[BYTES] += read_bytes
            if not read_bytes:
                break
            self._wait_for_bytes(device, read_bytes)
        problem = self._body_problem(reader)
        if problem is None:
            self._add_block_checksums(reader, counts)
        return problem

    def _add_block_checksums(self, reader: ChecksumReader, counts: Counter[str]) -> None:
        """Stores the block checksums of a body that has matched its CRC32C or ETag, unless it has them."""
        stored, device = reader.stored, reader.stored.address.device
        if stored.checksum_store is None or stored.size <= BLOCK_BYTES_MIN or not has_server_checksum(stored.headers):
            return
        try:
            self._threads.run(device, stored.checksum_store.save, reader.blocks.checksums)
        except OSError as error:
            counts[UNPROTECTED] += 1
            _log.warning(
                "object=%r device=%s: cannot store its block checksums: %s", stored.address.name, device, error
            )

    def _body_problem(self, reader: ChecksumReader) -> str | None:
        stored = reader.stored
        if reader.size != stored.size:
            return f"the body ends after {reader.size} of {stored.size} bytes"
        problem = body_problem(stored.headers, md5_hex=reader.md5_hex, crc32c=reader.crc32c)
        return problem or reader.archive_problem or self._check_client_checksum(stored, reader.client_checksum)

    def _check_client_checksum(self, stored: StoredObject, found: ClientChecksum | None) -> str | None:
        """Returns a defect if the S3 client's checksum does not match and is the only evidence about the body."""
        problem = client_checksum_problem(stored.headers, found)
        if problem is None or not has_server_checksum(stored.headers):
            return problem
        # The stored bytes are intact and the same on all replicas, so quarantine would remove every copy.
        _log.error("object=%r device=%s: %s; the object is kept", stored.address.name, stored.address.device, problem)
        return None

    def _quarantine(
        self, address: ObjectAddress, seen: Timestamp, reason: str, counts: Counter[str], index: int | None = None
    ) -> None:
        where = self._threads.run(address.device, self._engines[address.policy_index].quarantine, address, seen, index)
        if where is None:
            return  # The object was replaced or removed meanwhile.
        counts[QUARANTINED] += 1
        _log.error(
            "device=%s partition=%s hash=%s name=%r: quarantined to %s: %s",
            address.device, address.partition, address.hash_hex, address.name, where, reason,
        )  # fmt: skip

    def _run_watchers(self, stored: StoredObject, directory: str, counts: Counter[str]) -> None:
        """Shows an intact object to the watchers, and carries out the first action that one of them requests."""
        for watcher in self._watchers:
            is_recent = partial(self._is_recent, stored.address)
            seen = SeenObject(stored.address, stored.data_timestamp, stored.size, stored.headers, directory, is_recent)
            action = watcher.see(seen)
            if action == QUARANTINE:
                self._quarantine(stored.address, stored.data_timestamp, "requested by a watcher", counts)
                self._threads.run(stored.address.device, self._unmark, stored.address)
                return
            if action == DELETE:
                engine = self._engines[stored.address.policy_index]
                self._threads.run(
                    stored.address.device, engine.delete, stored.address, self._tombstone(stored.data_timestamp)
                )
                counts["deleted"] += 1
                return

    def _unmark(self, address: ObjectAddress) -> None:
        """An object that a watcher has taken out of service is not lost."""
        markers = self._markers(address)
        markers.remove(address.hash_hex, markers.of(address.hash_hex))

    def _is_recent(self, address: ObjectAddress, age_s: float) -> bool:
        engine, since_ns = self._engines[address.policy_index], time.time_ns() - round(age_s * 1e9)
        partition = engine.partition(address.device, address.policy_index, address.partition)
        return self._threads.run(address.device, lambda: address.hash_hex in partition.changed_since(since_ns))

    def _tombstone(self, data_timestamp: Timestamp) -> Timestamp:
        """Returns the timestamp of a watcher's tombstone, which is normally just after the object's.

        For an old object, such a tombstone would be reclaimed at once, and another replica would restore the object.
        The timestamp is therefore late enough for the tombstone to reach all replicas, but earlier than any write that
        could still be in flight.
        """
        oldest_kept_s = self._clock.now().seconds - self._settings.reclaim_age + TOMBSTONE_LIFE_S
        just_after = Timestamp(data_timestamp.ticks, data_timestamp.offset + 1)
        return max(just_after, Timestamp.from_seconds(max(0.0, oldest_kept_s)))

    # Helpers

    def _count_size(self, size_bytes: int, counts: Counter[str]) -> None:
        limits = self._settings.object_size_stats
        if limits:
            limit = next((limit for limit in limits if size_bytes <= limit), None)
            counts["size_over" if limit is None else f"size_to_{limit}"] += 1

    @staticmethod
    def _count_error(counts: Counter[str], about: PartitionAuditJob | ObjectAddress, error: Exception) -> None:
        counts[ERRORS] += 1
        counts[FAILURES] += 1
        what = about.hash_hex if isinstance(about, ObjectAddress) else "-"
        _log.error(
            "device=%s partition=%s hash=%s: not audited, left unchanged: %s",
            about.device,
            about.partition,
            what,
            error,
        )

    def _save(self, device: str, write: Callable[[], None]) -> None:
        try:
            unless_stalled(partial(self._threads.run, device, write), partial(self._threads.check, device))
        except (OSError, DeviceUnavailable) as error:
            _log.warning("device=%s: cannot save the auditor's progress: %s", device, error)

    def _wait(self, device: str, mode: AuditMode) -> None:
        self._pause(device, "files_per_second" if mode is AuditMode.ALL else "zero_byte_files_per_second", 1)

    def _wait_for_bytes(self, device: str, count: int) -> None:
        self._pause(device, "bytes_per_second", count)

    def _pause(self, device: str, limit: str, amount: int) -> None:
        """Keeps to the setting with the name `limit`, unless it yields to a job that is late."""
        longest_s, due = math.inf, self._due.get(device)
        if due is not None and not self._settings.is_strict(limit):
            longest_s = due.plus(LATE_SHARE * self._settings.verify_s).wait_s(self._clock)
        if longest_s:
            pace = self._paces.setdefault((device, limit), Pacer(getattr(self._settings, limit)))
            pace.charge(self._clock.monotonic(), amount)
            if (seconds := min(pace.wait_s(self._clock.monotonic()), longest_s)) > 0:
                green.sleep(seconds)


@reads(ObjectAuditorSettings)
def factory(surroundings: DaemonContext[ObjectAuditorSettings]) -> ObjectAuditor:
    """Builds the auditor. Raises ConfigError if a watcher is not installed or rejects its options."""
    settings, cluster = surroundings.settings, surroundings.cluster
    context = WatcherContext(cluster.swift_dir, surroundings.devices.root, cluster.secrets, surroundings.clock)
    try:
        watchers = load_watchers(
            settings.watchers, lambda name: surroundings.section(f"{surroundings.name}:watcher:{name}"), context
        )
    except ValueError as error:
        place = str(cluster.swift_dir)
        raise ConfigError(
            [ConfigProblem(place, surroundings.name, "watchers", ", ".join(settings.watchers), "", str(error))]
        ) from None
    return ObjectAuditor(
        settings,
        surroundings.devices,
        cluster.policies,
        cluster.secrets,
        surroundings.clock,
        watchers=watchers,
        part_power=part_powers(cluster.swift_dir, cluster.policies),
    )
