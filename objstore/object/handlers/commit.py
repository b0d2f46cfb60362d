"""COMMIT, ABORT and DISCARD, which settle a prepared version of an erasure-coded object (core/wire/fragments.py).

The rows of a version are sent only after its commit, because a version that is merely prepared may never become the
object.
"""

from functools import partial

from objstore.core.errors import BadRequest, Damaged
from objstore.core.http.headers import is_true
from objstore.core.names import BackendPath
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import ABORT, COMMIT, FORCED, KEEP_ROW, WRITE_ID, CommitResult, commit_token
from objstore.core.wire.update_targets import AGAIN
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.expiry import ExpiryUpdates
from objstore.object.updates.container_updates import (
    NO_MORE_HEADERS,
    MoreHeaders,
    RowUpdate,
    cause_of,
    container_replicas,
)
from objstore.object.updates.stored_row import row_of
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Absent
from objstore.storage.fragments import files_of, is_committed

_REASONS = {
    CommitResult.MISSING: "The drive has no fragment with this timestamp",
    CommitResult.REFUSED: "The version has been aborted, or its fragment belongs to another write",
}


class VersionCommits:
    """The handler of COMMIT, ABORT and DISCARD."""

    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._expiries = ExpiryUpdates(context)

    def __call__(self, request: Request) -> Response:
        """Raises BadRequest, UnknownPolicy, DeviceUnavailable or InsufficientStorage."""
        context = self._context
        path, address = context.locate_for_change(request)
        if address.policy_index not in context.schemes:
            raise BadRequest(
                f"{request.method} needs an erasure-coded policy, but policy {address.policy_index} is not"
            )
        timestamp, engine = request.timestamp(), context.engine(address)
        if request.method == COMMIT:
            return self._commit(request, path, address, timestamp)
        sync_headers = context.sync_headers(address)
        settle = engine.abort_version if request.method == ABORT else engine.discard_version
        lost = context.threads.read_short(address.device, context.lost_state, address)
        is_lost = lost is not None and is_committed(lost, timestamp)
        if not is_lost and context.threads.run(address.device, settle, address, timestamp):
            return Response(HTTPStatus.NO_CONTENT, sync_headers | context.fragment_state(address))
        return plain(HTTPStatus.CONFLICT, "The version is committed", headers=context.fragment_state(address))

    def _commit(self, request: Request, path: BackendPath, address: ObjectAddress, timestamp: Timestamp) -> Response:
        """Commits a version, and sends the rows of the object."""
        context, more = self._context, NO_MORE_HEADERS
        sync_headers, before = context.stat(address)
        result = CommitResult.REFUSED
        if not self._is_of_another_write(request, address, timestamp):
            commit = partial(
                context.engine(address).commit_version,
                address,
                timestamp,
                is_forced=is_true(request.header(FORCED)),
            )
            with context.change(request, address.device) as change:
                change.begin()
                # Removing the large fragment of the old version takes long.
                run = context.threads.run_short if isinstance(before, Absent) else context.threads.run
                result = run(address.device, commit)
                if result not in _REASONS:
                    old_s = None if isinstance(before, Absent) else before.delete_at_s
                    is_again = is_true(request.header(AGAIN))
                    more = self.report(request, path, address, old_s, timestamp, is_again=is_again)
        if result is CommitResult.MISSING:
            lost = context.threads.read_short(address.device, context.lost_state, address)
            if lost is not None and files_of(lost, timestamp):
                raise Damaged("The object")
        headers = {**more, **sync_headers, **context.fragment_state(address)}
        return plain(result.value, _REASONS.get(result, ""), headers=headers)

    def report(
        self,
        request: Request,
        path: BackendPath,
        address: ObjectAddress,
        old_delete_at_s: int | None,
        timestamp: Timestamp | None = None,
        *,
        is_again: bool = False,
    ) -> MoreHeaders:
        """Sends the rows of the committed version or the tombstone.

        old_delete_at_s: The expiry time of the version that the request has replaced.
        timestamp: The version that the request has committed. A newer one may have superseded it.
        """
        _, stored = self._context.stat(address)
        if stored.timestamp is None:
            return NO_MORE_HEADERS
        reports: list[RowUpdate] = []
        if isinstance(stored, Absent) or stored.data_timestamp > (timestamp or stored.data_timestamp):
            row = row_of(path, address.policy_index, stored)
        else:
            row = row_of(path, address.policy_index, stored, request.header)
            reports += self._expiries.changed(
                request,
                path,
                address,
                stored.data_timestamp,
                stored.object_size,
                stored.delete_at_s,
                old_delete_at_s,
            )
        reports.append(RowUpdate(row._replace(cause=cause_of(request)), container_replicas(request, path)))
        if is_true(request.header(KEEP_ROW)):
            reports = [RowUpdate(row, replicas._replace(is_broken=True)) for row, replicas in reports]
        return self._context.updates.send(address.device, address.policy_index, reports, is_again=is_again)

    def _is_of_another_write(self, request: Request, address: ObjectAddress, timestamp: Timestamp) -> bool:
        identity = request.header(WRITE_ID)
        if not identity:
            return False
        _, stored = self._context.stat(address, timestamp)
        return not isinstance(stored, Absent) and commit_token(stored.headers) != identity
