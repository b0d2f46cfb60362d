"""The modification time of an object as S3 reports it, and the conditions that compare dates with it.

The Swift API rounds a timestamp up to the next second, which is in the future until that second begins. S3 truncates
it, and clients depend on that: s5cmd ignores objects that are newer than the start of its listing. Listings, headers
and copy results all take the time from this module.

It is the time at which the body was written. Tags, ACLs, locks and the Swift API's metadata are changed by a POST,
which moves only the Swift API's Last-Modified.
"""

from collections.abc import Callable, Mapping

from objstore.core.http.conditional import parse_http_date
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp, http_date
from objstore.core.version_names import NULL_WRITTEN
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.wsgi.subrequest import SubResponse

_ATTEMPTS = 3
"""The most requests for one conditional read. A third is needed only if the object is replaced in between."""
_LATEST_S = 253_402_300_799
"""The last second of the year 9999, which is the latest HTTP date."""


def document_time(listed: str) -> str:
    """Converts last_modified of a listing row to the form that S3's documents use."""
    return f"{listed[:19]}.000Z"


def modified(headers: Mapping[str, str]) -> Timestamp:
    """Returns an object's modification time in whole seconds, given its response headers with lower-case names."""
    exact = headers.get(NULL_WRITTEN) or headers.get(WRITTEN) or headers.get(CHANGED) or headers.get("x-timestamp")
    if exact:
        seconds = int(exact.partition(".")[0])
    else:
        seconds = max((parse_http_date(headers.get("last-modified", "")) or 0) - 1, 0)
    return Timestamp(seconds * TICKS_PER_SECOND)


def conditional_read(send: Callable[[Mapping[str, str]], SubResponse], conditions: Mapping[str, str]) -> SubResponse:
    """Reads an object so that the dates in the conditions are compared with the time that S3 reports.

    send: makes the request with the conditions that it is given.
    conditions: header values under any keys. Values that are not dates are passed on unchanged.

    The servers compare dates with the Swift API's Last-Modified, so the dates are moved by the difference between the
    two times. That is almost always one second. If the response shows another difference, the request is repeated.
    """
    dates = {name: at for name, value in conditions.items() if (at := _date(value)) is not None}
    if not dates:
        return send(conditions)

    def attempt(shift_s: int) -> SubResponse:
        return send({**conditions, **{name: http_date(min(at + shift_s, _LATEST_S)) for name, at in dates.items()}})

    shift_s = 1
    response = attempt(shift_s)
    for _ in range(_ATTEMPTS - 1):
        compared_s = parse_http_date(response.headers.get("last-modified", ""))
        needed_s = shift_s if compared_s is None else compared_s - modified(response.headers).ceil_seconds
        if needed_s == shift_s:
            break
        response.close()
        shift_s = needed_s
        response = attempt(shift_s)
    return response


def _date(value: str) -> int | None:
    """Returns seconds since 1970, or None for an entity tag or any other text that is not an HTTP date."""
    return None if value.lstrip().startswith(('"', "W/")) else parse_http_date(value)
