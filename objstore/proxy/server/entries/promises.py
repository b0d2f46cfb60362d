"""The promises of a key in one policy, and the resolution of those whose writes are in doubt.

A later entry does not supersede a write that is in doubt, as a later PUT of a plain object does. A promise therefore
stays in the way of other promises and of removals until its id is settled:

    a member has the entry or its tombstone     It is pushed to the others.
    all members respond, and none has either    Nothing is needed, because an expired promise admits no write.
    the silent members are no quorum            The id is aborted, and gets a tombstone.
    otherwise                                   The write stays in doubt.

While a bucket moves, a write has promises in both policies but is stored in only one. A tombstone in the other one
would outrank it, so an id is withdrawn only if no policy has it.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from http import HTTPStatus

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.entries import entry_name
from objstore.core.http.headers import title
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.consistency.promise import PROMISE, UnresolvedPromise, plain_headers
from objstore.core.wire.consistency.times import ReplicaTimes, timestamp_in
from objstore.core.wire.entries import KEY_HEAD, PREPARED_ENTRIES, KeyHead
from objstore.core.wire.object_read import CHANGED
from objstore.proxy.server.consistency.in_doubt_writes import RESOLVE_TIMEOUT_S
from objstore.proxy.server.consistency.promises import PromiseOutcome, PromiseResults, PromiseRound
from objstore.proxy.server.consistency.write_abort import abort_write
from objstore.proxy.server.entries.survey import EntriesUnavailable, KeySurvey, write_quorum_of
from objstore.proxy.server.moves.forms import for_policy
from objstore.proxy.server.services import Services
from objstore.runtime import green
from objstore.runtime.concurrency.running_time import running_s

_PAUSE_S = 0.05


class KeyPromises:
    """The promises of the survey's key. The methods raise EntriesUnavailable.

    headers: Those of any request for the key.
    withdraw: Writes the tombstone of an id in a policy, and returns whether a quorum has it.
    current_surveys: Returns a survey for each policy that may have the key's entries by now.
    """

    def __init__(
        self,
        services: Services,
        survey: KeySurvey,
        key: str,
        headers: Sequence[tuple[str, str]],
        withdraw: Callable[[int, Timestamp], bool],
        current_surveys: Callable[[], Sequence[KeySurvey]],
        *,
        use_replication: bool,
    ) -> None:
        self._services = services
        self.survey = survey
        self._key = key
        self._headers = for_policy(plain_headers(headers), survey.policy_index)
        self._withdraw = withdraw
        self._current_surveys = current_surveys
        self._use_replication = use_replication
        self.round = PromiseRound(services, survey.place, self._headers, use_replication=use_replication)
        self.met = ZERO
        """The latest timestamp that a refusal has named."""

    def acquire(
        self, stamp: Timestamp, head: KeyHead, touched: Timestamp, results: PromiseResults | None = None
    ) -> bool:
        """Obtains the promises for a new entry if the key still has this head. Returns False if that must be retried.

        touched: The timestamp of the last change of the latest entry.
        results: The responses, if the read of that head has requested the promises.
        """
        promises, seen = self.round, ReplicaTimes(ZERO, touched, True)
        if results is None:
            outcome = promises.acquire(stamp, seen, has_body=True, more_headers=[(title(KEY_HEAD), head.dump())])
        else:
            outcome = promises.accept(stamp, seen, results, has_body=True)
        refusals = [each.headers for each in promises.heads.values() if each.status == HTTPStatus.CONFLICT]
        self.met = max([self.met, *(timestamp_in(headers, CHANGED) for headers in refusals)])
        if outcome is PromiseOutcome.NO_QUORUM:
            raise EntriesUnavailable
        if outcome is not PromiseOutcome.GIVEN:
            return False
        if not (promises.unsettled.is_set() or self._has_open_write()):
            return True
        self.release(stamp)
        if promises.unsettled.is_set():
            self.settle(promises.unsettled)
        return False

    def release(self, stamp: Timestamp) -> None:
        self.round.withdraw(stamp, self.round.given)

    def _has_open_write(self) -> bool:
        """Returns whether a prepared entry may have a quorum. A promise does not stop its commit."""
        given, place = [self.round.heads[node.index or 0] for node in self.round.given], self.survey.place
        counts = Counter(each for head in given for each in head.headers.get(PREPARED_ENTRIES, "").split())
        return any(count + len(place.members) - len(given) >= write_quorum_of(place) for count in counts.values())

    def resolve(self) -> set[str]:
        """Settles the promises that exist now. Returns the heads of a majority, or none if it has settled any."""
        give_up_s, awaited = running_s() + RESOLVE_TIMEOUT_S, None
        while running_s() < give_up_s:
            found, heads = self._query()
            # Promises that are given from now on belong to later writes, and there may be no end of them.
            found = [each for each in found if awaited is None or each.stamp in awaited]
            awaited = {each.stamp for each in found}
            if not any(each.is_held for each in found):
                for stamp in sorted(awaited):
                    self.settle(stamp)
                return set() if awaited else heads
            green.sleep(_PAUSE_S)
        raise EntriesUnavailable

    def _query(self) -> tuple[list[UnresolvedPromise], set[str]]:
        request = BackendRequest(PROMISE, self.survey.place.path, self._headers)
        found, heads, count = list[UnresolvedPromise](), set[str](), 0
        with closing(self._services.primary_calls(self.survey.place, request, self._use_replication)) as calls:
            calls.how_new, in_sync = request, InSyncReplicas(calls.seats)
            for _ in range(calls.seats.majority):
                calls.send_next(request)
            while len(in_sync.slots) < calls.seats.majority and (calls.active or calls.send_next(request)):
                for node, head in calls.wait_for_heads():
                    in_sync.record(node, head.headers)
                    found, count = found + UnresolvedPromise.all_in(head.headers), count + 1
                    heads.add(head.headers.get(KEY_HEAD, ""))
            if len(in_sync.slots) < calls.seats.majority and count < len(calls.nodes):
                raise EntriesUnavailable
        return found, heads

    def settle(self, stamp: Timestamp) -> None:
        """Completes or withdraws the write of an expired promise, and releases the promise."""
        if possible := self._possible_holders(self.survey, stamp):
            others = [each for each in self._current_surveys() if each.policy_index != self.survey.policy_index]
            holders = {self.survey: possible, **{each: self._possible_holders(each, stamp) for each in others}}
            if None not in holders.values():
                self._withdraw_everywhere(stamp, {survey: devices for survey, devices in holders.items() if devices})
        self.round.withdraw(stamp, self.survey.place.members)

    def _possible_holders(self, survey: KeySurvey, stamp: Timestamp) -> set[int] | None:
        """Returns the drives of a policy that may have an id's entry, or None if a quorum has it or its tombstone."""
        name, members = entry_name(self._key, stamp), survey.place.members
        pages, in_sync, _ = survey.pages(Timestamp(stamp.ticks + 1))
        if any(stamp.ticks in page.null for page in pages.values()):
            if survey.head_of(self._key, is_thorough=True).status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                raise EntriesUnavailable
            return None
        holders = {member for member, page in pages.items() if stamp.ticks in page.states}
        if not holders and len(pages) == len(members):
            return set()
        if holders and CHANGED in survey.head_of(name, is_thorough=True).headers:
            return None
        return {node.id for node in members if node.index in holders or node.index not in in_sync}

    def _withdraw_everywhere(self, stamp: Timestamp, holders: Mapping[KeySurvey, set[int]]) -> None:
        """Aborts an id in all policies that may have it, and only then writes its tombstones."""
        for survey, possible in holders.items():
            if not abort_write(
                self._services, survey.place_of(entry_name(self._key, stamp)),
                for_policy(self._headers, survey.policy_index), stamp, possible, set(),
                use_replication=self._use_replication, quorum=write_quorum_of(survey.place),
            ):  # fmt: skip
                raise EntriesUnavailable
        if not all(self._withdraw(survey.policy_index, stamp) for survey in holders):
            raise EntriesUnavailable
