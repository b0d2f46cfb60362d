"""DeleteObject and DeleteObjects. Both delete objects and versions through remove()."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from functools import partial
from typing import Any
from xml.etree.ElementTree import Element

from objstore.core.http.conditional import entity_tags
from objstore.core.imported_ids import is_foreign
from objstore.core.names import wsgi_of
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.http.s3_documents import Content, document, text_in
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import CONDITION, DELETE_MARKER
from objstore.http.wsgi.leading_slash import stored_name
from objstore.http.wsgi.request_notes import NotedItem, notes_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.throttle import THROTTLE
from objstore.proxy.authz.operation import PRECONDITIONS, precondition_values
from objstore.proxy.s3 import conditions
from objstore.proxy.s3.call import VERSION_ID, S3Call
from objstore.proxy.s3.heartbeat import with_heartbeat
from objstore.proxy.s3.listed_owners import marker_headers
from objstore.proxy.s3.minio_behaviour import stored_target
from objstore.proxy.s3.operations.versions import written_at
from objstore.proxy.s3.protocol import checksums, control_characters, etags
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument, not_implemented
from objstore.proxy.s3.protocol.target import KEY_BYTES_MAX, S3Target
from objstore.proxy.s3.protocol.times import modified
from objstore.proxy.s3.standard_messages import message_elements
from objstore.runtime.concurrency.bounded_map import bounded_map

_SIZE_DIGITS_MAX = 19


@dataclass(frozen=True, slots=True)
class DeleteCondition:
    """The conditions of a deletion, as the client wrote them; None for one that is not set.

    The ETag is compared with the current version, as AWS documents. The size and the time are compared with the version
    that the request names, or with the current one. A delete marker has no ETag, a size of 0, and its own time.
    """

    etag: str | None
    size: str | None = None
    modified: str | None = None

    @property
    def is_any(self) -> bool:
        return (self.etag, self.size, self.modified) != (None, None, None)

    def check(self, headers: Mapping[str, str]) -> None:
        """Checks the conditions against the response headers of a version. Raises S3Error."""
        self.compare(etags.etag_of(headers), int(headers.get("content-length", "0")), lambda: modified(headers))

    def compare(self, etag: str | None, size_bytes: int, written: Callable[[], Timestamp]) -> None:
        """Raises S3Error if a condition is invalid or fails."""
        if self.etag is not None and (etag is None or {"*", etag}.isdisjoint(entity_tags(self.etag))):
            raise S3Error("PreconditionFailed", fields={"Condition": "If-Match"})
        if self.size is not None and _size(self.size) != size_bytes:
            raise S3Error("PreconditionFailed", fields={"Condition": "x-amz-if-match-size"})
        if self.modified is not None and _parse_time(self.modified).timestamp() != written().ticks // TICKS_PER_SECOND:
            raise S3Error("PreconditionFailed", fields={"Condition": "x-amz-if-match-last-modified-time"})


@dataclass(frozen=True, slots=True)
class DeleteTarget:
    """An object or version to delete. A version_id of None selects the current version."""

    key: str
    version_id: str | None
    condition: DeleteCondition


@dataclass(frozen=True, slots=True)
class DeletedObject:
    """The result of a deletion.

    version_id: The id of the removed version or marker, or of the new marker. It is '' in an unversioned bucket.
    """

    version_id: str
    is_marker: bool


def remove(call: S3Call, target: DeleteTarget) -> DeletedObject:
    """Deletes one object or version if its conditions hold. Raises S3Error."""
    query = call.version_query(target.version_id)
    condition = _Guard(call, target) if target.condition.is_any else None
    if condition is not None:
        replace(condition, sees_markers=True).check()
    facts: dict[str, Any] = {} if target.version_id else marker_headers(call)
    if call.target.key is None:
        values = precondition_values({"HTTP_IF_MATCH": target.condition.etag or ""})
        facts |= {CONDITION: condition.refusal, PRECONDITIONS: values} if condition is not None else {}
        response = call.subrequest("DELETE", key=target.key, query=query, facts=facts)
    else:
        response = call.forward("DELETE", query=query, condition=condition, facts=facts)
    # A missing object counts as deleted unless an ETag was required. An object that was replaced concurrently counts as
    # deleted if the request has no condition.
    # With a delete marker, the condition has held, and a concurrent DELETE has only been faster.
    is_gone = response.status == HTTPStatus.NOT_FOUND and (
        target.condition.etag is None or DELETE_MARKER in response.headers
    )
    is_replaced = response.status == HTTPStatus.CONFLICT and condition is None
    if not (response.is_success or is_gone or is_replaced):
        raise call.failure(response)
    response.discard()
    headers = response.headers
    version_id = headers.get(VERSION_ID, "")
    # The response repeats the id that the client has sent, which may be an imported one.
    return DeletedObject(version_id and (target.version_id or version_id), DELETE_MARKER in headers)


@dataclass(frozen=True, slots=True)
class _Guard(conditions.Precondition):
    """The precondition of a deletion.

    sees_markers: False for the check at commit time, when this deletion may have stored its own marker.
    """

    call: S3Call
    target: DeleteTarget
    sees_markers: bool = False

    def judge(self, facts: conditions.EnvironEntries) -> None:
        condition, version_id = self.target.condition, self.target.version_id
        if version_id is None:
            self._check_version(condition, None, facts)
        else:
            self._check_version(DeleteCondition(etag=condition.etag), None, facts)
            self._check_version(replace(condition, etag=None), version_id, facts)

    def _check_version(
        self, condition: DeleteCondition, version_id: str | None, facts: conditions.EnvironEntries
    ) -> None:
        if not condition.is_any:
            return
        call, key = self.call, self.target.key
        query = call.version_query(version_id)
        response = call.subrequest("HEAD", key=key, query=query, headers={"x-newest": "true"}, facts=facts)
        response.discard()
        if response.is_success:
            condition.check(response.headers)
        elif response.status != HTTPStatus.NOT_FOUND:
            raise call.failure(response)
        elif self.sees_markers and DELETE_MARKER in response.headers:
            condition.compare(None, 0, lambda: written_at(call, key, response.headers[VERSION_ID]))
        elif condition.etag is not None:
            raise S3Error("NoSuchKey", fields={"Key": key})


def _size(text: str) -> int:
    """Parses the size in a condition. Raises S3Error."""
    if not (text.isascii() and text.isdigit() and len(text) <= _SIZE_DIGITS_MAX):
        raise invalid_argument(
            "x-amz-if-match-size", text, f"The size in a condition must be a number of bytes, not {text[:64]!r}."
        )
    return int(text)


def _parse_time(text: str) -> datetime:
    """Parses an HTTP date or an ISO 8601 date, truncated to whole seconds. Raises S3Error."""
    try:
        found = datetime.fromisoformat(text) if text[:1].isdigit() else parsedate_to_datetime(text)
    except ValueError:
        raise invalid_argument(
            "x-amz-if-match-last-modified-time", text, f"{text[:64]!r} is not a valid date and time."
        ) from None
    return found.replace(microsecond=0) if found.tzinfo is not None else found.replace(microsecond=0, tzinfo=UTC)


def delete(call: S3Call) -> Response:
    if call.header("if-none-match") is not None:
        raise not_implemented("If-None-Match in DeleteObject", "If-None-Match")
    condition = DeleteCondition(
        call.header("if-match"), call.header("x-amz-if-match-size"), call.header("x-amz-if-match-last-modified-time")
    )
    removed = remove(call, DeleteTarget(call.key, call.query.get("versionId"), condition))
    headers = {}
    if removed.version_id:
        headers["x-amz-version-id"] = removed.version_id
    if removed.is_marker:
        headers["x-amz-delete-marker"] = "true"
    return Response(HTTPStatus.NO_CONTENT, headers)


# DeleteObjects


def delete_many(call: S3Call) -> Response:
    environ = call.environ
    if not ("HTTP_CONTENT_MD5" in environ or "HTTP_X_AMZ_TRAILER" in environ or checksums.header_checksum(environ)):
        raise S3Error("InvalidRequest", "DeleteObjects requires a Content-MD5 or x-amz-checksum-* header.")
    body = call.body()
    readable = control_characters.substitute(body)
    request = parsed(readable, "Delete")
    named = request.findall("Object")
    most = call.settings.max_multi_delete_objects
    if not 1 <= len(named) <= most:
        raise S3Error("MalformedXML", f"The request must list 1 to {most} objects, not {len(named)}.")
    targets = [_parse_target(each, has_controls=readable is not body) for each in named]
    targets = [replace(each, key=stored_name(environ, each.key) or each.key) for each in targets]
    account = call.account  # A missing bucket fails the whole request.
    is_quiet = (text_in(request, "Quiet") or "").lower() == "true"
    delete = partial(_delete_targets, call, account, targets, is_quiet=is_quiet)
    # Under a rate limit, the keys can take longer than a client waits for a response.
    return with_heartbeat(environ, delete) if THROTTLE in environ else delete()


def _delete_targets(call: S3Call, account: str, targets: Sequence[DeleteTarget], *, is_quiet: bool) -> Response:
    environ = call.environ
    outcomes: dict[int, DeletedObject | S3Error] = {}

    def remove_in_turn(positions: Sequence[int]) -> None:
        for position in positions:
            if THROTTLE in environ:
                environ[THROTTLE].pace_item()
            target = targets[position]
            outcome = outcomes[position] = _outcome(call, target)
            result = (outcome.status, outcome.code) if isinstance(outcome, S3Error) else (HTTPStatus.NO_CONTENT, "")
            path = wsgi_of(call.path(account, call.bucket, target.key))
            notes_of(environ).add_item(NotedItem("DeleteObject", path, *result, target.version_id or ""))

    bounded_map(call.settings.multi_delete_concurrency, remove_in_turn, _by_key(targets))
    content = [
        _shown(call, each, outcomes[position])
        for position, each in enumerate(targets)
        if isinstance(outcomes[position], S3Error) or not is_quiet
    ]
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, document("DeleteResult", content))


def _parse_target(element: Element, *, has_controls: bool) -> DeleteTarget:
    """Parses an Object element. Raises S3Error."""
    key = element.findtext("Key", "")  # White space is part of the key.
    if not key:
        raise S3Error("MalformedXML", "Every Object element must have a Key.")
    condition = DeleteCondition(
        text_in(element, "ETag"), text_in(element, "Size"), text_in(element, "LastModifiedTime")
    )
    return DeleteTarget(
        control_characters.restore(key) if has_controls else key, text_in(element, "VersionId"), condition
    )


def _by_key(targets: Sequence[DeleteTarget]) -> list[list[int]]:
    """Groups the positions of the targets by key, oldest version first.

    Each group is deleted sequentially, so that no version becomes current only to be deleted next.
    """
    groups: dict[str, list[int]] = {}
    for position, each in enumerate(targets):
        groups.setdefault(each.key, []).append(position)

    def age(position: int) -> tuple[bool, str, int]:
        version = targets[position].version_id
        if version and is_foreign(version):  # It shows no time, but clients repeat listings, which are newest first.
            return False, "", -position
        return version is None, version or "", 0

    return [sorted(group, key=age) for group in groups.values()]


def _outcome(call: S3Call, target: DeleteTarget) -> DeletedObject | S3Error:
    try:
        if len(target.key.encode()) > KEY_BYTES_MAX:
            raise S3Error("KeyTooLongError")
        stored_target(call.environ, S3Target(call.bucket, target.key))  # Refuses a key of which nothing remains.
        return remove(call, target)
    except S3Error as error:
        return error


def _shown(call: S3Call, target: DeleteTarget, outcome: DeletedObject | S3Error) -> tuple[str, Content]:
    content: list[tuple[str, Content]] = [("Key", target.key)]
    if target.version_id is not None:
        content.append(("VersionId", target.version_id))
    if isinstance(outcome, S3Error):
        return "Error", [*content, ("Code", outcome.code), *message_elements(outcome, call.settings.minio)]
    if outcome.is_marker:
        content += [("DeleteMarker", True), ("DeleteMarkerVersionId", outcome.version_id)]
    return "Deleted", content


OPERATIONS = {
    ("DELETE", "object", ""): delete,
    ("POST", "bucket", "delete"): delete_many,
}
