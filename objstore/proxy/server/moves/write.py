"""Orders a write among all others of its name while the container has objects in two policies.

Every such write is a conditional write (proxy/server/consistency/conditional_write.py) with promises from both
policies:

    read      The proxy reads both forms, and evaluates the conditions against the current one.
    promise   Both policies promise. Two writers therefore exclude each other whichever policy each writes to, and the
              container-mover cannot complete a copy in between.
    check     The record of the move must still be the one by which the policies were chosen.
    write     A PUT goes to the policy in which it began. A POST or DELETE goes to the current form.

The promise of the other policy is released afterwards. See doc/decisions/0044-bucket-moves.md.
"""

from objstore.backend.consistency.conflicts import (
    ATTEMPTS,
    ConflictOutcome,
)
from objstore.backend.consistency.object_forms import follow_up_above_copies, original_timestamp
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.bucket_move import BucketMove
from objstore.core.http.conditional import WRITE_CONDITIONS
from objstore.core.http.headers import title
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.object_change import if_delete_at
from objstore.core.wire.object_read import CHANGED, not_found_headers
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import CONDITION
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.proxy.server.consistency.conditional_write import (
    PromisedWrite,
    WriteAttempt,
    is_conditional,
    may_be_applied,
    refusal_by_servers,
)
from objstore.proxy.server.consistency.in_doubt_writes import InDoubtResolver
from objstore.proxy.server.consistency.promises import PromiseOutcome, PromiseRound
from objstore.proxy.server.consistency.removal_check import RemovalCheck
from objstore.proxy.server.moves.forms import (
    FormUnavailable,
    Names,
    PolicyForm,
    SpanningReader,
    current_form,
    for_policy,
)
from objstore.proxy.server.moves.records import MoveRecords
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import Services, uses_replication
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.update_targets import Headers

OTHER_FORMS = "objstore.other_forms"
"""The environ key of the PolicyForms that a write has found in other policies than its own, by the write's names.
Subrequests inherit it, and their writes must not retire these forms."""


class Rerouted(Exception):
    """A POST or DELETE must start again in another policy. Nothing has been written."""

    def __init__(self, policy_index: int) -> None:
        super().__init__(f"the object is in storage policy {policy_index}")
        self.policy_index = policy_index


class SpanningWrite(PromisedWrite):
    """The write of one request to the policy `policy_index`.

    headers: The headers of the write without its conditions.
    earliest: The timestamp that the request has got. The write's own is not earlier.
    """

    follows_moves = True

    def __init__(
        self,
        services: Services,
        records: MoveRecords,
        request: Request,
        names: Names,
        policy_index: int,
        move: BucketMove,
        headers: Headers,
        earliest: Timestamp,
        fixed: Timestamp | None,
        removal: RemovalCheck | None,
    ) -> None:
        super().__init__(services, request, policy_index, fixed)
        self._removal = removal
        self._records = records
        self._names = names
        self._move = move
        self._headers = headers
        self._earliest = earliest
        self._forms: list[PolicyForm] = []
        self._read_count = 0
        self._has_lost_container = False

    @property
    def last_change(self) -> Timestamp:
        """The timestamp of the name's latest write or deletion, as of the last evaluate()."""
        return max(original_timestamp(form.times.touched) for form in self._forms)

    @property
    def current_policy(self) -> int:
        """The policy that has the latest write of the name."""
        return current_form(self._forms).policy_index

    def _confirm(self, refusal: Response) -> Response | None:
        if refusal.status != HTTPStatus.NOT_FOUND and not self._resolve():
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        again = self._evaluate()
        if again is None or self._is_record_current():
            return again
        return failure(HTTPStatus.SERVICE_UNAVAILABLE) if self._has_lost_container else self.evaluate()

    def _prepare(self) -> WriteAttempt | Response | None:
        refusal, fixed = self._reopen() or self.evaluate(), self._fixed
        if refusal is None and fixed is not None and original_timestamp(fixed) <= self.last_change:
            return self._outdated(fixed)
        return refusal

    def _conclude(self, attempt: WriteAttempt, written: ReplicatedWrite) -> ConflictOutcome:
        is_applied = may_be_applied(written, self._request.method)
        self._release(attempt.stamp, keeps_own=is_applied)
        return self._decided(attempt, written, is_possibly_stored=is_applied)

    def _reader(self) -> SpanningReader:
        policies = dict.fromkeys([*self._move.policies, self._policy_index])
        return SpanningReader(self._services, self._request.environ, self._names, list(policies))

    def _evaluate(self) -> Response | None:
        """Raises Rerouted."""
        request, reader = self._request, self._reader()
        self._read_count += 1
        try:
            # If promises are refused although nothing has changed, a minority has a newer version.
            self._forms = reader.forms(is_thorough=self._read_count > 2)
        except FormUnavailable:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        others = [form for form in self._forms if form.policy_index != self._policy_index]
        request.environ[OTHER_FORMS] = {self._names: others}
        form = current_form(self._forms)
        holder = form.policy_index if form.times.is_there else self._move.policy
        if request.method != "PUT" and holder != self._policy_index:
            raise Rerouted(holder)
        refusal = self._failed_precondition(reader, form) or self._failed_by_servers(form)
        check = request.environ.get(CONDITION)
        refusal = refusal or (None if check is None else check())
        if refusal is None and self._removal is not None:
            self._removal.reader = reader
            refusal = self._removal.refusal()
        return refusal

    def _failed_precondition(self, reader: SpanningReader, form: PolicyForm) -> Response | None:
        """Evaluates the client's conditional headers, which an object server does for an existing object."""
        request = self._request
        conditions = [(title(name), value) for name in WRITE_CONDITIONS if (value := request.header(name)) is not None]
        status: int = HTTPStatus.NOT_FOUND
        if conditions and form.times.is_there:
            status = reader.head(BackendRequest("HEAD", "", [*self._headers, *conditions])).status
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        holds = request.header("if-match") is None if status == HTTPStatus.NOT_FOUND else is_success(status)
        return None if holds else failure(HTTPStatus.PRECONDITION_FAILED)

    def _failed_by_servers(self, form: PolicyForm) -> Response | None:
        """Returns the refusal that the object servers would give, because their promises would then block the name."""
        request, times = self._request, form.times
        expiry_s = if_delete_at(request.header) if request.method == "DELETE" else None
        if form.is_lost and (request.method == "POST" or expiry_s is not None):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        if (request.method == "POST" and not times.is_there) or (expiry_s is not None and not times.is_known):
            return failure(HTTPStatus.NOT_FOUND, not_found_headers(times.data if times.is_known else None))
        return refusal_by_servers(request, times, form.headers) if times.is_there else None

    def _outdated(self, fixed: Timestamp) -> WriteAttempt | Response:
        """Handles a write whose own timestamp is not the latest, as the servers of a single policy would."""
        if is_conditional(self._request):
            return failure(HTTPStatus.CONFLICT)
        times = current_form(self._forms).times
        if original_timestamp(fixed) > original_timestamp(times.data):
            # Only a POST is later, and the removal check may have depended on it.
            return failure(HTTPStatus.CONFLICT) if self._removal is not None else WriteAttempt(self._timestamp())
        if self._request.method != "PUT":
            return WriteAttempt(min(fixed, times.data))
        headers = {"last-modified": fixed.http_date, CHANGED: fixed.internal}
        return page(HTTPStatus.ACCEPTED, "The request is accepted for processing.", headers)

    def _timestamp(self) -> Timestamp:
        if self._fixed is not None:
            return follow_up_above_copies(self._fixed, [form.times for form in self._forms])
        return self._after(self._earliest, *(form.times.touched for form in self._forms))

    def _promise(self, stamp: Timestamp) -> PromiseOutcome:
        outcome = self._promise_each(stamp)
        if outcome is PromiseOutcome.GIVEN and self._is_record_current():
            return outcome
        self._release(stamp)
        is_hopeless = outcome is PromiseOutcome.NO_QUORUM or self._has_lost_container
        return PromiseOutcome.NO_QUORUM if is_hopeless else PromiseOutcome.REFUSED

    def _promise_each(self, stamp: Timestamp) -> PromiseOutcome:
        """Requests promises in the order of the policies' indexes, so that two writers do not block each other."""
        self._unsettled = ZERO
        for form in sorted(self._forms, key=lambda each: each.policy_index):
            promises = PromiseRound(
                self._services, form.place, self._headers_for(form), use_replication=self._replicated
            )
            has_body = self._request.method == "PUT" and form.policy_index == self._policy_index
            outcome = promises.acquire(stamp, form.times, has_body=has_body)
            self._unsettled = max(self._unsettled, promises.unsettled)
            if outcome is not PromiseOutcome.GIVEN:
                return outcome
            self._held[form.policy_index] = promises
        return PromiseOutcome.GIVEN

    def _resolve(self) -> bool:
        return all(
            InDoubtResolver(self._services, form.place, self._headers_for(form), use_replication=self._replicated).run()
            is not None
            for form in self._forms
        )

    def _is_record_current(self) -> bool:
        """Returns whether the container still has the record that this write used. Otherwise it adopts the new one."""
        info = self._records.leased(self._request.environ, *self._names[:2])
        self._has_lost_container = info.status >= HTTPStatus.INTERNAL_SERVER_ERROR
        before, self._move = self._move, info.move or self._move
        return before == self._move and not self._has_lost_container

    def _reopen(self) -> Response | None:
        """Makes sure that a PUT may end in its policy. Returns an error response if it may not."""
        for _ in range(ATTEMPTS):
            if self._request.method != "PUT" or self._move.admits(self._policy_index):
                return None
            if not self._records.admit(self._request.environ, *self._names[:2], self._policy_index):
                break
            self._is_record_current()
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def _headers_for(self, form: PolicyForm) -> Headers:
        return for_policy(self._headers, form.policy_index)

    @property
    def _replicated(self) -> bool:
        return uses_replication(self._request.environ)
