"""Drops the slashes at the start of a key in a client's request, while the setting drop_leading_slash is on.

A name is rewritten after its signature has been verified and before it is authorized, so policies see the stored key.
The S3 API does that for each name that it parses (proxy/s3/minio_behaviour.py). For the Swift API the filter `copy`
does it, because the subrequests of bulk operations and forms pass that filter too. Listings are never rewritten.

A replica must keep its name, so replication and container sync refuse such a key instead.
"""

import re
from collections.abc import Iterable

from objstore.core.errors import BadRequest
from objstore.http.wsgi.environ import (
    DROPS_LEADING_SLASH,
    DROPS_SLASH_OF_PATH,
    S3_REQUEST,
    Environ,
    StartResponse,
    WSGIApp,
    client_path_of,
)

ONLY_SLASHES = "A key must not consist only of slashes, because this store drops a key's leading slashes."
WOULD_COLLIDE = "This store drops the leading slash of a key, so the copy would take the place of another key."
_SWIFT_HEADERS = ("HTTP_DESTINATION", "HTTP_X_COPY_FROM", "HTTP_X_OBJECT_MANIFEST", "HTTP_X_SYMLINK_TARGET")
_SLASH = "(?:/|%2[Ff])"
_AFTER_BUCKET = re.compile(f"({_SLASH}*(?:(?!{_SLASH}).)+{_SLASH}){_SLASH}+", re.DOTALL)


def stored_name(environ: Environ, name: str) -> str:
    """Returns the name under which a key is stored. It is empty if nothing remains."""
    return name.lstrip("/") if DROPS_LEADING_SLASH in environ else name


def would_collide(environ: Environ, name: str) -> bool:
    return DROPS_LEADING_SLASH in environ and name.startswith("/")


def drop_in_header(environ: Environ, key: str) -> None:
    """Rewrites a header of the form [/]bucket/key, which may be percent-encoded."""
    if DROPS_LEADING_SLASH in environ and (found := _AFTER_BUCKET.match(environ.get(key, ""))):
        environ[key] = found[1] + found.string[found.end() :]


def dropping_slashes(app: WSGIApp) -> WSGIApp:
    """Returns an application that marks its requests for drop_in_swift_request()."""

    def marked(environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        environ[DROPS_SLASH_OF_PATH] = True
        body: Iterable[bytes] = app(environ, start_response)
        return body

    return marked


def drop_in_swift_request(environ: Environ) -> None:
    """Rewrites the path and the headers that name objects. Raises BadRequest."""
    path = None if S3_REQUEST in environ else client_path_of(environ)
    if path is None or path.obj is None:
        return
    if not path.obj.strip("/"):
        raise BadRequest(ONLY_SLASHES)
    if path.obj.startswith("/"):
        *container, name = environ["PATH_INFO"].split("/", 4)
        environ["PATH_INFO"] = "/".join([*container, name.lstrip("/")])
    for key in _SWIFT_HEADERS:
        drop_in_header(environ, key)
