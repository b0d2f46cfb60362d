"""Reports a container to its account servers during the container's PUT or DELETE.

The update is sent to all replicas concurrently, and the request waits for them. A replica that does not acknowledge it
receives the next report of changed counts (reporter.py), or the report of the updater, which finds the container
because its reported_* columns differ. An unresponsive account server must not slow down every container request on the
node, so it is skipped until it responds again (backend/peers/unresponsive.py). See doc/formats/servers.md.
"""

import logging
import os
from collections.abc import Callable, Sequence

from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.container.report_state import is_deletion_undecided
from objstore.core.http.headers import title
from objstore.core.names import BackendPath, quoted, text_of
from objstore.core.wire import update_targets
from objstore.core.wire.account_update import OVERRIDE_DELETED, AccountUpdate
from objstore.core.wire.update_targets import UpdateTarget
from objstore.http.client.errors import ConnectTimedOut, PeerError, PeerTimedOut
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.runtime import green
from objstore.storage.db.container.shards import is_root
from objstore.storage.db.container.stat import ContainerStat

WAIT_MAX_S = 0.5
"""The longest time that a container request waits for an account server, regardless of node_timeout.

The updater repairs a missed update.
"""

Send = Callable[[UpdateTarget, str, list[tuple[str, str]], float], int]
"""Sends a PUT and returns its status, given (server, request target, headers, timeout in seconds). Raises PeerError."""


class AccountUpdates:
    """Sends account updates, and logs once when an account server stops accepting them. Each process has one.

    is_strong: The cluster has strong consistency. An undecided deletion is then left to the updater (report_state.py).
    """

    def __init__(
        self,
        send: Send,
        *,
        timeout_s: float,
        unresponsive: UnresponsiveServers,
        logger: logging.Logger,
        is_strong: bool = False,
    ) -> None:
        self._send = send
        self._is_strong = is_strong
        self._timeout_s = min(timeout_s, WAIT_MAX_S)
        self._unresponsive = unresponsive
        self._logger = logger
        self._failing: set[tuple[str, int]] = set()

    def send(
        self, request: Request, path: BackendPath, nodes: Sequence[UpdateTarget], info: ContainerStat
    ) -> list[int | None]:
        """Works like report() for the update that a request has asked for, which includes any deletion of its own."""
        if self._is_strong and info.is_revived:
            return [None] * len(nodes)
        return self._report_to_all(nodes, path, info, _request_headers(request))

    def report(
        self,
        nodes: Sequence[UpdateTarget],
        path: BackendPath,
        info: ContainerStat,
        more_headers: Sequence[tuple[str, str]],
    ) -> list[int | None]:
        """Returns the status from each account server, or None for one that did not respond or was skipped."""
        if self._is_strong and is_deletion_undecided(info):
            return [None] * len(nodes)
        return self._report_to_all(nodes, path, info, more_headers)

    def _report_to_all(
        self,
        nodes: Sequence[UpdateTarget],
        path: BackendPath,
        info: ContainerStat,
        more_headers: Sequence[tuple[str, str]],
    ) -> list[int | None]:
        headers = [(title(name), value) for name, value in update_of(info).headers().items()]
        headers += [("User-Agent", f"container-server {os.getpid()}"), *more_headers]
        name = f"/{path.account}/{path.container}"
        tasks = [
            None
            if self._unresponsive.is_unresponsive(node.address)
            else green.spawn(self._report, node, quoted(f"/{node.device}/{node.partition}{name}"), headers)
            for node in nodes
        ]
        return [None if task is None else task.join() for task in tasks]

    def _report(self, node: UpdateTarget, target: str, headers: list[tuple[str, str]]) -> int | None:
        try:
            status = self._send(node, target, headers, self._timeout_s)
        except (PeerError, OSError) as error:
            # A refused connection costs no time, and a server that comes back needs its updates at once.
            if isinstance(error, (ConnectTimedOut, PeerTimedOut)):
                self._unresponsive.note_timeout(node.address)
            self._note_failure(node, f"error={error}")
            return None
        if is_unacknowledged(status):
            self._note_failure(node, f"status={status}")
        else:
            self._failing.discard(node.address)
        return status

    def _note_failure(self, node: UpdateTarget, reason: str) -> None:
        if node.address not in self._failing:
            self._failing.add(node.address)
            where = f"account_server={node.host}:{node.port} device={node.device!r}"
            self._logger.warning("%s %s: account updates are deferred", where, reason)


def is_no_account(statuses: Sequence[int | None]) -> bool:
    """Returns whether there were account servers to update, and all of them responded with 404."""
    return bool(statuses) and all(status == HTTPStatus.NOT_FOUND for status in statuses)


def is_unacknowledged(status: int | None) -> bool:
    """Returns whether an account server that responded with this status needs another report."""
    return status is None or status >= HTTPStatus.INTERNAL_SERVER_ERROR


def account_nodes(request: Request) -> Sequence[UpdateTarget]:
    """Returns the account servers that a request names as its update targets. Raises BadRequest."""
    return update_targets.decode(update_targets.ACCOUNT, request.header)


def update_of(info: ContainerStat) -> AccountUpdate:
    """Returns the values that a container reports to its account."""
    # A shard reports zero counts, because its root reports them. Rows in a deleted container are being rolled back.
    counts = (info.count_to_report, info.bytes_used) if is_root(info) and not info.is_deleted else (0, 0)
    return AccountUpdate(info.put_timestamp, info.delete_timestamp, *counts, info.storage_policy_index)


def _request_headers(request: Request) -> list[tuple[str, str]]:
    headers = [
        ("X-Trans-Id", request.header("x-trans-id") or "-"),
        ("Referer", f"{request.method} http://{request.header('host', '-')}{quoted(text_of(request.path))}"),
    ]
    override = request.header(OVERRIDE_DELETED)
    if override is not None:
        headers.append((title(OVERRIDE_DELETED), override))
    return headers
