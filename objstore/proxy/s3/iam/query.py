"""AWS's query protocol, which IAM and STS share: a form in the request, and XML in the response."""

import re
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime
from urllib.parse import parse_qsl

from objstore.core.activity.record import IAM, STS
from objstore.core.errors import DomainError
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import TRANSACTION_ID, Environ
from objstore.http.wsgi.met_damage import met_damage
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.s3.protocol.errors import S3Error

Fields = list[tuple[str, Content]]
BODY_BYTES_MAX = 65536
_PARAMETERS_MAX = 512
_AUTHENTICATION_ERRORS = {
    "AuthorizationHeaderMalformed": ("IncompleteSignature", HTTPStatus.BAD_REQUEST),
    "ExpiredToken": ("ExpiredToken", HTTPStatus.FORBIDDEN),
    "InvalidAccessKeyId": ("InvalidClientTokenId", HTTPStatus.FORBIDDEN),
    "InvalidToken": ("InvalidClientTokenId", HTTPStatus.FORBIDDEN),
}
"""The errors for which these services have a different code or status than S3."""
_RECORDED_PARAMETERS = """
    UserName NewUserName GroupName RoleName RoleArn RoleSessionName PolicyName PolicyArn PermissionsBoundary VersionId
    AccessKeyId Status Url OpenIDConnectProviderArn
    """.split()
_STATUSES = {
    "AccessDenied": HTTPStatus.FORBIDDEN,
    "ConcurrentModification": HTTPStatus.CONFLICT,
    "DeleteConflict": HTTPStatus.CONFLICT,
    "EntityAlreadyExists": HTTPStatus.CONFLICT,
    "LimitExceeded": HTTPStatus.CONFLICT,
    "NoSuchEntity": HTTPStatus.NOT_FOUND,
    "NotImplemented": HTTPStatus.NOT_IMPLEMENTED,
    "ServiceUnavailable": HTTPStatus.SERVICE_UNAVAILABLE,
}


class QueryRefused(DomainError):
    """An error response of IAM or STS."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.status: int = _STATUSES.get(code, HTTPStatus.BAD_REQUEST)


def invalid(why: str) -> QueryRefused:
    return QueryRefused("ValidationError", why)


def not_supported(what: str) -> QueryRefused:
    return QueryRefused("NotImplemented", f"This store does not support {what}.")


def form_of(body: bytes) -> dict[str, str]:
    """Parses a URL-encoded form. Raises QueryRefused."""
    try:
        pairs = parse_qsl(body.decode(), keep_blank_values=True, errors="strict", max_num_fields=_PARAMETERS_MAX)
    except ValueError:
        raise invalid(f"The body must be a URL-encoded form in UTF-8, with at most {_PARAMETERS_MAX} fields.") from None
    found = dict(pairs)
    if len(found) != len(pairs):
        raise invalid("A parameter is given more than once.")
    return found


def note_action(environ: Environ, form: Mapping[str, str]) -> None:
    """Notes the action and the names that it concerns for the request's record."""
    notes = notes_of(environ)
    notes.action = form.get("Action", "")[:64]
    notes.detail = " ".join(f"{name}={form[name][:256]}" for name in _RECORDED_PARAMETERS if form.get(name))


def query_response(environ: Environ, namespace: str, run: Callable[[], tuple[str, Fields | None]]) -> Response:
    """Calls a function that returns an action's name and its result, and renders that result or the error."""
    request_id = environ.get(TRANSACTION_ID, "")
    notes_of(environ).api = STS if "//sts." in namespace else IAM
    try:
        action, result = run()
    except S3Error as error:
        code, status = _AUTHENTICATION_ERRORS.get(error.code, (error.code, error.status))
        return _failure(code, error.message, status, environ, namespace)
    except QueryRefused as refused:
        return _failure(refused.code, refused.message, refused.status, environ, namespace)
    except UserDirectoryUnavailable as error:
        message = str(met_damage.get() or f"The request failed, and can be repeated: {error}")
        return _failure("ServiceUnavailable", message, HTTPStatus.SERVICE_UNAVAILABLE, environ, namespace)
    content: Fields = [] if result is None else [(f"{action}Result", result)]
    content.append(("ResponseMetadata", [("RequestId", request_id)]))
    return _page(HTTPStatus.OK, f"{action}Response", content, namespace)


def _failure(code: str, message: str, status: int, environ: Environ, namespace: str) -> Response:
    request_id, notes_of(environ).error = environ.get(TRANSACTION_ID, ""), code
    error = [("Type", "Sender" if status < 500 else "Receiver"), ("Code", code), ("Message", message)]
    return _page(status, "ErrorResponse", [("Error", error), ("RequestId", request_id)], namespace)


def _page(status: int, root: str, content: Content, namespace: str) -> Response:
    return Response(status, {"content-type": "text/xml"}, document(root, content, namespace=namespace))


def members(items: Iterable[Content]) -> Fields:
    return [("member", each) for each in items]


def iso_time(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class QueryParameters:
    """The parameters of one action. It records which were read, so that none is ignored. Methods raise QueryRefused."""

    def __init__(self, form: Mapping[str, str]) -> None:
        self._form = form
        self._read = {"Action", "Version"}

    def get(self, name: str) -> str | None:
        self._read.add(name)
        return self._form.get(name)

    def required(self, name: str) -> str:
        value = self.get(name)
        if not value:
            raise invalid(f"The parameter {name} is required.")
        return value

    def matching(self, name: str, pattern: re.Pattern[str], rule: str, default: str | None = None) -> str:
        """Returns a parameter that matches a pattern. rule: The pattern in words, following "must"."""
        if default is not None and self.get(name) is None:
            return default
        value = self.get(name) or ""
        if pattern.fullmatch(value) is None:
            raise invalid(f"{name} must {rule}; it is {value[:80]!r}.")
        return value

    def choice(self, name: str, options: tuple[str, ...], default: str | None = None) -> str:
        return self.matching(name, re.compile("|".join(options)), f"be one of {', '.join(options)}", default)

    def boolean(self, name: str) -> bool:
        return self.choice(name, ("true", "false"), "false") == "true"

    def number(self, name: str, least: int, most: int, default: int) -> int:
        text = self.get(name) or str(default)
        if not (text.isascii() and text.isdigit() and len(text) < 10 and least <= int(text) <= most):
            raise invalid(f"{name} must be between {least} and {most}.")
        return int(text)

    def each(self, name: str, suffix: str = "") -> list[str]:
        """Returns the values of name.member.1<suffix>, name.member.2<suffix> and so on."""
        found: list[str] = []
        while (value := self.get(f"{name}.member.{len(found) + 1}{suffix}")) is not None:
            found.append(value)
        return found

    def check_all_read(self, action: str) -> None:
        others = sorted(name for name, value in self._form.items() if value and name not in self._read)
        if others:
            raise not_supported(f"the parameter {others[0][:64]} of {action}")
