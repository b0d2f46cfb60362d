"""Finds the latest entry of a key in one policy by comparing its members (backend/consistency/entry_quorum.py)."""

from collections.abc import Callable
from contextlib import closing
from http import HTTPStatus
from typing import NamedTuple

from objstore.backend.consistency.entry_quorum import LIVE, EntryQuorum, Position, TombstonePush
from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.consistency.quorum import fragment_read_quorum, fragment_write_quorum, majority, vouching_count
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.entries import entry_name, null_position, whole_key
from objstore.core.errors import DomainError
from objstore.core.http.headers import title
from objstore.core.policy import ERASURE_CODING
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.entries import ABOVE_ALL, ENTRIES_BELOW, EntryPage, KeyHead
from objstore.core.wire.object_read import WRITTEN
from objstore.http.wsgi.environ import Environ
from objstore.proxy.server.consistency.backoff import backoff_s
from objstore.proxy.server.consistency.removal_check import stored_request
from objstore.proxy.server.moves.forms import Names
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.services import RingLocation, Services, uses_replication
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.concurrency.running_time import monotonic_at, running_s

_ROUNDS_MAX = 24
"""Bounds the search while other requests keep changing the key. Further pages of one search do not count."""
_PAGE_BYTES_MAX = 1 << 20
_PUSH_CONCURRENCY = 8
_BLOCKED_PAUSE_S = 0.1


class EntriesUnavailable(DomainError):
    """Too few servers have responded, or other requests have kept changing the key."""


class MemberPages(NamedTuple):
    """The pages with one upper bound, by member. `in_sync` and `counted` are as in EntryQuorum."""

    pages: dict[int, EntryPage]
    in_sync: frozenset[int]
    counted: frozenset[int]


def name_at(key: str, position: Position) -> str:
    return entry_name(key, Timestamp(position.ticks)) if position.is_version else key


def write_quorum_of(place: RingLocation) -> int:
    is_coded = place.policy_type == ERASURE_CODING
    return fragment_write_quorum(place.erasure) if is_coded else majority(len(place.primaries))


class KeySurvey:
    """The search for one request. The methods raise EntriesUnavailable.

    greatest: The greatest position of any entry or tombstone that a member has reported.
    is_vouched: Whether enough in-sync members have taken part to rule out an entry that all have lost.
    """

    def __init__(self, services: Services, environ: Environ, names: Names, policy_index: int) -> None:
        self._services = services
        self._environ = environ
        self._names = names
        self.policy_index = policy_index
        self.place = self.place_of(whole_key(names[2]))
        self._slots = replica_slots_of(self.place.members)
        self.greatest = 0
        self.is_vouched = True
        self._excluded: set[Position] = set()
        self._failed: set[int] = set()
        """The members that could not be repaired. They count as silent."""

    def place_of(self, name: str) -> RingLocation:
        return self._services.object_place(self.policy_index, *self._names[:2], name)

    def read(
        self, read_entry: Callable[[str], ObjectReadResult], below: Position | None = None, *, may_be_lost: bool = False
    ) -> tuple[Position, ObjectReadResult]:
        """Returns the position of the latest entry, or of the next `below` one, and read_entry() of its name.

        may_be_lost: Also return an entry of which only damage markers remain. Another policy may have a later one.
        """
        for _ in range(_ROUNDS_MAX):
            position = self._candidate(below=below)[0]
            if not position.ticks:
                return position, ObjectReadResult(HTTPStatus.NOT_FOUND, {})
            found = read_entry(name_at(self._names[2], position))
            if (may_be_lost and found.lost is not None) or self._is_confirmed(position, found):
                return position, found
        raise EntriesUnavailable

    def agreed_head(self) -> KeyHead:
        """Repairs the members until a write quorum has the same head, and returns that."""
        for attempt in range(_ROUNDS_MAX):
            position, head = self._candidate(is_thorough=True)
            if head is not None and Position.of(head) == position:
                return head
            if position.ticks:
                self._is_confirmed(position, self.head_of(name_at(self._names[2], position), is_thorough=True))
            green.sleep(backoff_s(attempt - 1, 0.0) if attempt else 0.0)
        raise EntriesUnavailable

    def stored_ids(self, least: int = 0) -> dict[int, bool]:
        """Returns each id that any member has a record of, and whether one has its entry rather than a tombstone.

        least: The lowest id of interest.
        """
        found: dict[int, bool] = {}
        bound = ABOVE_ALL.ticks
        while bound > least:
            pages = self.pages(Timestamp(bound)).pages.values()
            for ticks, state in (item for page in pages for item in page.states.items() if item[0] >= least):
                found[ticks] = found.get(ticks, False) or state in LIVE
            bound = max(page.lowest for page in pages)
        return found

    def head_of(self, name: str, *, is_thorough: bool = False) -> ObjectReadResult:
        """Reads the headers of one entry from a quorum."""
        place = self.place_of(name)
        reader = reader_of(self._services, place, uses_replication(self._environ))
        return reader.head(self._request(place), is_agreed=True, is_thorough=is_thorough)

    def _is_confirmed(self, position: Position, found: ObjectReadResult) -> bool:
        """Returns whether a read has found the candidate. Otherwise that no longer counts."""
        if not found.is_found and found.status != HTTPStatus.NOT_FOUND:
            raise EntriesUnavailable
        if found.is_found and (
            position.is_version or null_position(timestamp_in(found.headers, WRITTEN)).ticks >= position.ticks
        ):
            return True
        found.close()
        self._excluded.add(position)
        return False

    def _candidate(
        self, *, below: Position | None = None, is_thorough: bool = False
    ) -> tuple[Position, KeyHead | None]:
        """Returns the candidate, and the head of a quorum if there is one. It repairs the tombstones above it."""
        for _ in range(_ROUNDS_MAX):
            bound, has_repaired = ABOVE_ALL.ticks if below is None else below.ticks, False
            first = found = self.pages(Timestamp(bound))
            quorum = self._quorum(found)
            # A thorough search also spreads what only a minority has, so that a later promise has every member.
            head = quorum.shared_head(self._slots.count if is_thorough else self._slots.majority)
            if below is None and head is not None and Position.of(head) not in self._excluded:
                return Position.of(head), head
            head = quorum.shared_head(write_quorum_of(self.place), ignores_prepared=True)
            while True:
                verdict = quorum.decide(bound, self._excluded, is_thorough=is_thorough)
                bounded_map(_PUSH_CONCURRENCY, self._push, verdict.repairs)
                has_repaired |= bool(verdict.repairs)
                if verdict.candidate is not None:
                    break
                bound, found = verdict.lowest, self.pages(Timestamp(verdict.lowest))
                quorum = self._quorum(found)
            if not has_repaired and _are_of_one_state(first, found):
                return verdict.candidate, head
        raise EntriesUnavailable

    def pages(self, below: Timestamp) -> MemberPages:
        """Returns the page of every member that responds, if these are a quorum."""
        request = self._request(self.place, "GET")
        request = request._replace(headers=[*request.headers, (title(ENTRIES_BELOW), below.normal)])
        pages: dict[int, EntryPage] = {}
        with closing(self._services.primary_calls(self.place, request, uses_replication(self._environ))) as calls:
            in_sync, settings = InSyncReplicas(calls.seats), self.place.settings
            calls.send_all(request)
            deadline_s = running_s() + settings.node_timeout
            while calls.active and running_s() < deadline_s:
                for exchange in filter(calls.check_response, calls.wait(monotonic_at(deadline_s))):
                    assert exchange.head is not None
                    member, page = exchange.node.index or 0, None
                    is_page = exchange.head.headers.get(ENTRIES_BELOW) == below.normal
                    if (body := exchange.read_body(settings.node_timeout, _PAGE_BYTES_MAX)) is not None and is_page:
                        page = EntryPage.decode(body)
                    if page is None:
                        why = "path=%r status=%d: a server has not returned a page of the key's entries"
                        self._services.logger.warning(why, self.place.path, exchange.head.status)
                    if page is not None and member not in self._failed:
                        pages[member], self.greatest = page, max(self.greatest, page.greatest)
                        in_sync.record(exchange.node, exchange.head.headers)
                if len(in_sync.slots) >= calls.seats.majority:
                    is_awaited = not all(self._services.faults.is_silent(each.node) for each in calls.active)
                    deadline_s = min(deadline_s, running_s() + is_awaited * settings.post_quorum_timeout)
            for exchange in calls.active:
                self._services.faults.silent(exchange.node)
        is_coded = self.place.policy_type == ERASURE_CODING
        needed = fragment_read_quorum(self.place.erasure, is_last_resort=True) if is_coded else calls.seats.majority
        synced = frozenset(in_sync.indexes)
        self.is_vouched &= in_sync.vouches(vouching_count(calls.seats.count, self.place.erasure if is_coded else None))
        if len(pages) == len(calls.nodes) and len(in_sync.slots) < calls.seats.majority:
            return MemberPages(pages, synced, frozenset(pages))
        if len(in_sync.slots) < needed:
            raise EntriesUnavailable
        return MemberPages(pages, synced, synced)

    def _quorum(self, found: MemberPages) -> EntryQuorum:
        return EntryQuorum(self._slots, write_quorum_of(self.place), *found)

    def _push(self, repair: TombstonePush) -> None:
        place = self.place_of(name_at(self._names[2], repair.position))
        with closing(
            self._services.primary_calls(place, self._request(place), uses_replication(self._environ))
        ) as calls:
            repaired = calls.try_repair_push(calls.nodes[repair.holder], repair.lacking)
        failed = {repair.holder} if repaired is None else set(repair.lacking).difference(repaired)
        # A promise may have blocked the tombstone, so a member is given up only if a quorum remains without it.
        if len(self.place.members) - len(self._failed | failed) >= majority(len(self.place.members)):
            self._failed |= failed
        elif failed:
            self._failed.clear()
            green.sleep(_BLOCKED_PAUSE_S)

    def _request(self, place: RingLocation, method: str = "HEAD") -> BackendRequest:
        return stored_request(place.path, self.policy_index, self._environ, method)


def _are_of_one_state(first: MemberPages, last: MemberPages) -> bool:
    """Returns whether no entry has been added between the first page of a search and its last."""
    return all(
        member in first.pages and first.pages[member].greatest == last.pages[member].greatest for member in last.counted
    )
