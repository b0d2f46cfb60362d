"""Adds the listed keys of a partial import to a bucket that has served clients since. See decision 80.

The pass has a new journal, so it owns nothing that was there before, and can neither replace nor remove it. This module
keeps it from adding anything where a client has been, and from touching the bucket's settings.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from objstore.admin.check.unmoved import PLACEHOLDER_ETAG
from objstore.client.copying.version import ListedObject
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.migrate.importing.drives.listed_items import ListedItems
from objstore.migrate.importing.drives.pair import DriveBucketPair, DriveStores, listed_versions
from objstore.migrate.importing.drives.quorum import UNKNOWN
from objstore.migrate.importing.drives.volume import VolumeKey
from objstore.migrate.importing.model import ImportRecord
from objstore.migrate.importing.plan import KeyPlan, plan_key
from objstore.migrate.importing.report import ImportProblem
from objstore.migrate.importing.s3.bucket import S3BucketFacts, versioning_of
from objstore.migrate.importing.s3.transfer import abort_leftover_uploads
from objstore.migrate.importing.stored_keys import StoredKeys

_BY_HAND = "if you still want it, let MinIO serve its kept files, and copy it with a client"
_CHANGED = f"a client has written or deleted it since the import; {_BY_HAND}"
_FORGOTTEN = f"the import is older than reclaim_age, so a client may have deleted it without a trace; {_BY_HAND}"
NOT_NEWEST = f"newer versions of the key are here, and versions can only be appended; {_BY_HAND}"
_SUSPENDED = "the bucket's versioning is not enabled; enable it, and continue the import again"
_NAME_TAKEN = f"a client has created a bucket of this name since the import; {_BY_HAND}"


@dataclass(frozen=True, slots=True)
class Continuation:
    """remembers_deletions: The import has ended less than reclaim_age ago."""

    listed: ListedItems
    stored: StoredKeys
    report: Callable[[ImportProblem], None]
    remembers_deletions: bool

    def obstacle_to_bucket(self, account: str, bucket: str, *, exists: bool) -> str:
        """Returns why a bucket that was left out as a whole cannot be added, or ''. Raises ClientError."""
        if self.stored.has_deleted_bucket(account, bucket):
            return _CHANGED
        return _NAME_TAKEN if exists else "" if self.remembers_deletions else _FORGOTTEN


class ContinuedPair(DriveBucketPair):
    """Shows a pass only the listed keys that can be completed, without the versions that cannot be appended."""

    def __init__(self, stores: DriveStores, names: tuple[str, str], continuation: Continuation) -> None:
        super().__init__(stores, names)
        self._continuation = continuation
        self._versions: dict[str, list[ListedObject]] = {}

    def prepare(self) -> list[str]:
        continuation, account = self._continuation, self._destination.account
        is_gone = account.head(f"/{self.name}") is None or continuation.stored.has_deleted_bucket(
            account.name, self.name
        )
        state = "" if is_gone else versioning_of(self._destination, self.name)
        is_source_versioned = bool(versioning_of(self._source, self.source_name))
        self._facts = S3BucketFacts(is_source_versioned, bool(state), counts_tags=True, may_have_locks=True)
        obstacle = _CHANGED if is_gone else _SUSPENDED if (state or is_source_versioned) and state != "Enabled" else ""
        if not is_gone:
            abort_leftover_uploads(self._destination, self._journal, self.name)
        for key in self._source.volume.keys(self.source_name):
            if key.versions and continuation.listed.has_key(self.name, key.name):
                self._examine(key, obstacle, is_gone=is_gone)
        return []

    def restrict(self, *, has_foreign: bool) -> list[str]:
        return []

    def finish(self, *, is_final: bool, has_foreign: bool) -> list[str]:
        return []

    def source_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        for name in self._versions if key is None else [key]:
            yield from self._versions.get(name, ())

    def destination_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        for name in self._versions if key is None else [key]:
            yield from super().destination_versions(name)

    def is_in_source(self, record: ImportRecord) -> bool:
        return True

    def _examine(self, key: VolumeKey, obstacle: str, *, is_gone: bool) -> None:
        """Reports the versions of a key that stay out, and notes the others for the pass."""
        source, copies = list(listed_versions(key)), [] if is_gone else list(self.destination_versions(key.name))
        if any(each.etag == PLACEHOLDER_ETAG for each in copies):
            return  # The retry that precedes a continuation has already judged it.
        plan = plan_key(source, copies, self._journal.records(self.name, key.name))
        tried = [each.version.id for each in plan.versions if each.copy is None or each.record is not None]
        if not tried:
            return
        obstacle = obstacle or self._obstacle(key.name, plan)
        last_copy = max((at for at, each in enumerate(plan.versions) if each.copy is not None), default=0)
        refusals, left_out = {each.described.id: each.described.refusal for each in key.versions}, set()
        for at, (version, copy, _) in enumerate(plan.versions):
            if copy is None and not self._continuation.listed.has_version(self.name, key.name, version.id):
                left_out.add(version.id)
            elif version.is_latest and version.id != UNKNOWN and not obstacle:
                continue  # If the pass cannot copy it, it must know that the older versions are not current.
            elif copy is None and (reason := refusals[version.id] or obstacle or NOT_NEWEST * (at < last_copy)):
                self._continuation.report(ImportProblem(self.name, key.name, version.id, reason))
                left_out.add(version.id)
        self._continuation.listed.take_versions(self.name, key.name, tried)
        if not obstacle:
            self._versions[key.name] = [each for each in source if each.id not in left_out]

    def _obstacle(self, key: str, plan: KeyPlan) -> str:
        # A client's delete marker, or its upload of the same body, differs from a copy only by its time.
        adopted = ((copy, version) for version, copy, record in plan.versions if copy is not None and record is None)
        if plan.has_foreign or any(abs(copy.ticks - version.ticks) > TICKS_PER_SECOND for copy, version in adopted):
            return _CHANGED
        if self._continuation.stored.deleted_keys(self._destination.account.name, self.name, [key]):
            return _CHANGED
        return "" if self._continuation.remembers_deletions else _FORGOTTEN
