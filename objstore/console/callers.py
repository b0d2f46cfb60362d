"""Authentication of requests to the console's API, by the auth filters of the proxy's pipeline and with the same token.

The filters are loaded from the proxy's file into this process, around a stub application. tempauth, LDAP and Keystone
therefore work as they do in the proxy, and a user who is removed loses access to the console too.
"""

from dataclasses import dataclass

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import REMOTE_USER, RESELLER, Environ, WSGIApp
from objstore.http.wsgi.management import request_of
from objstore.http.wsgi.request_notes import REQUEST_NOTES, RequestNotes
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import CombinedAccessKeys, UserDirectoryUnavailable
from objstore.proxy.authz.identity import IDENTITY, Identity
from objstore.proxy.middleware.pipeline import canonical
from objstore.runtime.config.inifile import IniFile
from objstore.runtime.config.loader import load_filters
from objstore.runtime.config.report import pipeline

_FILTERS = ("memcache", "authtoken", "keystoneauth", "ldapauth", "tempauth")
"""The filters to load. memcache is included because it may store tokens."""
_WITH_KEYS = frozenset({"ldapauth", "tempauth"})
_OF_THE_REQUEST = ("HTTP_X_AUTH_TOKEN", "REMOTE_ADDR", "wsgi.url_scheme", "wsgi.input", "wsgi.errors")


@dataclass(frozen=True, slots=True)
class ConsoleUser:
    """The result of authenticating a request.

    status: OK, UNAUTHORIZED if there is no valid token, or the status of a filter that currently cannot decide.
    name: The user as account:user, or the Keystone user name.
    access_key: The ID of the access key for which the token was issued, or "".
    """

    status: int
    is_administrator: bool = False
    name: str = ""
    access_key: str = ""


class ConsoleAuthenticator:
    """The proxy's auth filters. `have_keys` is true if users can log in at the proxy with a user name and key."""

    def __init__(self, proxy: IniFile) -> None:
        """Loads the filters from the proxy's file. Raises ConfigError."""
        names = [name for name in pipeline(proxy)[:-1] if canonical(name) in _FILTERS]
        self.have_keys = not _WITH_KEYS.isdisjoint(map(canonical, names))
        # A plain 200 takes the place of the proxy. A request that reaches it was not refused by any filter.
        self._pipeline: WSGIApp = Response(HTTPStatus.OK)
        sources = []
        for name in reversed(names):
            self._pipeline = load_filters(proxy, [name], self._pipeline)
            sources += [self._pipeline.access_keys] if hasattr(self._pipeline, "access_keys") else []
        self._keys = CombinedAccessKeys(sources)

    def is_access_key(self, name: str) -> bool:
        """Returns whether a login's name is an access key. Only one that the operator has chosen can have a colon."""
        if ":" not in name:
            return True
        try:
            key = self._keys.find(name)
        except UserDirectoryUnavailable:
            return False
        return key is not None and key.user != name

    def authenticate(self, environ: Environ) -> ConsoleUser:
        """Authenticates a request to the console without modifying its environ."""
        subrequest = {key: environ[key] for key in _OF_THE_REQUEST if key in environ}
        subrequest |= {"REQUEST_METHOD": "GET", "PATH_INFO": "/", "QUERY_STRING": "", REQUEST_NOTES: RequestNotes()}
        status = request_of(subrequest).get_response(self._pipeline).status_code
        if status != HTTPStatus.OK:
            return ConsoleUser(status)
        name = _name(subrequest)
        status = HTTPStatus.OK if name else HTTPStatus.UNAUTHORIZED
        return ConsoleUser(status, bool(subrequest.get(RESELLER)), name, subrequest[REQUEST_NOTES].access_key)


def _name(environ: Environ) -> str:
    """Returns the name of the user that the filters authenticated, or "" if there is none."""
    identity: Identity | None = environ.get(IDENTITY)
    if identity is not None:
        return identity.user_name or identity.user_id
    # tempauth lists all groups. Account names have no colon, so the first group with one is account:user.
    groups = (environ.get(REMOTE_USER) or "").split(",")
    return next((group for group in groups if ":" in group), groups[0])
