"""Determines the target of a request from its path alone, before any backend request.

    /info                         discovery
    /v1/account[/container[/object]]
    anything else                 404, 412 or 400, as Swift clients expect

Names are parsed once (http.environ.client_path_of), and the account name's length is checked here.
"""

from dataclasses import dataclass

from objstore.core.constraints import check_name
from objstore.core.errors import BadRequest, InvalidName
from objstore.core.http.headers import NO_ROUTE, is_true
from objstore.core.limits import Limits
from objstore.core.names import RESERVED, ClientPath, is_reserved
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, client_path_of
from objstore.http.wsgi.response import Response, page

METHODS = "GET, PUT, OPTIONS, POST, HEAD, DELETE"
"""The Allow header of everything under an account."""
SERVER_PATHS = ("/", "*")
"""The targets with which OPTIONS refers to the server itself (RFC 9110, section 9.3.7)."""
_NO_ROUTE = {NO_ROUTE: "true"}
_RESERVED_FLAG = "HTTP_X_BACKEND_ALLOW_RESERVED_NAMES"


@dataclass(frozen=True, slots=True)
class RoutingFailure:
    """The error response for a path that has no route."""

    response: Response


def route(environ: Environ, limits: Limits) -> ClientPath | RoutingFailure:
    """Returns the names in the request's path, which include at least an account, or a RoutingFailure."""
    try:
        path = client_path_of(environ)
    except InvalidName as error:
        return RoutingFailure(page(HTTPStatus.PRECONDITION_FAILED, str(error), _NO_ROUTE))
    if path is None:
        return RoutingFailure(page(HTTPStatus.NOT_FOUND, "The resource could not be found.", _NO_ROUTE))
    if path.account is None:
        return RoutingFailure(page(HTTPStatus.PRECONDITION_FAILED, "Bad URL", _NO_ROUTE))
    if path.version not in limits.valid_api_versions:
        return RoutingFailure(page(HTTPStatus.BAD_REQUEST, "Invalid API version", _NO_ROUTE))
    if "\0" in environ["PATH_INFO"] and not _reserved_is_allowed(environ, path):
        return RoutingFailure(page(HTTPStatus.PRECONDITION_FAILED, "Invalid UTF8 or contains NULL"))
    try:
        check_name(path.account, "Account", limits.max_account_name_length)
    except BadRequest as error:
        return RoutingFailure(page(HTTPStatus.BAD_REQUEST, error.reason))
    return path


def _reserved_is_allowed(environ: Environ, path: ClientPath) -> bool:
    """Returns whether the path may contain NUL. Only filters may use reserved names, for container and object alike."""
    if not is_true(environ.get(_RESERVED_FLAG)):
        return False
    names = [name for name in (path.account, path.container, path.obj) if name is not None]
    if any("\0" in name and not is_reserved(name) for name in names[:2]):
        return False
    if path.obj is not None and path.obj.endswith(RESERVED) and not is_reserved(path.obj):
        return False  # Only the proxy itself names a key as a whole.
    return path.obj is None or is_reserved(path.obj) == is_reserved(path.container or "")
