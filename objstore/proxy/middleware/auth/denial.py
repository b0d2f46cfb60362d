"""The denial responses of the auth filters, and the choice of the filter that authorizes a request.

Anonymous clients get 401, and authenticated clients get 403.

A pipeline may contain auth filters for different reseller prefixes. Each filter claims the accounts under its own
prefixes. Requests for unclaimed accounts are denied explicitly, because a request without AUTHORIZE would be allowed.
"""

from urllib.parse import quote

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import AUTHORIZE, AUTHORIZE_OVERRIDE, REMOTE_USER, Environ
from objstore.http.wsgi.hooks import Authorize
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page


def claim(environ: Environ, authorize: Authorize) -> None:
    """Installs `authorize` for this request, unless an earlier filter has claimed it."""
    if environ.get(AUTHORIZE, refuse_unclaimed) is refuse_unclaimed:
        environ[AUTHORIZE] = authorize


def leave_unclaimed(environ: Environ) -> None:
    """Denies the request unless another filter claims it. Used for accounts that do not belong to the caller."""
    environ.setdefault(AUTHORIZE, refuse_unclaimed)


def revoke_override(environ: Environ) -> None:
    """Revokes an earlier filter's pre-authorization, so that the request is authorized like any other."""
    for key in (AUTHORIZE_OVERRIDE, AUTHORIZE, REMOTE_USER):
        environ.pop(key, None)


def refuse_unclaimed(request: Request) -> Response | None:
    """Denies a request for an account that no auth filter has claimed. CORS preflights are always allowed."""
    return None if request.method == "OPTIONS" else refusal(request.environ)


def refusal(environ: Environ) -> Response:
    """Returns 403 for an authenticated client, or else 401."""
    if environ.get(REMOTE_USER):
        return error_page(environ, HTTPStatus.FORBIDDEN, "Access was denied to this resource.")
    return unauthorized(environ, environ["PATH_INFO"].split("/", 3)[2:3])


def unauthorized(environ: Environ, realm: list[str]) -> Response:
    # Without quoting, a crafted account name could end the header's quoted string and start another (CVE-2014-3497).
    name = quote(realm[0], safe="", encoding="latin-1") if realm and realm[0] else "unknown"
    response = error_page(environ, HTTPStatus.UNAUTHORIZED, "This server could not verify that you may access this.")
    response.headers["www-authenticate"] = f'Swift realm="{name}"'
    return response


def error_page(environ: Environ, status: int, explanation: str) -> Response:
    response = page(status, explanation)
    if environ["REQUEST_METHOD"] == "HEAD":
        response.body = b""
    return response
