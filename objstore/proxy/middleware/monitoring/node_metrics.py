"""Metrics for the state of a server's node.

Every server reports its rings and its certificate. A storage server also reports its drives, its queues and the daemons
of its kind.

This module counts nothing itself: the counts come from the recon cache, which the daemons write. It reads only those
small files, the free space and the audit records of each drive, and the start of a ring or certificate file that has
changed.
"""

import math
import os
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeGuard

from cryptography import x509

from objstore import __version__
from objstore.backend.daemon import recon
from objstore.backend.daemon.event_backlogs import event_backlogs
from objstore.backend.daemon.reconstruction_report import ReconstructionReport
from objstore.backend.daemon.replication_lags import replication_lags
from objstore.backend.daemon.settings import kind_of
from objstore.backend.daemon.sharding_reports import sharding_reports
from objstore.proxy.middleware.monitoring.recon_drives import ReconDrives
from objstore.ring.formats.ring_file import RingFileError, load_header
from objstore.runtime.config.cluster import FILE_NAME, load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.telemetry.exposition import MetricDefinition, MetricFamily

_RING_SUFFIX = ".ring.gz"

BUILD = MetricDefinition(
    "objstore_build_info", "gauge", "Always 1. The label contains the running release.", ("version",)
)
RING = MetricDefinition(
    "objstore_ring_version", "gauge", "Version of a ring file. It should be the same on all nodes.", ("ring",)
)
CERTIFICATE = MetricDefinition(
    "objstore_certificate_expiry_timestamp_seconds", "gauge", "Expiry time of this server's TLS certificate."
)
DRIVE_SIZE = MetricDefinition("objstore_drive_size_bytes", "gauge", "Size of a drive.", ("device",))
DRIVE_AVAILABLE = MetricDefinition("objstore_drive_available_bytes", "gauge", "Free space on a drive.", ("device",))
DRIVE_MOUNTED = MetricDefinition(
    "objstore_drive_mounted",
    "gauge",
    "1 if the drive is mounted and responsive, or 0 if it is not being served.",
    ("device",),
)
DRIVE_ERRORS = MetricDefinition(
    "objstore_drive_errors",
    "gauge",
    "Kernel log errors for a drive, as of the last objstore-drive-audit run.",
    ("device",),
)
VERIFICATION_AGE = MetricDefinition(
    "objstore_verification_age_seconds",
    "gauge",
    "Age of the oldest verification on a drive that has data, or +Inf until an audit has covered all of it.",
    ("device", "kind"),
)
VERIFICATION_LEFT = MetricDefinition(
    "objstore_verification_remaining_seconds",
    "gauge",
    "Time until a drive has data that was not verified within verify_days. It is negative once that is so.",
    ("device", "kind"),
)
QUARANTINED = MetricDefinition(
    "objstore_quarantined_items",
    "gauge",
    "Number of quarantined items, by kind (account, container or object).",
    ("kind",),
)
DAMAGED = MetricDefinition(
    "objstore_damaged_items",
    "gauge",
    "Number of objects or databases whose copy a drive has lost and not got back. Counting stops at 1,000.",
    ("device", "kind"),
)
PENDINGS = MetricDefinition(
    "objstore_async_pendings", "gauge", "Number of container updates that an object server has yet to deliver."
)
OLDEST_PENDING = MetricDefinition(
    "objstore_async_pending_oldest_timestamp_seconds",
    "gauge",
    "Time of the oldest container update that could not be delivered.",
)
REPLICATED = MetricDefinition(
    "objstore_replication_timestamp_seconds", "gauge", "End time of a replicator's last complete pass.", ("kind",)
)
PASS_STARTED = MetricDefinition(
    "objstore_daemon_pass_start_timestamp_seconds",
    "gauge",
    "Start time of a daemon's last finished pass.",
    ("daemon",),
)
PASS_TOOK = MetricDefinition(
    "objstore_daemon_pass_duration_seconds", "gauge", "Duration of a daemon's last pass.", ("daemon",)
)
PASS_FAILURES = MetricDefinition(
    "objstore_daemon_pass_failures", "gauge", "Number of failures in a daemon's last pass.", ("daemon",)
)
DONE = MetricDefinition(
    "objstore_daemon_items_total", "counter",
    "Items that a daemon has processed, by result (jobs, success, failures and others).",
    ("daemon", "result"),
)  # fmt: skip
LAST_SEEN = MetricDefinition(
    "objstore_node_seen_timestamp_seconds", "gauge",
    "Time of the last check of drives, daemons and rings. It stops while a drive is unresponsive.",
)  # fmt: skip
EVENT_METRICS = tuple(
    MetricDefinition(f"objstore_event_{name}", "gauge", text, ("target",))
    for name, text in (
        ("backlog", "Number of undelivered events. Only the node that delivers to a target reports it."),
        ("backlog_limit", "Number of undelivered events at which a target's backlog is full."),
        ("backlog_age_seconds", "Age of a target's oldest undelivered event, or 0 if there is none."),
        ("target_failing", "1 if the last delivery to a target failed, and otherwise 0."),
    )
)
BUCKET_REPLICATION_METRICS = tuple(
    MetricDefinition(f"objstore_bucket_replication_{name}", "gauge", text, ("target",))
    for name, text in (
        ("pending_operations", "Number of changes that are not at a target yet. Each bucket counts on one node."),
        ("pending_bytes", "Size of those changes."),
        ("failed_operations", "Number of changes that have failed and are being retried."),
        ("behind_seconds", "Time for which changes have been pending, or 0."),
    )
)
SHARD_CHANGES = MetricDefinition("objstore_sharding_changes", "gauge", "Splits and merges on which this node works.")
SHARDING_STALLED = MetricDefinition(
    "objstore_sharding_stalled_seconds", "gauge", "Longest time for which the sharding of a bucket has not advanced."
)
FRAGMENT_METRICS = tuple(
    MetricDefinition(f"objstore_erasure_{name}", "gauge", text, ("policy",))
    for name, text in (
        ("spare_fragments", "Number of further fragments that the worst object on this node can lose."),
        ("degraded_objects", "Number of objects in this node's share that lack a fragment."),
        ("lost_objects", "Number of objects in this node's share that have too few fragments to be read."),
    )
)
RECONSTRUCTION = MetricDefinition(
    "objstore_reconstruction_fragments",
    "gauge",
    "Fragments that the reconstructor's current or last pass has found missing, by state (restored or waiting).",
    ("state",),
)
COMMON_METRICS = (LAST_SEEN, BUILD, RING, CERTIFICATE)
STORAGE_METRICS = (
    DRIVE_SIZE, DRIVE_AVAILABLE, DRIVE_MOUNTED, DRIVE_ERRORS, QUARANTINED, PENDINGS, OLDEST_PENDING, REPLICATED,
    PASS_STARTED, PASS_TOOK, PASS_FAILURES, DONE, *EVENT_METRICS, *FRAGMENT_METRICS, RECONSTRUCTION,
    *BUCKET_REPLICATION_METRICS,
    SHARD_CHANGES,
    SHARDING_STALLED,
    VERIFICATION_AGE,
    VERIFICATION_LEFT,
    DAMAGED,
)  # fmt: skip
DEFINITIONS = (*COMMON_METRICS, *STORAGE_METRICS)


@dataclass(frozen=True, slots=True)
class StorageMetricSources:
    """The additional sources of a storage server's metrics. `kind` is account, container or object."""

    kind: str
    recon_cache: Path
    disks: ReconDrives


class NodeMetrics:
    """The collector of a node's metrics. `certificate` is a PEM file, or None without TLS. A proxy has no `storage`."""

    def __init__(
        self, swift_dir: Path, certificate: Path | None = None, storage: StorageMetricSources | None = None
    ) -> None:
        self._swift_dir = swift_dir
        self._certificate = certificate
        self._storage = storage
        self._known: dict[Path, tuple[tuple[int, ...], Any]] = {}

    def families(self) -> list[MetricFamily]:
        """Returns the current metrics, omitting those that cannot be read. A slow drive blocks the call."""
        if self._storage is None:
            return list(self._common_families())
        return [*self._common_families(), *_storage_families(self._storage), *self._fragment_families(self._storage)]

    def _fragment_families(self, storage: StorageMetricSources) -> Iterator[MetricFamily]:
        report = ReconstructionReport.of(_recon(storage, "object") if storage.kind == "object" else {})
        names = self._read_cached(self._swift_dir / FILE_NAME, _policy_names) or {}
        families, progress = [MetricFamily(each) for each in FRAGMENT_METRICS], MetricFamily(RECONSTRUCTION)
        for index, health in report.policies.items():
            for family, value in zip(families, health, strict=True):
                family.add(value, names.get(index, str(index)))
        if report.policies:
            progress.add(report.done, "restored")
            progress.add(report.total - report.done, "waiting")
        yield from (*families, progress)

    def _common_families(self) -> Iterator[MetricFamily]:
        last_seen, build, rings, certificate = map(MetricFamily, COMMON_METRICS)
        last_seen.add(time.time())
        build.add(1, __version__)
        for path in presence.matching(self._swift_dir, f"*{_RING_SUFFIX}"):
            version = self._read_cached(path, _ring_version)
            if version is not None:
                rings.add(version, path.name.removesuffix(_RING_SUFFIX))
        if self._certificate is not None:
            until_s = self._read_cached(self._certificate, _certificate_expiry)
            if until_s is not None:
                certificate.add(until_s)
        yield from (last_seen, build, rings, certificate)

    def _read_cached[T](self, path: Path, read: Callable[[Path], T]) -> T | None:
        """Returns read(path), cached for as long as the file is unchanged, or None if the file is unreadable."""
        try:
            status = os.stat(path)
            signature = status.st_mtime_ns, status.st_size, status.st_ino
            known = self._known.get(path)
            if known is None or known[0] != signature:
                known = self._known[path] = signature, read(path)
        except OSError:
            return None
        found: T | None = known[1]
        return found


def _policy_names(path: Path) -> dict[int, str]:
    try:
        return {policy.index: policy.name for policy in load_cluster(path.parent).policies}
    except ConfigError:
        return {}


def _ring_version(path: Path) -> int | None:
    try:
        return load_header(path).version
    except RingFileError:
        return None


def _certificate_expiry(path: Path) -> float | None:
    """Returns the expiry of the first certificate in a chain, which is the server's own."""
    try:
        return x509.load_pem_x509_certificate(path.read_bytes()).not_valid_after_utc.timestamp()
    except ValueError:
        return None


# Storage servers


def _storage_families(storage: StorageMetricSources) -> Iterator[MetricFamily]:
    yield from _drive_families(storage.disks, _recon(storage, "drive"))
    yield from _verification_families(storage)
    yield _damage_family(storage)
    known = _recon(storage, storage.kind)
    for definition, value in (
        (QUARANTINED, known.get(recon.QUARANTINED_ITEMS)),
        (REPLICATED, known.get("replication_last")),
    ):
        yield _one(definition, value, storage.kind)
    if storage.kind == "object":
        yield _one(PENDINGS, known.get("async_pending"))
        stats = known.get("object_updater_stats")
        yield _one(OLDEST_PENDING, stats.get("failures_oldest_timestamp") if isinstance(stats, dict) else None)
    yield from _event_families(known)
    yield from _bucket_replication_families(known)
    sharding = sharding_reports(known, time.time())
    yield _one(SHARD_CHANGES, sum(each.change_count for each in sharding) if sharding else None)
    yield _one(SHARDING_STALLED, max((each.stalled_s for each in sharding), default=None))
    yield from _daemon_families(storage.kind, _recon(storage, recon.DAEMONS))


def _event_families(known: Mapping[str, Any]) -> list[MetricFamily]:
    families, now_s = [MetricFamily(each) for each in EVENT_METRICS], time.time()
    for queue in event_backlogs(known, now_s):
        age_s = 0.0 if queue.oldest_s is None else max(queue.reported_s - queue.oldest_s, 0.0)
        for family, value in zip(families, (queue.backlog, queue.limit, age_s, bool(queue.error)), strict=True):
            family.add(value, queue.target)
    return families


def _bucket_replication_families(known: Mapping[str, Any]) -> list[MetricFamily]:
    families = [MetricFamily(each) for each in BUCKET_REPLICATION_METRICS]
    by_target: dict[str, list[tuple[float, ...]]] = {}
    for lag in replication_lags(known, time.time()):
        values = lag.pending_count, lag.pending_bytes, lag.failed_count, lag.behind_s
        by_target.setdefault(lag.destination.partition("/")[0], []).append(values)
    for target, rows in by_target.items():
        *amounts, behind = zip(*rows, strict=True)
        for family, value in zip(families, (*map(sum, amounts), max(behind)), strict=True):
            family.add(value, target)
    return families


def _drive_families(drives: ReconDrives, audit: Mapping[str, Any]) -> Iterator[MetricFamily]:
    size, available, mounted, errors = map(MetricFamily, (DRIVE_SIZE, DRIVE_AVAILABLE, DRIVE_MOUNTED, DRIVE_ERRORS))
    with_errors = recon.drive_errors(audit)
    try:
        usage = drives.usage()
    except OSError:
        usage = []
    for drive in usage:
        device = str(drive["device"])
        mounted.add(bool(drive["mounted"]), device)
        for family, value in ((size, drive["size"]), (available, drive["avail"])):
            if _is_number(value):
                family.add(value, device)
        if with_errors is not None:
            errors.add(with_errors.get(device, 0), device)
    yield from (size, available, mounted, errors)


def _verification_families(storage: StorageMetricSources) -> Iterator[MetricFamily]:
    age, left = MetricFamily(VERIFICATION_AGE), MetricFamily(VERIFICATION_LEFT)
    with suppress(OSError):
        for device, found in storage.disks.verifications(storage.kind, time.time()).items():
            age.add(math.inf if found.age_s is None else found.age_s, device, storage.kind)
            if found.left_s is not None:
                left.add(found.left_s, device, storage.kind)
    yield from (age, left)


def _damage_family(storage: StorageMetricSources) -> MetricFamily:
    family = MetricFamily(DAMAGED)
    with suppress(OSError):
        for device, counts in storage.disks.damaged().items():
            family.add(counts.get(storage.kind, 0), device, storage.kind)
    return family


def _daemon_families(kind: str, known: Mapping[str, Any]) -> Iterator[MetricFamily]:
    """Yields the daemon metrics. A daemon with several workers reports the earliest start, the longest pass, and
    sums."""
    started, took, failures, done = map(MetricFamily, (PASS_STARTED, PASS_TOOK, PASS_FAILURES, DONE))
    by_daemon: dict[str, list[dict[str, Any]]] = {}
    for name, entry in known.items():
        if kind_of(name) == kind and isinstance(entry, dict):
            by_daemon.setdefault(name.partition(" #")[0], []).append(entry)
    for daemon, entries in by_daemon.items():
        for family, key, combine in ((started, "started", min), (took, "elapsed", max), (failures, "failures", sum)):
            values = [entry[key] for entry in entries if _is_number(entry.get(key))]
            if values:
                family.add(combine(values), daemon)
        totals: dict[str, int] = {}
        for entry in entries:
            for result, count in _items(entry.get("totals")):
                totals[result] = totals.get(result, 0) + count
        for result, count in sorted(totals.items()):
            done.add(count, daemon, result)
    yield from (started, took, failures, done)


def _recon(storage: StorageMetricSources, kind: str) -> dict[str, Any]:
    try:
        return recon.read(recon.recon_file(storage.recon_cache, kind))
    except OSError:
        return {}


def _one(definition: MetricDefinition, value: object, *labels: str) -> MetricFamily:
    family = MetricFamily(definition)
    if _is_number(value):
        family.add(value, *labels)
    return family


def _items(totals: object) -> Iterator[tuple[str, int]]:
    if isinstance(totals, dict):
        yield from ((name, count) for name, count in totals.items() if type(count) is int)


def _is_number(value: object) -> TypeGuard[float]:
    """Returns whether a value is a finite number. Python's JSON parser also accepts NaN and Infinity."""
    return isinstance(value, int | float) and not isinstance(value, bool) and math.isfinite(value)
