"""The steps from which the object layer builds its operations: read, list, write and delete, with system permissions.

Only this module and order.py take timestamps from a clock. A step returns a typed result. A client's own request
keeps its response, whose status the object layer reads itself, as in proxy/object_layer/entries/requests.py. Each step
passes the filters behind versioned_writes, so that encryption, the access log and third-party filters see it. Its
`environ` is the request that the step belongs to.
"""

import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from objstore.core import uploads
from objstore.core.encryption import ENCRYPTION
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.undo import parse_at
from objstore.core.version_names import CHOSEN_ID, ID_TAKEN, NONCE, NULL_WRITTEN, follow_up_timestamp
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_change import ON_QUORUM
from objstore.core.wire.object_read import CHANGED, OPEN_EXPIRED, WRITTEN
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.proxy.adapter.contents import WriteContent, copy_metadata
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.links import SYSMETA
from objstore.proxy.adapter.listing_rows import rewrite_listing
from objstore.proxy.adapter.order import AsNewVersion, Exactly, Order, next_version_id, timestamp_for
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.subrequests import internal_environ, list_rows, path_of
from objstore.proxy.adapter.terms import NO_TERMS, Check, WriteTerms, as_read, chained
from objstore.proxy.authz.removal import KEEPS_CONTENT
from objstore.runtime.clock import Clock, DatingClock
from objstore.storage.metadata_merge import S3_ATTRIBUTES

_RESPONSE_BYTES_MAX = 65536
_NONCE_KEY = environ_key(NONCE)
_POSTED = (HTTPStatus.ACCEPTED, HTTPStatus.TEMPORARY_REDIRECT)
"""The statuses of a POST that has changed an object or a symlink."""


@dataclass(frozen=True, slots=True)
class _Result:
    """response: The proxy's response, whose body is in memory."""

    response: SubResponse

    def __str__(self) -> str:
        return f"status {self.response.status}"


class Applied(_Result):
    """The write has taken effect. So has the deletion of a name that did not exist, which leaves a tombstone."""

    @property
    def found_nothing(self) -> bool:
        return self.response.status == HTTPStatus.NOT_FOUND

    @property
    def is_on_quorum(self) -> bool:
        """Whether a quorum has stored a POST. Otherwise it may count as overwritten by a write that has not seen it."""
        return ON_QUORUM in self.response.headers


class Superseded(_Result):
    """The name has a write that is at least as new. This one counts as stored and overwritten."""


class Conflicted(_Result):
    """The write has lost to a concurrent one and has had no effect. Only a read shows whether the other has had any."""

    @property
    def taken_until(self) -> Timestamp | None:
        """The latest id that a new version has met, which may be ZERO, or None if that was not the conflict."""
        headers = self.response.headers
        return timestamp_in(headers, CHANGED) if ID_TAKEN in headers else None


class Refused(_Result):
    """The write has had no effect, and would have none with a later timestamp."""

    @property
    def has_failed_condition(self) -> bool:
        return self.response.status == HTTPStatus.PRECONDITION_FAILED

    @property
    def is_unacceptable(self) -> bool:
        """Whether the container is missing, or does not accept the name or the metadata."""
        return self.response.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND)

    def as_error(self) -> OperationRefused:
        response = self.response
        return OperationRefused(Response(response.status, response.headers, b"".join(response.body)))


class InDoubt(_Result):
    """Too few servers have responded. The write may still take effect."""


WriteResult = Applied | Superseded | Conflicted | Refused | InDoubt
Written = Applied | Superseded
"""The write has its place in the order of the name's writes."""
Overtaken = Superseded | Conflicted
"""Readers do not see the write because of another one."""


def is_gone(result: WriteResult) -> bool:
    """Returns whether a name does not exist after its deletion. That includes a name whose container is missing."""
    return isinstance(result, Applied) or result.response.status == HTTPStatus.NOT_FOUND


class NameState(NamedTuple):
    """What is stored under a name, without following a symlink. If nothing is, the headers describe the tombstone."""

    is_there: bool
    headers: dict[str, str]
    response: SubResponse

    @property
    def changed(self) -> Timestamp:
        """The timestamp of the last write or deletion, or ZERO if there has been none."""
        return timestamp_in(self.headers, CHANGED)


class ObjectStore:
    """The store behind `app`, which is the rest of the pipeline. There is one instance per worker.

    page_rows: The number of rows in a full page of a listing, or 0 if it is unknown.
    """

    def __init__(self, app: WSGIApp, clock: Clock, page_rows: int = 0) -> None:
        self.app = app
        self.clock: Clock = DatingClock(clock)
        self.page_rows = page_rows

    def forward(self, environ: Environ) -> SubResponse:
        """Executes a client's own request, which the proxy authorizes."""
        return call(self.app, environ)

    def execute(self, request: ObjectRequest) -> SubResponse:
        """Works like forward()."""
        return call(self.app, request.environ)

    def execute_listing(
        self, request: ObjectRequest, mark: bytes | tuple[bytes, ...], change: Callable[[Row], None]
    ) -> SubResponse:
        """Executes a client's listing. If a `mark` occurs in it, change() edits each row."""
        return call(partial(rewrite_listing, self.app, mark=mark, change=change), request.environ)

    def head(
        self, environ: Environ, name: ClientPath, *, is_newest: bool = True, if_expired: bool = False
    ) -> NameState:
        """Raises StoreUnavailable. Without `is_newest`, any replica may respond unless the policy is strong."""
        newest = {"x_newest": "true"} if is_newest else {}
        newest |= {OPEN_EXPIRED: "true"} if if_expired else {}
        response = call(self.app, internal_environ(environ, "HEAD", path_of(name), "symlink=get", **newest))
        response.discard()
        return state_of(response)

    def open(
        self, environ: Environ, name: ClientPath, span: range | None = None, *, if_expired: bool = False
    ) -> NameState:
        """Works like head(), but the response has the body or a range of it, and the caller must close it."""
        more = {} if span is None else {"range": f"bytes={span.start}-{span.stop - 1}"}
        more |= {OPEN_EXPIRED: "true"} if if_expired else {}
        get = internal_environ(environ, "GET", path_of(name), "symlink=get", x_newest="true", **more)
        return state_of(call(self.app, get))

    def rows(
        self,
        environ: Environ,
        container: ClientPath,
        prefix: str,
        *,
        after: str = "",
        expected: int = 0,
        delimiter: str = "",
        reverse: bool = False,
        more: Mapping[str, str] | None = None,
    ) -> Iterator[Row]:
        """Yields the listing rows with a prefix. `expected` is how many the caller needs. Raises StoreUnavailable."""
        name, size = container.container or "", min(expected or self.page_rows, self.page_rows or expected)
        return list_rows(
            self.app,
            environ,
            container,
            name,
            prefix,
            page_rows=size,
            marker=after,
            delimiter=delimiter,
            reverse=reverse,
            more=more,
        )

    def write(
        self,
        environ: Environ,
        name: ClientPath,
        content: WriteContent,
        order: Order = None,
        *,
        terms: WriteTerms = NO_TERMS,
    ) -> WriteResult:
        put = terms.apply(content.request(environ, name))
        if isinstance(order, AsNewVersion):
            put[_NONCE_KEY] = os.urandom(4).hex()
        return self._send(put, order)

    def post(
        self, environ: Environ, name: ClientPath, headers: Mapping[str, str], order: Order, facts: Environ
    ) -> WriteResult:
        """Replaces the metadata of an object or of a symlink itself. `facts` are further environ entries."""
        post = internal_environ(environ, "POST", path_of(name)) | facts
        result = self._send(post | {environ_key(header): value for header, value in headers.items()}, order)
        return Applied(result.response) if result.response.status in _POSTED else result

    def time_named(self, text: str) -> Timestamp:
        """Returns the time at which a client reads, which may be `now`. Raises BadRequest."""
        return parse_at(text, self.clock.now())

    def new_upload_id(self) -> str:
        return uploads.new_id(self.clock.now(), os.urandom(8))

    def next_id(self, after: Timestamp, lead_s: float = 0.0) -> Timestamp:
        """Returns the id for a version that follows a change. It leads the clock by at least `lead_s`."""
        return next_version_id(after, Timestamp(self.clock.now().ticks + Timestamp.from_seconds(lead_s).ticks))

    def first_time_after(self, change: Timestamp) -> Timestamp:
        """Returns the current time, or the tick after a change that is ahead of the clock.

        Unlike next_id(), it cannot pass the next write of the name.
        """
        return max(self.clock.now(), Timestamp(change.ticks + 1))

    def delete(
        self,
        environ: Environ,
        name: ClientPath,
        order: Order = None,
        *,
        terms: WriteTerms = NO_TERMS,
    ) -> WriteResult:
        return self._send(terms.apply(internal_environ(environ, "DELETE", path_of(name))), order)

    def touch(
        self,
        environ: Environ,
        name: ClientPath,
        found: NameState,
        *,
        renews_row: bool = False,
        more: Mapping[str, str] | None = None,
    ) -> WriteResult:
        """Repeats an object's metadata in a conditional POST, which conflicts if the object has changed since `found`.

        Clients see no change, but a conditional write that has read the object before has to read it again.

        renews_row: The listing row changes too. That takes a later tick, because a row does not keep a POST's offset.
        more: Further headers that the POST sets.
        """
        post = _repeating(environ, name, found.headers, more or {})
        post |= {keys.CONDITION: as_read, KEEPS_CONTENT: True}
        stamp = Timestamp(found.changed.ticks + 1) if renews_row else follow_up_timestamp(found.changed)
        result = self._send(post, Exactly(stamp))
        return Applied(result.response) if result.response.status in _POSTED else result

    def annotate(
        self,
        environ: Environ,
        name: ClientPath,
        stored: Mapping[str, str],
        more: Mapping[str, str],
        terms: WriteTerms = NO_TERMS,
    ) -> WriteResult:
        """Adds headers to an object whose `stored` headers never change, in a POST that is refused if it is gone."""
        # The servers keep these attributes themselves, and the proxy would record that they have changed.
        repeated = {header: value for header, value in stored.items() if not header.startswith(S3_ATTRIBUTES)}
        result = self._send(terms.apply(_repeating(environ, name, repeated, more)), None)
        return Applied(result.response) if result.response.status in _POSTED else result

    def delete_as_client(self, environ: Environ, order: Order) -> WriteResult:
        """Executes a client's own DELETE, with its permissions and its condition."""
        return self._send(dict(environ), order)

    def stamp_of(self, order: Order, method: str) -> Timestamp | None:
        """Returns the timestamp of a write with an order, or None if the proxy chooses it."""
        return timestamp_for(order, self.clock, is_deletion=method == "DELETE")

    def apply_order(self, request: Environ, order: Order) -> None:
        """Gives a write the timestamp of its order."""
        if (stamp := self.stamp_of(order, request["REQUEST_METHOD"])) is not None:
            request["HTTP_X_TIMESTAMP"] = stamp.internal

    def _send(self, request: Environ, order: Order) -> WriteResult:
        is_deletion = request["REQUEST_METHOD"] == "DELETE"
        self.apply_order(request, order)
        if is_unique := isinstance(order, AsNewVersion):
            request[keys.NAMED_BY_TIME] = True
        response = call(self.app, request)
        response.body = (response.read(_RESPONSE_BYTES_MAX),)
        status = response.status
        if status == HTTPStatus.CONFLICT:
            # The callbacks of an upload can refuse it with this status too.
            is_by_callback = is_unique and ID_TAKEN not in response.headers
            return Refused(response) if is_by_callback else Conflicted(response)
        if response.is_success:
            return Superseded(response) if status == HTTPStatus.ACCEPTED else Applied(response)
        if is_deletion and status == HTTPStatus.NOT_FOUND and CHANGED in response.headers:
            return Applied(response)  # It has left a tombstone. The 404 of a failed condition has no timestamp.
        return Refused(response) if status < HTTPStatus.INTERNAL_SERVER_ERROR else InDoubt(response)


def proposed_id(environ: Environ, clock: Clock) -> Timestamp:
    """Returns the version id that an early response has announced to the client, or else the current time."""
    return next(iter(environ.get(CHOSEN_ID, ())), None) or clock.now()


def check_before_commit(put: Environ, check: Check) -> None:
    """Makes a PUT call check() when its body has arrived, after its other callbacks. It raises OperationRefused."""
    put[keys.BEFORE_COMMIT] = chained(put.get(keys.BEFORE_COMMIT), check)


def _repeating(environ: Environ, name: ClientPath, stored: Mapping[str, str], more: Mapping[str, str]) -> Environ:
    """Returns a POST that repeats an object's metadata, and sets further headers."""
    post = internal_environ(environ, "POST", path_of(name))
    posted = (pair for pair in stored.items() if not pair[0].startswith(SYSMETA) or pair[0] == ENCRYPTION)
    copy_metadata(post, dict(posted))
    return post | {environ_key(header): value for header, value in more.items()}


def state_of(response: SubResponse) -> NameState:
    is_there = response.status in (HTTPStatus.OK, HTTPStatus.PARTIAL_CONTENT)
    if not is_there:
        response.discard()
        if response.status != HTTPStatus.NOT_FOUND:
            raise StoreUnavailable("The object or one of its versions could not be read.")
    return NameState(is_there, response.headers, response)


def written_time(headers: Mapping[str, str]) -> Timestamp:
    """Returns the original time of a stored object."""
    return Timestamp(timestamp_in(headers, NULL_WRITTEN if NULL_WRITTEN in headers else WRITTEN).ticks)
