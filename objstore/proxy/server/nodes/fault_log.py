"""Logs the failures of storage servers and counts them for error limiting. There is one log per worker."""

import logging
from collections.abc import Container

from objstore.core.errors import Damaged
from objstore.core.wire.request import DAMAGED, DRIVE_FULL
from objstore.http.client.errors import ConnectTimedOut, PeerError, PeerTimedOut
from objstore.http.status import TOO_MANY_BACKEND_REQUESTS, HTTPStatus
from objstore.http.wsgi.met_damage import met_damage
from objstore.proxy.server.nodes.error_limit import ErrorLimiter
from objstore.ring.model import ReplicaLocation
from objstore.runtime.net.listen import format_address


class FaultLog:
    def __init__(self, errors: ErrorLimiter, logger: logging.Logger) -> None:
        self._errors = errors
        self._logger = logger

    def failed(self, node: ReplicaLocation, error: PeerError) -> None:
        """Records a failed connection or a timeout."""
        self._logger.warning("backend request failed: device=%s reason=%r", _where(node), str(error))
        is_timeout = isinstance(error, (PeerTimedOut, ConnectTimedOut))
        if self._errors.record(node, is_timeout=is_timeout):
            self._logger.error("drive is error-limited after too many errors: device=%s", _where(node))
        if is_timeout:
            self.silent(node)

    def outdated_ring(self, node: ReplicaLocation) -> None:
        """Records a response that the request's ring cannot use. The server is not at fault."""
        self._logger.warning("the server's ring has other replicas than the request's: device=%s", _where(node))

    def silent(self, node: ReplicaLocation) -> None:
        """Records that a server was slow enough to trigger a hedged request. This is not an error yet."""
        if self._errors.note_timeout(node):
            self._logger.warning("server is unresponsive and is skipped until it responds: device=%s", _where(node))

    def is_silent(self, node: ReplicaLocation) -> bool:
        """Returns whether the server was reported to silent() and has not responded to a probe lately."""
        return self._errors.has_timed_out(node)

    def continued(self, node: ReplicaLocation) -> None:
        """Records a 100 Continue, which shows that the drive has space."""
        self._errors.note_space(node)

    def recovered(self, node: ReplicaLocation) -> None:
        """Records that an error-limited drive has served a write whose quorum needed it."""
        self._errors.forget(node)

    def refused(self, node: ReplicaLocation, status: int, headers: Container[str] = ()) -> None:
        """Records a 5xx response.

        507 means that the drive is missing or failing, so it is error-limited at once, unless the headers say that it
        is only full. 529 means that the server is healthy but overloaded; the server logs that itself, and it does not
        count as an error. Nor does a response about damage, which concerns only the requested data.
        """
        if DAMAGED in headers and met_damage.get() is None:
            met_damage.set(Damaged("Data that this request needs"))
        if status == TOO_MANY_BACKEND_REQUESTS or DAMAGED in headers:
            return
        if DRIVE_FULL in headers:
            if self._errors.note_full(node):
                self._logger.error("drive is full and refuses writes: device=%s", _where(node))
            return
        self._logger.warning("backend returned an error: device=%s status=%d", _where(node), status)
        if status == HTTPStatus.INSUFFICIENT_STORAGE:
            limited = self._errors.suppress(node)
        else:
            limited = self._errors.record(node)
        if limited:
            self._logger.error("drive is error-limited: device=%s status=%d", _where(node), status)


def _where(node: ReplicaLocation) -> str:
    return f"{format_address(node.address)}/{node.name}"
