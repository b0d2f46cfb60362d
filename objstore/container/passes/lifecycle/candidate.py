"""What the condition of a removal reads about its candidate. links.py and entries.py implement it for their formats."""

from collections.abc import Mapping
from typing import NamedTuple, Protocol

from objstore.container.passes.lifecycle.bucket import LifecycleBucket, RulesNotApplied
from objstore.core.info import ObjectInfo
from objstore.core.lifecycle.plan import ListedVersion
from objstore.core.lifecycle.rules import LifecycleRule
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import is_deleted
from objstore.db.merge import split_bytes
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import EVIDENCE, INFO, Environ, EvidenceService, InfoService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.wire.consistency.times import timestamp_in
from objstore.wire.container_update import listing_values
from objstore.wire.object_read import CHANGED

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


class StoredCandidate(Protocol):
    """The candidate of one DueRemoval. The methods raise CandidateKept, RulesNotApplied or ListingFailed."""

    def read(self) -> tuple[Headers, Headers]:
        """Returns the headers under the key itself and the candidate's, if both are as they were listed.

        The first are empty if the key has no object there, or if that does not affect the decision.
        """

    def check_noncurrent(self, entry: Headers, rule: LifecycleRule) -> None:
        """Requires that the newer versions that make the candidate due still exist. `entry` is from read()."""

    def check_lone(self) -> None:
        """Requires that the candidate is the key's only version."""

    def location(self, version_id: str) -> tuple[str, str]:
        """Returns the container and the name under which a version of the key is stored."""
