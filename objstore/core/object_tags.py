"""The stored form of an object's tags, which the S3 API writes and authorization reads.

The tags are encoded as a URL query, `project=moon&owner=Jos%C3%A9`, and stored in the header
X-Object-Transient-Sysmeta-S3-Tags. A set that is too long for one header continues in headers that end in -1, -2, and
so on. The first missing or empty header ends the set.
"""

from collections.abc import Callable
from itertools import count, takewhile
from urllib.parse import parse_qsl

TAGS_HEADER = "x-object-transient-sysmeta-s3-tags"
CHANGED_TAGS = "objstore-changed-tags"
"""The system metadata of a container in which a POST has changed the tags of an object."""

HeaderLookup = Callable[[str], str | None]
"""Returns the value of a header, given its name in lower case."""


def tags_header(index: int) -> str:
    """Returns the name of the header that holds the given piece of the encoded tags, counting from 0."""
    return f"{TAGS_HEADER}-{index}" if index else TAGS_HEADER


def encoded_tags(header: HeaderLookup) -> str:
    """Returns an object's tags as one URL query, or '' if the object has none."""
    return "".join(takewhile(bool, (header(tags_header(index)) or "" for index in count())))


def decode_tags(text: str) -> list[tuple[str, str]]:
    """Returns the (key, value) pairs of an encoded set of tags."""
    return parse_qsl(text, keep_blank_values=True)


def stored_tags(header: HeaderLookup) -> list[tuple[str, str]]:
    """Returns the (key, value) pairs of the tags in an object's stored headers."""
    return decode_tags(encoded_tags(header))
