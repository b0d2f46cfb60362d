"""Reads a name from both policies of a container that is being moved. consistency/object_forms.py ranks the results."""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from objstore.backend.consistency.object_forms import form_rank, is_retired
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.errors import DomainError
from objstore.core.info import ContainerInfo
from objstore.core.wire.consistency.times import ReplicaTimes, timestamp_in
from objstore.core.wire.object_read import CHANGED
from objstore.core.wire.request import of_policy
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.proxy.server.consistency.removal_check import stored_request
from objstore.proxy.server.object_policy import names_policy
from objstore.proxy.server.policy_types.interface import ObjectReader, ObjectReadResult
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.services import RingLocation, Services, uses_replication

Names = tuple[str, str, str]
_READS_AT_MOST = 6
"""How often a read starts again because the object has left the policy in which it was just found."""


class FormUnavailable(DomainError):
    """No quorum of a policy's servers has responded, or they have lost the object."""

    def __init__(self, policy_index: int, status: int) -> None:
        super().__init__(f"the object cannot be read from storage policy {policy_index} (status {status})")


class PolicyForm(NamedTuple):
    """What one policy has of a name. An object that has expired counts as existing.

    is_lost: The drives have only damage markers of the object, so its headers are unknown.
    """

    policy_index: int
    place: RingLocation
    times: ReplicaTimes
    headers: dict[str, str]
    is_lost: bool = False

    def addressed(self, request: BackendRequest) -> BackendRequest:
        """Returns a request about the same name, for this policy."""
        return BackendRequest(request.method, self.place.path, for_policy(request.headers, self.policy_index))


def for_policy(headers: Iterable[tuple[str, str]], policy_index: int) -> list[tuple[str, str]]:
    """Returns the headers of an object request with another policy index."""
    policy = of_policy(policy_index)
    return [policy if item[0] == policy[0] else item for item in headers]


def current_form(forms: Iterable[PolicyForm]) -> PolicyForm:
    return max(forms, key=lambda form: form_rank(form.times))


def spanned_policies(environ: Environ, info: ContainerInfo) -> tuple[int, ...]:
    """Returns the policies that a request must consider together, or () if it concerns only one."""
    move = info.move
    return move.policies if move is not None and move.is_running and not names_policy(environ) else ()


def object_reader(
    services: Services, environ: Environ, info: ContainerInfo, names: Names, place: RingLocation
) -> ObjectReader:
    """Returns the reader of an object at `place`, or of both policies if its container is being moved."""
    policies = spanned_policies(environ, info)
    if policies:
        return SpanningReader(services, environ, names, policies)
    return reader_of(services, place, uses_replication(environ))


class SpanningReader:
    """An ObjectReader that sends each request to the policy with the current form. All its reads are quorum reads."""

    def __init__(self, services: Services, environ: Environ, names: Names, policies: Sequence[int]) -> None:
        self._services = services
        self._environ = environ
        self._names = names
        self._policies = policies

    def read(
        self, request: BackendRequest, name: str, *, is_newest: bool = False, is_agreed: bool = False
    ) -> ObjectReadResult:
        return self._from_current(lambda form: self.reader(form).read(form.addressed(request), name, is_agreed=True))

    def head(
        self, request: BackendRequest, *, is_newest: bool = False, is_agreed: bool = False, is_thorough: bool = False
    ) -> ObjectReadResult:
        return self._from_current(
            lambda form: self.reader(form).head(form.addressed(request), is_agreed=True, is_thorough=is_thorough)
        )

    def reader(self, form: PolicyForm) -> ObjectReader:
        return reader_of(self._services, form.place, uses_replication(self._environ))

    def forms(self, *, is_thorough: bool = False) -> list[PolicyForm]:
        """Reads all policies, in their order. The forms may be lost ones. Raises FormUnavailable.

        A retired form is current only if its successor was stored after that policy had been read.
        """
        for _ in range(_READS_AT_MOST):
            forms = [self.form(index, is_thorough=is_thorough, may_be_lost=True) for index in self._policies]
            if not is_retired(current_form(forms).times):
                break
        return forms

    def form(self, policy_index: int, *, is_thorough: bool = False, may_be_lost: bool = False) -> PolicyForm:
        """Reads one policy. Raises FormUnavailable."""
        place = self._services.object_place(policy_index, *self._names)
        reader = reader_of(self._services, place, uses_replication(self._environ))
        request = stored_request(place.path, policy_index, self._environ)
        read = reader.head(request, is_agreed=True, is_thorough=is_thorough)
        if read.lost is not None and may_be_lost:
            return PolicyForm(policy_index, place, read.lost, {}, is_lost=True)
        if not (is_success(read.status) or read.status == HTTPStatus.NOT_FOUND):
            raise FormUnavailable(policy_index, read.status)
        return PolicyForm(policy_index, place, ReplicaTimes.of(read.is_found, read.headers), read.headers)

    def _from_current(self, read: Callable[[PolicyForm], ObjectReadResult]) -> ObjectReadResult:
        for _ in range(_READS_AT_MOST):
            try:
                form = current_form(self.forms())
            except FormUnavailable:
                break
            if not form.times.is_there:
                return ObjectReadResult(HTTPStatus.NOT_FOUND, form.headers)
            found = read(form)
            has_expired = timestamp_in(found.headers, CHANGED) == form.times.touched
            if found.status != HTTPStatus.NOT_FOUND or has_expired:
                return found
        return ObjectReadResult(HTTPStatus.SERVICE_UNAVAILABLE, {})
