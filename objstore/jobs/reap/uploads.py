"""The account-upload-reaper, which removes leftovers of S3 multipart uploads.

Most parts are deleted together with their object (proxy/object_layer/parts.py). This pass finds the rest:

- uploads that were started and abandoned,
- parts of objects that expired or were replaced while a server was down,
- parts that arrived after their upload was aborted, and
- the hidden containers of deleted buckets.

A job covers the hidden container of one bucket, found by its name in an account's database.

The pass only decides what is old enough. The object service keeps the parts of an upload for as long
as any object or version needs them, or may need them (proxy/object_layer/unused_parts.py). Parts whose owner has
vanished without a record wait for a week (backend/daemon/orphans.py). See doc/formats/objects.md.
"""

import hashlib
import logging
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from objstore.backend.daemon import recon
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.orphans import OrphanTimes
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope, RestRule, all_but
from objstore.core.existence import ContainerProof, Existence
from objstore.core.names import SHARDS_PREFIX
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.core.uploads import (
    UploadState,
    after_parts,
    bucket_of,
    hidden_container,
    start_time_of,
)
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.reap.local_accounts import UnreadableAccountJob, jobs_of_accounts
from objstore.jobs.reap.upload_settings import AccountUploadReaperSettings
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.object_layer.service import uploads_for_daemon
from objstore.proxy.object_layer.unused_parts import Unused
from objstore.proxy.object_layer.upload_marks import COMMIT_S_MAX
from objstore.proxy.object_layer.uploads import StoredUpload, UploadContainer
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.confirmed_time import confirmed_s
from objstore.runtime.disk.devices import Devices
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.db.account.reaper_queries import containers_of, live_account
from objstore.storage.db.location import Location

ROTATION_S = 6 * 3600
"""How long one of an account's primaries is responsible for a bucket. The duty rotates in case that primary is down."""
MIN_AGE_S = 86400.0
"""Younger uploads may still be in progress."""
JOB_S = 60.0
ORPHANS_KEY = "orphaned_uploads"
"""The key in account.recon for the times at which this node first found uploads without an owner."""
_FILTERS = ("slo", "versioned_writes", "symlink")
"""These filters determine which objects need parts."""
_DAY_S = 86400.0
_SKEW_S = 900.0
"""The allowed skew between the clocks that have given a bucket and one of its uploads their timestamps."""
_log = logging.getLogger("objstore.account-upload-reaper")


@dataclass(frozen=True, slots=True)
class ReapUploads(PassJob):
    """A job that cleans the hidden container of one bucket."""

    account: str
    bucket: str


class _Turn(NamedTuple):
    """One run of a job: the name after which it begins, the monotonic time at which it stops, and its bucket."""

    marker: str
    until_s: float
    bucket: ContainerProof

    @property
    def is_deleted(self) -> bool:
        return self.bucket.existence is Existence.DELETED


@dataclass(slots=True)
class AccountUploadReaper(Pass[ReapUploads | UnreadableAccountJob]):
    """The Pass of the account-upload-reaper.

    addresses, port: They identify this node's drives in the account ring.
    abandoned_s: The time without a new part after which an incomplete upload is removed; 0 means never.
    orphans: The uploads that wait for their second examination.
    """

    devices: Devices
    ring: Callable[[], Ring]
    addresses: frozenset[str]
    port: int
    client: InternalClient
    clock: Clock
    abandoned_s: float = 0.0
    name: str = "account-upload-reaper"
    rest_rule = RestRule(all_but("needed", "orphaned"), is_periodic=True)
    orphans: OrphanTimes = field(default_factory=OrphanTimes)
    _markers: dict[str, str] = field(default_factory=dict, init=False)

    # Finding jobs

    def jobs(self, scope: PassScope) -> Iterator[ReapUploads | UnreadableAccountJob]:
        ring = self.ring()
        return jobs_of_accounts(self.devices, ring, self.addresses, self.port, scope, self._jobs_in)

    def _jobs_in(self, location: Location, device: str, index: int, primary_count: int) -> Iterator[ReapUploads]:
        beyond = hidden_container("\U0010ffff")
        account = None
        for container, _ in containers_of(location):
            if container > beyond:
                return  # Reserved names sort first.
            bucket = bucket_of(container)
            if bucket is None or not is_responsible(container, index, primary_count, self.clock.now().seconds):
                continue
            account = account or live_account(location)
            # The account-reaper empties a deleted account. The name of a shard begins with that of its root.
            if account is None or account.startswith(SHARDS_PREFIX):
                return
            yield ReapUploads(f"{device}/{account}/{bucket}", device, account, bucket)

    # Running jobs

    def run(self, job: ReapUploads | UnreadableAccountJob) -> Counts:
        if isinstance(job, UnreadableAccountJob):
            _log.error("job=%s problem=%s: the account could not be read", job.key, job.reason)
            return {FAILURES: 1}
        counts: Counter[str] = Counter()
        try:
            self._reap(job, counts)
        except StoreUnavailable as error:
            _log.warning("account=%r bucket=%r: %s; the next pass will retry", job.account, job.bucket, error)
            counts[FAILURES] += 1
        return counts

    def finished(self, report: PassReport) -> Mapping[str, object]:
        """Returns the times of the orphans, for the next process. `objstore status` shows the counts."""
        return {ORPHANS_KEY: self.orphans.current(self._now_s())}

    def _reap(self, job: ReapUploads, counts: Counter[str]) -> None:
        """Cleans the hidden container of one bucket. Raises StoreUnavailable."""
        uploads = uploads_for_daemon(self.client, job.account, job.bucket)
        store, path = uploads.cleanup.store, uploads.request.path
        bucket = store.container_proof(path)
        # The proxy also considers the account, and the shards of a deleted bucket.
        if bucket.existence is not (Existence.PRESENT if store.info(path).exists else Existence.DELETED):
            if next(store.rows(uploads.path, "", expected=1), None) is None:
                return
            raise StoreUnavailable(f"no upload is removed, because the bucket may be lost: {bucket.existence.value}")
        # If the job runs out of time, the next pass continues after the last name that was tried.
        turn = _Turn(self._markers.pop(job.key, ""), self.clock.monotonic() + JOB_S, bucket)
        known = self._reap_uploads(job, turn, uploads, counts)
        if job.key not in self._markers:
            self._reap_parts(job, turn, uploads, known, counts)
        if turn.is_deleted:  # The response is 409 while the container is not empty.
            store.to_container("DELETE", uploads.path)

    def _reap_uploads(self, job: ReapUploads, turn: _Turn, uploads: UploadContainer, counts: Counter[str]) -> set[str]:
        """Tries to delete the uploads that are due, and returns the ids of all uploads that have a record."""
        is_gone, known = turn.is_deleted, set()
        for state in (UploadState.DONE, UploadState.OPEN):
            for key, upload, row in uploads.listed(state):
                known.add(upload)
                if job.key in self._markers or row["name"] <= turn.marker:
                    continue
                if not (is_gone or self._is_due(state, upload)):
                    continue
                with _skipped_on_failure(job, upload, counts):
                    is_in_use = self._has_recent_part if state is UploadState.OPEN else self._may_be_committed
                    if is_gone or not is_in_use(uploads.upload(key, upload)):
                        self._end(turn, uploads.upload(key, upload), state, counts)
                if self.clock.monotonic() > turn.until_s:
                    self._markers[job.key] = row["name"]
        return known

    def _now_s(self) -> float:
        return confirmed_s(self.clock.now().seconds)

    def _is_due(self, state: UploadState, upload: str) -> bool:
        """Returns whether an upload is old enough to be a leftover."""
        age_s = self._now_s() - start_time_of(upload).seconds
        return age_s > MIN_AGE_S if state is UploadState.DONE else 0 < self.abandoned_s < age_s

    def _reap_parts(
        self, job: ReapUploads, turn: _Turn, uploads: UploadContainer, known: set[str], counts: Counter[str]
    ) -> None:
        """Tries to delete the parts that have no record: those of completed uploads, and late ones.

        The listing may be stale, so the object service makes the final decision.
        """
        for upload in uploads.ids_with_parts(turn.marker):
            if upload in known or not self._is_due(UploadState.DONE, upload):
                continue
            with _skipped_on_failure(job, upload, counts):
                if (found := uploads.upload_of_parts(upload)) is not None:
                    self._end(turn, found, None, counts)
            if self.clock.monotonic() > turn.until_s:
                self._markers[job.key] = after_parts(upload)
                return

    def _has_recent_part(self, upload: StoredUpload) -> bool:
        abandoned_ticks = int((self._now_s() - self.abandoned_s) * TICKS_PER_SECOND)
        return any(part.is_later_than(abandoned_ticks) for part in upload.parts.listed())

    def _may_be_committed(self, upload: StoredUpload) -> bool:
        """Returns whether a request that an abort or another completion has overtaken may still store the object."""
        began = upload.commit_time()
        return began is not None and self._now_s() - began.seconds < COMMIT_S_MAX

    def _end(self, turn: _Turn, upload: StoredUpload, state: UploadState | None, counts: Counter[str]) -> None:
        """`state` is that of the upload's record in the listing, or None if it has none."""
        if state is UploadState.OPEN:
            if upload.abort():
                counts["removed"] += 1
        elif state is None and (upload.owner() is not None or upload.open_record() is not None):
            self.orphans.forget(upload.id)  # An owner is the usual result, and costs no further reads.
            counts["needed"] += 1
        elif not (state is None and self._may_be_committed(upload)):
            counts[self._release(turn, upload)] += 1

    def _release(self, turn: _Turn, upload: StoredUpload) -> str:
        """Deletes the parts of an upload if they are proven unused. Returns the counter for the result."""
        result = "needed"

        def is_due(why: Unused) -> bool:
            nonlocal result
            if not turn.is_deleted and start_time_of(upload.id).seconds + _SKEW_S < turn.bucket.created.seconds:
                raise StoreUnavailable("The parts are older than their bucket, whose first database may be lost.")
            result = "orphaned"  # `objstore check --repair` reads all drives, and so can also remove unlisted ones.
            if why is Unused.INFERRED:
                return self.orphans.has_waited(upload.id, self._now_s())
            return why is Unused.RECORDED

        if upload.release(is_due):
            result = "removed"
        if result != "orphaned":
            self.orphans.forget(upload.id)
        return result


@contextmanager
def _skipped_on_failure(job: ReapUploads, upload: str, counts: Counter[str]) -> Iterator[None]:
    """One upload that cannot be read, perhaps for good, must not hold up the others of its bucket."""
    try:
        yield
    except StoreUnavailable as error:
        why = "the upload was not removed; the next pass will retry"
        _log.warning("account=%r bucket=%r upload=%s problem=%r: %s", job.account, job.bucket, upload, str(error), why)
        counts[FAILURES] += 1


def is_responsible(container: str, index: int, primary_count: int, now_s: float) -> bool:
    """Returns whether the account's primary with this index is currently responsible for a container."""
    digest = hashlib.md5(container.encode("utf-8", "surrogateescape"), usedforsecurity=False).digest()
    return (int.from_bytes(digest, "big") + int(now_s // ROTATION_S)) % primary_count == index


@reads(AccountUploadReaperSettings)
def factory(surroundings: DaemonContext[AccountUploadReaperSettings]) -> AccountUploadReaper:
    """Creates the pass. Raises ConfigError."""
    settings, cluster = surroundings.settings, surroundings.cluster
    ring = ReloadingRing(cluster.swift_dir / "account.ring.gz")
    ip, port = surroundings.address
    pipeline = surroundings.pipeline(settings.internal_client_conf_path, _FILTERS)
    return AccountUploadReaper(
        surroundings.devices,
        lambda: ring.current,
        local_addresses(ip),
        port,
        InternalClient(pipeline, "objstore account-upload-reaper"),
        surroundings.clock,
        settings.abandoned_after_days * _DAY_S,
        orphans=_stored_orphans(settings.recon_directory),
    )


def _stored_orphans(recon_directory: Path) -> OrphanTimes:
    try:
        return OrphanTimes.from_json(recon.read(recon.recon_file(recon_directory, "account")).get(ORPHANS_KEY))
    except OSError:
        return OrphanTimes()
