"""The object auditor, which reads every object on the node's drives and quarantines the corrupt ones.

A pass scans each drive twice. The first, quick scan (ZBF) finds zero-byte files, which a power failure leaves on some
file systems. The second (ALL) verifies everything: the metadata and its checksum, the name, the length, and the MD5 and
CRC32C of the body. An inconsistent object is quarantined, and replication restores it from another replica. A checksum
that an S3 client supplied is verified too, and a mismatch is logged.

Invariants:

1. Only data that was read and found wrong is quarantined (storage/integrity.py). An I/O error or a missing drive is
   counted and logged, but never treated as corruption. Quarantine would rename files on a failing drive that a later
   read might still return.
2. A write that arrives while its predecessor is being audited is kept, because quarantine checks again under the
   partition's lock.
3. An interrupted audit resumes where it stopped (object/passes/audit/state.py).

The auditor also removes old files of interrupted writes from each drive's tmp directories
(storage/temporaries.py). See doc/formats/objects.md.
"""

from __future__ import annotations

import hashlib
import logging
import random
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum

from objstore.config.errors import ConfigError, ConfigProblem
from objstore.config.settings import reads
from objstore.core.errors import DeviceUnavailable, InsufficientStorage, LockTimeout
from objstore.core.hashing import HashSecrets
from objstore.core.policy import Policies
from objstore.core.timestamp import Timestamp
from objstore.daemon.context import DaemonContext
from objstore.daemon.pace import Pacer
from objstore.daemon.pass_ import FAILURES, Counts, PassJob, PassReport, PassScope
from objstore.object.passes.audit.settings import TOMBSTONE_LIFE_S, ObjectAuditorSettings
from objstore.object.passes.audit.state import AuditProgress, load, state_path
from objstore.object.passes.watchers import (
    DELETE,
    QUARANTINE,
    SeenObject,
    Watcher,
    WatcherContext,
    guarded,
    load_watchers,
)
from objstore.ring.part_powers import part_powers
from objstore.runtime import green
from objstore.runtime.checksum import EMPTY, crc32c, hasher
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.client_checksum import ClientChecksum, client_checksum, has_server_checksum
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.integrity import body_problem, client_checksum_problem
from objstore.storage.replicas import AuditFailure
from objstore.storage.temporaries import old_temporaries, remove_old

READ_AT_ONCE_BYTES = 4 << 20
"""The number of bytes that a thread reads between two checks of the rate limit."""
KEEP_CACHE_BYTES = 1 << 20
"""Larger bodies are dropped from the page cache after the audit, so that they do not evict data that clients read."""

PASSED, QUARANTINED, ERRORS, BYTES, REMOVED = "passes", "quarantined", "errors", "bytes", "removed_temporaries"
SWEPT = "swept_temporaries"
_log = logging.getLogger("objstore.object.auditor")


class AuditMode(Enum):
    """The type of scan. Its value appears in the names of state files and recon entries."""

    ALL = "ALL"
    EMPTY_ONES = "ZBF"


@dataclass(frozen=True, slots=True)
class PartitionAuditJob(PassJob):
    """The audit of one partition.

    problem: An error in the state file through which the job was found. It is logged when the job runs.
    """

    mode: AuditMode
    policy_index: int
    partition: str
    problem: str = ""


@dataclass(frozen=True, slots=True)
class SweepJob(PassJob):
    """The removal of old temporary files from one drive.

    paths: The old files in the drive's tmp directories.
    problem: The error to log if they cannot be listed.
    """

    paths: tuple[str, ...] = ()
    problem: str = ""


class ObjectAuditor:
    """The Pass of the object auditor."""

    name = "object-auditor"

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
        self._clock = clock
        self._fs = fs or Fs()
        context = EngineContext(devices, secrets, clock, self._fs, settings.reclaim_age, part_power=part_power)
        self._engines = engines_for(policies, context)
        self._watchers = guarded(watchers)
        self._have_watchers_begun = False
        self._shuffle = shuffle
        self._threads = DeviceThreads(settings.threads_per_disk, devices.root)
        self._progress: dict[tuple[str, int, AuditMode], AuditProgress] = {}
        self._paces: dict[tuple[str, str], Pacer] = {}
        self._counts = {mode: Counter[str]() for mode in AuditMode}

    # Job discovery

    def jobs(self, scope: PassScope) -> Iterator[PartitionAuditJob | SweepJob]:
        self._counts = {mode: Counter[str]() for mode in AuditMode}
        self._progress = {}
        self._have_watchers_begun = False
        if self._settings.temporary_age and scope.partitions is None:
            yield from self._sweeps(scope)
        modes = (
            [AuditMode.ALL] if not self._settings.zero_byte_files_per_second else [AuditMode.EMPTY_ONES, AuditMode.ALL]
        )
        for mode in modes:
            for device in self._devices.names():
                if scope.has_device(device):
                    yield from self._jobs_of(device, mode, scope)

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

    def _jobs_of(self, device: str, mode: AuditMode, scope: PassScope) -> Iterator[PartitionAuditJob]:
        for policy in self._policies:
            if not scope.has_policy(policy.index):
                continue
            try:
                directory = DriveDirectories(self._devices.path(device)).data(policy.index)
                present = self._engines[policy.index].partitions(device, policy.index)
            except (OSError, DeviceUnavailable):
                continue
            loaded = load(self._fs, state_path(directory, mode.value))
            partitions = [name for name in loaded.partitions if name in set(present)]
            if not partitions:
                partitions = present
                self._shuffle(partitions)
            if scope.partitions is None:
                path = state_path(directory, mode.value)
                self._progress[device, policy.index, mode] = AuditProgress(
                    self._fs, path, partitions, self._clock.monotonic()
                )
            problem = loaded.problem
            for partition in partitions:
                if scope.has_partition(int(partition)):
                    key = f"{device}/{policy.directory('objects')}/{partition}/{mode.value}"
                    yield PartitionAuditJob(key, device, mode, policy.index, partition, problem)
                    problem = ""

    # Job execution

    def run(self, job: PartitionAuditJob | SweepJob) -> Counts:
        return self._sweep(job) if isinstance(job, SweepJob) else self._audit_partition(job)

    def _sweep(self, job: SweepJob) -> Counts:
        """Removes old temporary files. Raises OSError, which the runner counts."""
        if job.problem:
            _log.error("device=%s: cannot list its temporary files: %s", job.device, job.problem)
            return {FAILURES: 1}
        now, age_s = self._clock.now(), self._settings.temporary_age
        return {SWEPT: self._threads.run(job.device, remove_old, self._fs, job.paths, now, age_s)}

    def _audit_partition(self, job: PartitionAuditJob) -> Counts:
        if job.problem:
            _log.warning("%s", job.problem)
        if not self._have_watchers_begun:
            self._have_watchers_begun = True
            for watcher in self._watchers:
                watcher.start(AuditMode.ALL.value)
        counts: Counter[str] = Counter()
        for hash_hex in self._listed(job, counts):
            address = ObjectAddress(job.device, job.partition, job.policy_index, "", hash_hex)
            try:
                self._audit(address, job.mode, counts)
            except (OSError, InsufficientStorage, LockTimeout) as error:
                self._count_error(counts, address, error)
            except DeviceUnavailable as error:
                self._count_error(counts, address, error)
                self._counts[job.mode].update(counts)
                return counts  # The partition remains to be audited.
        self._tick(job)
        self._counts[job.mode].update(counts)
        return counts

    def finished(self, report: PassReport) -> Mapping[str, object]:
        if self._have_watchers_begun:
            for watcher in self._watchers:
                watcher.end()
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
        """Returns the hash of every object of a partition that can be listed."""
        try:
            partition = self._engines[job.policy_index].partition(job.device, job.policy_index, job.partition)
        except DeviceUnavailable as error:
            self._count_error(counts, job, error)
            return []
        found, errors = self._threads.run(job.device, partition.scan)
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
        try:
            stored = run(address.device, partition.examine, hash_hex)
        except AuditFailure as error:
            self._quarantine(address, error.data.timestamp, error.reason, counts)
            return
        if isinstance(stored, Absent):
            return
        try:
            reason = self._verify_body(stored, counts)
        finally:
            self._threads.release(address.device, stored.close)
        if reason is not None:
            self._quarantine(stored.address, stored.data_timestamp, reason, counts)
            return
        counts[PASSED] += 1
        if mode is AuditMode.ALL:
            self._count_size(stored.size, counts)
            run(address.device, partition.upgrade, hash_hex, stored.data_timestamp)
            self._run_watchers(stored, partition.location(hash_hex), counts)

    def _verify_body(self, stored: StoredObject, counts: Counter[str]) -> str | None:
        """Reads the body, and returns its defect or None. Raises OSError."""
        reader = _Reader(stored, self._settings.disk_chunk_size, self._fs)
        device = stored.address.device
        while True:
            read_bytes = self._threads.run(device, reader.advance)
            counts[BYTES] += read_bytes
            if not read_bytes:
                break
            self._wait_for_bytes(device, read_bytes)
        if reader.size != stored.size:
            return f"the body ends after {reader.size} of {stored.size} bytes"
        problem = body_problem(stored.headers, md5_hex=reader.md5_hex, crc32c=reader.crc32c)
        return problem or self._check_client_checksum(stored, reader.client_checksum)

    def _check_client_checksum(self, stored: StoredObject, found: ClientChecksum | None) -> str | None:
        """Returns a defect if the S3 client's checksum does not match and is the only evidence about the body."""
        problem = client_checksum_problem(stored.headers, found)
        if problem is None or not has_server_checksum(stored.headers):
            return problem
        # The stored bytes are intact and the same on all replicas, so quarantine would remove every copy.
        _log.error("object=%r device=%s: %s; the object is kept", stored.address.name, stored.address.device, problem)
        return None

    def _quarantine(self, address: ObjectAddress, seen: Timestamp, reason: str, counts: Counter[str]) -> None:
        where = self._threads.run(address.device, self._engines[address.policy_index].quarantine, address, seen)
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
            seen = SeenObject(stored.address, stored.data_timestamp, stored.size, stored.headers, directory)
            action = watcher.see(seen)
            if action == QUARANTINE:
                self._quarantine(stored.address, stored.data_timestamp, "requested by a watcher", counts)
                return
            if action == DELETE:
                engine = self._engines[stored.address.policy_index]
                self._threads.run(
                    stored.address.device, engine.delete, stored.address, self._tombstone(stored.data_timestamp)
                )
                counts["deleted"] += 1
                return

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

    def _tick(self, job: PartitionAuditJob) -> None:
        progress = self._progress.get((job.device, job.policy_index, job.mode))
        now_s = self._clock.monotonic()
        if progress is None or not progress.done(job.partition, now_s):
            return
        try:
            self._threads.run(job.device, progress.write, now_s)
        except OSError as error:
            _log.warning("device=%s: cannot save the auditor's progress: %s", job.device, error)

    def _wait(self, device: str, mode: AuditMode) -> None:
        per_second = (
            self._settings.files_per_second if mode is AuditMode.ALL else self._settings.zero_byte_files_per_second
        )
        self._pause(self._paces.setdefault((device, mode.value), Pacer(per_second)), 1)

    def _wait_for_bytes(self, device: str, count: int) -> None:
        self._pause(self._paces.setdefault((device, BYTES), Pacer(self._settings.bytes_per_second)), count)

    def _pause(self, pace: Pacer, amount: int) -> None:
        pace.charge(self._clock.monotonic(), amount)
        if (seconds := pace.wait_s(self._clock.monotonic())) > 0:
            green.sleep(seconds)


class _Reader:
    """Reads a body in pieces and computes its checksums. advance() runs in native threads, one call at a time."""

    def __init__(self, stored: StoredObject, chunk_bytes: int, fs: Fs) -> None:
        self._stored = stored
        self._chunk_bytes = chunk_bytes
        self._fs = fs
        self._md5 = hashlib.md5(usedforsecurity=False)
        self._given = client_checksum(stored.headers)
        self._hasher = hasher(self._given.algorithm) if self._given is not None else None
        self.crc32c = EMPTY
        self.size = 0

    @property
    def md5_hex(self) -> str:
        return self._md5.hexdigest()

    @property
    def client_checksum(self) -> ClientChecksum | None:
        """The body's checksum, computed with the algorithm of the S3 client that uploaded it."""
        if self._given is None or self._hasher is None:
            return None
        return ClientChecksum(self._given.algorithm, self._hasher.digest())

    def advance(self) -> int:
        """Reads the next piece, and returns its size, or 0 at the end. Raises OSError."""
        start, body = self.size, self._stored.body
        while self.size - start < READ_AT_ONCE_BYTES:
            chunk = body.pread(self._chunk_bytes, self.size)
            if not chunk:
                break
            self._md5.update(chunk)
            self.crc32c = crc32c(chunk, self.crc32c)
            if self._hasher is not None:
                self._hasher.update(chunk)
            self.size += len(chunk)
        if body.fd is not None and self._stored.size > KEEP_CACHE_BYTES and self.size > start:
            self._fs.drop_cache(body.fd, start, self.size - start)
        return self.size - start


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
