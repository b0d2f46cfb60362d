"""Access: asking the auth filter, at the moment when the ACL that counts is known.

A filter leaves AUTHORIZE in the environ; a pipeline without one lets everybody in, as Swift's does. The call is made
once: whoever was let in early is not asked again. Where a container has access settings of S3 (a policy, an ACL), they
hold for clients of the Storage API as well: http/bucket_rules evaluates them.
"""

from __future__ import annotations

from objstore.core.acl import ContainerAcl, parse
from objstore.core.bucket_access import BucketAccess, bucket_access
from objstore.core.errors import InvalidName
from objstore.core.info import ContainerInfo
from objstore.core.names import text_of
from objstore.core.operation import S3Request
from objstore.core.s3_actions import BY_LISTS
from objstore.http import bucket_rules
from objstore.http.access_keys import Session
from objstore.http.environ import (
    ACL,
    AUTHORIZE,
    AUTHORIZE_OVERRIDE,
    INFO,
    OWNER,
    S3_REQUEST,
    SESSION,
    SOURCE,
    Environ,
    InfoService,
    client_path_of,
)
from objstore.http.operations import visible_container
from objstore.http.request import Request
from objstore.http.response import Response


def denial(request: Request, acl: str | None = None, info: ContainerInfo | None = None) -> Response | None:
    """None lets the request go on; a response refuses it. acl: the container's, for reading or for writing. info: of
    the container, where the caller knows it; it is looked up otherwise."""
    environ = request.environ
    authorize = environ.get(AUTHORIZE)
    if authorize is None:
        return None
    is_preauthorized = bool(environ.get(AUTHORIZE_OVERRIDE))
    if is_preauthorized and (SOURCE in environ or not bucket_rules.is_by_owners_key(environ)):
        return None
    session: Session | None = environ.get(SESSION)
    if session is not None and session.policy is not None:
        refused = bucket_rules.denial_by_session(request, session.policy)
        if refused is not None:
            return refused
    access = _access_settings(environ, info)
    if access is not None:
        evaluation = bucket_rules.Evaluation(request, access)
        # Who comes by a temporary URL has the rights of the account's owner, less what the policy denies.
        return evaluation.denial_by_policy() if is_preauthorized else evaluation.denial(authorize, acl)
    if is_preauthorized:
        return None
    environ[ACL] = acl
    response: Response | None = authorize(request)
    return response


def side_effect_denial(request: Request, acl: str | None) -> Response | None:
    """Authorizes a side effect that the Swift API treats as part of another request, but that has an action of its own
    in S3. request: describes the side effect. Containers without S3 access settings keep the Swift API's rule."""
    return None if _access_settings(request.environ, None) is None else denial(request, acl)


def policy_denial(request: Request) -> Response | None:
    """Refuses what the system is about to do for a client if the bucket's policy denies it to that client."""
    access = _access_settings(request.environ, None) if AUTHORIZE in request.environ else None
    return None if access is None else bucket_rules.Evaluation(request, access).denial_by_policy()


_NOTHING = BucketAccess()


def _access_settings(environ: Environ, info: ContainerInfo | None) -> BucketAccess | None:
    """The access settings that a request has to be evaluated by, besides the user's rights and the lists of the Storage
    API; None for most requests."""
    path = client_path_of(environ)
    if path is None or path.account is None or path.container is None:
        return None
    bucket = visible_container(path.container)
    if info is None or bucket is not path.container:
        infos: InfoService | None = environ.get(INFO)
        info = None if infos is None else infos.container(environ, path.account, bucket)
    access = None if info is None else bucket_access(info.sysmeta, bucket)
    if access is None:
        asked: S3Request | None = environ.get(S3_REQUEST)
        # An S3 client may ask for what those lists are not about, such as the policy.
        return None if asked is None or asked.action in BY_LISTS else _NOTHING
    return access


def is_owner(request: Request) -> bool:
    """Whether this user sees and sets what is the account owner's alone; without an auth filter everybody does. Known
    once denial() has been asked."""
    return AUTHORIZE not in request.environ or bool(request.environ.get(OWNER))


def container_acl(environ: Environ) -> ContainerAcl:
    """For auth filters: the list that applies. What is not UTF-8 stays as it is and matches nobody."""
    value = environ.get(ACL)
    try:
        return parse(value if value is None else text_of(value))
    except InvalidName:
        return parse(value)
