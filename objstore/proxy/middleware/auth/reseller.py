"""Reseller prefixes such as `AUTH_`, and the authorization steps that all auth filters share.

An auth filter is responsible for the accounts whose names start with one of its prefixes. Each filter defines its own
user permissions (tempauth/access.py, keystone/access.py). The rest of the decision is made here.

Source: docs.openstack.org/swift/latest/overview_auth.html.
"""

from collections.abc import Callable, Iterable

from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import ACCESS_REASON, OWNER, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.proxy.authz.check import container_acl
from objstore.proxy.authz.reasons import CONTAINER_LIST, AccessReason
from objstore.proxy.authz.swift_acl import REFERRER
from objstore.proxy.middleware.auth.denial import refusal

PermissionCheck = Callable[[Request, ClientPath, str], AccessReason | None]
"""Called with a request, its path (which has an account) and the account's reseller prefix. Returns the reason for
which the user is allowed, or None to deny. A grant to the account's owner sets OWNER in the environ."""


class ResellerPrefixes:
    """The reseller prefixes of one auth filter. An empty prefix matches every account."""

    def __init__(self, prefixes: Iterable[str]) -> None:
        self._longest_first = sorted(prefixes, key=len, reverse=True)

    def prefix_of(self, account: str) -> str | None:
        """Returns the longest prefix of the account's name, or None if the account belongs to another auth filter."""
        for prefix in self._longest_first:
            if account.startswith(prefix):
                return prefix
        return None

    def authorize(self, request: Request, judge: PermissionCheck) -> Response | None:
        """Returns None to allow the request, and records the reason in the environ, or returns a response that denies
        it.

        OWNER is set to False unless `judge` sets it. Referrers named in the container ACL may read objects, and may
        list them if the ACL allows listings. CORS preflights are always allowed. A denial is 404 if the path has no
        account, and otherwise 401 or 403.
        """
        environ = request.environ
        environ[OWNER] = False
        path = client_path_of(environ)
        if path is None or path.account is None:
            return page(HTTPStatus.NOT_FOUND)
        if request.method == "OPTIONS":
            return None
        prefix = self.prefix_of(path.account)
        if prefix is None:
            return refusal(environ)
        reason = judge(request, path, prefix)
        if reason is None:
            acl = container_acl(environ)
            rule = acl.admitting_rule(environ.get("HTTP_REFERER"))
            if not rule or (path.obj is None and not acl.allows_listing):
                return refusal(environ)
            reason = (CONTAINER_LIST, (REFERRER + rule,))
        environ[ACCESS_REASON] = reason
        return None
