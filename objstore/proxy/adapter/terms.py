"""The terms of a write besides its content and its order, as a value."""

from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import NamedTuple

from objstore.core.http.headers import environ_key
from objstore.core.object_lock import VersionLock
from objstore.core.timestamp import Timestamp
from objstore.core.wire.object_read import CHANGED, OPEN_EXPIRED, WRITTEN
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import EntryTerms, Environ
from objstore.http.wsgi.hooks import BeforeCommit, PassedCondition
from objstore.http.wsgi.response import Response
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.authz.object_lock import BYPASSES, LIFTED_HOLD, MERGED_LOCK, ROLLS_BACK
from objstore.proxy.authz.removal import KEEPS_CONTENT
from objstore.proxy.authz.snapshot_checks import REPLACES_METADATA

Check = Callable[[], None]
"""Raises OperationRefused if a write must not take effect."""


class WriteTerms(NamedTuple):
    """condition: Must hold when the write takes effect. It may run several times, after the write's other conditions.
    headers: Further headers, which override those of the content.
    stamp: The write's timestamp.
    entry: What the write does to the other entries of its key.
    opens_expired: The write also applies to an object that has expired.
    keeps_content: The write stores the same content again, so the removal check lets it pass.
    replaces_metadata: The write is a client's POST, which must not change a version in a snapshot.
    rolls_back: This request has stored what the write deletes, so its lock does not keep it.
    bypasses_governance: A retention in governance mode does not keep what the write removes.
    lifted_hold: The legal hold that the sender of a replicated deletion has ended (replicas/holds.py).
    merged_lock: The lock that a POST sets after it has merged those of two clusters.
    passed_for: The headers of a state of the object in which the condition holds. If that state is still current, the
    proxy skips the condition, and reads the object in the round of its promises.
    """

    condition: Check | None = None
    headers: Mapping[str, str] = frozendict()
    stamp: Timestamp | None = None
    entry: EntryTerms | None = None
    opens_expired: bool = False
    keeps_content: bool = False
    rolls_back: bool = False
    bypasses_governance: bool = False
    lifted_hold: str | None = None
    merged_lock: VersionLock | None = None
    passed_for: Mapping[str, str] | None = None
    replaces_metadata: bool = False

    def apply(self, write: Environ) -> Environ:
        """Adds the terms to a request, and returns it."""
        if self.condition is not None:
            others = write.get(keys.CONDITION)
            write[keys.CONDITION] = chained(others, self.condition)
            if self.passed_for is not None and others is None:
                timestamps = {name: self.passed_for.get(name, "") for name in (WRITTEN, CHANGED)}
                write[keys.CONDITION] = PassedCondition(write[keys.CONDITION], timestamps)
        for name, value in self.headers.items():
            write[environ_key(name)] = value
        if self.stamp is not None:
            write["HTTP_X_TIMESTAMP"] = self.stamp.internal
        if self.opens_expired:
            write[_OPEN_EXPIRED_KEY] = "true"
        for key, term in zip(_KEYS, _terms(self), strict=True):
            if term is not None and term is not False:
                write[key] = term
        return write


NO_TERMS = WriteTerms()
_OPEN_EXPIRED_KEY = environ_key(OPEN_EXPIRED)
_KEYS = keys.ENTRY_TERMS, KEEPS_CONTENT, ROLLS_BACK, BYPASSES, LIFTED_HOLD, MERGED_LOCK, REPLACES_METADATA
_terms = attrgetter(
    "entry", "keeps_content", "rolls_back", "bypasses_governance", "lifted_hold", "merged_lock", "replaces_metadata"
)


def as_read() -> None:
    """Is the condition of a write whose timestamp directly follows the change that its caller has read.

    The proxy refuses any conditional write whose timestamp is not the latest, so there is nothing more to check.
    """


def chained(others: BeforeCommit | None, check: Check) -> BeforeCommit:
    """Returns the proxy's form of a check, which runs once the `others` have passed."""

    def refusal() -> Response | None:
        if others is not None and (response := others()) is not None:
            return response
        try:
            check()
        except OperationRefused as refused:
            return refused.response
        return None

    return refusal
