"""The access log line: the log_msg_template format, its fields, and the redaction of secrets.

Every field is percent-encoded, so that no value can forge a line with a space or a newline. An absent field is `-`.
`{field.anonymized}` is a salted hash of the field. Times also have the forms .datetime, .iso8601, .asctime, .s, .ms,
.us and .ns.
"""

import hashlib
import os
import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from string import Formatter
from urllib.parse import quote, unquote_plus

from objstore.core.errors import InvalidName
from objstore.core.http.headers import header_in
from objstore.core.names import ClientPath
from objstore.core.wire.request import POLICY_INDEX
from objstore.http.server.gateways import GATEWAY_ADDRESS
from objstore.http.status import CLIENT_CLOSED_REQUEST
from objstore.http.wsgi.environ import SOURCE, TRANSACTION_ID, Environ, ExchangeOutcome, client_path_of

DEFAULT_TEMPLATE = (
    "{client_ip} {remote_addr} {end_time.datetime} {method} {path} {protocol} {status_int} {referer} {user_agent} "
    "{auth_token} {bytes_recvd} {bytes_sent} {client_etag} {transaction_id} {headers} {request_time} {source} "
    "{log_info} {start_time} {end_time} {policy_index}"
)
LOG_INFO = "objstore.log_info"
"""The environ key of a list of strings that filters want to add to the access log line."""

_ABSENT = "-"
_SAFE = "/%:,;=?&+@!$'()*~[]"
_NEEDS_NO_QUOTES = re.compile(rf"[A-Za-z0-9_.{re.escape(_SAFE)}-]*").fullmatch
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
_DATETIME = "%d/%b/%Y/%H/%M/%S"
_SCALES = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}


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
"""Returns the text of a field. The text of a raw field is not yet quoted."""


class LineTemplate:
    """A compiled template. The constructor raises ValueError for an unknown field or form."""

    def __init__(self, template: str, disclosure: RedactionPolicy) -> None:
        form: list[str] = []
        self._fields: list[tuple[Field, bool]] = []
        for literal, name, spec, conversion in Formatter().parse(template):
            form.append(literal.replace("%", "%%"))
            if name is not None:
                if spec or conversion:
                    raise ValueError(f"{{{name}}}: a field takes no format")
                form.append("%s")
                self._fields.append(_field(name))
        self._format = "".join(form)
        self._disclosure = disclosure

    def line(self, exchange: LoggedRequest) -> str:
        disclosure = self._disclosure
        texts = []
        for field, is_raw in self._fields:
            text = field(exchange, disclosure) or _ABSENT
            texts.append(_quoted(text) if is_raw and not _NEEDS_NO_QUOTES(text) else text)
        return self._format % tuple(texts)


@lru_cache(maxsize=32)
def _quoted(text: str) -> str:
    """Quotes a WSGI string so that it cannot break out of its field. Most lines repeat a long User-Agent."""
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


def _field(name: str) -> tuple[Field, bool]:
    """Returns (field, is_raw). The text of a raw field is untrusted and must be quoted."""
    base, _, form = name.partition(".")
    if base in _TIMES:
        return _time_field(_TIMES[base], form, name), False
    plain = _RAW_FIELDS.get(base) or _OWN_FIELDS.get(base)
    if plain is None:
        known = sorted([*_RAW_FIELDS, *_OWN_FIELDS, *_TIMES])
        raise ValueError(f"{{{name}}} is not a field; known: {', '.join(known)}")
    if not form:
        return plain, base in _RAW_FIELDS
    if form == "anonymized":
        return lambda exchange, disclosure: disclosure.anonymized(
            _quoted(plain(exchange, disclosure) or _ABSENT)
        ), False
    raise ValueError(f"{{{name}}}: {base} has only the form .anonymized")


def _time_field(seconds_of: Callable[[LoggedRequest], float], form: str, name: str) -> Field:
    if not form:
        return lambda exchange, _: f"{seconds_of(exchange):.9f}"
    if form in _SCALES:
        scale = _SCALES[form]
        return lambda exchange, _: str(int(seconds_of(exchange) * scale))
    patterns = {"datetime": _DATETIME, "iso8601": "%Y-%m-%dT%H:%M:%S", "asctime": "%a %b %e %H:%M:%S %Y"}
    if form not in patterns:
        raise ValueError(f"{{{name}}}: a time has the forms {', '.join([*patterns, *_SCALES])}")
    return lambda exchange, _: _calendar(patterns[form], int(seconds_of(exchange)))


@lru_cache(maxsize=4)
def _calendar(pattern: str, seconds: int) -> str:
    """Formats a time. The cache makes this run once per second instead of once per request."""
    return quote(time.strftime(pattern, time.gmtime(seconds)), safe="/:-")


def _header(key: str) -> Field:
    return lambda exchange, _: exchange.environ.get(key)


def _remote_addr(exchange: LoggedRequest, _: RedactionPolicy) -> str | None:
    """Returns the peer of the connection, which differs from client_ip behind a trusted gateway."""
    address: str | None = exchange.environ.get(GATEWAY_ADDRESS) or exchange.environ.get("REMOTE_ADDR")
    return address


def _status(exchange: LoggedRequest, _: RedactionPolicy) -> str:
    outcome = exchange.outcome
    return str(outcome.status if outcome.is_complete else CLIENT_CLOSED_REQUEST)


def _auth_token(exchange: LoggedRequest, disclosure: RedactionPolicy) -> str:
    token = exchange.environ.get("HTTP_X_AUTH_TOKEN") or exchange.environ.get("HTTP_X_STORAGE_TOKEN") or ""
    return disclosure.shortened(token)


def _headers(exchange: LoggedRequest, disclosure: RedactionPolicy) -> str:
    if not disclosure.headers:
        return _ABSENT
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


def _policy_index(exchange: LoggedRequest, _: RedactionPolicy) -> str | None:
    return policy_index_of(exchange)


def policy_index_of(exchange: LoggedRequest) -> str | None:
    """Returns the storage policy index of the response, or else of the request, as untrusted text."""
    stated = header_in(exchange.headers, POLICY_INDEX)
    return exchange.environ.get("HTTP_X_BACKEND_STORAGE_POLICY_INDEX") if stated is None else stated


def _name(part: Callable[[ClientPath], str | None]) -> Field:
    def field(exchange: LoggedRequest, _: RedactionPolicy) -> str:
        try:
            path = client_path_of(exchange.environ)
        except InvalidName:
            return _ABSENT
        text = part(path) if path is not None else None
        return quote(text, safe=_SAFE, errors="surrogateescape") if text else _ABSENT

    return field


_TIMES: Mapping[str, Callable[[LoggedRequest], float]] = {
    "start_time": lambda exchange: exchange.started_s,
    "end_time": lambda exchange: exchange.started_s + exchange.outcome.elapsed_s,
}

_ENVIRON_FIELDS: Mapping[str, str] = {
    "client_ip": "REMOTE_ADDR",
    "protocol": "SERVER_PROTOCOL",
    "user_agent": "HTTP_USER_AGENT",
    "client_etag": "HTTP_ETAG",
    "transaction_id": TRANSACTION_ID,
    "source": SOURCE,
    "domain": "HTTP_HOST",
}
"""The raw fields that are read directly from the environ, with their keys."""

_RAW_FIELDS: Mapping[str, Field] = {
    **{name: _header(key) for name, key in _ENVIRON_FIELDS.items()},
    "remote_addr": _remote_addr,
    "method": lambda exchange, _: exchange.method,
    "path": lambda exchange, disclosure: without_secrets(exchange.target, disclosure),
    "referer": lambda exchange, disclosure: without_secrets(exchange.environ.get("HTTP_REFERER", ""), disclosure),
    "auth_token": _auth_token,
    "headers": _headers,
    "log_info": lambda exchange, _: ",".join(exchange.environ.get(LOG_INFO, ())),
    "policy_index": _policy_index,
}

_OWN_FIELDS: Mapping[str, Field] = {
    "status_int": _status,
    "wire_status_int": lambda exchange, _: str(exchange.outcome.status),
    "bytes_recvd": lambda exchange, _: str(exchange.outcome.bytes_received or _ABSENT),
    "bytes_sent": lambda exchange, _: str(exchange.outcome.bytes_sent or _ABSENT),
    "request_time": lambda exchange, _: f"{exchange.outcome.elapsed_s:.4f}",
    "ttfb": lambda exchange, _: f"{exchange.outcome.first_byte_s:.4f}",
    "account": _name(lambda path: path.account),
    "container": _name(lambda path: path.container),
    "object": _name(lambda path: path.obj),
    "pid": lambda exchange, _: str(os.getpid()),
}
