"""The authorization check, which the proxy and filters run once they know the container's ACL.

An auth filter puts its AUTHORIZE callback into the environ. As in Swift, a pipeline without one allows every request. A
request that an earlier filter has authorized is not passed to the callback. If a container has S3 access settings, such
as a policy or an ACL, they apply to the Swift API as well (proxy/authz/evaluation.py), and so do identity policies.
The Denies of a bucket also apply to its BUCKET_segments.
"""

from objstore.core.activity.access_log import LOGGING_SYSMETA
from objstore.core.errors import Damaged, InvalidName
from objstore.core.info import ContainerInfo
from objstore.core.names import text_of
from objstore.core.segment_names import SUFFIX as SEGMENTS_SUFFIX
from objstore.core.segment_names import bucket_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import (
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
from objstore.http.wsgi.errors import damaged
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.request_notes import REQUEST_NOTES, RequestNotes, notes_of
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.throttle import THROTTLE, Throttle
from objstore.proxy.authz import evaluation as bucket_rules
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.bucket_access import BucketAccess, bucket_access
from objstore.proxy.authz.evaluation import session_policy_of
from objstore.proxy.authz.iam.principal import IamPrincipal
from objstore.proxy.authz.iam.service import principal_of
from objstore.proxy.authz.impersonation import without_caller
from objstore.proxy.authz.link_keys import LINK_HOLDER
from objstore.proxy.authz.operation import S3Request
from objstore.proxy.authz.policy.actions import LOCK_ACTIONS, SWIFT_ACL_ACTIONS
from objstore.proxy.authz.request_parser import visible_container, visible_path
from objstore.proxy.authz.segment_requests import requests_for_bucket
from objstore.proxy.authz.swift_acl import ContainerAcl, parse


def denial(request: Request, acl: str | None = None, info: ContainerInfo | None = None) -> Response | None:
    """Returns a response that refuses the request, or None if the request is allowed and within its rate limits.

    acl: The container's read or write ACL, whichever the request needs.
    info: The container's information if the caller has it. Otherwise it is looked up.
    """
    environ = request.environ
    if environ.get(AUTHORIZE) is None:
        return None
    throttle: Throttle | None = environ.get(THROTTLE)
    if throttle is not None and not throttle.admits_caller(environ):
        return throttle.response()
    is_preauthorized = bool(environ.get(AUTHORIZE_OVERRIDE))
    if is_preauthorized and is_exempt(environ):
        return None
    refused = _denial(request, acl, info, is_preauthorized)
    if refused is None and LINK_HOLDER in environ:
        environ[LINK_HOLDER](of_holder := without_caller(environ))
        refused = _denial(Request(of_holder), acl, info, is_preauthorized=False)
    notes: RequestNotes | None = environ.get(REQUEST_NOTES)
    if notes is not None:
        notes.add_decision(environ, refused is None, visible_path(environ))
    # A bucket's limit comes last, so that a client without access cannot use up its allowance.
    if throttle is not None and refused is None and not throttle.admits_to_bucket(environ):
        return throttle.response()
    return refused


def is_exempt(environ: Environ) -> bool:
    """Returns whether no policy applies to a request. Denies do apply to the client of a signed link."""
    is_overridden = bool(environ.get(AUTHORIZE_OVERRIDE))
    return is_overridden and (SOURCE in environ or not bucket_rules.is_signed_with_account_key(environ))


def is_system_request(environ: Environ) -> bool:
    """Returns whether a filter or a daemon has sent a request with the system's permissions."""
    return SOURCE in environ and bool(environ.get(AUTHORIZE_OVERRIDE))


def _denial(request: Request, acl: str | None, info: ContainerInfo | None, is_preauthorized: bool) -> Response | None:
    environ = request.environ
    authorize = environ[AUTHORIZE]
    try:
        principal = None if is_preauthorized else principal_of(environ)
    except UserDirectoryUnavailable:
        return _unavailable()
    if SESSION in environ and (policy := session_policy_of(environ)) is not None:
        refused = bucket_rules.denial_by_session(request, policy, principal)
        if refused is not None:
            return refused
    if info is not None and info.is_damaged:  # Its ACL and its policy are unknown.
        return damaged(Damaged("The bucket"))
    if SEGMENTS_SUFFIX in environ["PATH_INFO"] and (refused := _denial_by_bucket(environ)) is not None:
        return refused
    access = _access_settings(environ, info)
    if principal is not None:
        return _denial_of_principal(request, principal, access, acl)
    if access is not None:
        evaluation = bucket_rules.Evaluation(request, access)
        # A temporary URL has the rights of the account's owner, except for what the policy denies.
        return evaluation.denial_by_policy() if is_preauthorized else evaluation.denial(authorize, acl)
    if is_preauthorized:
        return None
    environ[ACL] = acl
    response: Response | None = authorize(request)
    return response


def _denial_of_principal(
    request: Request, principal: IamPrincipal, access: BucketAccess | None, acl: str | None
) -> Response | None:
    """Authorizes a caller who has identity policies."""
    environ = request.environ
    path = client_path_of(environ)
    if path is None or path.container is None:
        refused = bucket_rules.denial_on_account(request, principal, environ[AUTHORIZE])
    else:
        refused = bucket_rules.Evaluation(request, access or _NO_SETTINGS, principal).denial(environ[AUTHORIZE], acl)
    if not principal.is_external:
        environ[OWNER] = False  # An owner can read the keys of temporary URLs, which no policy confines.
    return refused


def _unavailable() -> Response:
    return page(HTTPStatus.SERVICE_UNAVAILABLE, "The identity policies of this user could not be read. Try again.")


def side_effect_denial(request: Request, acl: str | None) -> Response | None:
    """Authorizes a side effect that is part of another request in the Swift API, but has its own action in S3.

    The request describes the side effect. Without S3 access settings or a caller's policies, the Swift API's rule
    holds.
    """
    has_rules = _access_settings(request.environ, None) is not None or caller_has_policies(request.environ)
    return denial(request, acl) if has_rules else None


def caller_has_policies(environ: Environ) -> bool:
    """Returns whether identity policies or a session policy may confine the caller.

    If the policies cannot be read, the result is True, and denial() then responds with 503.
    """
    try:
        return session_policy_of(environ) is not None or principal_of(environ) is not None
    except UserDirectoryUnavailable:
        return True


def policy_denial(request: Request) -> Response | None:
    """Refuses an action that the system is about to take for a client, if a policy denies it to that client."""
    return own_policy_denial(request) or _denial_by_bucket(request.environ)


def _denial_by_bucket(environ: Environ) -> Response | None:
    """Refuses a request for BUCKET_segments that a policy denies for BUCKET."""
    path, infos = client_path_of(environ), environ.get(INFO)
    if path is None or infos is None or (bucket := bucket_of(visible_container(path.container or ""))) is None:
        return None
    info: ContainerInfo = infos.container(environ, path.account, bucket)
    if info.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return page(
            HTTPStatus.SERVICE_UNAVAILABLE, "The policy of these segments' bucket could not be read. Try again."
        )
    if bucket_access(info.sysmeta, bucket) is None and not caller_has_policies(environ):
        return None
    refusals = (own_policy_denial(Request(each)) for each in requests_for_bucket(environ, bucket, info))
    return next((each for each in refusals if each is not None), None)


def own_policy_denial(request: Request) -> Response | None:
    """Works like policy_denial(), but only with the Denies that name the request's own container."""
    if AUTHORIZE not in request.environ:
        return None
    try:
        access, principal = _access_settings(request.environ, None), principal_of(request.environ)
    except UserDirectoryUnavailable:
        return _unavailable()
    if access is None and principal is None and session_policy_of(request.environ) is None:
        return None
    return bucket_rules.Evaluation(request, access or _NO_SETTINGS, principal).denial_by_policy()


_NO_SETTINGS = BucketAccess()


def _access_settings(environ: Environ, info: ContainerInfo | None) -> BucketAccess | None:
    """Returns the S3 access settings that apply to a request besides its Swift permissions. Most requests have none."""
    path = client_path_of(environ)
    if path is None or path.account is None or path.container is None:
        return None
    bucket = visible_container(path.container)
    if info is None or bucket is not path.container:
        infos: InfoService | None = environ.get(INFO)
        info = None if infos is None else infos.container(environ, path.account, bucket)
    access = None if info is None else bucket_access(info.sysmeta, bucket)
    if info is not None and LOGGING_SYSMETA in info.sysmeta:
        notes_of(environ).add_logged_bucket(path.account, bucket, info.sysmeta[LOGGING_SYSMETA])
    if access is None:
        s3_request: S3Request | None = environ.get(S3_REQUEST)
        # An S3 request can have an action that Swift ACLs do not cover, such as reading the policy.
        if s3_request is not None and s3_request.further and any(p.action in LOCK_ACTIONS for p in s3_request.further):
            return _NO_SETTINGS
        return None if s3_request is None or s3_request.action in SWIFT_ACL_ACTIONS else _NO_SETTINGS
    return access


def is_owner(request: Request) -> bool:
    """Returns whether the user may see and set the owner-only headers. The result is valid after denial() has run.

    Without an auth filter, every user may.
    """
    return AUTHORIZE not in request.environ or bool(request.environ.get(OWNER))


def container_acl(environ: Environ) -> ContainerAcl:
    """Returns the container ACL that an auth filter must apply. An entry that is not UTF-8 matches no user."""
    value = environ.get(ACL)
    try:
        return parse(value if value is None else text_of(value))
    except InvalidName:
        return parse(value)
