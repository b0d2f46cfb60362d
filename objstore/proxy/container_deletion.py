"""ContainerDeletions: a container is deleted only while it is empty, and everybody sees it as it was until it is gone.

    close     its metadata says that it is about to be deleted. Who wants to put something into it waits for the outcome
    look      once no machine goes by what was before. What is there by now keeps the container: it is opened again
    delete    this is settled now. What was begun before the container was closed, and comes only now, looks at it again
              when it is stored, finds it gone, and is taken back

So nothing is acknowledged into a container that is deleted, and nothing is lost with one. Who closes a container is
done with it within CLOSED_S. Who has waited for longer opens it: the other one is gone.
"""

from __future__ import annotations

from dataclasses import replace

from objstore.core.info import ContainerInfo
from objstore.core.timestamp import Timestamp
from objstore.http.request import Request
from objstore.http.response import HTML, Response
from objstore.http.status import HTTPStatus, is_success
from objstore.proxy.answers import failure, write_answer
from objstore.proxy.container_write import ContainerWrites
from objstore.proxy.database_dates import Date
from objstore.proxy.info import Infos
from objstore.proxy.shards.deletion import deletion_refusal
from objstore.proxy.targets import Headers
from objstore.proxy.timestamps import ATTEMPTS
from objstore.proxy.write import Write
from objstore.runtime import green
from objstore.wire.container_change import CLOSED, OF_METADATA, OPEN
from objstore.wire.container_info import settings

CLOSED_S = 5.0
"""From closing a container to the request that deletes it."""
PATIENCE_S = 8.0
"""How long others wait for the outcome."""
_LOOK_INTERVAL_S = 0.05
_PAUSES_S = (0.0, 0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 1.6, 1.6)
"""Before each try, while what came too late is taken back. Its proxy may be waiting for a slow server."""


class ContainerDeletions:
    """One per worker."""

    def __init__(self, infos: Infos, writes: ContainerWrites) -> None:
        self._infos = infos
        self._writes = writes

    def delete(self, request: Request, account: str, container: str, headers: Headers) -> Response:
        """Also who finds it gone sees to the account's listing: the one who deleted it may have been told 503."""
        answer = self._delete(request, account, container, headers)
        is_gone = answer.status in (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_FOUND)
        if is_gone and not self._writes.bring_row(request, account, container):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        return answer

    def _delete(self, request: Request, account: str, container: str, headers: Headers) -> Response:
        refused = _refusal(self._look(request, account, container))
        if refused is not None:
            return refused
        closed = self._close(request, account, container)
        if isinstance(closed, Response):
            self._open(request, account, container)
            return closed
        before, date = closed
        is_begun = is_done = False
        for pause_s in _PAUSES_S:
            green.sleep(pause_s)
            write = self._writes.send(request, "DELETE", account, container, headers, date)
            is_done = is_done or is_success(write.status)
            is_begun = is_begun or any(is_success(reply.status) for reply in write.replies)
            if not is_begun:
                self._open(request, account, container)
                return write_answer(write)
            after = self._infos.container_with_rows(request.environ, account, container)
            if write.status == HTTPStatus.CONFLICT and not is_done and after.exists and not after.was_deleted:
                break  # Those who were asked have refused, and have not heard from the one who did it.
            if not (after.exists and after.was_deleted):
                # Once it was done, a second time finds nothing.
                return _outcome(HTTPStatus.NO_CONTENT if is_done else write.status, after)
        # Nobody takes back what is there: then it stays, and so does the container. What was changed since, stands.
        undoing = date._replace(stamp=Timestamp(date.stamp.ticks + 1)) if date.is_final else None
        undone = self._writes.send(request, "PUT", account, container, [*settings(before), OPEN], undoing)
        is_back = is_success(undone.status) and self._writes.bring_row(request, account, container)
        return failure(HTTPStatus.CONFLICT if is_back else HTTPStatus.SERVICE_UNAVAILABLE)

    def settled(self, request: Request, account: str, container: str) -> ContainerInfo:
        """The container for who wants to put something into it: not while it is about to be deleted."""
        info = self._infos.container(request.environ, account, container)
        if not info.is_closed:
            return info
        until_s = green.monotonic() + PATIENCE_S
        while info.is_closed and green.monotonic() < until_s:
            green.sleep(_LOOK_INTERVAL_S)
            info = self._infos.container(request.environ, account, container, fresh=True)
        if info.is_closed:
            self._open(request, account, container)
            info = self._infos.container(request.environ, account, container, fresh=True)
        return ContainerInfo(HTTPStatus.SERVICE_UNAVAILABLE) if info.is_closed else info

    def doubt(self, request: Request, account: str, container: str) -> int | None:
        """Why what was put into a container does not count: 404 where it was deleted while that was on its way, 503
        where nobody can say. None where it counts: as a rule that is known, and nobody is asked."""
        if not self._infos.is_strong:
            return None
        until_s = green.monotonic() + PATIENCE_S
        info = self._infos.container_leased(request.environ, account, container)
        while info.is_closed and green.monotonic() < until_s:
            green.sleep(_LOOK_INTERVAL_S)
            info = self._infos.container_now(request.environ, account, container)
        if info.exists:
            # Deleted, it is there for this alone, or for others that are taken back.
            return HTTPStatus.NOT_FOUND if info.was_deleted else None
        return HTTPStatus.NOT_FOUND if info.status == HTTPStatus.NOT_FOUND else HTTPStatus.SERVICE_UNAVAILABLE

    def _close(self, request: Request, account: str, container: str) -> tuple[ContainerInfo, Date] | Response:
        """How it is, and the date of its deletion; or why it cannot be deleted."""
        for _ in range(ATTEMPTS):
            give_up_s = green.monotonic() + CLOSED_S
            write = self._note(request, account, container, CLOSED)
            if not is_success(write.status):
                return write_answer(write)
            # Dated before it is looked at: what the look misses is later, and is not deleted with it.
            date = self._writes.date(request, account, container)
            info = self._look(request, account, container)
            if (refused := _refusal(info)) is not None:
                return refused
            if date is None or green.monotonic() > give_up_s:
                break
            if info.is_closed:  # Else another one who deleted it has opened it, or it was made anew since.
                return info, date
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def _look(self, request: Request, account: str, container: str) -> ContainerInfo:
        """With its rows, and those of its shards."""
        info = self._look_at_root(request, account, container)
        if not info.is_sharded:
            return info
        status = deletion_refusal(self._infos.services, request, f"{account}/{container}", info)
        if status is None:
            return self._look_at_root(request, account, container)
        # The counts of a root lag behind its shards.
        return replace(info, object_count=1) if status == HTTPStatus.CONFLICT else ContainerInfo(status)

    def _look_at_root(self, request: Request, account: str, container: str) -> ContainerInfo:
        """With its rows. One that is deleted already, and there for what is being taken back, is waited for."""
        info = self._infos.container_with_rows(request.environ, account, container)
        if not (info.exists and info.was_deleted):
            return info
        info = self._infos.container(request.environ, account, container, fresh=True)
        return self._infos.container_with_rows(request.environ, account, container) if info.exists else info

    def _open(self, request: Request, account: str, container: str) -> None:
        """Where that does not reach enough servers, the next who waits does it again."""
        self._note(request, account, container, OPEN)

    def _note(self, request: Request, account: str, container: str, header: tuple[str, str]) -> Write:
        return self._writes.send(request, "POST", account, container, [OF_METADATA, header])


def _refusal(info: ContainerInfo) -> Response | None:
    """Why a container cannot be deleted."""
    if info.exists:
        return failure(HTTPStatus.CONFLICT) if info.object_count else None
    is_gone = info.status == HTTPStatus.NOT_FOUND
    return failure(HTTPStatus.NOT_FOUND if is_gone else HTTPStatus.SERVICE_UNAVAILABLE)


def _outcome(status: int, after: ContainerInfo) -> Response:
    """The answer to a DELETE that some servers have done. status: of all. after: gone, put again since, or unknown."""
    if status == HTTPStatus.NOT_FOUND:
        return failure(status)
    if not is_success(status) and after.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)
    return Response(HTTPStatus.NO_CONTENT, {"content-type": HTML})
