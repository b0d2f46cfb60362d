"""The XML documents and the headers of object lock. The module is pure."""

import re
from collections.abc import Mapping
from xml.etree.ElementTree import Element

from objstore.core.object_lock import (
    MODES,
    OFF,
    ON,
    PERIOD_MAX,
    DefaultRetention,
    Retention,
    VersionLock,
    lock_of,
    parse_date,
)
from objstore.http.s3_documents import Content, document, text_in
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error

MODE, UNTIL, HOLD = (f"x-amz-object-lock-{name}" for name in ("mode", "retain-until-date", "legal-hold"))
MODE_KEY, UNTIL_KEY, HOLD_KEY = (
    f"HTTP_X_AMZ_OBJECT_LOCK_{name}" for name in ("MODE", "RETAIN_UNTIL_DATE", "LEGAL_HOLD")
)
LOCK_HEADER_KEYS = frozenset({MODE_KEY, UNTIL_KEY, HOLD_KEY})
BUCKET_KEY = "HTTP_X_AMZ_BUCKET_OBJECT_LOCK_ENABLED"
_CONFIGURATION = "ObjectLockConfiguration"
_is_integer = re.compile(r"[+-]?[0-9]{1,18}").fullmatch


# Buckets


def parse_lock_configuration(body: bytes) -> DefaultRetention | None:
    """Returns the default retention of a configuration, or None if it has none. Raises S3Error."""
    root = parsed(body, _CONFIGURATION)
    if text_in(root, "ObjectLockEnabled") != "Enabled":
        raise S3Error("MalformedXML", "ObjectLockEnabled must be Enabled. Object lock cannot be disabled.")
    rule = root.find("Rule")
    if rule is None:
        return None
    default = rule.find("DefaultRetention")
    if default is None:
        raise S3Error("MalformedXML", "Rule must contain DefaultRetention.")
    mode = _mode(default)
    periods = [(unit, text) for unit in PERIOD_MAX if (text := text_in(default, unit)) is not None]
    if len(periods) != 1 or not _is_integer(periods[0][1]):
        raise S3Error("MalformedXML", "DefaultRetention must contain a whole number of either Days or Years.")
    unit, count = periods[0][0], int(periods[0][1])
    if not 1 <= count <= PERIOD_MAX[unit]:
        raise S3Error("InvalidRetentionPeriod", f"{unit} must be from 1 to {PERIOD_MAX[unit]}, not {count}.")
    return DefaultRetention(mode, count, unit)


def render_lock_configuration(default: DefaultRetention | None) -> bytes:
    content: list[tuple[str, Content]] = [("ObjectLockEnabled", "Enabled")]
    if default is not None:
        content.append(("Rule", [("DefaultRetention", [("Mode", default.mode), (default.unit, default.count)])]))
    return document(_CONFIGURATION, content)


# Versions


def parse_retention(body: bytes) -> Retention | None:
    """Returns None for an empty document, which removes the retention. Raises S3Error."""
    root = parsed(body, "Retention")
    until = text_in(root, "RetainUntilDate") or ""
    if not until and not text_in(root, "Mode"):
        return None
    try:
        return Retention(_mode(root), parse_date(until))
    except ValueError:
        raise S3Error("MalformedXML", f"RetainUntilDate must be an ISO 8601 date, not {until[:64]!r}.") from None


def render_retention(retention: Retention | None) -> bytes:
    return document("Retention", [("Mode", retention.mode), ("RetainUntilDate", retention.until)] if retention else "")


def parse_hold(body: bytes) -> str:
    """Returns ON or OFF. Raises S3Error."""
    status = text_in(parsed(body, "LegalHold"), "Status") or ""
    if status not in (ON, OFF):
        raise S3Error("MalformedXML", f"Status must be ON or OFF, not {status[:64]!r}.")
    return status


def render_hold(status: str) -> bytes:
    return document("LegalHold", [("Status", status)])


def lock_of_request(environ: Mapping[str, str]) -> VersionLock:
    """Parses the x-amz-object-lock-* headers of an upload. Raises S3Error."""
    mode, until, hold = (environ.get(key, "") for key in (MODE_KEY, UNTIL_KEY, HOLD_KEY))
    if hold not in ("", ON, OFF):
        raise _invalid(HOLD, f"{HOLD} must be ON or OFF, not {hold[:64]!r}.")
    if not (mode or until):
        return VersionLock(hold=hold)
    if not (mode and until):
        raise _invalid(UNTIL if mode else MODE, f"{MODE} and {UNTIL} must be sent together.")
    if mode not in MODES:
        raise _invalid(MODE, f"{MODE} must be {' or '.join(MODES)}, not {mode[:64]!r}.")
    try:
        return VersionLock(Retention(mode, parse_date(until)), hold)
    except ValueError:
        raise _invalid(UNTIL, f"{UNTIL} must be an ISO 8601 date, not {until[:64]!r}.") from None


def lock_headers(stored: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers with which GetObject and HeadObject report the lock in a version's stored headers."""
    lock = lock_of(stored)
    headers = {MODE: lock.retention.mode, UNTIL: lock.retention.until} if lock.retention else {}
    return headers | ({HOLD: lock.hold} if lock.hold else {})


def _mode(parent: Element) -> str:
    mode = text_in(parent, "Mode") or ""
    if mode not in MODES:
        raise S3Error("MalformedXML", f"Mode must be {' or '.join(MODES)}, not {mode[:64]!r}.")
    return mode


def _invalid(name: str, why: str) -> S3Error:
    return S3Error("InvalidArgument", why, {"ArgumentName": name})
