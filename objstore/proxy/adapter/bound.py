"""The store as the rules of the object layer use it: with values, and on behalf of one request.

Every step except execute() has the system's permissions, and belongs to that request in logs, traces and limits.
"""

from collections.abc import Iterator, Mapping, Sequence

from objstore.core.entries import stored_name
from objstore.core.existence import ContainerProof
from objstore.core.format_conversion import CONVERTS
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import CHOSEN_ID
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import DeletionService, Environ, EvidenceService, InfoService
from objstore.http.wsgi.free_space import USES_RESERVE_KEY
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter import quota_usage
from objstore.proxy.adapter.contents import WriteContent
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.order import Order
from objstore.proxy.adapter.request import ObjectRequest, info_of
from objstore.proxy.adapter.store import NameState, ObjectStore, WriteResult, state_of
from objstore.proxy.adapter.subrequests import internal_environ, list_page, path_of, with_seal
from objstore.proxy.adapter.terms import NO_TERMS, Check, WriteTerms
from objstore.proxy.authz.removal import REMOVAL_HEADER, ObjectLockRule, expected_refusal
from objstore.runtime.clock import Clock


class BoundStore:
    """The methods work like those of ObjectStore, and raise StoreUnavailable."""

    __slots__ = ("_store", "environ")

    def __init__(self, store: ObjectStore, environ: Environ) -> None:
        self._store, self.environ = store, environ

    @classmethod
    def of(cls, store: ObjectStore, request: ObjectRequest) -> BoundStore:
        return cls(store, request.environ)

    def execute(self, request: ObjectRequest) -> SubResponse:
        """Executes a client's own request, which the proxy authorizes."""
        return self._store.execute(request)

    def require_majorities(self) -> None:
        """Gives the request itself and all its steps strong consistency."""
        self.environ[keys.MAJORITIES] = True

    # Variants

    def with_majorities(self) -> BoundStore:
        """Returns a store as after require_majorities(), and leaves the request as it is."""
        return BoundStore(self._store, self.environ | {keys.MAJORITIES: True})

    def detached(self) -> BoundStore:
        """Returns a store whose steps inherit neither the keys, the quotas nor the API of the client."""
        return BoundStore(self._store, {key: it for key, it in self.environ.items() if key not in _OF_THE_CLIENT})

    def converting(self) -> BoundStore:
        """Returns the store of the upgrade, whose requests may reach kept keys."""
        return BoundStore(self._store, self.environ | {CONVERTS: True})

    def using_reserve(self) -> BoundStore:
        """Returns a store whose writes may use the space that drives keep for deletions."""
        return BoundStore(self._store, self.environ | {USES_RESERVE_KEY: "yes"})

    def resolving(self) -> BoundStore:
        """Returns a store whose reads first commit or abort the conditional writes that are in doubt."""
        return BoundStore(self._store, self.environ | {keys.RESOLVES_IN_DOUBT: True})

    def sealed(self, seal: int) -> BoundStore:
        """Returns a store that lists from a replica with this seal instead of a quorum, unless it is 0."""
        return BoundStore(self._store, with_seal(self.environ, seal))

    # Time

    @property
    def clock(self) -> Clock:
        return self._store.clock

    def next_id(self, after: Timestamp, lead_s: float = 0.0) -> Timestamp:
        return self._store.next_id(after, lead_s)

    def first_time_after(self, change: Timestamp) -> Timestamp:
        return self._store.first_time_after(change)

    def stamp_of(self, order: Order, method: str) -> Timestamp | None:
        return self._store.stamp_of(order, method)

    def new_upload_id(self) -> str:
        return self._store.new_upload_id()

    def replica_time(self, name: ClientPath) -> float:
        """Returns the Unix time that a majority of an object's replicas has reached. Raises ClocksUnavailable."""
        return self._infos.replica_time(self.environ, *_container(name), stored_name(name.obj or ""))

    # Objects

    def head(self, name: ClientPath, *, is_newest: bool = True, if_expired: bool = False) -> NameState:
        return self._store.head(self.environ, name, is_newest=is_newest, if_expired=if_expired)

    def open(self, name: ClientPath, span: range | None = None, *, if_expired: bool = False) -> NameState:
        return self._store.open(self.environ, name, span, if_expired=if_expired)

    def write(
        self, name: ClientPath, content: WriteContent, order: Order = None, terms: WriteTerms = NO_TERMS
    ) -> WriteResult:
        return self._store.write(self.environ, name, content, order, terms=terms)

    def post(self, name: ClientPath, order: Order, terms: WriteTerms) -> WriteResult:
        """Replaces an object's metadata with the headers of the terms."""
        return self._store.post(self.environ, name, {}, order, terms.apply({}))

    def touch(
        self, name: ClientPath, found: NameState, *, renews_row: bool = False, more: Mapping[str, str] | None = None
    ) -> WriteResult:
        return self._store.touch(self.environ, name, found, renews_row=renews_row, more=more)

    def annotate(
        self, name: ClientPath, stored: Mapping[str, str], more: Mapping[str, str], terms: WriteTerms = NO_TERMS
    ) -> WriteResult:
        return self._store.annotate(self.environ, name, stored, more, terms)

    def delete(self, name: ClientPath, order: Order = None, terms: WriteTerms = NO_TERMS) -> WriteResult:
        return self._store.delete(self.environ, name, order, terms=terms)

    def delete_later(self, container: ClientPath, names: Sequence[str], newest: Timestamp | None = None) -> bool:
        """Queues objects for the expirer, and returns whether that has worked. `newest` may be ahead of the clock."""
        environ = self.environ if newest is None else self.environ | {keys.DELETE_AFTER: newest}
        deletions: DeletionService = self.environ[keys.DELETIONS]
        return deletions.delete_later(environ, *_container(container), names)

    def unchanged(self, name: ClientPath, found: NameState, status: int, *, if_expired: bool = False) -> Check:
        """Returns the condition that a name is still as it was `found`. It fails with this status."""

        def check() -> None:
            if self.head(name, if_expired=if_expired).changed != found.changed:
                raise OperationRefused(page(status))

        return check

    def is_locked(self, name: ClientPath, terms: WriteTerms) -> bool:
        """Returns whether an object's lock would refuse a DELETE with these terms. Raises OperationRefused."""
        removal = terms.apply(internal_environ(self.environ, "DELETE", path_of(name)))
        refused = expected_refusal(removal, [ObjectLockRule()])
        if refused is not None and REMOVAL_HEADER not in refused.headers:
            raise OperationRefused(refused)
        return refused is not None

    # Listings

    @property
    def page_rows(self) -> int:
        return self._store.page_rows

    def rows(
        self,
        container: ClientPath,
        prefix: str,
        *,
        after: str = "",
        expected: int = 0,
        delimiter: str = "",
        reverse: bool = False,
        more: Mapping[str, str] | None = None,
    ) -> Iterator[Row]:
        return self._store.rows(
            self.environ, container, prefix, after=after, expected=expected, delimiter=delimiter, reverse=reverse,
            more=more,
        )  # fmt: skip

    def page(self, container: ClientPath, query: Mapping[str, str]) -> list[Row]:
        """Returns one page of a listing. A missing container has no rows."""
        return list_page(self._store.app, self.environ, container, query)

    # Containers

    def info(self, path: ClientPath) -> ContainerInfo:
        """Returns the current settings of a path's container."""
        return info_of(self.environ, path)

    def counts_bytes(self, path: ClientPath) -> bool:
        return quota_usage.counts_bytes(self.environ, *_container(path))

    def to_container(
        self, method: str, container: ClientPath, headers: Mapping[str, str] = frozendict()
    ) -> SubResponse:
        """Sends a request without a body to a container. The response has none either."""
        path = path_of(container._replace(obj=None))
        response = self._store.forward(internal_environ(self.environ, method, path, **headers))
        response.discard()
        return response

    def set_sysmeta(self, container: ClientPath, items: Mapping[str, str], stamp: Timestamp | None = None) -> bool:
        """Changes a container's system metadata. Returns True once every proxy knows that, and False on failure."""
        headers = {f"x-container-sysmeta-{name}": value for name, value in items.items()}
        headers |= {"x-timestamp": stamp.internal} if stamp else {}
        return self.to_container("POST", container, headers).is_success

    def check_snapshot_support(self, policy_index: int | None) -> None:
        """Raises LockRefused unless a policy has strong consistency."""
        self._infos.check_lock_support(policy_index, for_snapshots=True)

    def seal_rows(self, bucket: ClientPath, seal: int, earlier: int) -> bool:
        return self._infos.seal_rows(self.environ, *_container(bucket), seal, earlier)

    def spread_seals(self, bucket: ClientPath, seal: int) -> bool:
        return self._infos.spread_seals(self.environ, *_container(bucket), seal)

    # Evidence for a daemon's deletion

    def container_proof(self, path: ClientPath) -> ContainerProof:
        return self._evidence.container(*_container(path))

    def stored_entries(self, key: ClientPath, policies: Sequence[int]) -> Mapping[Timestamp, bool]:
        """Returns the ids that a key's drives have in these policies, with False for a tombstone."""
        found = self._evidence.entries(self.environ, (*_container(key), key.obj or ""), policies)
        if found is None:
            raise StoreUnavailable("The versions of the key could not be read.")
        return found

    def head_on_drives(self, name: ClientPath, policies: Sequence[int]) -> NameState:
        """Works like head() for a stored name, but passes no filter and ignores the container."""
        found = self._evidence.stored(self.environ, (*_container(name), name.obj or ""), policies)
        return state_of(SubResponse(f"{found.status} ", list(found.headers.items()), ()))

    @property
    def _evidence(self) -> EvidenceService:
        evidence: EvidenceService = self.environ[keys.EVIDENCE]
        return evidence

    @property
    def _infos(self) -> InfoService:
        infos: InfoService = self.environ[keys.INFO]
        return infos


_OF_THE_CLIENT = (keys.S3_REQUEST, keys.READ_KEY, keys.WRITE_KEY, keys.QUOTAS, keys.SYNCED, CHOSEN_ID)


def _container(path: ClientPath) -> tuple[str, str]:
    return path.account or "", path.container or ""
