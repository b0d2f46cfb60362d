"""Reports a bucket's main settings with the caller's own rights, and finds the buckets that are shared with the caller.

    GET /v1/ACCOUNT/CONTAINER?bucket-summary[&prefix=…]
    GET /v1/ACCOUNT?shared-buckets[&prefix=…]

No index of grants exists, because ACLs, policies and groups change independently. The search therefore examines the
containers of ACCOUNT and the buckets with a claimed S3 name, and authorizes the requests that the caller could send
without executing them. A response names only buckets in which the caller has a right.
"""

import json
import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from urllib.parse import urlencode

from objstore.core.errors import DomainError
from objstore.core.info import ContainerInfo
from objstore.core.lifecycle.trash import stored_trash
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.quota import is_settable
from objstore.core.uploads import is_swift_upload_container
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, InfoService
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import child_environ
from objstore.proxy.authz.bucket_access import (
    BLOCK,
    BLOCKS,
    ENFORCED,
    IGNORE_PUBLIC_ACLS,
    RESTRICT_PUBLIC_BUCKETS,
    bucket_access,
)
from objstore.proxy.authz.check import denial, is_owner
from objstore.proxy.authz.evaluation import is_signed_with_account_key, names_of
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, PRINCIPAL
from objstore.proxy.authz.iam.service import principal_of
from objstore.proxy.authz.identity import IDENTITY, SERVICE_IDENTITY
from objstore.proxy.authz.key_tokens import is_limited
from objstore.proxy.authz.namesakes import granted_names
from objstore.proxy.authz.policy.void_statements import S3_ARN
from objstore.proxy.authz.s3_acl import owner_of
from objstore.proxy.server.filter_services.bucket_names import ClaimedNames
from objstore.runtime.concurrency.bounded_map import bounded_map

SUMMARY, SHARED = "bucket-summary", "shared-buckets"
MEDIA_TYPE = "application/vnd.objstore.buckets+json"
"""Plain JSON would be mistaken for a listing by the filters."""
EXAMINED_MAX = 1000
"""The most buckets that one search examines from each source. Each may cost a request to a container server."""
_AT_ONCE = 8
_FOLDERS_MAX = 20
_LITERAL_FOLDER = re.compile(r"[^*?$]*/")
_RIGHTS = {"list": ("GET", ""), "read": ("GET", "/*"), "write": ("PUT", "/*"), "delete": ("DELETE", "/*")}
"""The method and the end of the path for each right. The object `*` matches only patterns for all objects."""
_CALLER_KEYS = (keys.REMOTE_USER, keys.RESELLER, keys.SESSION, EXTERNAL_USER, PRINCIPAL, IDENTITY, SERVICE_IDENTITY)
_SOURCE = "BS"
_GONE = (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)

Bucket = tuple[str, str]
"""The container's name and its account."""


class BucketSummaries:
    """The handlers of both requests.

    read_account: The handler that lists an account. It performs no authorization.
    policy_state: Returns the fields about the storage policy, given whether the caller owns the bucket.
    """

    def __init__(
        self,
        infos: InfoService,
        names: ClaimedNames,
        read_account: Callable[[Request, ClientPath], Response],
        policy_state: Callable[[Environ, ClientPath, ContainerInfo, bool], dict[str, Any]],
    ) -> None:
        self._policy_state = policy_state
        self._infos = infos
        self._names = names
        self._read_account = read_account

    @staticmethod
    def is_requested(request: Request, parameter: str) -> bool:
        return parameter in request.environ.get("QUERY_STRING", "") and parameter in request.query

    def summary(self, request: Request, path: ClientPath) -> Response:
        """Describes one container to a caller who has any right in it."""
        assert path.account is not None and path.container is not None
        environ, bucket = request.environ, (path.container, path.account)
        if not _has_login(environ):
            return _refusal(request)
        info = self._infos.container(environ, path.account, path.container)
        rights, folders = (
            _rights(environ, bucket, info, request.query.get("prefix", "")),
            _folders(environ, bucket, info),
        )
        owns = _is_owner(environ, path.account)
        if not (rights or owns or folders or _is_named_in_policy(environ, bucket, info)):
            return _refusal(request)
        if not info.exists:
            return page(HTTPStatus.NOT_FOUND if info.status in _GONE else HTTPStatus.SERVICE_UNAVAILABLE)
        return _json(
            {
                "rights": rights,
                "folders": folders,
                "is_owner": owns,
                "can_sign": owns and not is_limited(environ),
                "is_public": _is_public(environ, bucket, info),
                "may_have_public_objects": owns and _may_have_public_objects(path.container, info),
                "is_versioned": info.keeps_versions,
                "has_versions": info.has_versions,
                "trash_days": _trash_days(info),
                "has_object_lock": info.has_object_lock,
                "quota_bytes": _quota(info, "quota-bytes"),
                "quota_count": _quota(info, "quota-count"),
                **self._policy_state(environ, path, info, owns),
            }
        )

    def shared(self, request: Request, path: ClientPath) -> Response:
        """Lists the buckets in which the caller has a right, except those that the account's own listing shows."""
        assert path.account is not None
        environ, prefix = request.environ, request.query.get("prefix", "")
        if not _has_login(environ):
            return _refusal(request)
        try:
            may_list = denial(Request(_probe(environ, "GET", f"/v1/{path.account}"))) is None
            own = [] if may_list else self._containers(environ, path, prefix)
            claimed = self._names.claimed(prefix, EXAMINED_MAX + 1, except_for=path.account)
        except DomainError:
            return page(HTTPStatus.SERVICE_UNAVAILABLE)
        examined = sorted({*own[:EXAMINED_MAX], *claimed[:EXAMINED_MAX]})
        results = bounded_map(_AT_ONCE, lambda bucket: self._is_shared(environ, bucket), examined)
        found = [bucket for bucket, is_shared in zip(examined, results, strict=True) if is_shared]
        return _json(
            {
                "buckets": [{"name": name, "account": account} for name, account in found],
                "is_complete": max(len(own), len(claimed)) <= EXAMINED_MAX and None not in results,
            }
        )

    def _containers(self, environ: Environ, path: ClientPath, prefix: str) -> list[Bucket]:
        """Lists the account with the system's permissions. Raises DomainError."""
        assert path.account is not None
        query = urlencode({"prefix": prefix, "limit": EXAMINED_MAX + 1}, errors="replace")
        child = child_environ(environ, "GET", environ["PATH_INFO"], source=_SOURCE, query=query)
        response = self._read_account(Request(child), path)
        if response.status in _GONE:
            return []
        if not is_success(response.status) or not isinstance(response.body, bytes):
            raise DomainError(f"the listing of {path.account} failed with status {response.status}")
        names = (row["name"] for row in json.loads(response.body or b"[]"))
        return [(name, path.account) for name in names if not is_swift_upload_container(name)]

    def _is_shared(self, environ: Environ, bucket: Bucket) -> bool | None:
        """Returns whether the caller has a right that is not public, or None if the container is unavailable."""
        info = self._infos.container(environ, bucket[1], bucket[0])
        if not info.exists:
            return False if info.status in _GONE else None
        private = replace(info, sysmeta={**info.sysmeta, BLOCK: ",".join(BLOCKS)})
        return bool(_rights(environ, bucket, private) or _folders(environ, bucket, private)) or _is_named_in_policy(
            environ, bucket, info
        )


def _has_login(environ: Environ) -> bool:
    """Returns whether the request has a user. Without an auth filter, every request has every right."""
    has_user = bool(environ.get(keys.REMOTE_USER)) or IDENTITY in environ
    return keys.AUTHORIZE not in environ or (has_user and not is_signed_with_account_key(environ))


def _refusal(request: Request) -> Response:
    """Returns the auth filter's own refusal if it has one, which distinguishes 401 from 403."""
    return denial(request) or page(HTTPStatus.FORBIDDEN, "Access was denied to this resource.")


def _probe(environ: Environ, method: str, path: str) -> Environ:
    probe = child_environ(environ, method, wsgi_of(path), source=_SOURCE)
    probe.pop("HTTP_REFERER", None)
    return probe


def _rights(environ: Environ, bucket: Bucket, info: ContainerInfo, prefix: str = "") -> list[str]:
    """Returns the names of the rights that the caller has. Those on objects apply to all with the prefix."""
    name, account = bucket

    def is_allowed(method: str, end: str) -> bool:
        request = Request(_probe(environ, method, f"/v1/{account}/{name}{end.replace('*', f'{prefix}*')}"))
        return denial(request, info.read_acl if method == "GET" else info.write_acl, info) is None

    return [right for right, (method, end) in _RIGHTS.items() if is_allowed(method, end)]


def _folders(environ: Environ, bucket: Bucket, info: ContainerInfo) -> list[str]:
    """Returns the folders that the caller's identity policies name, and in which the caller has a right."""
    principal = principal_of(environ)
    if principal is None:
        return []
    start, user = f"{S3_ARN}{bucket[0]}/", principal.values.get("aws:username") or ("$",)
    arns = (arn for each in principal.policy.statements if each.allows for arn in each.resources.patterns)
    keys = (arn.removeprefix(start).replace("${aws:username}", user[0]) for arn in arns if arn.startswith(start))
    named = sorted({match[0] for key in keys if (match := _LITERAL_FOLDER.match(key))})[:_FOLDERS_MAX]
    return [folder for folder in named if set(_rights(environ, bucket, info, folder)) - {"list"}]


def _is_owner(environ: Environ, account: str) -> bool:
    request = Request(_probe(environ, "HEAD", f"/v1/{account}"))
    return denial(request) is None and is_owner(request)


def _is_named_in_policy(environ: Environ, bucket: Bucket, info: ContainerInfo) -> bool:
    """Returns whether an Allow names the caller. Such a statement may cover only some objects, which no probe finds."""
    access = bucket_access(info.sysmeta, bucket[0])
    if access is None or access.policy is None:
        return False
    names = granted_names(names_of(environ, owner_of(bucket[1])), environ.get(keys.REMOTE_USER) or "")
    return any(each.allows and not each.principals.isdisjoint(names) for each in access.policy.statements)


def _is_public(environ: Environ, bucket: Bucket, info: ContainerInfo) -> bool:
    """Returns whether anonymous clients have a right, or a policy makes some objects public."""
    anonymous = {key: value for key, value in environ.items() if key not in _CALLER_KEYS}
    if _rights(anonymous, bucket, info):
        return True
    access = bucket_access(info.sysmeta, bucket[0])
    if access is None or access.policy is None:
        return False
    return access.policy.is_public and RESTRICT_PUBLIC_BUCKETS not in access.blocks


def _may_have_public_objects(name: str, info: ContainerInfo) -> bool:
    """Returns whether an object has had an ACL of its own, and a public grant in it would be in effect."""
    access = bucket_access(info.sysmeta, name)
    if access is None or access.ownership == ENFORCED or IGNORE_PUBLIC_ACLS in access.blocks:
        return False
    return access.has_object_acls


def _trash_days(info: ContainerInfo) -> int | None:
    """Returns 0 if the trash is off, and None if its setting cannot be read."""
    try:
        trash = stored_trash(info.sysmeta)
    except ValueError:
        return None
    return trash.days if trash is not None and trash.is_on else 0


def _quota(info: ContainerInfo, name: str) -> int | None:
    text = info.meta.get(name, "")
    return int(text) if text and is_settable(text) else None


def _json(value: dict[str, Any]) -> Response:
    return Response(HTTPStatus.OK, {"content-type": MEDIA_TYPE}, json.dumps(value).encode())
