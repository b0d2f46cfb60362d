"""Parsers for header values. A missing or invalid value raises a BadRequest that names the header. Pure."""

from collections.abc import Callable, Mapping

from objstore.core.errors import BadRequest
from objstore.core.timestamp import InvalidTimestamp, Timestamp

Header = Callable[[str], str | None]
"""Returns the value of a header, given its lower-case name, or None if it is missing."""

NUMBER_MAX = (1 << 63) - 1
"""SQLite's largest integer. A larger value would make every merge of the pending rows fail."""
_DIGITS_MAX = 40
"""Python refuses to parse integers with more than a few thousand digits."""


def required(header: Header, name: str) -> str:
    value = header(name)
    if value is None:
        raise BadRequest(f"Missing {name} header")
    return value


def number(name: str, text: str) -> int:
    """Parses an integer that a database can store."""
    digits = text.removeprefix("-")
    if not (digits.isascii() and digits.isdigit()):
        raise BadRequest(f"{name} {text[:40]!r} is not a whole number")
    try:
        value = int(text)
    except ValueError:  # The number has more digits than Python parses.
        value = NUMBER_MAX + 1
    if abs(value) > NUMBER_MAX:
        raise BadRequest(f"{name} {text[:40]!r} is out of range")
    return value


def count(headers: Mapping[str, str], name: str) -> int:
    """Returns a count from a response, or 0 if the header is missing or invalid."""
    text = headers.get(name, "0")
    return int(text) if text.isascii() and text.isdigit() and len(text) < _DIGITS_MAX else 0


def headers_with_prefix(headers: Mapping[str, str], prefix: str) -> dict[str, str]:
    """Returns the headers whose names start with the prefix, keyed by the rest of their names."""
    return {name[len(prefix) :]: value for name, value in headers.items() if name.startswith(prefix)}


def time(name: str, text: str) -> Timestamp:
    try:
        return Timestamp.parse(text)
    except InvalidTimestamp as error:
        raise BadRequest(f"Invalid {name} header: {error}") from None
