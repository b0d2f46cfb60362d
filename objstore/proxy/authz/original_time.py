"""The header with which an account's administrator gives an imported object its original modification time.

The time becomes the timestamp of the write only if it is later than everything that is stored under the name, so it
never changes the order of writes. Otherwise the write gets the current time. See decision 37.
"""

import re

from objstore.core.errors import BadRequest
from objstore.core.http.headers import environ_key
from objstore.core.timestamp import Timestamp
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, response_for_error
from objstore.proxy.authz.check import is_owner
from objstore.proxy.authz.evaluation import session_policy_of
from objstore.proxy.authz.reasons import PolicyRefusal

ORIGINAL_TIME = "x-amz-objstore-modified"
"""Both APIs use this name. Its prefix keeps the holder of a presigned URL from adding the header."""
ORIGINAL_TIME_KEY = environ_key(ORIGINAL_TIME)
_is_time = re.compile(r"[0-9]{1,10}(\.[0-9]{1,5})?").fullmatch


def take_original_time(request: Request, now: Timestamp) -> Timestamp | Response | None:
    """Removes the header from an authorized request. Returns its time, a refusal, or None to use the current time.

    A time that is not in the past is not used, because the source's clock may be ahead. Raises BadRequest.
    """
    text = request.environ.pop(ORIGINAL_TIME_KEY, None)
    if text is None:
        return None
    if (refused := importer_refusal(request, ORIGINAL_TIME)) is not None:
        return refused
    if not _is_time(text):
        raise BadRequest(f"{ORIGINAL_TIME} must be in Unix seconds with at most five decimals, not {text[:40]!r}.")
    time = Timestamp.parse(text)
    return time if time.is_set() and time < now else None


def importer_refusal(request: Request, header: str) -> Response | None:
    """Refuses an authorized request unless its client may send a header that states a fact of the source."""
    # A session policy lists all that its credentials may do, and has no action for this.
    if is_owner(request) and session_policy_of(request.environ) is None:
        return None
    why = f"Only an administrator of the account, without a session policy, may send {header}."
    return response_for_error(HTTPStatus.FORBIDDEN, PolicyRefusal(f"{why} To import without it, use --new-times."))
