"""The HTTP/1.1 client that the cluster's servers use among themselves, with pooled keep-alive connections.

request() performs a whole exchange in one call. Callers that stream a body or serve many peers at once use pool.py and
connection.py.
"""

from collections.abc import Iterable

from objstore.http.client.connection import PeerConnection
from objstore.http.client.errors import BadResponse, PeerBroken
from objstore.http.client.pool import ConnectionPool
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus

_INTERIM_AT_MOST = 8


def request(
    pool: ConnectionPool,
    host: str,
    port: int,
    method: str,
    target: str,
    headers: Iterable[tuple[str, str]],
    body: bytes = b"",
    *,
    connect_timeout_s: float,
    timeout_s: float,
    max_body_bytes: int,
) -> tuple[ResponseHead, bytes]:
    """Performs one exchange and returns the response's head and body.

    If a reused connection proves dead before any byte of the response, the request is repeated once on a new
    connection. The unsent part of an abandoned request is never delivered later (PeerConnection.abort).
    """
    headers = list(headers)
    connection = pool.connect(host, port, connect_timeout_s)
    try:
        return _exchange(connection, method, target, headers, body, timeout_s, max_body_bytes)
    except PeerBroken:
        if not connection.is_reused or connection.has_answer_begun:
            raise
    connection = pool.connect_new(host, port, connect_timeout_s)
    return _exchange(connection, method, target, headers, body, timeout_s, max_body_bytes)


def _exchange(
    connection: PeerConnection,
    method: str,
    target: str,
    headers: list[tuple[str, str]],
    body: bytes,
    timeout_s: float,
    max_body_bytes: int,
) -> tuple[ResponseHead, bytes]:
    try:
        connection.send_request(method, target, headers, body, timeout_s=timeout_s)
        for _ in range(_INTERIM_AT_MOST):
            head = connection.read_head(timeout_s)
            if head.status >= HTTPStatus.OK:
                break
        else:
            raise BadResponse(f"more than {_INTERIM_AT_MOST} interim responses")
        response_body = connection.read_all(max_body_bytes, timeout_s)
    except BaseException:
        connection.abort()
        raise
    connection.release()
    return head, response_body
