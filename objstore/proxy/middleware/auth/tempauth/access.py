"""The authorization rules of tempauth, which match a user's groups against the account, its ACL and the container ACL.

The proxy calls authorize() once it knows the container ACL. By then the user's groups are in REMOTE_USER.
"""

from collections.abc import Mapping

from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, OWNER, REMOTE_USER, S3_REQUEST, Environ, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.authz import key_tokens, swift_acl
from objstore.proxy.authz.bucket_grants import READ, WRITE, allowing_grant
from objstore.proxy.authz.check import container_acl
from objstore.proxy.authz.namesakes import granted_groups
from objstore.proxy.authz.reasons import (
    ACCOUNT_ADMIN,
    ACCOUNT_OWNER,
    ACCOUNT_READ_ONLY,
    ACCOUNT_READ_WRITE,
    ALL_ACCOUNTS,
    CONTAINER_LIST,
    READS_ALL_ACCOUNTS,
    USER_GRANT,
    AccessReason,
)
from objstore.proxy.authz.request_parser import operation_of
from objstore.proxy.middleware.auth.denial import error_page
from objstore.proxy.middleware.auth.reseller import ResellerPrefixes

RESELLER_ADMIN, RESELLER_READER = ".reseller_admin", ".reseller_reader"
CORE_SYSMETA = "core-access-control"
_READS = ("GET", "HEAD")


class TempauthAccess:
    """The authorizer of tempauth. `required` maps each reseller prefix to the group that its accounts require, or to
    ''."""

    def __init__(self, required: Mapping[str, str]) -> None:
        self._required = required
        self._prefixes = ResellerPrefixes(required)

    def authorize(self, request: Request) -> Response | None:
        """Returns None to allow the request, or a response that denies it. Sets OWNER."""
        environ = request.environ
        denied = self._prefixes.authorize(request, self._grant_reason)
        if denied is None and key_tokens.is_limited(environ):
            path = client_path_of(environ)
            if path is not None and key_tokens.is_beyond_s3(environ, path):
                environ[OWNER] = False
                return error_page(environ, HTTPStatus.FORBIDDEN, key_tokens.REFUSAL)
        return denied

    def _grant_reason(self, request: Request, path: ClientPath, prefix: str) -> AccessReason | None:
        environ = request.environ
        user = environ.get(REMOTE_USER)
        if not user:
            return None
        groups = granted_groups(user)
        reason = self._reason_from_groups(request, path, prefix, groups)
        if reason is None and (entries := groups & container_acl(environ).groups):
            return CONTAINER_LIST, entries
        if reason is None and path.container is not None and (READ in user or WRITE in user):
            required = self._required[prefix]
            grant = allowing_grant(groups, operation_of(environ), environ.get(S3_REQUEST))
            if grant is not None and (not required or required in groups):
                return USER_GRANT, (grant,)
        return reason

    def _reason_from_groups(
        self, request: Request, path: ClientPath, prefix: str, groups: frozenset[str]
    ) -> AccessReason | None:
        """Returns the reason for which the user's own groups or the account ACL allow the request, if any."""
        assert path.account is not None
        environ, method = request.environ, request.method
        bare = path.account[len(prefix) :]
        if bare and not bare.startswith("."):
            if RESELLER_ADMIN in groups:
                environ[OWNER] = True
                return ALL_ACCOUNTS
            if RESELLER_READER in groups and method in _READS:
                return READS_ALL_ACCOUNTS
        if path.container is None and method in ("PUT", "DELETE"):
            return None  # Only reseller administrators may create and delete accounts.
        required = self._required[prefix]
        if path.account in groups and (not required or required in groups):
            environ[OWNER] = True
            return ACCOUNT_OWNER
        return self._reason_from_account_acl(environ, path, method, groups)

    def _reason_from_account_acl(
        self, environ: Environ, path: ClientPath, method: str, groups: frozenset[str]
    ) -> AccessReason | None:
        info = environ.get(INFO)
        if info is None:
            return None
        stored = info.account(environ, path.account).sysmeta.get(CORE_SYSMETA)
        if not stored:
            return None
        levels = swift_acl.parse_account(stored)
        if entries := groups & levels.admin:
            environ[OWNER] = True
            return ACCOUNT_ADMIN, entries
        if (entries := groups & levels.read_write) and (path.container is not None or method in _READS):
            return ACCOUNT_READ_WRITE, entries
        if (entries := groups & levels.read_only) and method in _READS:
            return ACCOUNT_READ_ONLY, entries
        return None
