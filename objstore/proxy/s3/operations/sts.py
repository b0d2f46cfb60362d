"""STS on the S3 endpoint, which issues temporary credentials as SDKs request them.

    POST /        Action=GetSessionToken&Version=2011-06-15&DurationSeconds=3600        signed for the service sts

AssumeRoleWithWebIdentity is the only action without a signature. Besides the roles of IAM
(proxy/s3/iam/role_sessions.py), each user has an implicit role, which has the user's name and permissions. A session
policy can narrow those of either kind. Parameters that would have no effect here are refused. Temporary credentials
cannot be used to request new ones, because they could then be extended forever.

The console's login uses two extensions of AssumeRoleWithWebIdentity: the parameter EndsWithTrust, and the field
StorageAccount of the result.

Source: docs.aws.amazon.com/STS/latest/APIReference/
"""

import re
from collections.abc import Callable, Collection, Mapping

from objstore.core.errors import BadRequest
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.authz.iam.principal import PRINCIPAL, IamPrincipal
from objstore.proxy.authz.policy.document import ROLE_MARK
from objstore.proxy.authz.policy.validation import read_session_policy
from objstore.proxy.authz.s3_acl import arn_of
from objstore.proxy.s3.auth import sessions
from objstore.proxy.s3.auth.authentication import Authentication, check_rate_limits
from objstore.proxy.s3.call import read_whole_body
from objstore.proxy.s3.iam import role_sessions
from objstore.proxy.s3.iam.openid import IdTokenRefused, OpenIdVerifier
from objstore.proxy.s3.iam.query import (
    BODY_BYTES_MAX,
    Fields,
    QueryParameters,
    QueryRefused,
    form_of,
    invalid,
    iso_time,
    not_supported,
    note_action,
    query_response,
)
from objstore.proxy.s3.iam.role_sessions import SessionRequest
from objstore.proxy.s3.protocol.storage_classes import with_policy

_VERSION = "2011-06-15"
_NAMESPACE = f"https://sts.amazonaws.com/doc/{_VERSION}/"
_SCOPE = "/sts/aws4_request"
_WEB_IDENTITY = "AssumeRoleWithWebIdentity"
_FORM_TYPE = "application/x-www-form-urlencoded"
_POLICY_CHARACTERS_MAX = 2048
_SHORTEST_S = 900
_SESSION_S, _SESSION_MAX_S = 43200, 129600
_ROLE_S, _ROLE_MAX_S = 3600, 43200
_SESSION_NAME = re.compile(r"[\w+=,.@-]{2,64}", re.ASCII)
_UNNAMED_SESSION = "session"
_OF_ROLES = ("DurationSeconds", "Policy", "RoleArn", "RoleSessionName")
_PARAMETERS: Mapping[str, Collection[str]] = {
    "AssumeRole": (*_OF_ROLES, "ExternalId"),
    _WEB_IDENTITY: (*_OF_ROLES, "WebIdentityToken", "EndsWithTrust"),
    "GetCallerIdentity": (),
    "GetSessionToken": ("DurationSeconds",),
}
"""The parameters that each action supports."""


def is_sts_request(environ: Environ) -> bool:
    return (
        environ["REQUEST_METHOD"] == "POST"
        and environ["PATH_INFO"] == "/"
        and _SCOPE in environ.get("HTTP_AUTHORIZATION", "")
    )


def is_unsigned_sts_request(environ: Environ) -> bool:
    """Returns whether a POST to / without credentials may be AssumeRoleWithWebIdentity."""
    is_form: bool = environ.get("CONTENT_TYPE", "").lower().startswith(_FORM_TYPE)
    return is_form or f"Action={_WEB_IDENTITY}" in environ.get("QUERY_STRING", "")


def respond(
    environ: Environ, authentication: Authentication, now_s: float, verifier: OpenIdVerifier | None = None
) -> Response:
    """Handles a request for which is_sts_request() or is_unsigned_sts_request() is true."""

    def run() -> tuple[str, Fields]:
        body = read_whole_body(environ, environ["wsgi.input"], BODY_BYTES_MAX)
        key = authentication.signed_for_sts(environ, body, now_s) if is_sts_request(environ) else None
        # MinIO's SDK for Python sends the parameters of an unsigned request in the query.
        form = form_of(body if body or key is not None else environ.get("QUERY_STRING", "").encode("latin-1"))
        note_action(environ, form)
        action, parameters = form.get("Action", ""), _checked(form)
        if action == _WEB_IDENTITY:
            return action, _assume_role_with_web_identity(environ, verifier, parameters, int(now_s))
        if key is None:
            raise QueryRefused("AccessDenied", f"{action} must be signed with an access key.")
        key.identify(signer := environ.copy())
        check_rate_limits(signer)
        return action, _SIGNED[action](environ, key, parameters, int(now_s))

    return query_response(environ, _NAMESPACE, run)


def _checked(form: Mapping[str, str]) -> QueryParameters:
    """Checks the action, the version and the parameter names. Raises QueryRefused."""
    action, parameters = form.get("Action", ""), QueryParameters(form)
    if action not in _PARAMETERS:
        raise not_supported(f"the action {action[:64]!r}")
    if form.get("Version") != _VERSION:
        raise invalid(f"Version must be {_VERSION}.")
    for name in _PARAMETERS[action]:
        parameters.get(name)
    parameters.check_all_read(action)
    return parameters


# Operations


def _get_caller_identity(environ: Environ, key: AccessKey, parameters: QueryParameters, now_s: int) -> Fields:
    name = key.session.name if key.session is not None else ""
    key.identify(environ)
    principal: IamPrincipal | None = environ.get(PRINCIPAL)
    if key.session is not None and ROLE_MARK in key.user and principal is not None:
        arn, user_id = _session_arn(key, name), key.session.values["aws:userid"][0]
    else:
        arn, user_id = arn_of(key.user) if principal is None else principal.arn, _user_id(key, name)
    return [("Arn", arn), ("UserId", user_id), ("Account", key.owner)]


def _get_session_token(environ: Environ, key: AccessKey, parameters: QueryParameters, now_s: int) -> Fields:
    _check_parent_key(key, "GetSessionToken")
    lifetime_s = parameters.number("DurationSeconds", _SHORTEST_S, _SESSION_MAX_S, _SESSION_S)
    return _credentials(sessions.issue(key, now_s, now_s + lifetime_s))


def _assume_role(environ: Environ, key: AccessKey, parameters: QueryParameters, now_s: int) -> Fields:
    _check_parent_key(key, "AssumeRole")
    arn, external_id = parameters.get("RoleArn") or "", parameters.get("ExternalId") or ""
    found = role_sessions.find_role(environ, arn, key.owner)
    if found is not None:
        asked = _session_request(environ, parameters, now_s, _UNNAMED_SESSION)
        return _role_session(*role_sessions.assume_with_key(environ, key, found, asked, external_id))
    # MinIO's SDKs omit the role and the session name by default, and others need a placeholder for the role.
    asked = _session_request(environ, parameters, now_s, "")
    if arn and arn != arn_of(key.user, "role") and not role_sessions.is_placeholder(environ, arn, key.owner):
        raise role_sessions.not_assumable(arn_of(key.user), arn)
    if external_id:
        raise not_supported("the parameter ExternalId of AssumeRole for a user's implicit role")
    temporary = sessions.issue(key, now_s, now_s + asked.lifetime_s, asked.name, asked.policy)
    # Policies see the caller as the user, so that ARN is returned. A Deny on any other ARN would have no effect.
    role_user: Fields = [("AssumedRoleId", _user_id(key, asked.name)), ("Arn", arn_of(key.user))]
    return [*_credentials(temporary), ("AssumedRoleUser", role_user)]


def _assume_role_with_web_identity(
    environ: Environ, verifier: OpenIdVerifier | None, parameters: QueryParameters, now_s: int
) -> Fields:
    arn, asked = parameters.required("RoleArn"), _session_request(environ, parameters, now_s, _UNNAMED_SESSION)
    token = parameters.required("WebIdentityToken").strip()
    if verifier is None:
        why = "No issuer is trusted. The operator must set openid_issuers in [filter:s3api]."
        raise QueryRefused("InvalidIdentityToken", why)
    try:
        # The token is verified first, so that anonymous clients cannot cause requests to storage servers.
        identity = verifier.verify(token)
    except IdTokenRefused as error:
        raise QueryRefused(error.code, str(error)) from None
    notes_of(environ).detail += f" Provider={identity.issuer} Subject={identity.claims['sub']}"
    key, temporary, audience = role_sessions.assume_with_web_identity(environ, identity, arn, asked)
    fields: Fields = [("SubjectFromWebIdentityToken", identity.claims["sub"]), ("Audience", audience)]
    return [*_role_session(key, temporary), *fields, ("Provider", identity.issuer), ("StorageAccount", key.account)]


def _session_request(environ: Environ, parameters: QueryParameters, now_s: int, default_name: str) -> SessionRequest:
    name, policy = parameters.get("RoleSessionName") or default_name, parameters.get("Policy")
    if name and _SESSION_NAME.fullmatch(name) is None:
        raise invalid("RoleSessionName must consist of 2 to 64 letters, digits or the characters _+=,.@-")
    lifetime_s = parameters.number("DurationSeconds", _SHORTEST_S, _ROLE_MAX_S, _ROLE_S)
    if policy is not None:
        if len(policy) > _POLICY_CHARACTERS_MAX:
            why = f"The policy is longer than {_POLICY_CHARACTERS_MAX} characters."
            raise QueryRefused("PackedPolicyTooLarge", why)
        try:
            read_session_policy(policy, with_policy(environ))
        except BadRequest as error:
            raise QueryRefused("MalformedPolicyDocument", error.reason) from None
    return SessionRequest(name, policy or "", now_s, lifetime_s, parameters.boolean("EndsWithTrust"))


def _role_session(role_key: AccessKey, temporary: sessions.TemporaryKey) -> Fields:
    name = temporary.session.name
    role_user: Fields = [("AssumedRoleId", f"{role_key.id}:{name}"), ("Arn", _session_arn(role_key, name))]
    return [*_credentials(temporary), ("AssumedRoleUser", role_user)]


def _session_arn(key: AccessKey, session_name: str) -> str:
    return f"arn:aws:sts::{key.owner}:assumed-role/{key.user.partition(ROLE_MARK)[2]}/{session_name}"


def _user_id(key: AccessKey, session_name: str) -> str:
    return f"{key.user}:{session_name}" if session_name else key.user


def _check_parent_key(key: AccessKey, action: str) -> None:
    if key.session is not None:
        raise QueryRefused("AccessDenied", f"Temporary credentials cannot be used to call {action}.")
    if key.session_key is None:
        raise not_supported("temporary credentials for this access key")


def _credentials(temporary: sessions.TemporaryKey) -> Fields:
    fields: Fields = [("AccessKeyId", temporary.id), ("SecretAccessKey", temporary.secret)]
    fields += [("SessionToken", temporary.token), ("Expiration", iso_time(temporary.session.until_s))]
    return [("Credentials", fields)]


_SIGNED: Mapping[str, Callable[[Environ, AccessKey, QueryParameters, int], Fields]] = {
    "AssumeRole": _assume_role,
    "GetCallerIdentity": _get_caller_identity,
    "GetSessionToken": _get_session_token,
}
