"""What the condition of a removal reads about its candidate. entries.py has the checks for a version."""

from collections.abc import Mapping
from typing import NamedTuple

from objstore.core.entries import null_position
from objstore.core.info import ObjectInfo
from objstore.core.lifecycle.plan import DueRemoval, ListedVersion
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import is_deleted
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_update import listing_values
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import EVIDENCE, INFO, Environ, EvidenceService, InfoService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.lifecycle.bucket import LifecycleBucket, RulesNotApplied
from objstore.storage.db.merge import split_bytes

CHANGED_SINCE, OTHER_TAGS, PROTECTED, UNREPLICATED = "changed", "other_tags", "protected", "unreplicated"
"""The counters of the candidates that were kept."""

Headers = Mapping[str, str]


class CandidateKept(Exception):
    """The candidate must not be removed. `counter` names the reason."""

    def __init__(self, counter: str = CHANGED_SINCE) -> None:
        super().__init__(counter)
        self.counter = counter


class StoredBucket(NamedTuple):
    """Reads a bucket below all filters. `listings` is the bare proxy."""

    bucket: LifecycleBucket
    environ: Environ
    listings: InternalClient

    def read(self, container: str, name: str) -> Headers:
        """Returns the headers that a majority of an object's replicas has, or {} if the object does not exist."""
        found = self._state(container, name)
        return found.headers if is_success(found.status) else {}

    def has_tombstone(self, container: str, name: str) -> bool:
        found = self._state(container, name)
        return found.status == HTTPStatus.NOT_FOUND and timestamp_in(found.headers, CHANGED).is_set()

    def held_ids(self, key: str) -> set[Timestamp]:
        """Returns the ids under which any drive has an entry of a key."""
        infos: InfoService = self.environ[INFO]
        evidence: EvidenceService = self.environ[EVIDENCE]
        names = self.bucket.account, self.bucket.name
        info = infos.container(self.environ, *names)
        found = evidence.entries(self.environ, (*names, key), info.policy_indexes) if info.exists else None
        if found is None:
            raise RulesNotApplied("too few servers have listed the key's entries")
        return {at for at, is_live in found.items() if is_live}

    def _state(self, container: str, name: str) -> ObjectInfo:
        infos: InfoService = self.environ[INFO]
        found = infos.stored_object(self.environ, self.bucket.account, container, name)
        if not is_success(found.status) and found.status != HTTPStatus.NOT_FOUND:
            raise RulesNotApplied(f"too few object servers responded (status {found.status})")
        return found


def stored_size(headers: Headers) -> int:
    """Returns the size that an intact row has for an object with these headers."""
    size, content_type, _ = listing_values(int(headers.get("content-length", "0")), headers)
    total = split_bytes(content_type)[1] or ""
    return int(total) if total.isascii() and total.isdigit() else size


def check_kind(version: ListedVersion, headers: Headers) -> None:
    """Raises CandidateKept unless a version exists, and is a delete marker exactly if its row says so."""
    if not headers or is_deleted(headers.get("content-type", "")) != version.is_marker:
        raise CandidateKept


def read_plain(stored: StoredBucket, due: DueRemoval) -> Headers:
    """Returns the headers of an object if it is as it was listed. Raises CandidateKept or RulesNotApplied."""
    headers = stored.read(stored.bucket.name, due.key)
    # A row that Swift or an earlier release has stored has only the time of the last POST.
    times = null_position(timestamp_in(headers, WRITTEN)).ticks, timestamp_in(headers, CHANGED).ticks
    if not headers or due.current is None or due.current.changed not in times:
        raise CandidateKept
    return headers
