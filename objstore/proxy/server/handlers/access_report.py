"""Reports what a user may do with a container or an object, and which rule decides it.

    GET /v1/ACCOUNT/CONTAINER?access-of=OBJECT&user=ACCOUNT:USER

The report is available to the account's owners and to reseller admins. For each right, the proxy builds the request
that would use it and authorizes that like any other request (denial() in proxy/authz/check.py), without executing it.
There is thus no second evaluator that could disagree. Policy conditions see the address, the time and the user agent of
the client that requests the report.
"""

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from objstore.core.errors import BadRequest
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath, wsgi_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, InfoService
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import child_environ
from objstore.proxy.authz.access_keys import CombinedAccessKeys, UserDirectoryUnavailable
from objstore.proxy.authz.bucket_access import BLOCK, IGNORE_PUBLIC_ACLS, RESTRICT_PUBLIC_BUCKETS
from objstore.proxy.authz.check import denial, is_owner
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, PRINCIPAL
from objstore.proxy.authz.iam.service import principal_of
from objstore.proxy.authz.identity import IDENTITY, SERVICE_IDENTITY
from objstore.proxy.authz.namesakes import generation_groups
from objstore.proxy.authz.reasons import (
    IDENTITY_POLICY,
    NO_LOGIN,
    NO_RULE,
    PUBLIC_ACCESS_BLOCK,
    AccessReason,
    describe_reason,
)

PARAMETER = "access-of"
MEDIA_TYPE = "application/vnd.objstore.access+json"
"""Plain JSON would be mistaken for a listing by the filters."""
_ANY_OBJECT = "*"
"""Represents an object that no rule names: it matches patterns for all objects, and no others."""
_BLOCKS = (IGNORE_PUBLIC_ACLS, RESTRICT_PUBLIC_BUCKETS)
"""The public access blocks that deny access. The others restrict changes of settings."""
_RIGHTS = (("read", "GET"), ("write", "PUT"), ("delete", "DELETE"), ("list", "GET"))
_CALLER_KEYS = (
    keys.REMOTE_USER,
    keys.RESELLER,
    keys.S3_REQUEST,
    keys.SESSION,
    EXTERNAL_USER,
    PRINCIPAL,
    IDENTITY,
    SERVICE_IDENTITY,
    "HTTP_REFERER",
    "HTTP_X_AUTH_TOKEN",
    "HTTP_X_SERVICE_TOKEN",
    "HTTP_X_STORAGE_TOKEN",
)


class _Unknown(Exception):
    """Too few servers responded to decide a right."""


class AccessReports:
    def __init__(self, infos: InfoService) -> None:
        self._infos = infos
        self.users = CombinedAccessKeys()

    def is_requested(self, request: Request) -> bool:
        return PARAMETER in request.environ.get("QUERY_STRING", "") and PARAMETER in request.query

    def respond(self, request: Request, path: ClientPath) -> Response:
        """Returns the report for the container at `path`. Raises BadRequest for a malformed user name."""
        environ = request.environ
        refused = _refusal(request)
        if refused is not None:
            return refused
        assert path.account is not None and path.container is not None
        info = self._infos.container(environ, path.account, path.container)
        if not info.exists:
            is_gone = info.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
            return page(HTTPStatus.NOT_FOUND if is_gone else HTTPStatus.SERVICE_UNAVAILABLE)
        # Keystone reveals only the roles of the caller.
        knows_users = bool(self.users) and IDENTITY not in environ
        user = request.query.get("user", "")
        if user and not knows_users:
            reason = "This cluster cannot look up users. Omit `user` to get the report for anonymous clients."
            return page(HTTPStatus.NOT_IMPLEMENTED, reason)
        try:
            impersonate = self._impersonator(user)
            rights = [_right(request, path, info, impersonate, *each) for each in _RIGHTS]
        except _Unknown, UserDirectoryUnavailable:
            return page(HTTPStatus.SERVICE_UNAVAILABLE)
        report = {"user": user, "knows_users": knows_users, "rights": rights}
        return Response(HTTPStatus.OK, {"content-type": MEDIA_TYPE}, json.dumps(report).encode())

    def _impersonator(self, user: str) -> Callable[[Environ], None]:
        """Returns a function that makes a request appear to come from `user`, or from an anonymous client for "".

        An unknown user is evaluated by name alone, so that the report does not reveal which users exist. Raises
        BadRequest and UserDirectoryUnavailable.
        """
        if not user:
            return lambda environ: None
        account, colon, name = user.partition(":")
        if not (account and colon and name) or "," in user or user.startswith("."):
            raise BadRequest(f"user={user}: expected ACCOUNT:USER")
        known = self.users.named(user)
        groups = ",".join([account, user, *generation_groups(user, self.users.generation(user))])
        return known or (lambda environ: environ.update({keys.REMOTE_USER: groups}))


def _refusal(request: Request) -> Response | None:
    """Returns an error response unless the caller owns the account.

    The container's own rules are ignored, so that its owner can inspect them even if they deny all access.
    """
    environ = request.environ
    authorize = environ.get(keys.AUTHORIZE)
    if authorize is None:
        return None
    environ[keys.ACL] = None
    refused: Response | None = authorize(request)
    if refused is None and not is_owner(request):
        return page(HTTPStatus.FORBIDDEN, "Access was denied to this resource.")
    return refused


def _right(
    request: Request,
    path: ClientPath,
    info: ContainerInfo,
    impersonate: Callable[[Environ], None],
    right: str,
    method: str,
) -> dict[str, Any]:
    """Evaluates one right and returns its entry in the report. Raises _Unknown."""
    container_path = f"/{path.version}/{path.account}/{path.container}"
    obj = request.query[PARAMETER] or _ANY_OBJECT
    target = container_path if right == "list" else f"{container_path}/{obj}"

    def judged(info: ContainerInfo) -> tuple[bool, AccessReason]:
        environ = child_environ(request.environ, method, wsgi_of(target), source="AR")
        for key in _CALLER_KEYS:
            environ.pop(key, None)
        impersonate(environ)
        refused = denial(Request(environ), info.read_acl if method == "GET" else info.write_acl, info)
        if refused is not None and refused.status == HTTPStatus.SERVICE_UNAVAILABLE:
            raise _Unknown
        fallback = NO_RULE if refused is not None else NO_LOGIN
        reason: AccessReason = environ.get(keys.ACCESS_REASON, fallback)
        principal = principal_of(environ) if reason[0] == IDENTITY_POLICY else None
        if principal is not None and principal.account != path.account and not request.environ.get(keys.RESELLER):
            reason = (IDENTITY_POLICY, ("of the user's own account",))  # Its names belong to that account.
        return refused is None, reason

    is_allowed, reason = judged(info)
    blocks = info.sysmeta.get(BLOCK)
    if reason is NO_RULE and blocks:
        others = {name: value for name, value in info.sysmeta.items() if name != BLOCK}
        if judged(replace(info, sysmeta=others))[0]:
            reason = (PUBLIC_ACCESS_BLOCK, [each for each in blocks.split(",") if each in _BLOCKS])
    kind, names = reason
    return {
        "right": right,
        "is_allowed": is_allowed,
        "rule": kind,
        "names": sorted(names),
        "text": describe_reason(reason),
    }
