"""Changes to the tags and the ACL of an existing object.

A Swift API POST replaces all of an object's metadata, so the current metadata is read first and sent again. Of two
concurrent changes the later one wins, with the metadata that it read. The POST names the body that it read, so that it
never gives that metadata to a concurrent upload (storage/metadata_merge.py).
"""

from collections.abc import Callable, Mapping

from objstore.core.version_names import is_plain_time
from objstore.core.wire.object_change import READ_AT, READ_VERSION
from objstore.core.wire.object_read import WRITTEN
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import CONDITION
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.s3.call import VERSION_ID, S3Call, WriteGuard
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.metadata import repeated_headers

_TRIES = 10
"""The most attempts to change an object that other clients keep changing."""


def head_object(call: S3Call, *, is_newest: bool = False) -> dict[str, str]:
    """Returns the headers of the object, or of the version that the client names. Raises S3Error.

    is_newest: Use the newest state that any single replica has.
    """
    request_headers = {"x-newest": "true"} if is_newest else None
    response = call.subrequest(
        "HEAD", key=call.key, query=call.version_query(call.query.get("versionId")), headers=request_headers
    )
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return response.headers


def change_object(
    call: S3Call,
    headers: Mapping[str, str],
    changes: Callable[[Mapping[str, str]], Mapping[str, str | None]],
    *,
    is_authorized: bool = False,
    condition: WriteGuard | None = None,
) -> SubResponse:
    """Sends the POST that changes an object, and returns its response. Raises S3Error.

    headers: The result of head_object().
    changes: Returns the headers to set, given the object's current headers. None leaves a header out.
    is_authorized: As in S3Call.subrequest().
    condition: The precondition of the POST.

    A 409 means that another request has changed the object since this one began, possibly in a different header. The
    change is then applied to the new state.
    """
    query = call.version_query(call.query.get("versionId"))
    facts = None if condition is None else {CONDITION: condition.refusal}
    for _ in range(_TRIES):
        wanted, version = {**repeated_headers(headers), **changes(headers)}, headers.get(VERSION_ID, "")
        sent = {name: value for name, value in wanted.items() if value is not None}
        # A version that has been stored again has a later timestamp than its id.
        if written := max(version if is_plain_time(version) else "", headers.get(WRITTEN, "")):
            sent[READ_AT] = written.partition("_")[0]
        if version:
            sent[READ_VERSION] = version
        response = call.subrequest(
            "POST", key=call.key, query=query, headers=sent, is_authorized=is_authorized, facts=facts
        )
        if response.status != HTTPStatus.CONFLICT:
            break
        response.discard()
        headers = head_object(call, is_newest=True)
    if response.status == HTTPStatus.TEMPORARY_REDIRECT:
        response.discard()
        raise S3Error("InvalidRequest", "The object is a link. Change the tags or the ACL of its target instead.")
    return response
