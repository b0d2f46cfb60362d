"""Builds the calls for the S3 operations of which an extension or a check consists.

A step is authorized, limited and announced like a request that the client has sent itself. It has none of the headers
of the client's request, except for those that the extension passes on.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from objstore.core.memo import by_name
from objstore.core.names import wsgi_of
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.request_notes import NotedItem, notes_of
from objstore.http.wsgi.subrequest import BytesInput
from objstore.http.wsgi.throttle import THROTTLE
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import S3Target

_OF_THE_CLIENT = frozenset(
    {"HTTP_HOST", "HTTP_REFERER", "HTTP_USER_AGENT", "HTTP_X_AMZ_CONTENT_SHA256", "HTTP_X_TRANS_ID"}
)
"""The headers that describe the client and its signature. Conditions of policies can refer to them."""


def step(
    call: S3Call,
    method: str,
    key: str | None,
    query: Mapping[str, str] | None = None,
    entries: Mapping[str, Any] | None = None,
) -> S3Call:
    """Returns the call for an operation in the request's bucket. `entries` has its headers and body by environ key."""
    call.environ.setdefault(keys.FINISH, [])  # The copy must share this list with the server.
    environ = {name: value for name, value in call.environ.items() if _is_inherited(name)}
    environ |= {"REQUEST_METHOD": method, "QUERY_STRING": "", "wsgi.input": BytesInput(), **(entries or {})}
    return call.nested(environ, S3Target(call.bucket, key), query or {})


def pace(call: S3Call) -> None:
    """Waits for the turn of the next object under the client's rate limits."""
    if THROTTLE in call.environ:
        call.environ[THROTTLE].pace_item()


@contextmanager
def recorded(call: S3Call, action: str, key: str, status: int, version_id: str = "") -> Iterator[None]:
    """Paces a change of one object, and adds its outcome to the request's record. `status` is that of a success."""
    pace(call)
    path, notes = wsgi_of(call.path(call.account, call.bucket, key)), notes_of(call.environ)
    try:
        yield
    except S3Error as error:
        notes.add_item(NotedItem(action, path, error.status, error.code, version_id))
        raise
    notes.add_item(NotedItem(action, path, status, "", version_id))


@by_name
def _is_inherited(name: str) -> bool:
    return name in _OF_THE_CLIENT or not name.startswith(("HTTP_", "CONTENT_"))
