"""Reads the latest entry of a key.

The request names the key as a whole, and goes to a quorum as that of a plain object does. Each drive responds for its
own latest entry, and adds its head. If the heads are equal, that is all. Otherwise survey.py finds the entry.

While the bucket is moved, its entries are in two policies. Both are then surveyed until two rounds agree.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import islice, takewhile
from typing import NamedTuple

from objstore.backend.consistency.entry_quorum import Position
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.entries import HIDDEN, entry_id, whole_key
from objstore.core.http.headers import title
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, is_deleted
from objstore.core.wire.entries import KEY_HEAD, KeyHead
from objstore.core.wire.object_read import CHANGED, OPEN_EXPIRED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.proxy.server.consistency.removal_check import stored_request
from objstore.proxy.server.entries.survey import EntriesUnavailable, KeySurvey, name_at
from objstore.proxy.server.moves.forms import FormUnavailable, Names, PolicyForm, SpanningReader, current_form
from objstore.proxy.server.moves.retirement import is_replaced, retire
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.policy_types.listing_witness import RowsUnavailable, listed_entries
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.services import Services, uses_replication
from objstore.runtime.confirmed_time import confirmed_s

Headers = Sequence[tuple[str, str]]

_ROUNDS_MAX = 12
_WITNESSED_MAX = 100
OPENS_EXPIRED = (title(OPEN_EXPIRED), "true")


class LatestRead(NamedTuple):
    """The result of a read of the latest entry, even if that is a delete marker or has expired.

    head: The head of the drives that have decided the read, if they had the same.
    """

    position: Position
    found: ObjectReadResult
    head: KeyHead | None = None

    @property
    def id(self) -> str:
        return Timestamp(self.position.ticks).normal if self.position.is_version else NULL

    @property
    def is_marker(self) -> bool:
        return self.found.is_found and is_deleted(self.found.headers.get("content-type", ""))

    def exists(self, now: Timestamp | None) -> bool:
        """Returns whether readers see the entry as the key's object. Without `now`, its expiry is ignored."""
        headers = self.found.headers
        is_expired = now is not None and has_expired(headers, now)
        return self.found.is_found and not (self.is_marker or headers.get(HIDDEN) or is_expired)


def has_expired(headers: dict[str, str], now: Timestamp) -> bool:
    text = headers.get("x-delete-at", "")
    return text.isascii() and text.isdigit() and int(text) <= confirmed_s(now.seconds)


def _is_above(name: str, position: Position) -> bool:
    version_id = entry_id(name)
    return version_id is not None and Position(Timestamp.parse(version_id).ticks, True) > position


class KeyReader:
    """Reads one key in these policies, for one request. The methods raise EntriesUnavailable."""

    __slots__ = ("_services", "_environ", "_names", "_policies")

    def __init__(self, services: Services, environ: Environ, names: Names, policies: Sequence[int]) -> None:
        self._services = services
        self._environ = environ
        self._names = names
        self._policies = policies

    def stored(self, conditions: Headers = ()) -> LatestRead:
        """Reads the headers of the latest entry as they are stored."""
        return self.read("HEAD", self.headers(conditions), is_agreed=True)

    def headers(self, conditions: Headers = ()) -> Headers:
        """Returns the headers of a request that reads an entry as it is stored."""
        return [*stored_request("", self._policies[0], self._environ).headers, *conditions]

    def previous(self, position: Position) -> LatestRead:
        """Reads the headers of the latest entry below a position."""
        surveys = self.surveys()
        for _ in range(_ROUNDS_MAX):
            positions = [survey.read(survey.head_of, below=position, may_be_lost=True)[0] for survey in surveys]
            if (latest := self.latest_among(positions, "HEAD", self.headers())) is not None:
                return latest
        raise EntriesUnavailable

    def read(self, method: str, headers: Headers, *, is_newest: bool = False, is_agreed: bool = False) -> LatestRead:
        """Runs a GET or HEAD with these headers. The caller must close the body."""
        headers = headers if OPENS_EXPIRED in headers else [*headers, OPENS_EXPIRED]
        if len(self._policies) > 1:
            return self._read_moving(method, headers)
        found = self.read_entry(whole_key(self._names[2]), method, headers, is_newest=is_newest, is_agreed=is_agreed)
        if found.status < HTTPStatus.INTERNAL_SERVER_ERROR:
            text = found.headers.get(KEY_HEAD)
            head = KeyHead.parse(text) if text else None if CHANGED in found.headers else KeyHead()
            latest = LatestRead(Position.of(head) if head and found.is_found else Position(), found, head)
            return latest if found.is_vouched else self._witnessed(latest)
        survey = KeySurvey(self._services, self._environ, self._names, self._policies[0])
        latest = LatestRead(*survey.read(lambda name: self.read_entry(name, method, headers, is_agreed=True)))
        return latest if survey.is_vouched else self._witnessed(latest)

    def _witnessed(self, latest: LatestRead) -> LatestRead:
        """Returns a result unless the listing shows that the drives have lost a change of that entry or a later one.

        Each of these entries is read by its name, and that read fails if its row is later.
        """
        key, services = self._names[2], self._services
        own, place = name_at(key, latest.position), services.object_place(self._policies[0], *self._names)
        listed = listed_entries(services, place, uses_replication(self._environ), key)
        later = takewhile(lambda name: name == key or _is_above(name, latest.position), listed)
        with suppress(RowsUnavailable):
            names = dict.fromkeys([own, *islice(later, _WITNESSED_MAX)])
            reads = (self.read_entry(name, "HEAD", self.headers(), is_agreed=True) for name in names)
            if all(read.status < HTTPStatus.INTERNAL_SERVER_ERROR for read in reads):
                return latest
        latest.found.close()
        raise EntriesUnavailable

    def read_entry(
        self, name: str, method: str, headers: Headers, *, is_newest: bool = False, is_agreed: bool = False
    ) -> ObjectReadResult:
        """Runs a GET or HEAD of one stored name."""
        services, names = self._services, (*self._names[:2], name)
        path = "/" + "/".join(names)
        if len(self._policies) > 1:
            spanning = SpanningReader(services, self._environ, names, self._policies)
            return spanning.read(BackendRequest(method, "", headers), path)
        place = services.object_place(self._policies[0], *names)
        request = BackendRequest(method, place.path, headers, b"", (str(place.partition), path, place.digest.hex()))
        reader = reader_of(services, place, uses_replication(self._environ))
        return reader.read(request, path, is_newest=is_newest, is_agreed=is_agreed)

    def surveys(self) -> list[KeySurvey]:
        return [KeySurvey(self._services, self._environ, self._names, index) for index in sorted(self._policies)]

    def latest_among(
        self, positions: Sequence[Position], method: str, headers: Headers, *, may_be_lost: bool = False
    ) -> LatestRead | None:
        """Reads the latest of the entries that the policies have reported, or returns None if that is gone.

        may_be_lost: Return an entry of which only damage markers remain, with the time of its last change alone.
        """
        position = max(positions)
        if not position.ticks:
            return LatestRead(position, ObjectReadResult(HTTPStatus.NOT_FOUND, {}))
        name = name_at(self._names[2], position)
        found = self.read_entry(name, method, headers, is_agreed=True)
        if found.is_found:
            return LatestRead(position, found)
        if found.status != HTTPStatus.NOT_FOUND:
            if may_be_lost and (form := current_form(self._forms(name))).is_lost:
                return LatestRead(position, ObjectReadResult(found.status, {CHANGED: form.times.touched.internal}))
            raise EntriesUnavailable
        if len(self._policies) > 1:
            self._retire_removed(name)
        return None

    def _read_moving(self, method: str, headers: Headers) -> LatestRead:
        surveys, before = self.surveys(), None
        for _ in range(_ROUNDS_MAX):
            positions = [survey.read(survey.head_of, may_be_lost=True)[0] for survey in surveys]
            state = positions, [survey.greatest for survey in surveys]
            # An entry that the previous round did not see has been added since, and so was the latest one meanwhile.
            if before is not None and (state == before or max(positions) > max(before[0])):
                if (latest := self.latest_among(positions, method, headers)) is not None:
                    return latest if all(each.is_vouched for each in surveys) else self._witnessed(latest)
            before = state
        raise EntriesUnavailable

    def _retire_removed(self, name: str) -> None:
        """Removes the form that one policy still has of an entry whose tombstone is in the other."""
        forms = self._forms(name)
        current = current_form(forms).times
        for form in forms:
            if is_replaced(form, current.data):
                retire(self._services, self._environ, form)

    def _forms(self, name: str) -> list[PolicyForm]:
        try:
            return SpanningReader(self._services, self._environ, (*self._names[:2], name), self._policies).forms()
        except FormUnavailable:
            raise EntriesUnavailable from None
