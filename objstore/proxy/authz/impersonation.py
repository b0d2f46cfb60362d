"""Requests that are authorized for another user than their caller, such as the author of a link. The module is pure."""

from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request_notes import REQUEST_NOTES
from objstore.http.wsgi.throttle import THROTTLE
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, PRINCIPAL
from objstore.proxy.authz.identity import IDENTITY, SERVICE_IDENTITY
from objstore.proxy.authz.link_keys import LINK_HOLDER

_OF_CALLER = frozenset({
    keys.AUTHORIZE_OVERRIDE, keys.OWNER, keys.REMOTE_USER, keys.RESELLER, keys.S3_REQUEST, keys.SESSION,
    EXTERNAL_USER, IDENTITY, LINK_HOLDER, PRINCIPAL, REQUEST_NOTES, SERVICE_IDENTITY, THROTTLE,
    "HTTP_X_AUTH_TOKEN", "HTTP_X_SERVICE_TOKEN", "HTTP_X_STORAGE_TOKEN",
})  # fmt: skip


def without_caller(environ: Environ) -> Environ:
    """Returns a copy that has neither the caller's credentials nor its rate limits and records."""
    return {key: value for key, value in environ.items() if key not in _OF_CALLER}
