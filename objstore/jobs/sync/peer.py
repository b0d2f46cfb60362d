"""The requests that container sync sends to a remote cluster, and the interpretation of their responses.

Every request is signed and carries the timestamp of the original. A row counts as done only if the remote cluster has
accepted it, already has it, or has a newer version. After any other response the row is retried. No response causes a
local deletion or change. See doc/formats/servers.md.
"""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import cycle
from typing import Protocol

from objstore.core.errors import DomainError
from objstore.core.timestamp import ZERO, InvalidTimestamp, Timestamp
from objstore.http.client.errors import PeerError
from objstore.http.client.external import Headers, ServiceError, StreamedServiceResponse
from objstore.http.status import HTTPStatus, is_success
from objstore.jobs.sync.target import SyncTarget
from objstore.proxy.authz.removal import REMOVAL_HEADER

_RESPONSE_BYTES = 65536
_LINK_ITSELF = "?symlink=get"
"""Requests a symlink itself instead of its target."""


class RowSyncStatus(Enum):
    DONE = "done"
    FAILED = "failed"
    """This row failed, locally or in the remote cluster. Other rows may succeed."""
    AWAY = "away"
    """The remote cluster is unreachable or unresponsive, or has closed the connection."""
    REFUSED = "refused"
    """The remote cluster rejects the credentials or lacks the container, so other rows will probably fail too."""


@dataclass(frozen=True, slots=True)
class RowSyncResult:
    """The result of syncing one row.

    why: The reason for a failure, for the log. It is empty if the row is done.
    is_known: The row is done although nothing was sent.
    """

    verdict: RowSyncStatus
    why: str = ""
    is_known: bool = False


DONE = RowSyncResult(RowSyncStatus.DONE)
KNOWN = RowSyncResult(RowSyncStatus.DONE, is_known=True)


class SourceBroken(Exception):
    """The local object could not be read to its end."""


class SyncHttpClient(Protocol):
    """The part of the HTTP client in http/client/external.py that container sync uses."""

    def open(
        self,
        method: str,
        url: str,
        headers: Headers = (),
        body: bytes | Iterable[bytes] = b"",
        length: int | None = None,
    ) -> StreamedServiceResponse: ...


class RemoteCluster:
    """A client of remote clusters. `clients` has one HTTP client for each route, and requests use them in rotation."""

    def __init__(self, clients: Sequence[SyncHttpClient]) -> None:
        assert clients
        self._clients: Iterator[SyncHttpClient] = cycle(clients)

    def newest(self, target: SyncTarget, name: str, at: Timestamp) -> Timestamp | RowSyncResult:
        """Returns the timestamp of the remote object, ZERO if there is none, or a RowSyncResult if the query failed."""
        response = self._request("HEAD", target, name, at, query=_LINK_ITSELF)
        if isinstance(response, RowSyncResult):
            return response
        status, headers = response
        if status == HTTPStatus.NOT_FOUND:
            return ZERO
        if not is_success(status):
            return _failure("HEAD", status)
        try:
            return Timestamp.parse(headers.get("x-timestamp", ""))
        except InvalidTimestamp:
            return ZERO  # A PUT will find out which version is newer.

    def put(
        self,
        target: SyncTarget,
        name: str,
        at: Timestamp,
        headers: Mapping[str, str],
        body: Iterable[bytes],
        length: int,
        query: str = "",
    ) -> RowSyncResult:
        """Uploads an object. `headers` are WSGI strings. If reading the body raises an error, the row has failed."""
        response = self._request("PUT", target, name, at, list(headers.items()), body, length, query)
        if isinstance(response, RowSyncResult):
            return response
        status = response[0]
        if status == HTTPStatus.CONFLICT:
            return DONE  # The remote cluster has a newer version.
        if status == HTTPStatus.NOT_FOUND:
            return RowSyncResult(RowSyncStatus.REFUSED, "PUT returned 404: there is no such container")
        return DONE if is_success(status) else _failure("PUT", status)

    def delete(self, target: SyncTarget, name: str, at: Timestamp) -> RowSyncResult:
        response = self._request("DELETE", target, name, at)
        if isinstance(response, RowSyncResult):
            return response
        status = response[0]
        # 404 means that there was no object, and the tombstone rejects older writes. 409 means that a newer version
        # exists.
        if is_success(status) or status in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):
            return DONE
        return _failure("DELETE", status)

    def _request(
        self,
        method: str,
        target: SyncTarget,
        name: str,
        at: Timestamp,
        headers: Sequence[tuple[str, str]] = (),
        body: bytes | Iterable[bytes] = b"",
        length: int | None = None,
        query: str = "",
    ) -> tuple[int, Mapping[str, str]] | RowSyncResult:
        path = target.object_path(name)
        if not isinstance(body, bytes):
            body = _local_body(body)
        signed = target.credentials(method, path, at.normal, os.urandom(16).hex())
        try:
            with next(self._clients).open(
                method, target.root + path + query, [*headers, *signed], body, length
            ) as response:
                response.read_all(_RESPONSE_BYTES)
                if REMOVAL_HEADER in response.headers:
                    # This 403 concerns one object, and must not stop the other rows as wrong credentials do.
                    return RowSyncResult(RowSyncStatus.FAILED, f"{method}: the remote cluster protects the object")
                return response.status, response.headers
        except ServiceError as error:
            return RowSyncResult(RowSyncStatus.AWAY, str(error))
        except (SourceBroken, ValueError) as error:
            return RowSyncResult(RowSyncStatus.FAILED, f"{method}: reading the local object failed: {error}")


def _local_body(body: Iterable[bytes]) -> Iterator[bytes]:
    """Yields a local body, and raises SourceBroken for read errors so that the remote cluster is not blamed for
    them."""
    try:
        yield from body
    except (DomainError, PeerError, OSError) as error:
        raise SourceBroken(str(error)) from error


def _failure(method: str, status: int) -> RowSyncResult:
    reason = f"{method} returned {status}"
    if status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        return RowSyncResult(
            RowSyncStatus.REFUSED, f"{reason}: check that the container's key and the realm's key match on both sides"
        )
    return RowSyncResult(RowSyncStatus.FAILED, reason)
