"""What the condition of a removal reads about its candidate. links.py and entries.py implement it for their formats."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple, Protocol

from objstore.container.passes.lifecycle.bucket import LifecycleBucket, RulesNotApplied
from objstore.core.lifecycle.rules import LifecycleRule
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import INFO, Environ, InfoService
from objstore.http.wsgi.internal_client import InternalClient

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
        infos: InfoService = self.environ[INFO]
        found = infos.stored_object(self.environ, self.bucket.account, container, name)
        if not is_success(found.status) and found.status != HTTPStatus.NOT_FOUND:
            raise RulesNotApplied(f"too few object servers responded (status {found.status})")
        return found.headers if is_success(found.status) else {}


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
