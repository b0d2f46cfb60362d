"""Parses X-Delete-At and X-Delete-After of a client's PUT or POST. Pure.

X-Delete-After is converted to X-Delete-At and takes precedence. The result is in whole seconds, with at most ten
digits.
"""

from objstore.core.errors import BadRequest
from objstore.core.wire.expiry_queue import MAX_DELETE_AT

_DIGITS_AT_MOST = 4000
"""A number that means "never" can be long, but Python refuses to parse more than 4,300 digits."""


def delete_at(at: str | None, after: str | None, now_s: float) -> int | None:
    """Returns the object's expiry time, or None if the client sets none. Raises BadRequest."""
    if after is not None:
        seconds = _whole(after, "X-Delete-After")
        if seconds < 1:
            raise BadRequest("X-Delete-After in past")
        return min(int(now_s) + seconds, MAX_DELETE_AT)
    if at is not None:
        moment = _whole(at, "X-Delete-At")
        if moment <= now_s:
            raise BadRequest("X-Delete-At in past")
        return min(moment, MAX_DELETE_AT)
    return None


def _whole(text: str, header: str) -> int:
    number = text.strip().removeprefix("+")
    digits = number.removeprefix("-")
    # int() would also accept underscores and non-ASCII digits.
    if not (digits.isascii() and digits.isdigit() and len(digits) <= _DIGITS_AT_MOST):
        raise BadRequest(f"Non-integer {header}")
    return int(number)
