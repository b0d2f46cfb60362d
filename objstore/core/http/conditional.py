"""Evaluates the preconditions of a request, such as If-Match, against the stored state (RFC 9110, section 13).

The order is that of section 13.2.2: If-Match, If-Unmodified-Since, If-None-Match, If-Modified-Since. Stored entity tags
are strong. A weak tag (W/"…") comes from a client behind a compressing proxy. It matches the stored tag in
If-None-Match, but never in If-Match or If-Range. Tags may be sent without quotes.

One rule follows Swift instead of the RFC, because Swift's clients rely on it: If-Unmodified-Since is evaluated even if
If-Match has matched.
"""

from calendar import timegm
from collections.abc import Callable
from dataclasses import dataclass
from email.utils import parsedate_tz
from enum import Enum

WRITE_CONDITIONS = ("if-match", "if-none-match", "if-unmodified-since")
"""The preconditions that apply to writes. The others concern responses with a body (RFC 9110, section 13.1)."""


class PreconditionResult(Enum):
    PROCEED = "proceed"
    NOT_MODIFIED = "not modified"
    """The client's copy is current. This applies only to GET and HEAD."""
    FAILED = "failed"
    """The stored state is not the one that the client requires."""


@dataclass(frozen=True, slots=True)
class Conditions:
    """The precondition headers of one request. A field is None if its header is absent.

    Tags have no quotes, and dates are in seconds since 1970.
    """

    match: tuple[str, ...] | None = None
    none_match: tuple[str, ...] | None = None
    modified_since_s: int | None = None
    unmodified_since_s: int | None = None

    @classmethod
    def of(cls, header: Callable[[str], str | None]) -> Conditions | None:
        """Parses a request's headers, which `header` looks up by lower-case name. Returns None if there is no
        condition."""
        match, none_match = header("if-match"), header("if-none-match")
        modified, unmodified = header("if-modified-since"), header("if-unmodified-since")
        if match is None and none_match is None and modified is None and unmodified is None:
            return None
        return cls(
            None if match is None else entity_tags(match),
            None if none_match is None else entity_tags(none_match, weakly=True),
            None if modified is None else parse_http_date(modified),
            None if unmodified is None else parse_http_date(unmodified),
        )

    def verdict(self, etag: str | None, modified_s: int | None) -> PreconditionResult:
        """Evaluates the conditions for a GET or HEAD.

        etag: The stored tag without quotes, or None if nothing is stored.
        modified_s: The time in Last-Modified, or None if nothing is stored.
        """
        if self.match is not None and not _lists(self.match, etag):
            return PreconditionResult.FAILED
        if modified_s is not None and self.unmodified_since_s is not None and modified_s > self.unmodified_since_s:
            return PreconditionResult.FAILED
        if self.none_match is not None:
            return PreconditionResult.NOT_MODIFIED if _lists(self.none_match, etag) else PreconditionResult.PROCEED
        if modified_s is not None and self.modified_since_s is not None and modified_s <= self.modified_since_s:
            return PreconditionResult.NOT_MODIFIED
        return PreconditionResult.PROCEED


def entity_tags(value: str, *, weakly: bool = False) -> tuple[str, ...]:
    """Parses a list of tags and removes their quotes: '"a", b' -> ('a', 'b'). A weak tag keeps W/ and matches nothing.

    weakly: Use the weak comparison of If-None-Match, in which W/"a" equals "a" (RFC 9110, sections 8.8.3.2 and 13.1.2).
    """
    tags = (item.strip() for item in value.split(","))
    if weakly:
        tags = (tag.removeprefix("W/") for tag in tags)
    return tuple(tag[1:-1] if len(tag) > 1 and tag[0] == tag[-1] == '"' else tag for tag in tags if tag)


def range_applies(if_range: str | None, etag: str, modified_s: int) -> bool:
    """Returns whether a Range header applies, given the value of If-Range (RFC 9110, section 13.1.5).

    It applies if If-Range is absent, is the stored strong tag, or is exactly the date of Last-Modified.
    """
    if if_range is None:
        return True
    text = if_range.strip()
    moment = None if text.startswith(('"', "W/")) else parse_http_date(text)
    return moment == modified_s if moment is not None else entity_tags(text) == (etag,)


def parse_http_date(text: str) -> int | None:
    """Parses an HTTP date in any of its three forms (RFC 9110, section 5.6.7) into seconds since 1970.

    Returns None for any other text, and the header is then ignored.
    """
    fields = parsedate_tz(text)
    if fields is None:
        return None
    try:
        return timegm(fields[:6]) - (fields[9] or 0)
    except ValueError, OverflowError:
        return None


def _lists(tags: tuple[str, ...], etag: str | None) -> bool:
    return etag is not None and ("*" in tags or etag in tags)
