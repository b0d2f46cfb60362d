"""Plans a restore of a bucket, and executes its steps. The functions raise ClientError.

A plan is the difference between the wanted and the current state, so the plan of an interrupted restore is what is
left of it. Each step names the state that it expects, and is left out if a client has changed the key since.
"""

from collections.abc import Iterable, Iterator, Mapping
from operator import attrgetter
from typing import Any, NamedTuple

from objstore.admin.buckets.part_copy import copy_in_parts
from objstore.client.account import Account, ListingEntry
from objstore.client.copying.names import check_name_is_kept
from objstore.client.errors import RequestRefused
from objstore.client.location import RemoteLocation
from objstore.client.s3 import S3Client
from objstore.client.transfer.merge_join import merge_join
from objstore.client.transfer.object_info import fetch_segments, head_object
from objstore.client.transfer.server_copy import ServerCopier, is_multipart_object
from objstore.client.transfer.workers import JobResult, JobStatus
from objstore.core.undo import ALL, CHANGES, IF_LATEST, MADE_PRIVATE, NOW, RESTORE, SHOWN_AT, SNAPSHOT
from objstore.http.status import HTTPStatus

DELETE, REVERT, UNDELETE, COPY, OVERWRITE = "delete", "revert", "undelete", "copy", "overwrite"
MISSING = "missing"
"""The action for an object that has the wanted version already, and cannot be read. Its step always fails."""
CHANGED = "a client has changed it since the plan was made"
PRIVATE = "it is private now, because the bucket's settings or your permissions refuse its earlier ACL"


class RestoreStep(NamedTuple):
    """The change of one key.

    version_id: The version to restore.
    expected: The key's latest version, or in another bucket the ETag of the object that is there.
    time: When the version was written, or for the trash when it was deleted or overwritten.
    """

    action: str
    name: str
    version_id: str
    size_bytes: int
    expected: str
    time: str = ""
    etag: str = ""
    is_manifest: bool = False
    is_multipart: bool = False


def cluster_time(account: Account, where: RemoteLocation) -> str:
    """Returns the time of the proxy, in Unix seconds."""
    _, headers = next(Account(account.session, NOW).pages(f"/{where.container}", {"prefix": where.name, "limit": "0"}))
    return headers[SHOWN_AT]


def has_snapshot(account: Account, where: RemoteLocation, name: str) -> bool:
    query = {CHANGES: ALL, SNAPSHOT: name, "prefix": where.name, "limit": "0"}
    return any(Account(account.session, NOW).pages(f"/{where.container}", query, also=(HTTPStatus.NOT_FOUND,)))


def planned_steps(
    account: Account, where: RemoteLocation, changes: str = "", *, at: str = NOW, snapshot: str = ""
) -> Iterator[RestoreStep]:
    """Yields the steps to the state of a time or a snapshot. `changes` is a value of the parameter CHANGES."""
    query = {CHANGES: changes, "prefix": where.name, **({SNAPSHOT: snapshot} if snapshot else {})}
    for rows, _ in Account(account.session, at).pages(f"/{where.container}", query):
        yield from (_step(row) for row in rows if where.covers(row["name"]))


def with_missing(
    account: Account, bucket: str, steps: Iterable[RestoreStep], wanted: Iterable[RestoreStep]
) -> Iterator[RestoreStep]:
    """Yields the steps, and then one for each other object of the wanted state that has lost a segment.

    The cluster itself checks the versions that a step restores.
    """
    restored = set()
    for step in steps:
        if step.is_manifest:
            restored.add(step.name)
        yield step
    for each in wanted:
        if each.is_manifest and not each.is_multipart and each.name not in restored:
            if _lacks_segment(Account(account.session, version_id=each.version_id), RemoteLocation(bucket, each.name)):
                yield each._replace(action=MISSING)


def _lacks_segment(version: Account, place: RemoteLocation) -> bool:
    """Reads a byte of each segment through the manifest, which needs no permission for the segments' container."""
    try:
        for segment in fetch_segments(version, place):
            version.get(place.path, headers={"Range": f"bytes={segment.start}-{segment.start}"})
    except RequestRefused as error:
        if error.status not in (HTTPStatus.CONFLICT, HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND):
            raise
        return error.status == HTTPStatus.CONFLICT
    return False


def steps_into(
    account: Account, objects: Iterable[RestoreStep], where: RemoteLocation, to: RemoteLocation
) -> Iterator[RestoreStep]:
    """Yields the copies of those objects that the other bucket lacks, or has with other content."""
    there = account.objects(to.container, to.below + where.name, is_unseen_empty=True)
    for step, row in merge_join(objects, there, lambda step: to.below + step.name, attrgetter("name")):
        if row is None:
            yield step._replace(action=COPY, expected="")
        elif not _is_copy(account, step, where, to, row):
            found = head_object(account, to.child(step.name))
            yield step._replace(action=OVERWRITE, expected=found.etag if found else "")


def _is_copy(account: Account, step: RestoreStep, where: RemoteLocation, to: RemoteLocation, row: ListingEntry) -> bool:
    """Returns whether the other bucket has the version. A listing does not show the ETag of a large object."""
    if row.size_bytes != step.size_bytes or row.etag == step.etag:
        return row.size_bytes == step.size_bytes
    source = head_object(
        Account(account.session, version_id=step.version_id), RemoteLocation(where.container, step.name)
    )
    found = head_object(account, to.child(step.name))
    return source is not None and found is not None and source.etag == found.etag


def execute(account: Account, bucket: str, step: RestoreStep) -> JobResult:
    """Executes a step within its bucket. The `why` of a step that is done can be PRIVATE."""
    if step.action == MISSING:
        return JobResult(JobStatus.FAILED, step.name, why="it cannot be read, because segments are missing or changed")
    check_name_is_kept(account, step.name)
    path, condition, why = f"/{bucket}/{step.name}", {IF_LATEST: step.expected}, ""
    try:
        if step.action == DELETE:
            account.delete(path, condition)
        else:
            response = account.put(path, query={"version-id": step.version_id, RESTORE: "", **condition})
            why = PRIVATE if MADE_PRIVATE in response.headers else ""
    except RequestRefused as error:
        if error.status != HTTPStatus.PRECONDITION_FAILED:
            raise
        return JobResult(JobStatus.LEFT_OUT, step.name, why=CHANGED)
    return JobResult(JobStatus.COPIED, step.name, size_bytes=step.size_bytes, why=why)


def execute_copy(s3: S3Client, copier: ServerCopier, bucket: str, to: RemoteLocation, step: RestoreStep) -> JobResult:
    """Executes a step of steps_into()."""
    source, copy = RemoteLocation(bucket, step.name), to.child(step.name)
    for name in (source.name, copy.name):
        check_name_is_kept(s3.account, name)
    there = head_object(s3.account, copy)
    if (there.etag if there is not None else "") != step.expected:
        return JobResult(JobStatus.LEFT_OUT, step.name, why=CHANGED)
    version = Account(s3.account.session, version_id=step.version_id)
    if not (step.is_manifest and is_multipart_object(fetch_segments(version, source))):
        return copier.copy(source, copy, there, version)
    copier.containers.ensure(copy.container, prefix=copy.name)
    copy_in_parts(s3, source.path[1:], step.version_id, copy.path[1:], is_new=there is None)
    return JobResult(JobStatus.COPIED, step.name, size_bytes=step.size_bytes)


def _step(row: Mapping[str, Any]) -> RestoreStep:
    action, time = row.get("action", COPY), row.get("lost") or row["last_modified"]
    return RestoreStep(
        action,
        row["name"],
        row["version_id"],
        row["bytes"],
        row.get("latest", ""),
        time,
        row["hash"],
        "slo_etag" in row,
        "s3_etag" in row,
    )
