"""Checks of the limits on names, metadata and headers, which run before any work is done for a request.

Each check raises BadRequest with a reason for the client. Values are WSGI strings, in which each code point is one
byte. See doc/formats/names.md.
"""

from collections.abc import Iterable

from objstore.core.errors import BadRequest
from objstore.core.http.headers import UNDERSCORE
from objstore.core.limits import Limits
from objstore.core.names import text_of

_UNDERSCORE = UNDERSCORE.lower()


def check_metadata(
    headers: Iterable[tuple[str, str]], kind: str, limits: Limits, value_length: int | None = None
) -> None:
    """Checks the headers of a PUT or POST.

    Accounts and containers store metadata as text, so theirs must be UTF-8. Objects store bytes. The total of several
    POSTs is checked by the server that stores the metadata.

    headers: The headers, with lower-case names.
    kind: "account", "container" or "object".
    value_length: The maximum length of one value, if it is to be higher than the cluster's limit. Metadata of up to
        this size in total is exempt from the other limits too, because S3 limits only the total.
    """
    prefix = f"x-{kind}-meta-"
    items = []
    for header, value in headers:
        if len(value) > limits.max_header_size:
            raise BadRequest(f"Header value too long: {header[: limits.max_meta_name_length]}")
        if not header.startswith(prefix):
            continue
        name = header[len(prefix) :]
        if not name:
            raise BadRequest("Metadata name cannot be empty")
        if kind != "object":
            _check_text(name, value)
        items.append((name, value))
    if not items or sum(len(name.replace(_UNDERSCORE, "_")) + len(value) for name, value in items) <= (
        value_length or 0
    ):
        return
    longest = max(value_length or 0, limits.max_meta_value_length)
    for name, value in items:
        if len(name) > limits.max_meta_name_length:
            raise BadRequest(f"Metadata name too long: {prefix}{name}")
        if len(value) > longest:
            raise BadRequest(f"Metadata value longer than {longest}: {prefix}{name}")
    if len(items) > limits.max_meta_count:
        raise BadRequest(f"Too many metadata items; max {limits.max_meta_count}")
    if sum(len(name) + len(value) for name, value in items) > limits.max_meta_overall_size:
        raise BadRequest(f"Total metadata too large; max {limits.max_meta_overall_size}")


def check_name(name: str, kind: str, limit: int) -> None:
    """Checks the length of a name, which is counted in characters as in Swift."""
    if len(name) > limit:
        raise BadRequest(f"{kind} name length of {len(name)} longer than {limit}")


def _check_text(name: str, value: str) -> None:
    if name.isascii() and value.isascii():
        return
    try:
        text_of(name), text_of(value)
    except BadRequest:
        raise BadRequest("Metadata must be valid UTF-8") from None
