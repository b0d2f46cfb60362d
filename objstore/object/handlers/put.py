"""The PUT handler, which receives the body, makes the object durable, sends the container updates and responds with
201.

put_body.py receives the body, and put_fragment.py handles erasure-coded policies.

A POST with a later timestamp than the upload also applies to the new body. That is wrong if the proxy's clock is
behind. The server therefore sends X-Objstore-Later in the response, and the proxy gives the upload a new timestamp.

See doc/formats/servers.md. Source: tests/vectors/wire.
"""

from collections.abc import Mapping
from typing import NamedTuple

from objstore.core.entries import entry_id
from objstore.core.errors import Conflict
from objstore.core.http.headers import LATER
from objstore.core.info import ADMITTED
from objstore.core.wire.container_update import ContainerUpdate, listing_values
from objstore.core.wire.entries import KEYED
from objstore.core.wire.object_change import OF_LATER_CONTAINER, is_from_deleted_container, replacement_headers
from objstore.core.wire.object_lock import UNCHECKED, is_unchecked
from objstore.core.wire.object_put import SAME_WRITE
from objstore.core.wire.update_targets import listed
from objstore.core.wire.write_identity import is_same_write
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.errors import refused
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.expiry import ExpiryUpdates
from objstore.object.handlers.put_body import (
    PutBody,
    PutParameters,
    announced_headers,
    is_unwanted,
    parse_put,
    refuse_conditional,
    without_rival_overrides,
)
from objstore.object.handlers.put_fragment import FragmentPut
from objstore.object.updates.container_updates import (
    MoreHeaders,
    RowUpdate,
    UpdateDestinations,
    cause_of,
    container_replicas,
)
from objstore.storage.engine import ETAG, Absent, StoredObject


class _Replaced(NamedTuple):
    """The state that an upload replaces.

    delete_at_s: The old object's expiry time, or None.
    later: The header that reports a later POST, which stays in effect.
    report: The headers that describe the old object in the response.
    """

    delete_at_s: int | None = None
    later: Mapping[str, str] = frozendict()
    report: Mapping[str, str] = frozendict()


class PutHandler:
    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._expiries = ExpiryUpdates(context)
        self._put_fragment = FragmentPut(context)

    def __call__(self, request: Request) -> Response:
        upload = parse_put(self._context, request)
        if upload is None:
            return plain(HTTPStatus.LENGTH_REQUIRED, "Missing Content-Length header")
        if upload.address.policy_index in self._context.schemes:
            return self._put_fragment(request, upload)
        sync_headers, stored, lost = self._context.stat_for_write(request, upload.address)
        refuse_conditional(request, lost)
        replaced = self._check_existing(request, upload, stored)
        if isinstance(replaced, Response):
            return replaced
        body = PutBody(self._context, request, upload)
        with self._context.change(request, upload.address.device) as change:
            with body.intake:
                headers = body.receive()
                if isinstance(headers, Response):
                    return headers
                replicas = container_replicas(request, upload.path)
                change.begin()
                with self._context.updates.announced(replicas):
                    self._store(upload, body, headers)
                size = body.intake.size
            more = self._report(request, upload, replaced.delete_at_s, headers, size, replicas)
        own = {**replaced.report, **sync_headers, **self._context.primaries(upload.address)}
        return plain(HTTPStatus.CREATED, headers={"etag": f'"{headers[ETAG]}"', **replaced.later, **more, **own})

    def _store(self, upload: PutParameters, body: PutBody, headers: dict[str, str]) -> None:
        """Stores the body, unless a copy of the same write has overtaken it."""
        try:
            body.store(headers)
        except Conflict:
            _, stored = self._context.stat(upload.address)
            if isinstance(stored, Absent) or not stored.timestamp == stored.data_timestamp == upload.timestamp:
                raise
            if not is_same_write(stored.headers, headers):
                raise

    def _check_existing(
        self, request: Request, upload: PutParameters, stored: StoredObject | Absent
    ) -> _Replaced | Response:
        """Checks the upload against the stored state. Raises Conflict if the stored version is at least as new."""
        if isinstance(stored, Absent):
            if stored.timestamp is not None and stored.timestamp >= upload.timestamp:
                raise Conflict(upload.address.name, stored.timestamp)
            return _Replaced()
        if is_from_deleted_container(request.header, stored.headers):
            return plain(HTTPStatus.GONE, OF_LATER_CONTAINER)
        if is_unwanted(self._context, request, stored):
            return plain(HTTPStatus.PRECONDITION_FAILED, "The object exists")
        if stored.data_timestamp == upload.timestamp:
            headers = dict(self._report_again(without_rival_overrides(request, stored), upload, stored))
            if is_same_write(stored.headers, announced_headers(self._context, request, upload)):
                headers[SAME_WRITE] = "yes"
            return refused(Conflict(upload.address.name, upload.timestamp), headers)
        if stored.data_timestamp > upload.timestamp:
            raise Conflict(upload.address.name, stored.data_timestamp)
        if is_unchecked(request.header, stored.headers):
            return plain(HTTPStatus.FORBIDDEN, UNCHECKED)
        later = {LATER: stored.timestamp.internal} if stored.timestamp > upload.timestamp else {}
        return _Replaced(stored.delete_at_s, later, replacement_headers(stored.headers))

    def _report_again(self, request: Request, upload: PutParameters, stored: StoredObject) -> MoreHeaders:
        """Resends the rows of an object that this same PUT has already stored.

        They go to servers that the first request did not name, or did not reach before it failed
        (proxy/server/write/target_takeover.py).
        """
        upload = upload._replace(delete_at_s=stored.delete_at_s)
        replicas = container_replicas(request, upload.path)
        return self._report(request, upload, None, stored.headers, stored.size, replicas, is_again=True)

    def _report(
        self,
        request: Request,
        upload: PutParameters,
        old_delete_at_s: int | None,
        headers: dict[str, str],
        size: int,
        replicas: UpdateDestinations,
        *,
        is_again: bool = False,
    ) -> MoreHeaders:
        """Sends the rows for the expiry queue and the container."""
        path = upload.path
        queued = self._expiries.changed(
            request, path, upload.address, upload.timestamp, size, upload.delete_at_s, old_delete_at_s
        )
        row_values = listing_values(size, headers, request.header)
        device, policy_index = upload.address.device, upload.address.policy_index
        row = ContainerUpdate(
            "PUT", *path.of_object, policy_index, upload.timestamp, *row_values,
            cause=cause_of(request), admitted=headers.get(ADMITTED, ""),
        )  # fmt: skip
        if request.header(KEYED) is not None and entry_id(row.obj) is not None:
            # The proxy may withdraw this id. It asks for the row once the write stands.
            self._context.updates.send(device, policy_index, queued)
            self._context.updates.keep(device, policy_index, row, replicas)
            return listed([False] * len(replicas.targets))
        return self._context.updates.send(device, policy_index, [*queued, RowUpdate(row, replicas)], is_again=is_again)
