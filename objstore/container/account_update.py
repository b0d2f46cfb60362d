"""Reporting a container to its account servers, in the course of its PUT or DELETE.

All replicas are sent the update at once and waited for. Who does not acknowledge it gets the next report of changed
counts (reports.py), or that of the updater, which finds the container because its reported_* columns differ. An account
server that stops answering must not slow every container request of the node: it is left alone until it answers again
(peers/unresponsive.py). See doc/formats/servers.md.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Sequence

from objstore.core.headers import title
from objstore.core.names import BackendPath, quoted, text_of
from objstore.db.container import ContainerInfo
from objstore.db.shards import is_root
from objstore.http.client import ConnectTimedOut, PeerError, PeerTimedOut
from objstore.http.request import Request
from objstore.http.status import HTTPStatus
from objstore.peers.unresponsive import UnresponsiveServers
from objstore.runtime import green
from objstore.wire import update_targets
from objstore.wire.account_update import OVERRIDE_DELETED, AccountUpdate
from objstore.wire.update_targets import Target

WAIT_MAX_S = 0.5
"""Longest a container request waits for an account server, whatever node_timeout says: the updater repairs."""

Send = Callable[[Target, str, list[tuple[str, str]], float], int]
"""(node, target, headers, timeout in seconds) → status of a PUT. Raises PeerError."""


class AccountUpdates:
    """Sends updates, and says once of each account server when it stops taking them. One per process.

    is_strong: whether consistency is. Then a container that rows have revived is left to the updater (reported.py)."""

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
        self, request: Request, path: BackendPath, nodes: Sequence[Target], info: ContainerInfo
    ) -> list[int | None]:
        """As report(), in the course of a request."""
        return self.report(nodes, path, info, _request_headers(request))

    def report(
        self,
        nodes: Sequence[Target],
        path: BackendPath,
        info: ContainerInfo,
        more_headers: Sequence[tuple[str, str]],
    ) -> list[int | None]:
        """The status each node answered with; None for one that gave no answer, or was not asked."""
        if self._is_strong and info.is_revived:
            return [None] * len(nodes)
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

    def _report(self, node: Target, target: str, headers: list[tuple[str, str]]) -> int | None:
        try:
            status = self._send(node, target, headers, self._timeout_s)
        except (PeerError, OSError) as error:
            # A refusal costs nobody time, and a server that comes back needs its updates at once.
            if isinstance(error, (ConnectTimedOut, PeerTimedOut)):
                self._unresponsive.note_timeout(node.address)
            self._note_failure(node, f"error={error}")
            return None
        if is_unacknowledged(status):
            self._note_failure(node, f"status={status}")
        else:
            self._failing.discard(node.address)
        return status

    def _note_failure(self, node: Target, why: str) -> None:
        if node.address not in self._failing:
            self._failing.add(node.address)
            where = f"account_server={node.host}:{node.port} device={node.device!r}"
            self._logger.warning("%s %s: account updates are left for later", where, why)


def is_no_account(statuses: Sequence[int | None]) -> bool:
    """Whether account servers were asked, and all said that there is no such account."""
    return bool(statuses) and all(status == HTTPStatus.NOT_FOUND for status in statuses)


def is_unacknowledged(status: int | None) -> bool:
    """Whether an account server with this answer has to get another report."""
    return status is None or status >= HTTPStatus.INTERNAL_SERVER_ERROR


def account_nodes(request: Request) -> Sequence[Target]:
    """Raises BadRequest."""
    return update_targets.decode(update_targets.ACCOUNT, request.header)


def update_of(info: ContainerInfo) -> AccountUpdate:
    """What a container reports to its account."""
    # A shard reports nothing: its root counts for it.
    counts = (info.object_count, info.bytes_used) if is_root(info) else (0, 0)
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
