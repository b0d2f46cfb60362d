"""Parsing of the past times that people type, and the line that shows how one was understood. No I/O."""

import argparse
import re
import time
from datetime import UTC, datetime, timedelta

from objstore.core.timestamp import Timestamp

_UNITS = {"seconds": 1, "secs": 1, "minutes": 60, "mins": 60, "hours": 3600, "hrs": 3600, "days": 86_400}
_UNITS["weeks"] = 7 * 86_400
_SHOWN_UNITS = ((86_400, "days"), (3600, "h"), (60, "min"))
_TERM = re.compile(r"([0-9]{1,9}(?:\.[0-9]{1,5})?) ?([a-z]+) ?")
_SECONDS = re.compile(r"[0-9]{9,10}(\.[0-9]{1,5})?")
_TIME_OF_DAY = re.compile(r"(?:(yesterday|today) ?)?([0-9]{1,2}:[0-9]{2}(?::[0-9]{2})?)?")
_EXPECTED = "expected a time such as '2h ago', 'yesterday 18:00', 2027-01-31 or 2027-01-31T12:00:00Z"


def add_at_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--at", type=past_time, metavar="TIME", help="read a versioned bucket as it was then, such as '2h ago'"
    )


def past_time(text: str) -> Timestamp:
    """Parses a time that is not in the future, as an argparse type."""
    now_s = time.time()
    try:
        found = parse_moment(text, now_s)
    except ValueError, OverflowError:
        raise argparse.ArgumentTypeError(f"{text!r}: {_EXPECTED}") from None
    # Seconds come from the cluster, whose clock may be ahead of this one.
    if found.seconds > now_s + (60 if _SECONDS.fullmatch(text) else 0.001):
        raise argparse.ArgumentTypeError(f"{text!r} is {described(found, now_s)}")
    return found


def parse_moment(text: str, now_s: float) -> Timestamp:
    """Parses a time, which is local unless it has a zone. A date means its beginning. Raises ValueError."""
    words = " ".join(text[:80].lower().split())
    if _SECONDS.fullmatch(words):
        return Timestamp.parse(words)
    if words == "now":
        return Timestamp.from_seconds(now_s)
    if (seconds := duration_s(words.removesuffix("ago"))) is not None:
        return Timestamp.from_seconds(now_s - seconds)
    if words and (found := _TIME_OF_DAY.fullmatch(words)):
        day = datetime.fromtimestamp(now_s).date() - timedelta(days=found[1] == "yesterday")
        clock = found[2] or "00:00"
        words = f"{day} {'0' if clock[1] == ':' else ''}{clock}"
    return Timestamp.from_seconds(datetime.fromisoformat(re.sub(" ?UTC$", "Z", words.upper())).timestamp())


def duration_s(text: str) -> float | None:
    """Parses a duration such as 7d, 1h30m or '2 hours'. Returns None for any other text."""
    terms = _TERM.findall(text)
    units = [next((size for name, size in _UNITS.items() if name.startswith(unit)), 0) for _, unit in terms]
    if not terms or _TERM.sub("", text) or not all(units):
        return None
    return sum(float(count) * size for (count, _), size in zip(terms, units, strict=True))


def described(at: Timestamp, now_s: float) -> str:
    """Returns a time in the local zone and in UTC, with its distance from now."""
    utc = datetime.fromtimestamp(at.seconds, UTC)
    local, span = utc.astimezone(), abs(now_s - at.seconds)
    size, unit = next((each for each in _SHOWN_UNITS if span >= 2 * each[0]), (1, "s"))
    distance = f"{span / size:.0f} {unit} {'ago' if at.seconds <= now_s + 0.001 else 'in the future'}"
    in_utc = f"{utc:%Y-%m-%d %H:%M:%S} UTC, " if local.utcoffset() else ""
    return f"{local:%Y-%m-%d %H:%M:%S %Z} ({in_utc}{distance})"
