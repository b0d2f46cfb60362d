"""Changes of what an object says of itself: its tags and its ACL.

A POST of the Storage API replaces all metadata of an object, so what it has is read first and said again. Of two
changes at the same moment the later one counts, with what it has read.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from objstore.http.status import HTTPStatus
from objstore.http.subrequest import SubResponse
from objstore.s3.call import Call, query_of_version
from objstore.s3.errors import S3Error
from objstore.s3.metadata import repeated_headers

_TRIES = 10
"""How often an object is looked at again that others keep changing."""


def head_object(call: Call, *, is_newest: bool = False) -> dict[str, str]:
    """What is stored with the object, or with the version that the client names. is_newest: whatever a single server
    knows. Raises S3Error."""
    asked = {"x-newest": "true"} if is_newest else None
    answer = call.ask("HEAD", key=call.key, query=query_of_version(call.query.get("versionId")), headers=asked)
    if not answer.is_success:
        raise call.failure(answer)
    answer.discard()
    return answer.headers


def change_object(
    call: Call,
    headers: Mapping[str, str],
    changes: Callable[[Mapping[str, str]], Mapping[str, str]],
    *,
    is_authorized: bool = False,
) -> SubResponse:
    """The answer to the POST. headers: of head_object(). changes: the headers to set, by those that the object has.
    is_authorized: as of Call.ask. Raises S3Error.

    409 says that somebody has changed the object since this request began, perhaps something else of it: what was
    wanted is done to that."""
    query = query_of_version(call.query.get("versionId"))
    for _ in range(_TRIES):
        sent = {**repeated_headers(headers), **changes(headers)}
        answer = call.ask("POST", key=call.key, query=query, headers=sent, is_authorized=is_authorized)
        if answer.status != HTTPStatus.CONFLICT:
            break
        answer.discard()
        headers = head_object(call, is_newest=True)
    if answer.status == HTTPStatus.TEMPORARY_REDIRECT:
        answer.discard()
        raise S3Error("InvalidRequest", "The object is a link. Change the tags or the ACL of its target instead.")
    return answer
