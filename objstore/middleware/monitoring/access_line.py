"""The access log line: the log_msg_template format, its fields, and the redaction of secrets.

Every field is percent-encoded, so that no value can forge a line with a space or a newline. An absent field is `-`.
`{field.anonymized}` is a salted hash of the field. Times also have the forms .datetime, .iso8601, .asctime, .s, .ms,
.us and .ns.
"""

from __future__ import annotations

import hashlib
import os
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from string import Formatter
from urllib.parse import quote, unquote_plus

from objstore.core.errors import InvalidName
from objstore.http.server.gateways import GATEWAY_ADDRESS
from objstore.http.status import CLIENT_CLOSED_REQUEST
from objstore.http.wsgi.environ import SOURCE, TRANSACTION_ID, Environ, ExchangeOutcome, client_path_of
from objstore.wire.request import POLICY_INDEX

DEFAULT_TEMPLATE = (
    "{client_ip} {remote_addr} {end_time.datetime} {method} {path} {protocol} {status_int} {referer} {user_agent} "
    "{auth_token} {bytes_recvd} {bytes_sent} {client_etag} {transaction_id} {headers} {request_time} {source} "
    "{log_info} {start_time} {end_time} {policy_index}"
)
LOG_INFO = "objstore.log_info"
"""The environ key of a list of strings that filters want to add to the access log line."""

_ABSENT = "-"
_SAFE = "/%:,;=?&+@!$'()*~[]"
_NEED_NO_QUOTES = re.compile(rf"[A-Za-z0-9_.\n{re.escape(_SAFE)}-]*\Z").match
"""Matches newline-joined texts if none of them needs quoting."""
_PARAMETER = re.compile(r"(?<=[?&])([^=&?]+)=([^&]*)")
_SECRET_PARAMETERS = frozenset(
    {
        "temp_url_sig",
        "signature",
        "x-amz-signature",
        "x-amz-security-token",
        "awsaccesskeyid",
        "swiftinfo_sig",
        "webidentitytoken",
    }
)
_SECRET_HEADERS = frozenset(
    {"x-auth-token", "x-storage-token", "x-service-token", "x-container-sync-auth", "authorization", "cookie"}
)
_CUSTOMER_KEYS = frozenset(
    f"x-amz-{source}server-side-encryption-customer-key{md5}" for source in ("", "copy-source-") for md5 in ("", "-md5")
)
"""The keys of SSE-C and their digests, which are headers or parameters of a presigned URL. They are never logged."""
_KEY_HEADERS = _CUSTOMER_KEYS | {"x-auth-key", "x-storage-pass", "x-container-sync-key", "x-amz-security-token"}
_KEYS_BEGIN = ("x-account-meta-temp-url-key", "x-container-meta-temp-url-key")
_URL_HEADERS = frozenset({"referer"})
"""A page that was opened through a signed URL sends that whole URL as the referrer of its links."""


@dataclass(slots=True)
class LoggedRequest:
    """The data of a finished request. `headers` are the response headers as the application returned them."""

    environ: Environ
    method: str
    target: str
    started_s: float
    outcome: ExchangeOutcome
    headers: list[tuple[str, str]]


@dataclass(frozen=True, slots=True)
class RedactionPolicy:
    """The limits on what a log line may reveal.

    token_characters: The number of leading characters of a secret that are shown.
    anonymizer: The upper-case name of a hashlib algorithm.
    """

    token_characters: int = 16
    anonymizer: str = "MD5"
    salt: str = ""
    headers: bool = False
    headers_only: tuple[str, ...] = ()

    def shortened(self, secret: str) -> str:
        if len(secret) <= self.token_characters:
            # The prefix of a secret this short would be the whole secret.
            return "..." if secret else ""
        return secret[: self.token_characters] + "..."

    def anonymized(self, text: str) -> str:
        if text == _ABSENT:
            return text
        digest = hashlib.new(self.anonymizer.lower(), (self.salt + text).encode(), usedforsecurity=False).hexdigest()
        return f"{{{'S' if self.salt else ''}{self.anonymizer}}}{digest}"


Field = Callable[[LoggedRequest, RedactionPolicy], "str | None"]
"""Returns the text of a field."""


class LineTemplate:
    """A compiled template. The constructor raises ValueError for an unknown field or form.

    Every request is logged, so the expressions of all fields are compiled into one function. Only the tables of this
    module contribute to its source, never the text of a template.
    """

    def __init__(self, template: str, disclosure: RedactionPolicy) -> None:
        form: list[str] = []
        expressions: list[str] = []
        self._are_raw: list[bool] = []
        for literal, name, spec, conversion in Formatter().parse(template):
            form.append(literal.replace("%", "%%"))
            if name is not None:
                if spec or conversion:
                    raise ValueError(f"{{{name}}}: a field takes no format")
                form.append("%s")
                expression, is_raw = _field(name)
                expressions.append(f"({expression}) or _ABSENT,")
                self._are_raw.append(is_raw)
        self._format = "".join(form)
        self._texts: Callable[[LoggedRequest, Environ, ExchangeOutcome], tuple[str, ...]] = eval(
            f"lambda exchange, environ, outcome: ({''.join(expressions)})", {**_NAMES, "disclosure": disclosure}
        )

    def line(self, exchange: LoggedRequest) -> str:
        texts = self._texts(exchange, exchange.environ, exchange.outcome)
        # Check all fields at once, because most lines need no quoting.
        joined = "\n".join(texts)
        if _NEED_NO_QUOTES(joined) is None or joined.count("\n") >= len(texts):
            texts = tuple([_quoted(text) if raw else text for text, raw in zip(texts, self._are_raw, strict=True)])
        return self._format % texts


def _quoted(text: str) -> str:
    """Quotes a WSGI string so that it cannot break out of its field."""
    return quote(text, safe=_SAFE, encoding="latin-1", errors="replace")


def without_secrets(target: str, disclosure: RedactionPolicy) -> str:
    """Shortens the signatures and keys in a request target or URL, even if their parameter names are
    percent-encoded."""
    if "?" not in target:
        return target

    def cut(match: re.Match[str]) -> str:
        name = unquote_plus(match[1]).lower()
        if name.replace("_", "-") in _CUSTOMER_KEYS:
            return f"{match[1]}=..."
        if name not in _SECRET_PARAMETERS:
            return match[0]
        return f"{match[1]}={disclosure.shortened(match[2])}"

    return _PARAMETER.sub(cut, target)


def _field(name: str) -> tuple[str, bool]:
    """Returns a field's expression, and whether it is raw. The text of a raw field is untrusted and must be quoted."""
    base, _, form = name.partition(".")
    if base in _TIMES:
        if form not in _TIME_FORMS:
            raise ValueError(f"{{{name}}}: a time has the forms {', '.join(filter(None, _TIME_FORMS))}")
        return _TIME_FORMS[form].format(_TIMES[base]), False
    plain = _RAW_FIELDS.get(base) or _OWN_FIELDS.get(base)
    if plain is None:
        known = sorted([*_RAW_FIELDS, *_OWN_FIELDS, *_TIMES])
        raise ValueError(f"{{{name}}} is not a field; known: {', '.join(known)}")
    if not form:
        return plain, base in _RAW_FIELDS
    if form == "anonymized":
        return f"disclosure.anonymized(_quoted(({plain}) or _ABSENT))", False
    raise ValueError(f"{{{name}}}: {base} has only the form .anonymized")


@lru_cache(maxsize=4)
def _calendar(pattern: str, seconds: int) -> str:
    """Formats a time. The cache makes this run once per second instead of once per request."""
    return quote(time.strftime(pattern, time.gmtime(seconds)), safe="/:-")


def _headers(exchange: LoggedRequest, disclosure: RedactionPolicy) -> str:
    lines = []
    for key, value in exchange.environ.items():
        name = key.removeprefix("HTTP_").replace("_", "-").lower()
        if not key.startswith("HTTP_") or (disclosure.headers_only and name not in disclosure.headers_only):
            continue
        if name in _KEY_HEADERS or name.startswith(_KEYS_BEGIN):
            value = "..."
        elif name in _SECRET_HEADERS:
            value = disclosure.shortened(value)
        elif name in _URL_HEADERS:
            value = without_secrets(value, disclosure)
        lines.append(f"{name.title()}: {value}")
    return "\n".join(lines)


def policy_index_of(exchange: LoggedRequest) -> str | None:
    """Returns the storage policy index of the response, or else of the request, as untrusted text."""
    size = len(POLICY_INDEX)
    for name, value in exchange.headers:
        if len(name) == size and name.lower() == POLICY_INDEX:
            return value
    return exchange.environ.get("HTTP_X_BACKEND_STORAGE_POLICY_INDEX")


def _name(environ: Environ, part: str) -> str | None:
    """Returns the quoted name of the account, container or object. `part` is a field of ClientPath."""
    try:
        text = getattr(client_path_of(environ), part, None)
    except InvalidName:
        return None
    return text and quote(text, safe=_SAFE, errors="surrogateescape")


# The expressions of the fields. They may use `exchange`, its `environ` and `outcome`, `disclosure`, and _NAMES.

_FUNCTIONS = (_calendar, _headers, _name, _quoted, os.getpid, policy_index_of, without_secrets)
_NAMES = {"_ABSENT": _ABSENT, **{function.__name__: function for function in _FUNCTIONS}}
_TIMES = {"start_time": "exchange.started_s", "end_time": "(exchange.started_s + outcome.elapsed_s)"}
_TIME_FORMS = {
    "": "format({}, '.9f')",
    "datetime": "_calendar('%d/%b/%Y/%H/%M/%S', int({}))",
    "iso8601": "_calendar('%Y-%m-%dT%H:%M:%S', int({}))",
    "asctime": "_calendar('%a %b %e %H:%M:%S %Y', int({}))",
    "s": "str(int({}))",
    "ms": "str(int({} * 10**3))",
    "us": "str(int({} * 10**6))",
    "ns": "str(int({} * 10**9))",
}
_RAW_FIELDS = {
    "client_ip": "environ.get('REMOTE_ADDR')",
    # The peer of the connection differs from client_ip behind a trusted gateway.
    "remote_addr": f"environ.get({GATEWAY_ADDRESS!r}) or environ.get('REMOTE_ADDR')",
    "protocol": "environ.get('SERVER_PROTOCOL')",
    "user_agent": "environ.get('HTTP_USER_AGENT')",
    "client_etag": "environ.get('HTTP_ETAG')",
    "transaction_id": f"environ.get({TRANSACTION_ID!r})",
    "source": f"environ.get({SOURCE!r})",
    "domain": "environ.get('HTTP_HOST')",
    "method": "exchange.method",
    "path": "without_secrets(exchange.target, disclosure)",
    "referer": "(url := environ.get('HTTP_REFERER')) and without_secrets(url, disclosure)",
    "auth_token": "(token := environ.get('HTTP_X_AUTH_TOKEN') or environ.get('HTTP_X_STORAGE_TOKEN')) "
    "and disclosure.shortened(token)",
    "headers": "disclosure.headers and _headers(exchange, disclosure)",
    "log_info": f"','.join(environ.get({LOG_INFO!r}, ()))",
    "policy_index": "policy_index_of(exchange)",
}
_OWN_FIELDS = {
    "status_int": f"str(outcome.status if outcome.is_complete else {CLIENT_CLOSED_REQUEST:d})",
    "wire_status_int": "str(outcome.status)",
    "bytes_recvd": "str(outcome.bytes_received or _ABSENT)",
    "bytes_sent": "str(outcome.bytes_sent or _ABSENT)",
    "request_time": "format(outcome.elapsed_s, '.4f')",
    "ttfb": "format(outcome.first_byte_s, '.4f')",
    "account": "_name(environ, 'account')",
    "container": "_name(environ, 'container')",
    "object": "_name(environ, 'obj')",
    "pid": "str(getpid())",
}
