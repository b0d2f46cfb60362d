"""Builds the RequestRecord of a finished request from its notes, its statistics and some entries of its environ."""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any
from urllib.parse import parse_qsl, unquote

from objstore.core.activity.actions import BUCKET, OBJECT, SERVICE, s3_action, s3_selector, swift_action
from objstore.core.activity.record import S3, SWIFT, AccessLogFacts, RequestItem, RequestRecord
from objstore.core.activity.redaction import redacted_target
from objstore.http.status import CLIENT_CLOSED_REQUEST, error_name
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import TLS_VERSION, Environ, ExchangeRecord
from objstore.http.wsgi.request_notes import NotedItem, Reason, RequestNotes, notes_of
from objstore.proxy.authz.namesakes import counted_caller
from objstore.proxy.authz.operation import S3Request
from objstore.proxy.authz.reasons import BUCKET_ACL, NO_RULE, OBJECT_ACL, describe_reason

ENVIRON_KEYS = (
    keys.TRANSACTION_ID,
    keys.IS_S3,
    "PATH_INFO",
    keys.RAW_TARGET,
    "REMOTE_ADDR",
    keys.REMOTE_USER,
    "HTTP_USER_AGENT",
    "HTTP_X_AMZ_COPY_SOURCE",
    "HTTP_X_COPY_FROM",
)
"""The entries whose values record_of() takes, in this order. The value of an absent one is None."""
_NAME_MAX, _PATH_MAX, _AGENT_MAX = 1024, 4096, 256
"""A client's texts are cut to these numbers of characters. No valid name is longer."""
_SIGNED_BY = {".wsgi.tempurl": "a temporary URL", ".wsgi.formpost": "a signed form"}
_ENDPOINTS = {"/info": "Info", "/metrics": "Metrics"}
_REFUSALS = (401, 403)
_NO_PARAMETERS: Mapping[str, str] = frozendict()
_Decisions = Mapping[tuple[str, bool], Reason | None]


def record_of(
    notes: RequestNotes,
    ended: ExchangeRecord,
    values: tuple[Any, ...],
    access_log: AccessLogFacts | None,
    epoch_s: float,
) -> RequestRecord:
    """Returns the record. `epoch_s` is the time since 1970 at which the monotonic clock was zero."""
    method, line, is_complete, received, sent, began_s, first_s, ended_s = ended
    request_id, is_s3, path, target, client, groups, agent, s3_source, swift_source = values
    status = int(line[:3]) if is_complete and line else int(CLIENT_CLOSED_REQUEST)
    target, parameters, detail = target or path, _NO_PARAMETERS, notes.detail
    if "?" in target:
        parameters = dict(parse_qsl(target.partition("?")[2], keep_blank_values=True))
        target = redacted_target(target)
    if is_s3 or notes.api:
        api, bucket, key = notes.api or S3, notes.bucket, notes.key
        level = OBJECT if key else BUCKET if bucket else SERVICE
        selector = s3_selector(parameters) if parameters else ""
        action = notes.action or _s3_action(method, level, selector, is_copy=s3_source is not None)
        account, path = _located(notes.decisions, bucket, key)
        version_id, source = parameters.get("versionId", ""), s3_source
    else:
        api, (account, bucket, key) = SWIFT, _names(path)
        level = OBJECT if key else "Container" if bucket else "Account" if account else _ENDPOINTS.get(path, "")
        action = notes.action or swift_action(method, level, parameters, is_copy=bool(swift_source))
        version_id, source = parameters.get("version-id", ""), swift_source
    if source and not detail:
        detail = f"source={unquote(_text(redacted_target(source)))}"
    if notes.omitted_count:
        detail = f"{notes.omitted_count} further items are not recorded"
    groups = groups or notes.groups
    return RequestRecord(
        epoch_s + began_s,
        request_id or "",
        api,
        action,
        account or notes.account,
        bucket[:_NAME_MAX],
        key[:_NAME_MAX],
        version_id[:_NAME_MAX],
        notes.user or _user(groups),
        notes.access_key,
        client or "",
        status,
        notes.error or error_name(status),
        received,
        sent,
        ended_s - began_s,
        (first_s or ended_s) - began_s,
        notes.rule or _rule(notes.decisions, path, status) or _SIGNED_BY.get(groups, ""),
        method[:_AGENT_MAX],
        _text(target[:_PATH_MAX]),
        _text(agent[:_AGENT_MAX]) if agent else "",
        detail[:_PATH_MAX],
        tuple(_item(each, notes.decisions) for each in notes.items) if notes.items else (),
        access_log and access_log._replace(by_acl=_allowed_by_acl(notes.decisions)),
        notes.counts_as or (counted_caller(groups) if not notes.user else ""),
        notes.session,
    )


def access_log_facts(environ: Environ, settings: Mapping[tuple[str, str], str]) -> AccessLogFacts:
    s3: S3Request | None = environ.get(keys.S3_REQUEST)
    length = environ.get("HTTP_X_AMZ_DECODED_CONTENT_LENGTH", "")[:18]
    return AccessLogFacts(
        settings,
        environ.get("SERVER_PROTOCOL", ""),
        _text(environ.get("HTTP_HOST", "")[:_AGENT_MAX]),
        _text(redacted_target(environ.get("HTTP_REFERER", ""))[:_NAME_MAX]),
        "" if s3 is None else s3.signature,
        s3 is not None and s3.is_url,
        environ.get(TLS_VERSION, ""),
        int(length) if length.isascii() and length.isdigit() else 0,
        _stated_size(notes_of(environ).response_headers),
    )


def _stated_size(response_headers: Sequence[tuple[str, str]]) -> int | None:
    headers = {name.lower(): value for name, value in response_headers}
    if headers.get("content-type", "").startswith("multipart/byteranges"):
        return None
    size = headers.get("content-range", "").rpartition("/")[2] or headers.get("content-length", "")
    return int(size) if size.isascii() and size.isdigit() else None


_s3_action = lru_cache(maxsize=256)(s3_action)


def _text(wsgi_text: str) -> str:
    return wsgi_text if wsgi_text.isascii() else wsgi_text.encode("latin-1", "replace").decode("utf-8", "replace")


def _names(path: str) -> tuple[str, str, str]:
    """Returns the account, container and object in a path of the Swift API. They are empty for another path."""
    if not path.startswith(("/v1/", "/v1.0/")):
        return "", "", ""
    _, _, account, container, name, *_ = *_text(path).split("/", 4), "", ""
    return account[:_NAME_MAX], container, name


def _located(decisions: _Decisions, bucket: str, key: str) -> tuple[str, str]:
    """Returns the account of an S3 request's target, and the path under which that target was authorized."""
    found = "", ""
    for path, _ in decisions:
        account, container, name = _names(path)
        if container == bucket:
            if name == key:
                return account, path
            found = account, ""
    return found


def _rule(decisions: _Decisions, path: str, status: int) -> str:
    """Returns the rule that decided about a path. A refusal may also be due to another path, as in a copy."""
    if status in _REFUSALS:
        refusals = ((path, False),) if (path, False) in decisions else (each for each in decisions if not each[1])
        refusal = next(iter(refusals), None)
        return "" if refusal is None else _described(decisions[refusal] or NO_RULE)
    reason = decisions.get((path, True))
    return "" if reason is None else _described(reason)


def _allowed_by_acl(decisions: _Decisions) -> frozenset[tuple[str, str, str]]:
    reasons = ((path, reason) for (path, is_allowed), reason in decisions.items() if is_allowed and reason)
    return frozenset(_names(path) for path, (kind, _) in reasons if kind in (BUCKET_ACL, OBJECT_ACL))


def _described(reason: Reason) -> str:
    return describe_reason(reason) if reason[1] else _described_kind(reason[0])


@lru_cache(maxsize=64)
def _described_kind(kind: str) -> str:
    return describe_reason((kind, ()))


@lru_cache(maxsize=1024)
def _user(groups: str) -> str:
    """Returns account:user from a REMOTE_USER. Account names have no colon, so it is the first group with one."""
    return next((group for group in groups.split(",") if ":" in group), "")


def _item(item: NotedItem, decisions: _Decisions) -> RequestItem:
    account, bucket, key = _names(item.path)
    error, rule = item.error or error_name(item.status), _rule(decisions, item.path, item.status)
    return RequestItem(
        item.action, account, bucket[:_NAME_MAX], key[:_NAME_MAX], item.version_id[:_NAME_MAX], item.status, error, rule
    )
