"""Parsing of expiry times: a duration from now, a date in UTC, or Unix seconds. This module does no I/O."""

import re
from datetime import UTC, datetime

from objstore.core.timestamp import LAST_DATE_S
from objstore.proxy.middleware.signed.tempurl_signature import parse_expiry

_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 7 * 86_400}
_DURATION = re.compile(r"([1-9][0-9]{0,6})([smhdw])", re.ASCII)
EXPECTED = "expected 30m, 12h, 7d, 2w, a date such as 2027-01-31 or 2027-01-31T12:00:00Z, or Unix seconds"


def expiry(text: str, now_s: float, last_s: int = LAST_DATE_S) -> int:
    """Returns the time in Unix seconds. Raises ValueError if the text is invalid, in the past or after `last_s`."""
    duration = _DURATION.fullmatch(text)
    found = int(now_s) + int(duration[1]) * _SECONDS[duration[2]] if duration else parse_expiry(text)
    if found is None:
        raise ValueError(f"{text!r}: {EXPECTED}")
    if found <= now_s:
        raise ValueError(f"{text!r}: this time is in the past; {EXPECTED}")
    if found > last_s:
        raise ValueError(f"{text!r}: expected a time up to {datetime.fromtimestamp(last_s, UTC):%Y-%m-%dT%H:%M:%SZ}")
    return found
