"""The users in the ACL headers of the Swift API, as clients name them and as they are stored (authz/iam/grantees.py).

The S3 layer and the system's own requests read and write the stored names.
"""

from collections.abc import Callable
from contextlib import suppress

from objstore.core.errors import InvalidName
from objstore.core.http.headers import environ_key
from objstore.core.names import text_of, wsgi_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import AUTHORIZE, AUTHORIZE_OVERRIDE, S3_REQUEST, Environ
from objstore.http.wsgi.response import Response, page
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.iam.grantees import Translation, to_shown, to_stored, translated_account_acl, translated_list

_ACLS: dict[str, Callable[[str, Translation], str]] = {
    "x-container-read": translated_list,
    "x-container-write": translated_list,
    "x-account-sysmeta-core-access-control": translated_account_acl,
}


def bind_grantees(environ: Environ) -> Response | None:
    """Gives the normalized ACLs of an authorized request their stored names. Returns a response if that fails."""
    given = {key: translated for name, translated in _ACLS.items() if environ.get(key := environ_key(name))}
    if given and is_of_client(environ):
        translate = to_stored(environ)
        try:
            environ |= {key: wsgi_of(each(text_of(environ[key]), translate)) for key, each in given.items()}
        except UserDirectoryUnavailable:
            return page(HTTPStatus.SERVICE_UNAVAILABLE, "The users of the ACL could not be looked up. Try again.")
    return None


def show_grantees(environ: Environ, headers: dict[str, str]) -> None:
    """Gives the ACLs in a response's headers the names that clients know."""
    if _ACLS.keys().isdisjoint(headers) or not is_of_client(environ):
        return
    translate = to_shown(environ)
    for name in _ACLS.keys() & headers.keys():
        with suppress(InvalidName):  # An entry that is not UTF-8 names no user.
            headers[name] = wsgi_of(_ACLS[name](text_of(headers[name]), translate))
        if not headers[name]:
            del headers[name]


def is_of_client(environ: Environ) -> bool:
    """Returns whether a request is a client's own in the Swift API."""
    return AUTHORIZE in environ and not environ.get(AUTHORIZE_OVERRIDE) and S3_REQUEST not in environ
