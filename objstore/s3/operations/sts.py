"""STS on the S3 endpoint, which issues temporary credentials to the owner of an access key, as SDKs request them.

    POST /        Action=GetSessionToken&Version=2011-06-15&DurationSeconds=3600        signed for the service sts

Each user has one role, which has the user's name and permissions. A session policy can narrow these. Parameters that
would have no effect here are refused. Temporary credentials cannot be used to request new ones, because they could then
be extended forever.

Source: docs.aws.amazon.com/STS/latest/APIReference/
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping
from datetime import UTC, datetime
from urllib.parse import parse_qsl

from objstore.authz.access_keys import AccessKey
from objstore.authz.policy.document import read_session_policy
from objstore.authz.s3_acl import arn_of
from objstore.core.errors import BadRequest, DomainError
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.s3.auth import sessions
from objstore.s3.auth.authentication import Authentication
from objstore.s3.call import read_whole_body
from objstore.s3.protocol.documents import Content, document
from objstore.s3.protocol.errors import S3Error

_VERSION = "2011-06-15"
_NAMESPACE = f"https://sts.amazonaws.com/doc/{_VERSION}/"
_SCOPE = "/sts/aws4_request"
_BODY_BYTES_MAX = 65536
_POLICY_CHARACTERS_MAX = 2048
_SHORTEST_S = 900
_SESSION_S, _SESSION_MAX_S = 43200, 129600
_ROLE_S, _ROLE_MAX_S = 3600, 43200
_SESSION_NAME = re.compile(r"[\w+=,.@-]{2,64}", re.ASCII)
_Parameters = Mapping[str, str]
_Fields = list[tuple[str, Content]]

_ERRORS = {
    "AuthorizationHeaderMalformed": ("IncompleteSignature", HTTPStatus.BAD_REQUEST),
    "ExpiredToken": ("ExpiredToken", HTTPStatus.FORBIDDEN),
    "InvalidAccessKeyId": ("InvalidClientTokenId", HTTPStatus.FORBIDDEN),
    "InvalidToken": ("InvalidClientTokenId", HTTPStatus.FORBIDDEN),
}
"""The authentication errors for which STS has a different code or status than S3."""


class _Refused(DomainError):
    def __init__(self, code: str, message: str, status: int = HTTPStatus.BAD_REQUEST) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.status = status


def is_sts_request(environ: Environ) -> bool:
    return (
        environ["REQUEST_METHOD"] == "POST"
        and environ["PATH_INFO"] == "/"
        and _SCOPE in environ.get("HTTP_AUTHORIZATION", "")
    )


def respond(environ: Environ, authentication: Authentication, now_s: float) -> Response:
    """Handles a request for which is_sts_request() is true."""
    request_id = environ.get(keys.TRANSACTION_ID, "")
    try:
        body = read_whole_body(environ, environ["wsgi.input"], _BODY_BYTES_MAX)
        key = authentication.signed_for_sts(environ, body, now_s)
        parameters = _parameters(body)
        action = parameters.pop("Action", "")
        result = _operation(action, parameters)(key, parameters, int(now_s))
    except S3Error as error:
        code, status = _ERRORS.get(error.code, (error.code, error.status))
        return _failure(code, error.message, status, request_id)
    except _Refused as refused:
        return _failure(refused.code, refused.message, refused.status, request_id)
    content: _Fields = [(f"{action}Result", result), ("ResponseMetadata", [("RequestId", request_id)])]
    return _page(HTTPStatus.OK, f"{action}Response", content)


def _parameters(body: bytes) -> dict[str, str]:
    """Parses the form in the body. Raises _Refused."""
    try:
        pairs = parse_qsl(body.decode(), keep_blank_values=True, errors="strict")
    except ValueError:
        raise _invalid("The body must be a URL-encoded form in UTF-8.") from None
    found = dict(pairs)
    if len(found) != len(pairs):
        raise _invalid("A parameter is given more than once.")
    return found


def _failure(code: str, message: str, status: int, request_id: str) -> Response:
    error = [("Type", "Sender" if status < 500 else "Receiver"), ("Code", code), ("Message", message)]
    return _page(status, "ErrorResponse", [("Error", error), ("RequestId", request_id)])


def _page(status: int, root: str, content: Content) -> Response:
    return Response(status, {"content-type": "text/xml"}, document(root, content, namespace=_NAMESPACE))


def _operation(action: str, parameters: _Parameters) -> Callable[[AccessKey, _Parameters, int], _Fields]:
    """Returns the function for an action, after checking the version and the parameter names. Raises _Refused."""
    found = _OPERATIONS.get(action)
    if found is None:
        raise _not_implemented(f"the action {action[:64]!r}")
    if parameters.get("Version") != _VERSION:
        raise _invalid(f"Version must be {_VERSION}.")
    operation, known = found
    others = sorted(name for name, value in parameters.items() if name not in known and name != "Version" and value)
    if others:
        raise _not_implemented(f"the parameter {others[0][:64]} of {action}")
    return operation


def _not_implemented(what: str) -> _Refused:
    return _Refused("NotImplemented", f"This store does not support {what}.", HTTPStatus.NOT_IMPLEMENTED)


def _invalid(why: str) -> _Refused:
    return _Refused("ValidationError", why)


# Operations


def _get_caller_identity(key: AccessKey, parameters: _Parameters, now_s: int) -> _Fields:
    name = key.session.name if key.session is not None else ""
    return [("Arn", arn_of(key.user)), ("UserId", _user_id(key, name)), ("Account", key.owner)]


def _get_session_token(key: AccessKey, parameters: _Parameters, now_s: int) -> _Fields:
    _check_parent_key(key, "GetSessionToken")
    lifetime_s = _duration(parameters, _SESSION_S, _SESSION_MAX_S)
    return [_credentials(sessions.issue(key, now_s, now_s + lifetime_s))]


def _assume_role(key: AccessKey, parameters: _Parameters, now_s: int) -> _Fields:
    _check_parent_key(key, "AssumeRole")
    role, name, policy = (parameters.get(each, "") for each in ("RoleArn", "RoleSessionName", "Policy"))
    # MinIO's SDKs omit the role and the session name by default. There is only one role, so both are optional.
    if name and _SESSION_NAME.fullmatch(name) is None:
        raise _invalid("RoleSessionName must consist of 2 to 64 letters, digits or the characters _+=,.@-")
    lifetime_s = _duration(parameters, _ROLE_S, _ROLE_MAX_S)
    own = arn_of(key.user, "role")
    if role and role != own:
        why = f"{arn_of(key.user)} cannot assume the role {role[:256]}. The only available role is {own}."
        raise _Refused("AccessDenied", why, HTTPStatus.FORBIDDEN)
    if len(policy) > _POLICY_CHARACTERS_MAX:
        raise _Refused("PackedPolicyTooLarge", f"The policy is longer than {_POLICY_CHARACTERS_MAX} characters.")
    if "Policy" in parameters:
        try:
            read_session_policy(policy)
        except BadRequest as error:
            raise _Refused("MalformedPolicyDocument", error.reason) from None
    temporary = sessions.issue(key, now_s, now_s + lifetime_s, name, policy)
    # Policies see the caller as the user, so that ARN is returned. A Deny on any other ARN would have no effect.
    role_user: _Fields = [("AssumedRoleId", _user_id(key, name)), ("Arn", arn_of(key.user))]
    return [_credentials(temporary), ("AssumedRoleUser", role_user)]


def _user_id(key: AccessKey, session_name: str) -> str:
    return f"{key.user}:{session_name}" if session_name else key.user


def _check_parent_key(key: AccessKey, action: str) -> None:
    if key.session is not None:
        raise _Refused("AccessDenied", f"Temporary credentials cannot be used to call {action}.", HTTPStatus.FORBIDDEN)
    if key.session_key is None:
        raise _not_implemented("temporary credentials for this access key")


def _duration(parameters: _Parameters, default: int, most: int) -> int:
    """Returns the requested lifetime in seconds. Raises _Refused if it is out of range."""
    text = parameters.get("DurationSeconds") or str(default)
    if not (text.isascii() and text.isdigit() and len(text) < 10 and _SHORTEST_S <= int(text) <= most):
        raise _invalid(f"DurationSeconds must be between {_SHORTEST_S} and {most}.")
    return int(text)


def _credentials(temporary: sessions.TemporaryKey) -> tuple[str, Content]:
    until = datetime.fromtimestamp(temporary.session.until_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    return "Credentials", [
        ("AccessKeyId", temporary.id),
        ("SecretAccessKey", temporary.secret),
        ("SessionToken", temporary.token),
        ("Expiration", until),
    ]


_OPERATIONS: Mapping[str, tuple[Callable[[AccessKey, _Parameters, int], _Fields], Collection[str]]] = {
    "AssumeRole": (_assume_role, ("DurationSeconds", "Policy", "RoleArn", "RoleSessionName")),
    "GetCallerIdentity": (_get_caller_identity, ()),
    "GetSessionToken": (_get_session_token, ("DurationSeconds",)),
}
"""The function of each action, and the parameters that it supports."""
