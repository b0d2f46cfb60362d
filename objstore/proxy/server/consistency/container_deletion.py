"""Deletes a container only while it is empty. Clients see the container unchanged until it is gone.

    close     The proxy marks the container as closed in its metadata. Object PUTs and reads wait for the outcome.
    check     When all leases have expired, the proxy counts the objects. If there are any, it reopens the container.
    delete    The decision is now final. A PUT that began before the container was closed checks the container
              again after storing its object, finds it deleted, and is rolled back. A replica that another request has
              reopened refuses the DELETE, because it may have admitted PUTs. The proxy then closes it again.
    confirm   When a quorum has the deletion and no object, the proxy repeats the DELETE with a mark. The row of a
              failed PUT that arrives later cannot revive the container (container/passes/update/late_objects.py).

If all replicas were closed with the same timestamp until they applied the DELETE, no proxy can have seen the container
open since the check. The proxy then confirms the deletion without another read.

No PUT into a deleted container is therefore acknowledged, and no object is lost with its container. The proxy that
closes a container finishes within CLOSED_S. A request that has waited longer assumes that this proxy has failed, and
reopens the container. The rows of shards count as their root's (proxy/server/shards/deletion.py).

A deleted container is not created again while it has the rows of late objects, because it would inherit them. A
failed PUT whose row is still missing then stays out of the new container too: its object states which container has
admitted it, so that reads hide it and the object updater rolls it back (object/passes/update/outlived.py).
"""

from dataclasses import replace
from typing import NamedTuple

from objstore.backend.consistency.conflicts import ATTEMPTS
from objstore.core.errors import Damaged
from objstore.core.http.headers import title
from objstore.core.info import ContainerInfo
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.lease import LEASED
from objstore.core.wire.consistency.times import LATEST, timestamp_in
from objstore.core.wire.container_change import (
    CLOSED,
    CLOSED_AT,
    IF_EMPTY,
    OF_METADATA,
    OPEN,
    REOPENED,
    confirmed,
    is_confirmed,
)
from objstore.core.wire.container_info import HAS_ROWS, SHARD_GENERATION, deleted_at, settings
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.errors import damaged
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response
from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.proxy.server.consistency.database_timestamps import DatabaseTimestamp
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.responses import failure, write_response
from objstore.proxy.server.shards.deletion import deletion_refusal, shard_refusal
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.timestamps import timestamp_after
from objstore.proxy.server.write.update_targets import Headers
from objstore.runtime import green

CLOSED_S = 5.0
"""The longest time between closing a container and the request that deletes it."""
OUTCOME_TIMEOUT_S = 8.0
"""How long other requests wait for the outcome."""
_LATE_OBJECTS_S = 3600.0
"""How long after a deletion late objects keep the name from being used. Rows that outlast this may stem from damage."""
_POLL_INTERVAL_S = 0.05
_PAUSES_S = (0.0, 0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 1.6, 1.6)
"""The pause before each attempt, while late PUTs are rolled back. Their proxy may be waiting for a slow server."""


class _Closed(NamedTuple):
    """A container that is closed and empty.

    date: The timestamp for its deletion.
    since: The timestamp with which all of its replicas are closed, or "" if that is not known.
    latest: The latest timestamp with which this request has closed a replica.
    """

    info: ContainerInfo
    date: DatabaseTimestamp
    since: str
    latest: str


class ContainerDeletions:
    """The container deletion protocol. There is one instance per worker."""

    def __init__(self, infos: InfoCache, writes: ContainerWrites) -> None:
        self._infos = infos
        self._writes = writes

    def delete(self, request: Request, account: str, container: str, headers: Headers) -> Response:
        """Deletes the container and updates the account's listing.

        The listing is updated even if the container is already gone, because the request that deleted it may have
        failed with 503.
        """
        response, is_listed = failure(HTTPStatus.SERVICE_UNAVAILABLE), False
        for _ in range(ATTEMPTS):
            closed = self._close(request, account, container)
            if isinstance(closed, Response):
                response = closed
                break
            if (ended := self._delete(request, account, container, headers, closed)) is not None:
                response, is_listed = ended
                break
        is_gone = response.status in (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_FOUND)
        if is_gone and not (is_listed or self._writes.bring_row(request, account, container)):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        return response

    def _delete(
        self, request: Request, account: str, container: str, headers: Headers, closed: _Closed
    ) -> tuple[Response, bool] | None:
        """Returns the response and whether the account's listing reflects it, or None after a reopening."""
        before, date, since, latest = closed
        headers = [*headers, (title(CLOSED_AT), latest)]
        if before.shard_generation:
            headers = [*headers, (title(SHARD_GENERATION), before.shard_generation)]
        is_begun = is_done = False
        for pause_s in _PAUSES_S:
            green.sleep(pause_s)
            write = self._writes.send(request, "DELETE", account, container, headers, date)
            is_done = is_done or is_success(write.status)
            is_begun = is_begun or any(is_success(reply.status) for reply in write.replies)
            # A replica that has not responded may still apply a DELETE that the others have refused.
            is_begun = is_begun or (write.status == HTTPStatus.CONFLICT and bool(write.replicas.unanswered))
            if not is_begun:
                if any(REOPENED in reply.headers for reply in write.replies):
                    return None
                self._open(request, account, container)
                return write_response(write), False
            if since and date.is_final and not before.is_sharded and _closed_since(write) == since:
                after = ContainerInfo(HTTPStatus.NOT_FOUND)
            else:
                after = self._infos.container_with_rows(request.environ, account, container)
            if write.status == HTTPStatus.CONFLICT and not is_done and after.exists and not after.was_deleted:
                # The replicas that were read rejected the DELETE, and have not synced with the one that applied it.
                break
            if not (after.exists and after.was_deleted):
                is_confirmable = date.is_final and after.status == HTTPStatus.NOT_FOUND
                if is_confirmable and not self._confirm(request, account, container, date):
                    return failure(HTTPStatus.SERVICE_UNAVAILABLE), False
                # A repeated DELETE gets 404 if an earlier attempt succeeded.
                return _outcome(HTTPStatus.NO_CONTENT if is_done else write.status, after), is_confirmable
        # The objects are not being rolled back, so they stay and the container is restored. Later changes are kept.
        undoing = date._replace(stamp=Timestamp(date.stamp.ticks + 1)) if date.is_final else None
        undone = self._writes.send(request, "PUT", account, container, [*settings(before), OPEN], undoing)
        is_back = is_success(undone.status) and self._writes.bring_row(request, account, container)
        return failure(HTTPStatus.CONFLICT if is_back else HTTPStatus.SERVICE_UNAVAILABLE), False

    def has_late_objects(self, request: Request, account: str, container: str) -> bool:
        """Returns whether a deleted container still lists objects, after a wait for their proxies to roll them back."""
        for pause_s in _PAUSES_S:
            green.sleep(pause_s)
            _, headers = self._infos.container_head(request.environ, account, container)
            deleted = deleted_at(headers)
            is_recent = abs(self._infos.services.clock.now().seconds - deleted.seconds) < _LATE_OBJECTS_S
            if not (HAS_ROWS in headers and is_confirmed(deleted.internal) and is_recent):
                return False
        return True

    def wait_for_info(self, request: Request, account: str, container: str) -> ContainerInfo:
        """Returns the container's info for a PUT or a read of an object, waiting while the container is closed."""
        info = self._infos.container(request.environ, account, container)
        if not info.is_closed:
            return info
        until_s = green.monotonic() + OUTCOME_TIMEOUT_S
        while info.is_closed and green.monotonic() < until_s:
            green.sleep(_POLL_INTERVAL_S)
            info = self._infos.container(request.environ, account, container, fresh=True)
        if info.is_closed:
            self._open(request, account, container)
            info = self._infos.container(request.environ, account, container, fresh=True)
        return ContainerInfo(HTTPStatus.SERVICE_UNAVAILABLE) if info.is_closed else info

    def doubt(self, request: Request, account: str, container: str, began: ContainerInfo | None = None) -> int | None:
        """Checks the container after an object PUT, and returns None if the PUT stands.

        Returns 404 if the container was deleted during the PUT, and 503 if that is unknown. Returns 410 if another
        container has replaced the one that the PUT began with. The lease is usually still valid, so that no request is
        needed.
        """
        if not self._infos.is_strong:
            return None
        until_s = green.monotonic() + OUTCOME_TIMEOUT_S
        info = self._infos.container_leased(request.environ, account, container)
        while (info.is_closed or _may_replace(info, began)) and green.monotonic() < until_s:
            green.sleep(_POLL_INTERVAL_S)
            info = self._infos.container_now(request.environ, account, container)
        if began is not None and info.has_replaced(began):
            return HTTPStatus.GONE
        if _may_replace(info, began):
            return HTTPStatus.SERVICE_UNAVAILABLE
        if info.exists:
            # A deleted container appears to exist only because of this PUT, or of others that are being rolled back.
            return HTTPStatus.NOT_FOUND if info.was_deleted else None
        return HTTPStatus.NOT_FOUND if info.status == HTTPStatus.NOT_FOUND else HTTPStatus.SERVICE_UNAVAILABLE

    def _close(self, request: Request, account: str, container: str) -> _Closed | Response:
        """Closes the container if it is empty. Otherwise the container stays open, and an error is returned."""
        cached = self._infos.container_leased(request.environ, account, container)
        if cached.lacks_rows:
            return damaged(Damaged("The bucket's listing"))
        if_empty = _seems_empty(cached)
        if not if_empty and (refused := _refusal(self._inspect(request, account, container))) is not None:
            return refused
        closed = self._close_and_check(request, account, container, if_empty=if_empty)
        # Reopening a deleted container would only make a replica refuse a DELETE that is still on its way.
        if isinstance(closed, Response) and closed.status != HTTPStatus.NOT_FOUND:
            self._open(request, account, container)
        return closed

    def _close_and_check(self, request: Request, account: str, container: str, *, if_empty: bool) -> _Closed | Response:
        for _ in range(ATTEMPTS):
            give_up_s = green.monotonic() + CLOSED_S
            write = self._post_state(request, account, container, CLOSED, *([IF_EMPTY] if if_empty else []))
            if not is_success(write.status):
                return write_response(write)
            # Choose the timestamp before the check: an object that the check misses is then newer, and survives.
            since = _closed_since(write)
            if since and not any(LEASED in reply.headers for reply in write.replies):
                latest = (timestamp_in(reply.headers, LATEST) for reply in write.replies)
                date = DatabaseTimestamp(timestamp_after(self._infos.services.clock, *latest), is_final=True)
            elif (chosen := self._writes.date(request, account, container)) is not None:
                date = chosen
            else:
                break
            info = self._inspect(request, account, container)
            if (refused := _refusal(info)) is not None:
                return refused
            if green.monotonic() > give_up_s:
                continue  # A request may have reopened the container by now, so it is closed again.
            was_refused = if_empty and any(
                is_success(each.status) and not each.headers.get(CLOSED_AT) for each in write.replies
            )
            # Otherwise a concurrent deletion has reopened the container, or it has been created again.
            if info.is_closed and not was_refused:
                return _Closed(info, date, since, max(reply.headers.get(CLOSED_AT, "") for reply in write.replies))
            if_empty = False
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def _confirm(self, request: Request, account: str, container: str, date: DatabaseTimestamp) -> bool:
        """Confirms a deletion after which a quorum had no objects. Returns whether the account has it too.

        A PUT that is acknowledged has its row on a quorum before it checks the container, so the count included it.
        """
        write = self._writes.send(request, "DELETE", account, container, [], date._replace(stamp=confirmed(date.stamp)))
        is_stored = write.status < HTTPStatus.INTERNAL_SERVER_ERROR
        return is_stored and self._writes.is_listed(request, account, container, write)

    def _inspect(self, request: Request, account: str, container: str) -> ContainerInfo:
        """Returns the container's info, counting its rows and those of its shards."""
        info = self._inspect_root(request, account, container)
        if not info.is_sharded:
            return info
        check = shard_refusal if info.shard_generation else deletion_refusal
        status = check(self._infos.services, request, f"{account}/{container}", info)
        if status is None:
            return (
                replace(info, object_count=0, entry_count=0)
                if info.shard_generation
                else self._inspect_root(request, account, container)
            )
        # The counts of a root lag behind its shards.
        return replace(info, entry_count=1) if status == HTTPStatus.CONFLICT else ContainerInfo(status)

    def _inspect_root(self, request: Request, account: str, container: str) -> ContainerInfo:
        """Returns the root's info with its rows. Waits if it is deleted and has only rows that are being rolled
        back."""
        info = self._infos.container_with_rows(request.environ, account, container)
        if not (info.exists and info.was_deleted):
            return info
        info = self._infos.container(request.environ, account, container, fresh=True)
        return self._infos.container_with_rows(request.environ, account, container) if info.exists else info

    def _open(self, request: Request, account: str, container: str) -> None:
        """Reopens the container. If this reaches too few replicas, the next request that waits repeats it."""
        self._post_state(request, account, container, OPEN)

    def _post_state(self, request: Request, account: str, container: str, *headers: tuple[str, str]) -> ReplicatedWrite:
        return self._writes.send(request, "POST", account, container, [OF_METADATA, *headers])


def _may_replace(info: ContainerInfo, began: ContainerInfo | None) -> bool:
    """Returns whether a container was deleted and created since a PUT began, and a confirmation may still follow.

    The confirmation would hide the PUT's object. Without one, the deletion may have been undone.
    """
    if began is None or not (began.exists and info.exists) or info.was_deleted or info.has_replaced(began):
        return False
    return began.last_put < info.last_deletion


def _seems_empty(cached: ContainerInfo) -> bool:
    return cached.exists and not (cached.entry_count or cached.is_sharded or cached.was_deleted)


def _closed_since(write: ReplicatedWrite) -> str:
    """Returns the timestamp with which all replicas were closed at a successful write, or "" if they differ."""
    replies = write.counted_replies
    found = {
        reply.headers.get(CLOSED_AT, "") if reply.is_primary and is_success(reply.status) else "" for reply in replies
    }
    return found.pop() if len(found) == 1 and len(replies) == write.replicas.count and write.seats is None else ""


def _refusal(info: ContainerInfo) -> Response | None:
    """Returns the error response if the container cannot be deleted."""
    if info.exists:
        return failure(HTTPStatus.CONFLICT) if info.entry_count else None
    is_gone = info.status == HTTPStatus.NOT_FOUND
    return failure(HTTPStatus.NOT_FOUND if is_gone else HTTPStatus.SERVICE_UNAVAILABLE)


def _outcome(status: int, after: ContainerInfo) -> Response:
    """Returns the response to a DELETE that some replicas have applied.

    status: The combined status of the replicas.
    after: The container's info afterwards: deleted, created again, or unknown. If no quorum has applied the DELETE, the
    replicas that were read may also have missed it.
    """
    if status == HTTPStatus.NOT_FOUND:
        return failure(status)
    if not is_success(status) and after.status != HTTPStatus.NOT_FOUND:
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)
    return Response(HTTPStatus.NO_CONTENT, {"content-type": HTML})
