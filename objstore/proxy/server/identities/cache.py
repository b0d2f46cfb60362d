"""A worker's cache of IAM directories.

An entry is used for LEASE_S from the moment at which its read began, and is then revalidated by its ETag. A change
through any node therefore applies to every request that begins LEASE_S later. The workers of the node that made the
change see it at once, through the shared generations. An entry that cannot be revalidated never grants access.
"""

from dataclasses import dataclass, field
from functools import partial

from objstore.core.errors import Damaged
from objstore.http.wsgi.met_damage import met_damage
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.authz.iam.principal import ExternalUser, IamPrincipal
from objstore.proxy.authz.iam.service import IdentitiesUnavailable
from objstore.proxy.server.identities.store import DirectoryStore, StoredDirectory
from objstore.proxy.server.services import Services
from objstore.runtime.concurrency.single_flight import FlightAborted, SingleFlight

LEASE_S = 0.75
_RETRY_S = 0.25
"""After a failed read, requests fail at once for this long."""
_ENTRIES_MAX = 1000


@dataclass(slots=True)
class CachedDirectory:
    """One version of a directory, with the keys and principals that have been derived from it so far.

    expiries: The time at which each of these keys expires, if it does.
    """

    stored: StoredDirectory
    read_s: float
    stamp: int
    keys: dict[str, AccessKey] = field(default_factory=dict)
    principals: dict[ExternalUser, IamPrincipal | None] = field(default_factory=dict)
    expiries: dict[str, int] = field(default_factory=dict)


class DirectoryCache:
    def __init__(self, services: Services, store: DirectoryStore) -> None:
        self._services = services
        self._store = store
        self._entries: dict[str, CachedDirectory] = {}
        self._failing: dict[str, float] = {}
        self._damaged: set[str] = set()
        self._reads: SingleFlight[CachedDirectory] = SingleFlight()

    def current(self, owner: str, age_s_max: float = LEASE_S) -> CachedDirectory:
        """Returns the directory as it was at most age_s_max ago. Raises IdentitiesUnavailable."""
        try:
            return self._current(owner, age_s_max)
        except IdentitiesUnavailable:
            if owner in self._damaged:  # Another request may have made the read.
                met_damage.set(Damaged("The account's IAM register"))
            raise

    def _current(self, owner: str, age_s_max: float) -> CachedDirectory:
        now_s, stamp = self._services.clock.monotonic(), self._services.generations.current(_generation(owner))
        entry = self._entries.get(owner)
        # A read that is already in flight may have begun too early. The one after it begins after this call did.
        for _ in range(2):
            if entry is not None and entry.stamp == stamp and entry.read_s > now_s - age_s_max:
                break
            if now_s < self._failing.get(owner, 0.0):
                raise IdentitiesUnavailable(f"the IAM directory of the account {owner!r} is unavailable")
            try:
                entry = self._reads.run(owner, partial(self._read, owner))
            except FlightAborted:
                raise IdentitiesUnavailable(f"the read of the IAM directory of {owner!r} was interrupted") from None
        assert entry is not None
        return entry

    def last_known(self, owner: str) -> CachedDirectory | None:
        """Returns the directory as it was last read, however long ago."""
        return self._entries.get(owner)

    def invalidate(self, owner: str) -> None:
        """Makes all workers of this node read the directory again."""
        self._services.generations.bump(_generation(owner))

    def _read(self, owner: str) -> CachedDirectory:
        clock, known = self._services.clock, self._entries.get(owner)
        read_s, stamp = clock.monotonic(), self._services.generations.current(_generation(owner))
        was_failing = owner in self._failing
        if was_failing:
            # During an outage, only one request at a time waits for the servers.
            self._failing[owner] = float("inf")
        try:
            stored = self._store.read(owner, StoredDirectory() if known is None else known.stored)
        except BaseException as error:
            if len(self._failing) >= _ENTRIES_MAX:
                self._failing.clear()
                self._damaged.clear()
            (self._damaged.discard if met_damage.get() is None else self._damaged.add)(owner)
            self._failing[owner] = clock.monotonic() + _RETRY_S
            if isinstance(error, IdentitiesUnavailable) and not was_failing:
                self._services.logger.error("%s", error)
            raise
        self._failing.pop(owner, None)
        self._damaged.discard(owner)
        if known is not None and known.stored.etag == stored.etag:
            entry = CachedDirectory(known.stored, read_s, stamp, known.keys, known.principals, known.expiries)
        else:
            entry = CachedDirectory(stored, read_s, stamp)
        self._entries.pop(owner, None)
        if len(self._entries) >= _ENTRIES_MAX:
            del self._entries[next(iter(self._entries))]
        self._entries[owner] = entry
        return entry


def _generation(owner: str) -> str:
    return f"iam {owner}"
