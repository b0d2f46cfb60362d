"""The cache of account and container info: existence, ACLs and storage policy.

Every request needs this info, so the worker that fetches an entry keeps it for the recheck interval. The workers of a
node see each other's changes at once. An entry is valid only while its name has the generation that was read before the
fetch (runtime/shared_memory/generations.py), and every PUT, POST and DELETE increments that generation before it starts
and after it ends.

Changes through other nodes are seen within LONG_LEASE_S. With strong consistency, an entry is valid only during its
lease (core/wire/consistency/lease.py), and a change is acknowledged only after the leases of all other nodes have
expired.

A fetch reads from a quorum of the primaries and uses the newest response. Every acknowledged write has reached one of
them, so no request sees an ACL that was revoked before it began.

If too many replicas are incomplete (core/wire/incomplete.py), a second fetch asks only for the settings. Requests that
need no rows thus continue while a database is rebuilt.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.entries import names_entry, stored_name
from objstore.core.errors import Damaged
from objstore.core.events.watchers import WATCHED, marks_in
from objstore.core.info import ADMITTED, AccountInfo, ContainerInfo, ObjectInfo
from objstore.core.names import SHARDS_PREFIX
from objstore.core.policy import Policy
from objstore.core.quota import HeldClaim
from objstore.core.stubs import without_stub
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import VERSION_ID
from objstore.core.wire import account_info, container_info
from objstore.core.wire.account_update import AccountUpdate
from objstore.core.wire.consistency.lease import ABSENT_S, LEASE_S, LONG_LEASE_S, seconds_leased
from objstore.core.wire.container_change import ABANDONED_S
from objstore.core.wire.incomplete import LACKS_ROWS, NEEDS_NO_ROWS
from objstore.core.wire.object_read import CHANGED
from objstore.core.wire.request import DAMAGED, RESERVED_TOO, of_policy
from objstore.core.wire.update_targets import ACCOUNT
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import TRANSACTION_ID, Environ
from objstore.http.wsgi.met_damage import met_damage
from objstore.http.wsgi.request import Request
from objstore.proxy.server import lock_servers as servers
from objstore.proxy.server.consistency.removal_check import read_stored
from objstore.proxy.server.entries.reads import OPENS_EXPIRED, KeyReader
from objstore.proxy.server.entries.survey import EntriesUnavailable
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.moves.forms import Names, object_reader, spanned_policies
from objstore.proxy.server.object_policy import names_policy, object_policy
from objstore.proxy.server.policy_types.interface import ObjectReader, ObjectReadResult
from objstore.proxy.server.quota_claims import claim_quota
from objstore.proxy.server.read.database_quorum import DatabaseQuorumRead
from objstore.proxy.server.services import REPLICATION_FLAG, RingLocation, Services, uses_replication
from objstore.proxy.server.shards.deletion import head_of_deleted_root
from objstore.proxy.server.shards.reads import ShardUnavailable
from objstore.proxy.server.shards.routing import routes_of
from objstore.proxy.server.shards.seals import SealStep, for_listed_databases
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.timestamps import jittered_timestamp_after
from objstore.proxy.server.write.update_targets import plan_without_targets, target_headers
from objstore.runtime import green

ABSENT_LIFE_FACTOR = 0.1
RENEWAL_USES, RENEWAL_S = 200, 0.1
"""An entry that has been used this often is fetched again in the background, this long before it expires. All requests
for a busy container would otherwise wait while its servers merge their pending rows."""
_ENTRIES_AT_MOST = 10_000
_UNDECIDED_S, _POLL_INTERVAL_S = 5.0, 0.05
_CACHED = frozenset({HTTPStatus.NOT_FOUND, HTTPStatus.GONE})


@dataclass(slots=True)
class _Entry:
    info: AccountInfo | ContainerInfo
    slot: int
    stamp: int
    expires_s: float
    use_count: int = 0
    transaction: str | None = None
    """The only request that may use the entry, or None for all."""


class InfoCache:
    """The worker's implementation of InfoService."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._system_prefix = services.cluster.limits.auto_create_account_prefix
        self._entries: dict[str, _Entry] = {}
        self._fetching: dict[str, green.Future] = {}

    @property
    def services(self) -> Services:
        return self._services

    @property
    def is_strong(self) -> bool:
        """Whether accounts and containers are strongly consistent."""
        return self._services.settings.is_strong

    def account(self, environ: Environ, account: str, *, fresh: bool = False) -> AccountInfo:
        """Returns the account's info. `fresh` bypasses the cache."""
        name = f"/{account}"
        found = None if fresh else self._cached(name)
        if found is None:
            life_s = self._services.settings.recheck_account_existence
            found = self._fetched(name, partial(self._fetch_account, environ, account), life_s, fresh)
        assert isinstance(found, AccountInfo)
        if found.is_damaged:
            met_damage.set(Damaged("The account"))
        return found

    def container(self, environ: Environ, account: str, container: str, *, fresh: bool = False) -> ContainerInfo:
        """Returns the container's info, which is 404 if its account is deleted.

        fresh: Bypasses the cache, whose object and byte counts are soon outdated.
        """
        found = None if fresh else self._cached(f"/{account}/{container}", environ)
        if not isinstance(found, ContainerInfo):
            found = self.container_leased(environ, account, container, fresh=fresh)
            if self._is_undecided(found):  # Such info is never cached.
                found = self._await_decision(environ, account, container)
        if not account.startswith(self._system_prefix):
            owner = self._cached(f"/{account}", environ) or self.account(environ, account)
            if owner.status == HTTPStatus.NOT_FOUND and found.exists and self.is_strong:
                # A deleted account outlasts its containers, so this one has vanished without a marker.
                met_damage.set(Damaged("The account"))
                return ContainerInfo(HTTPStatus.SERVICE_UNAVAILABLE, is_damaged=True)
            if owner.status in _CACHED:
                return ContainerInfo(status=HTTPStatus.NOT_FOUND)
            if WATCHED in owner.sysmeta and (marks := marks_in(owner.sysmeta, self._services.clock.now().seconds)):
                # The watchers of an account watch each of its containers.
                return replace(found, sysmeta={**found.sysmeta, WATCHED: f"{found.sysmeta.get(WATCHED, '')} {marks}"})
        return found

    def container_leased(self, environ: Environ, account: str, container: str, *, fresh: bool = False) -> ContainerInfo:
        """Returns the cached info, or else the current info, even if a deletion is undecided. `fresh` bypasses the
        cache."""
        name = f"/{account}/{container}"
        found = None if fresh else self._cached(name)
        if found is None:
            life_s = self._services.settings.recheck_container_existence
            # A request that creates a container checks first that it is absent, and filters then ask again.
            creator = environ.get(TRANSACTION_ID) if fresh and environ.get("REQUEST_METHOD") == "PUT" else None
            fetch = partial(self.container_now, environ, account, container)
            found = self._fetched(name, fetch, life_s, fresh, creator)
        assert isinstance(found, ContainerInfo)
        if found.is_damaged:
            met_damage.set(Damaged("The bucket"))
        return found

    def is_counted(self, environ: Environ, account: str, container: str, obj: str) -> bool:
        info, root = self.container(environ, account, container), f"{account}/{container}"
        if info.shard_generation:
            with suppress(ShardUnavailable):  # The write itself then fails.
                routes = routes_of(self._services, _own_request(environ), root, info.shard_generation)
                info = self.container_leased(environ, *routes.listed_for(obj).split("/"))
        return not (info.is_damaged or info.lacks_rows)

    def claim_quota(self, environ: Environ, account: str, container: str, size_bytes: int) -> HeldClaim:
        return claim_quota(self._services, environ, account, container, size_bytes)

    def container_with_rows(self, environ: Environ, account: str, container: str) -> ContainerInfo:
        """Returns the current info, counting every object that a majority has."""
        return container_info.decode(*self.container_head(environ, account, container))

    def container_head(self, environ: Environ, account: str, container: str) -> tuple[int, Mapping[str, str]]:
        """Returns the status and the headers that container_with_rows() decodes."""
        return self._container_head(environ, account, container, with_rows=True)

    def has_moved_on(self, environ: Environ, account: str, container: str, info: ContainerInfo) -> bool:
        """Returns whether an object that was not found by `info` may have been moved to another policy since."""
        if not self.is_strong:
            return False
        now = self.container_leased(environ, account, container)
        return now.move != info.move if now.exists else now.status != HTTPStatus.NOT_FOUND and info.exists

    def container_now(self, environ: Environ, account: str, container: str) -> ContainerInfo:
        """Returns the current info, even if a deletion is undecided."""
        return container_info.decode(*self._container_head(environ, account, container))

    def container_row(self, environ: Environ, account: str, container: str) -> tuple[int, AccountUpdate | None]:
        """Returns the container's status and its row for the account. The row is None if it never existed or is
        unknown."""
        status, headers = self.container_head(environ, account, container)
        if container_info.known_policy(headers) is None:
            return status, None
        row = container_info.row(headers)
        if self._is_undecided(container_info.decode(status, headers)):
            # Objects that are being rolled back would keep the container in the account's listing.
            row = row._replace(object_count=0, bytes_used=0)
        return status, row

    def object(self, environ: Environ, account: str, container: str, obj: str) -> ObjectInfo:
        if (info := self.container(environ, account, container)).has_versions and not names_entry(obj):
            return self._current_entry(environ, (account, container, obj), info, self._services.clock.now())
        return self._fetch_object(environ, account, container, obj)

    def stored_object(self, environ: Environ, account: str, container: str, obj: str) -> ObjectInfo:
        if (info := self.container(environ, account, container)).has_versions and not names_entry(obj):
            if not names_policy(environ):
                return self._current_entry(environ, (account, container, obj), info, None)
        return self._read_object(environ, (account, container, obj), partial(read_stored, environ=environ))

    def _current_entry(self, environ: Environ, names: Names, info: ContainerInfo, now: Timestamp | None) -> ObjectInfo:
        """Returns the current object of a key with its id. A 404 has the timestamp of any latest entry."""
        policies = spanned_policies(environ, info) or (info.policy_index,)
        try:
            latest = KeyReader(self._services, environ, names, policies).stored()
        except EntriesUnavailable:
            return ObjectInfo(HTTPStatus.SERVICE_UNAVAILABLE)
        if self.has_moved_on(environ, *names[:2], info):  # A later entry may have left the policy.
            later = self.container(environ, *names[:2])
            if not later.exists:
                return ObjectInfo(HTTPStatus.SERVICE_UNAVAILABLE)
            return self._current_entry(environ, names, later, now)
        headers = latest.found.headers
        if info.has_outlived(headers.get(ADMITTED)):
            return ObjectInfo(HTTPStatus.NOT_FOUND)
        if latest.exists(now):
            return ObjectInfo(HTTPStatus.OK, {**without_stub(headers), VERSION_ID.lower(): latest.id})
        return ObjectInfo(HTTPStatus.NOT_FOUND, {CHANGED: headers[CHANGED]} if CHANGED in headers else {})

    def replica_time(self, environ: Environ, account: str, container: str, obj: str) -> float:
        index = self.container(environ, account, container).policy_index
        place = self._services.object_place(index, account, container, stored_name(obj))
        return servers.replica_time(self._services, place, uses_replication(environ))

    def check_lock_support(self, policy_index: int | None, *, for_snapshots: bool = False) -> None:
        servers.check_support(self._services, policy_index, for_snapshots=for_snapshots)

    def seal_rows(self, environ: Environ, account: str, container: str, seal: int, earlier: int) -> bool:
        return self._with_seals(environ, account, container, lambda seals, path: seals.create(path, seal, earlier))

    def spread_seals(self, environ: Environ, account: str, container: str, seal: int) -> bool:
        return self._with_seals(environ, account, container, lambda seals, path: seals.spread(path, seal))

    def _with_seals(self, environ: Environ, account: str, container: str, step: SealStep) -> bool:
        info = self.container_leased(environ, account, container)
        if not info.exists or (info.is_sharded and not info.shard_generation):
            return False  # The shards that Swift has made must first be adopted by the container-sharder.
        root = f"{account}/{container}"
        return for_listed_databases(self._services, Request(environ), root, info.shard_generation, step)

    def is_strong_for(self, policy_index: int) -> bool:
        return policy_index in self._services.strong_policies

    def storage_classes(self) -> Mapping[str, Policy]:
        return self._services.cluster.policies.by_class

    @contextmanager
    def changing(self, account: str, container: str | None = None) -> Iterator[None]:
        """Wraps a write to an account or container, and invalidates its cached info in all workers of this node."""
        name = f"/{account}" if container is None else f"/{account}/{container}"
        # Increment twice: info fetched before the write is outdated, and info fetched during it may be.
        self._services.generations.bump(name)
        try:
            yield
        finally:
            self._services.generations.bump(name)

    @staticmethod
    def await_leases(write: ReplicatedWrite) -> None:
        """Waits after a change until the leases of all other nodes have expired."""
        left_s = max((seconds_leased(reply.headers) for reply in write.replies), default=0.0)
        if left_s:
            green.sleep(left_s)

    def _fetched(
        self,
        name: str,
        fetch: Callable[[], AccountInfo | ContainerInfo],
        life_s: float,
        fresh: bool,
        creator: str | None = None,
    ) -> AccountInfo | ContainerInfo:
        """Fetches and caches an entry.

        All concurrent requests miss when an entry expires, so a caller waits for a running fetch and checks the cache
        again. On a slow machine, the lease can end before the fetch does. The waiters then share the next fetch, which
        has begun after their calls and therefore needs no lease.

        creator: The transaction ID of a request that may reuse the absence of the container.
        """
        found: AccountInfo | ContainerInfo | None = None
        if not fresh and (fetched := self._fetching.get(name)) is not None:
            fetched.wait()
            found = self._cached(name)
            if found is None and (fetched := self._fetching.get(name)) is not None:
                found = fetched.wait()
            if found is not None:
                return found
        stamp, fetched_s = self._services.generations.current(name), self._services.clock.monotonic()
        self._fetching[name] = done = green.Future()
        try:
            found = fetch()
            self._keep(name, found, stamp, fetched_s, life_s, creator)
        finally:
            if self._fetching.get(name) is done:
                del self._fetching[name]
            done.set(found)
        return found

    def _cached(self, name: str, environ: Environ | None = None) -> AccountInfo | ContainerInfo | None:
        """Returns a valid entry's info. With the environ of a request, it also starts a renewal that is due."""
        entry = self._entries.get(name)
        if entry is None or entry.stamp != self._services.generations.tokens[entry.slot]:
            return None
        left_s = entry.expires_s - self._services.clock.monotonic()
        if left_s < 0 or (entry.transaction and entry.transaction != (environ or {}).get(TRANSACTION_ID)):
            return None
        entry.use_count += 1
        if left_s < RENEWAL_S and entry.use_count > RENEWAL_USES and environ is not None:
            entry.use_count = 0
            green.spawn(self._renew, name, dict(environ))
        return entry.info

    def _renew(self, name: str, environ: Environ) -> None:
        if name in self._fetching:
            return
        account, _, container = name[1:].partition("/")
        if container:
            self.container_leased(environ, account, container, fresh=True)
        else:
            self.account(environ, account, fresh=True)

    def _keep(
        self,
        name: str,
        info: AccountInfo | ContainerInfo,
        stamp: int,
        fetched_s: float,
        life_s: float,
        creator: str | None,
    ) -> None:
        if isinstance(info, ContainerInfo) and (info.is_closed or self._is_undecided(info)):
            return
        transaction = None
        if not info.exists:
            # Absence is not shared under strong consistency. While a container PUT waits for leases, another client can
            # find the container and store an object, which all later requests must see.
            if info.status not in _CACHED or (self.is_strong and not creator):
                return
            life_s *= ABSENT_LIFE_FACTOR
            if self.is_strong:
                # The absence was read during the creator's own request, so it needs no lease. Its life begins now,
                # because a slow fetch would otherwise be repeated for every filter, just when the servers are busy.
                transaction, life_s, fetched_s = creator, min(life_s, ABSENT_S), self._services.clock.monotonic()
        most_s = LEASE_S if self.is_strong else LONG_LEASE_S
        if len(self._entries) >= _ENTRIES_AT_MOST:
            self._entries.pop(next(iter(self._entries)))
        self._entries.pop(name, None)
        self._entries[name] = _Entry(
            info,
            self._services.generations.slot_of(name),
            stamp,
            fetched_s + min(life_s, most_s),
            transaction=transaction,
        )

    def _fetch_account(self, environ: Environ, account: str) -> AccountInfo:
        place = self._services.account_place(account)
        status, headers = self._head(environ, place, "?format=json", more=[account_info.FOR_CLIENTS])
        if status == HTTPStatus.NOT_FOUND and account_info.is_deleted(headers):
            status = HTTPStatus.GONE
        return account_info.decode(status, headers)

    def _is_undecided(self, info: ContainerInfo) -> bool:
        """Returns whether the container was deleted and exists only because of objects that arrived afterwards."""
        return info.was_deleted and info.exists and self.is_strong

    def _await_decision(self, environ: Environ, account: str, container: str) -> ContainerInfo:
        """Waits until a deleted container with late objects is either gone or restored.

        Late objects are usually rolled back (see ContainerDeletions). If that has not happened for longer
        than any write takes, the container is restored permanently. Other requests do not wait for this as they do for
        a fetch, because one of them may be the request that has to roll back.
        """
        services, place = self._services, self._services.container_place(account, container)
        give_up_s = green.monotonic() + _UNDECIDED_S
        while True:
            green.sleep(_POLL_INTERVAL_S)
            status, headers = self._container_head(environ, account, container)
            info = container_info.decode(status, headers)
            if not self._is_undecided(info):
                return info
            if green.monotonic() > give_up_s:
                break
        deleted_at, now = container_info.deleted_at(headers), services.clock.now()
        if abs(now.seconds - deleted_at.seconds) < ABANDONED_S:
            return ContainerInfo(HTTPStatus.SERVICE_UNAVAILABLE)
        stamp = jittered_timestamp_after(deleted_at, now)
        common = [("Host", "localhost"), ("X-Timestamp", stamp.internal), *trace_headers(environ)]
        owner, replicated = services.account_place(account), uses_replication(environ)
        # The account may have taken the container for gone.
        common += target_headers(ACCOUNT, owner.partition, owner.members, use_replication=replicated)
        request = BackendRequest("POST", place.path, [*common, ("Content-Length", "0")])
        services.write(place, plan_without_targets(request), use_replication=replicated)
        return self.container_now(environ, account, container)

    def _fetch_object(self, environ: Environ, account: str, container: str, obj: str) -> ObjectInfo:
        def head(reader: ObjectReader, path: str, policy_index: int) -> ObjectReadResult:
            more = [OPENS_EXPIRED] if names_entry(obj) else []
            return reader.head(BackendRequest("HEAD", path, [*self._headers(environ, more), of_policy(policy_index)]))

        return self._read_object(environ, (account, container, obj), head)

    def _read_object(
        self, environ: Environ, names: Names, read: Callable[[ObjectReader, str, int], ObjectReadResult]
    ) -> ObjectInfo:
        """Calls read() with the object's reader, its path in backend requests and its policy index."""
        info = self.container(environ, *names[:2])
        index = object_policy(environ, info)
        if index is None:
            return ObjectInfo(HTTPStatus.NOT_FOUND)
        stored = *names[:2], stored_name(names[2])
        place = self._services.object_place(index, *stored)
        found = read(object_reader(self._services, environ, info, stored, place), place.path, index)
        if found.status == HTTPStatus.NOT_FOUND and self.has_moved_on(environ, *names[:2], info):
            if not self.container(environ, *names[:2]).exists:
                return ObjectInfo(HTTPStatus.SERVICE_UNAVAILABLE)
            return self._read_object(environ, names, read)
        if info.has_outlived(found.headers.get(ADMITTED)):
            return ObjectInfo(HTTPStatus.NOT_FOUND)
        return ObjectInfo(found.status, without_stub(found.headers))

    def _headers(self, environ: Environ, more: Sequence[tuple[str, str]] = ()) -> list[tuple[str, str]]:
        return [
            ("Host", environ.get("HTTP_HOST", "localhost")),
            RESERVED_TOO,
            *more,
            ("X-Timestamp", self._services.clock.now().internal),
            *trace_headers(environ),
        ]

    def _container_head(
        self, environ: Environ, account: str, container: str, *, with_rows: bool = False
    ) -> tuple[int, Mapping[str, str]]:
        """Works like _head(). Whether a deleted root still exists depends on its shards."""
        place = self._services.container_place(account, container)
        status, headers = self._head(environ, place, "", with_rows=with_rows, more=self._services.long_lessee_headers)
        is_root = container_info.SHARD_GENERATION in headers and not account.startswith(SHARDS_PREFIX)
        if is_root and container_info.was_deleted(headers) and self.is_strong:
            return head_of_deleted_root(
                self._services, _own_request(environ), f"{account}/{container}", status, headers
            )
        return status, headers

    def _head(
        self,
        environ: Environ,
        place: RingLocation,
        query: str,
        *,
        with_rows: bool = False,
        more: Sequence[tuple[str, str]] = (),
    ) -> tuple[int, Mapping[str, str]]:
        """Sends a HEAD and returns its status and headers.

        with_rows: See Services.read_database.
        more: Additional request headers.
        """
        services, headers, replicated = self._services, self._headers(environ, more), uses_replication(environ)
        request = BackendRequest("HEAD", place.path + query, [*headers, *services.lessee_headers])
        required = services.read_quorum(place)
        read = services.read_database(
            place, request, with_rows=with_rows, answers_required=required, use_replication=replicated
        )
        if read.is_damaged:
            if not with_rows and NEEDS_NO_ROWS not in more:
                status, found = self._head(environ, place, query, more=[*more, NEEDS_NO_ROWS])
                if is_success(status):
                    return status, {**found, LACKS_ROWS: "yes"}
            services.note_damage(place)
            return read.status, {DAMAGED: "yes"}
        if read.winner is None:
            is_unused = isinstance(read, DatabaseQuorumRead) and read.has_found_no_database
            return read.status, read.heads.get(read.status, {}) | ({container_info.UNUSED: "yes"} if is_unused else {})
        assert read.winner.head is not None
        read.winner.discard()
        return read.winner.head.status, read.winner.head.headers


def _own_request(environ: Environ) -> Request:
    """Returns a request without the client's headers, which must not apply to a listing of the shards."""
    kept = {key: environ[key] for key in (TRANSACTION_ID, REPLICATION_FLAG) if key in environ}
    return Request({**kept, "REQUEST_METHOD": "HEAD", "PATH_INFO": ""})
