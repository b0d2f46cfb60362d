"""Gives a container its S3 bucket name when it is shared with another account or made public.

S3 clients name a bucket but no account, so other accounts reach a container only through the cluster-wide table of
bucket names (proxy/server/filter_services/bucket_names.py). CreateBucket claims a name at once. A container that was
created through the Swift API claims it when it is first shared, through either API, so that private containers never
compete for names.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from objstore.core.bucket_naming import HEADER, Naming
from objstore.core.errors import Damaged, InvalidName, RetryNeeded
from objstore.core.http.headers import environ_key, title
from objstore.core.info import ContainerInfo
from objstore.http.status import is_success
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import BucketNames, Environ, StartResponse, WSGIApp, client_path_of
from objstore.proxy.authz import swift_acl
from objstore.proxy.authz.bucket_access import OBJECT_ACL, bucket_access
from objstore.proxy.authz.s3_acl import owner_of, stored_grants
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import is_bucket_name, is_reserved

_OBJECT_ACL = environ_key(OBJECT_ACL)
_EXPOSED = "access-control-expose-headers"


class SwiftSharing:
    """Passes on the requests of the Swift API. It claims the bucket name after an ACL has shared a container, reports
    the result in a response header, and releases the name after a shared container is deleted."""

    def __init__(self, app: WSGIApp) -> None:
        self._app = app

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        sets_acl = "HTTP_X_CONTAINER_READ" in environ or "HTTP_X_CONTAINER_WRITE" in environ
        is_relevant = method == "DELETE" or (sets_acl and method in ("PUT", "POST"))
        place = _container_of(environ) if is_relevant and keys.BUCKET_NAMES in environ else None
        if place is None or (method == "DELETE" and not _may_have_claim(environ, *place)):
            return self._app(environ, start_response)
        release = environ[keys.BUCKET_NAMES].prepare_release(place[1], place[0])

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            if is_success(int(status[:3])):
                if method == "DELETE":
                    release()
                # The stored ACLs decide, because the proxy ignores these headers unless the owner sends them.
                elif _is_shared(place[0], environ[keys.INFO].container(environ, *place, fresh=True)):
                    headers = _with_result(headers, _claim(environ, *place))
            return start_response(status, headers, *exc_info)

        return self._app(environ, start)


def require_name(call: S3Call, grantees: Iterable[str]) -> None:
    """Claims the bucket's name before an authorized S3 operation grants access outside the bucket's account.

    Raises S3Error if another account has the name: the grantees would reach that account's bucket instead."""
    naming = _claim(call.environ, call.account, call.bucket) if _needs_name(call, grantees) else None
    if naming is Naming.TAKEN:
        raise S3Error("BucketAlreadyExists", naming.problem(call.bucket), {"BucketName": call.bucket})
    if naming is Naming.UNAVAILABLE:
        raise S3Error("ServiceUnavailable")


def claim_for_upload(call: S3Call, stored: Mapping[str, str]) -> None:
    """Claims the bucket's name after an upload with an ACL has succeeded. The upload stands even if the name is taken.

    stored: the environ keys that the object was stored with."""
    grants = stored_grants(stored[_OBJECT_ACL]) if _OBJECT_ACL in stored else None
    if grants is not None and _needs_name(call, grants.grantees):
        names: BucketNames = call.environ[keys.BUCKET_NAMES]
        with suppress(Damaged, RetryNeeded):
            if _is_valid(call.bucket) and names.owner(call.environ, call.bucket) is None:  # Usually a cached result.
                _claim(call.environ, call.account, call.bucket)


def _needs_name(call: S3Call, grantees: Iterable[str]) -> bool:
    return keys.BUCKET_NAMES in call.environ and any(_is_outsider(name, call.account) for name in grantees)


def _is_valid(name: str) -> bool:
    return is_bucket_name(name) and not is_reserved(name)


def _claim(environ: Environ, account: str, container: str) -> Naming:
    if not _is_valid(container):
        return Naming.INVALID
    names: BucketNames = environ[keys.BUCKET_NAMES]
    owner = names.claim(environ, container, account)
    if owner is None:
        return Naming.UNAVAILABLE
    return Naming.CLAIMED if owner == account else Naming.TAKEN


def _may_have_claim(environ: Environ, account: str, container: str) -> bool:
    """Returns whether a container is shared in any way. Deleting any other one does not touch the table of names."""
    if not _is_valid(container):
        return False
    info: ContainerInfo = environ[keys.INFO].container(environ, account, container)
    return _is_shared(account, info) or bucket_access(info.sysmeta, container) is not None


def _container_of(environ: Environ) -> tuple[str, str] | None:
    """Returns the account and the container if the request's target is a container."""
    try:
        path = client_path_of(environ)
    except InvalidName:
        return None
    if path is None or path.account is None or path.container is None or path.obj is not None:
        return None
    return path.account, path.container


def _is_shared(account: str, info: ContainerInfo) -> bool:
    readers, writers = swift_acl.parse(info.read_acl), swift_acl.parse(info.write_acl)
    named = (name for name in readers.groups | writers.groups if not name.startswith("."))
    return bool(readers.referrers) or any(_is_outsider(name, account) for name in named)


def _is_outsider(name: str, account: str) -> bool:
    """Returns whether a grantee (an account, account:user, a group or `*`) is outside the account."""
    return name.partition(":")[0] not in (account, owner_of(account))


def _with_result(headers: list[tuple[str, str]], naming: Naming) -> list[tuple[str, str]]:
    """Adds the result to the headers and exposes it to scripts, so that the console can show it."""
    exposed = [(name, f"{value}, {HEADER}" if name.lower() == _EXPOSED else value) for name, value in headers]
    return [*exposed, (title(HEADER), naming.value)]
