"""The registry of S3 bucket names, which assigns each name to one account of the cluster.

A claim is a row `<bucket>/<account>` in a system container; there is no lock and no leader. A proxy claims a name by
writing its row to a majority of the replicas and then reading from a majority that there is no other claim. Of two
concurrent claimants at least the later one sees the other, so they never both succeed. A claimant that sees other
claims withdraws, except that the oldest claim waits for the others to withdraw. An attempt ends at once if the first
read finds a claim whose container exists or may still be created.

Usually one round suffices: a claim that every replica stores as the only one (core/wire/name_claim.py) precedes any
other claim on all of them, so every other claimant reads it.

A claim outlasts a container whose database has vanished without a marker. If the account still lists that container,
the name is not free.
"""

import hashlib
import json
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.consistency.quorum import quorum_size
from objstore.backend.peers.exchange import BackendRequest
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.backend.peers.queue_rows import QueueRows, Removal, direct_client
from objstore.core.errors import Damaged, DomainError, RetryNeeded
from objstore.core.http.headers import title
from objstore.core.info import ContainerInfo
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.wire import name_claim
from objstore.core.wire.consistency.times import WANTS_DIGEST
from objstore.core.wire.container_update import EMPTY_ETAG, ContainerUpdate
from objstore.core.wire.request import DAMAGED
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.met_damage import met_damage
from objstore.http.wsgi.request import Request
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.listings import fetch
from objstore.proxy.server.services import Services
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

ACCOUNT = name_claim.ACCOUNT
ROW_TYPE = "application/x-bucket-name"
_KNOWN_S = 5.0
_UNKNOWN_S = 1.0
_KNOWN_MAX = 10_000
_CREATION_S = 60.0
"""How long a claim is valid while its container does not exist yet."""
_TRIES, _PAUSE_S = 40, 0.05
_PLACES = tuple(f"names-{digit:x}" for digit in range(16))
_LISTED_MAX, _LISTED_AT_ONCE = 2000, 4
"""claimed() reads at most this many rows of each registry container, from this many containers at a time."""


class _TooFew(DomainError):
    """Too few replicas of a registry container have responded."""


@dataclass(frozen=True, slots=True, order=True)
class _Claim:
    """A claim on a name. `at` is its time in the format of listings."""

    at: str
    account: str


class _Known(NamedTuple):
    """A cached owner. `stamp` is the name's generation from before the lookup."""

    owner: str | None
    until_s: float
    stamp: int


_NOTHING = _Known(None, 0.0, -1)


class ClaimedNames:
    """The worker's implementation of BucketNames."""

    def __init__(self, services: Services, infos: InfoCache) -> None:
        self._services = services
        self._infos = infos
        self._calls: NodeClient = direct_client(services.identity)
        self._rows = QueueRows(self._calls, lambda: services.rings.container.current, services.cluster.secrets)
        self._known: dict[str, _Known] = {}

    def owner(self, environ: Environ, bucket: str) -> str | None:
        known = self._known.get(bucket, _NOTHING)
        generation = self._services.generations.current(_generation(bucket))
        is_kept = known.stamp == generation and self._services.clock.monotonic() < known.until_s
        if is_kept and self._still_holds(environ, bucket, known.owner):
            return known.owner
        try:
            found = self._valid_claims(environ, bucket, self._claims(bucket, is_majority=False))
        except _TooFew:
            if known.owner is None:
                raise met_damage.get() or RetryNeeded("The table of bucket names is unavailable. Try again.") from None
            return known.owner
        return self._remember(bucket, min(found).account if found else None, generation)

    def claim(self, environ: Environ, bucket: str, account: str, *, renews: bool = False) -> str | None:
        try:
            found = self._claimed(environ, bucket, account, renews)
        except _TooFew:
            return None
        except Damaged as error:
            met_damage.set(error)
            return None
        return self._remember(bucket, found, self._changed(bucket))

    def release(self, bucket: str, account: str) -> None:
        self.prepare_release(bucket, account)()

    def prepare_release(self, bucket: str, account: str) -> Callable[[], None]:
        began = self._services.clock.now()

        def release() -> None:
            self._withdraw(bucket, account, began)
            self._changed(bucket)

        return release

    def claimed(self, prefix: str, most: int, *, except_for: str) -> list[tuple[str, str]]:
        """Returns the first claims of other accounts as (bucket, account). Their containers may no longer exist.

        Raises DomainError if a registry container is unavailable.
        """
        query = f"prefix={quoted(prefix)}&limit={_LISTED_MAX}"
        pages = bounded_map(_LISTED_AT_ONCE, lambda place: self._listing(place, query, is_majority=False), _PLACES)
        claims = (name.partition("/")[::2] for rows in pages for name in rows)
        return sorted(claim for claim in claims if claim[1] != except_for)[:most]

    def _still_holds(self, environ: Environ, bucket: str, owner: str | None) -> bool:
        """Returns whether a cached owner is still valid.

        With strong consistency, a change through another node applies at once. An owner is then valid only while its
        container exists, and the absence of an owner is not cached.
        """
        if not self._services.settings.is_strong:
            return True
        return owner is not None and self._infos.container(environ, owner, bucket).status != 404

    def _changed(self, bucket: str) -> int:
        """Invalidates the name in all workers of this node, and returns its new generation."""
        self._services.generations.bump(_generation(bucket))
        return self._services.generations.current(_generation(bucket))

    def _claimed(self, environ: Environ, bucket: str, account: str, renews: bool) -> str | None:
        """Claims the name and returns its owner, or None if the claim could not be stored. Raises _TooFew."""
        now = self._services.clock.now()
        own = _Claim(now.isoformat, account)
        row = claim_row(bucket, account, now)
        replies = self._rows.claim(row)
        statuses = {reply.status if isinstance(reply, Reply) else None for reply in replies}
        if statuses == {HTTPStatus.CREATED}:
            return account
        if statuses == {HTTPStatus.CONFLICT}:
            found = _claims_in(_rows_of(reply for reply in replies if isinstance(reply, Reply)))
        else:
            found = [claim for claim in self._claims(bucket) if claim != own]
        claims = self._valid_claims(environ, bucket, found)
        others = [claim for claim in claims if claim.account != account]
        if len(others) < len(claims):
            if others:
                return min(others).account
            return None if renews and not self._rows.add_many([row]) else account
        # If concurrent claimants have each reached some replicas, the oldest must go on.
        if others and (min(others) < own or HTTPStatus.CREATED not in statuses):
            if statuses & {HTTPStatus.CREATED, None}:
                self._withdraw(bucket, account)
            return min(others).account
        if not self._rows.add_many([row]):
            self._withdraw(bucket, account)
            return None
        for _ in range(_TRIES):
            others = [each for each in self._claims(bucket) if each.account != account]
            others = self._valid_claims(environ, bucket, others)
            if not others:
                return account
            if min(others) < own:
                break
            green.sleep(_PAUSE_S)
        self._withdraw(bucket, account)
        return min(others).account

    def _claims(self, bucket: str, *, is_majority: bool = True) -> list[_Claim]:
        """Returns the claims that any responding replica has. Raises _TooFew."""
        return _claims_in(self._listing(_place(bucket), f"prefix={quoted(bucket)}/", is_majority=is_majority))

    def _listing(self, container: str, query: str, *, is_majority: bool) -> dict[str, str]:
        """Returns the time of each row that any responding replica of a registry container has. Raises _TooFew."""
        ring = self._services.rings.container.current
        partition = ring.partition(self._services.cluster.secrets.digest(ACCOUNT, container))
        nodes = ring.members(partition)
        path = f"{quoted(f'/{partition}/{ACCOUNT}/{container}')}?format=json&{query}"
        # Without this header, a busy server would leave out the claims that it has not merged yet.
        replies = self._calls.request_all(nodes, "GET", path, [(title(WANTS_DIGEST), "yes")])
        responses = [reply for reply in replies if isinstance(reply, Reply)]
        usable = [reply for reply in responses if reply.is_success or reply.status == 404]
        responded = {reply.node.index or 0 for reply in usable}
        slots, rows = replica_slots_of(nodes), _rows_of(reply for reply in usable if reply.is_success)
        # Half of the replicas include one with every claim. Fewer cannot show that there is none.
        is_enough = bool(rows) or len(slots.touched(responded)) >= quorum_size(slots.count)
        if not (slots.is_majority(responded) if is_majority else is_enough):
            if any(DAMAGED in reply.headers for reply in responses):
                met_damage.set(Damaged("The table of bucket names"))
            raise _TooFew(f"{len(usable)} of {len(nodes)} servers responded to the listing of {container} with {query}")
        return rows

    def _valid_claims(self, environ: Environ, bucket: str, claims: list[_Claim]) -> list[_Claim]:
        """Returns the claims whose container exists or may still be created. Raises Damaged or _TooFew."""
        oldest = Timestamp(self._services.clock.now().ticks - int(_CREATION_S * 100_000)).isoformat

        def is_valid(claim: _Claim) -> bool:
            if claim.at <= oldest:
                return self._may_exist(environ, claim.account, bucket)
            if _has_no_database(self._infos.container(environ, claim.account, bucket)):
                with suppress(_TooFew):
                    self._may_exist(environ, claim.account, bucket)  # A new container can be lost too.
            return True

        return list(filter(is_valid, claims))

    def _may_exist(self, environ: Environ, account: str, bucket: str) -> bool:
        """Raises Damaged if no replica has the container, although its account lists it. Raises _TooFew."""
        info = self._infos.container(environ, account, bucket, fresh=True)
        if _has_no_database(info) and self._is_listed(environ, account, bucket):
            info = self._infos.container(environ, account, bucket, fresh=True)  # It may just have been created.
            if _has_no_database(info):
                raise Damaged("The bucket")
        return info.status != HTTPStatus.NOT_FOUND

    def _is_listed(self, environ: Environ, account: str, bucket: str) -> bool:
        place, request = self._services.account_place(account), Request({"REQUEST_METHOD": "GET", "PATH_INFO": ""})
        target = f"{place.path}?format=json&limit=1&prefix={quoted(bucket)}"
        headers = [("Host", "localhost"), *trace_headers(environ)]
        response = fetch(self._services, request, place, BackendRequest("GET", target, headers))
        if response.status == HTTPStatus.NOT_FOUND:
            return False
        if not is_success(response.status) or not isinstance(response.body, bytes):
            raise _TooFew(f"the listing of {account} has the status {response.status}")
        return any(row["name"] == bucket for row in json.loads(response.body or b"[]"))

    def _withdraw(self, bucket: str, account: str, at: Timestamp | None = None) -> None:
        removal = Removal(f"{bucket}/{account}", self._services.clock.now() if at is None else at)
        self._rows.remove(ACCOUNT, _place(bucket), [removal], by_quorum=True)

    def _remember(self, bucket: str, owner: str | None, generation: int) -> str | None:
        if len(self._known) >= _KNOWN_MAX:
            self._known.pop(next(iter(self._known)))
        life_s = _UNKNOWN_S if owner is None else _KNOWN_S
        self._known[bucket] = _Known(owner, self._services.clock.monotonic() + life_s, generation)
        return owner


def claim_row(bucket: str, account: str, at: Timestamp) -> ContainerUpdate:
    return ContainerUpdate("PUT", ACCOUNT, _place(bucket), f"{bucket}/{account}", 0, at, 0, ROW_TYPE, EMPTY_ETAG)


def table_of(bucket: str) -> str:
    """Returns the path of the container that has a name's claims."""
    return f"{ACCOUNT}/{_place(bucket)}"


def _has_no_database(info: ContainerInfo) -> bool:
    return info.status == HTTPStatus.NOT_FOUND and not info.was_deleted


def _rows_of(listings: Iterable[Reply]) -> dict[str, str]:
    """Returns the earliest time of each row in the listings of some replicas."""
    rows = [(row["name"], row["last_modified"]) for reply in listings for row in json.loads(reply.body)]
    return dict(sorted(rows, reverse=True))


def _claims_in(rows: Mapping[str, str]) -> list[_Claim]:
    return [_Claim(at, name.partition("/")[2]) for name, at in rows.items()]


def _generation(bucket: str) -> str:
    """Returns the name's key in the table of generations (runtime/shared_memory/generations.py). No account has such a
    key."""
    return f"bucket {bucket}"


def _place(bucket: str) -> str:
    """Returns which of the sixteen registry containers holds the name. A million names make 60,000 rows in each."""
    return f"names-{hashlib.md5(bucket.encode(), usedforsecurity=False).hexdigest()[0]}"
