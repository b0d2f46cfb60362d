"""The remaining quota of a container, and the usage that an upload frees. The quota filters and versioning use both.

Overwriting an object frees its size, unless the old object is kept as a version. A container's usage includes its
noncurrent versions, the parts of its S3 multipart uploads, and the bytes in its BUCKET_segments.
Parts that only wait for the expirer are subtracted if that makes a difference.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from objstore.core.errors import Damaged
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.quota import CONTAINER_QUOTA, NO_QUOTA, QuotaAllowance, QuotaUsage, limit_of
from objstore.core.segment_names import bucket_of, segments_container
from objstore.core.uploads import (
    BUCKET_FLAG,
    RELEASED_PREFIX,
    UPLOAD_ID,
    hidden_container,
    is_id,
    part_name,
    parts_prefix,
)
from objstore.core.version_names import versions_container
from objstore.http.wsgi.environ import INFO, PART, Environ, InfoService, WSGIApp, client_path_of
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.subrequests import list_rows, path_of, read_current

SOURCE = "QUOTA"
Released = Callable[[str], int]
"""Returns the released_bytes() of a container."""


def remaining_quota(environ: Environ, account: str, container: str, released: Released | None = None) -> QuotaAllowance:
    """Returns the remaining quota of a container, from fresh usage. Usage is not fetched if it has no quota.

    Raises Damaged if the usage is unknown.
    """
    infos: InfoService = environ[INFO]
    meta = infos.container(environ, account, container).meta
    max_bytes, max_objects = limit_of(meta, "quota-bytes"), limit_of(meta, "quota-count")
    if max_bytes is None and max_objects is None:
        return NO_QUOTA
    used_bytes, used_count = _usage(environ, account, container, released)
    if max_bytes is not None and (segments := segments_container(container)) != container:
        known = infos.container(environ, account, segments)
        used_bytes += _usage(environ, account, segments, released)[0] if known.exists or known.is_damaged else 0
    return QuotaAllowance(((max_bytes, used_bytes),), ((max_objects, used_count),), names=(CONTAINER_QUOTA,))


def has_quota(environ: Environ, account: str, container: str) -> bool:
    """Returns whether quotas_of_upload() finds any. It fetches no usage."""
    infos: InfoService = environ[INFO]
    meta = infos.container(environ, account, container).meta
    if limit_of(meta, "quota-bytes") is not None or limit_of(meta, "quota-count") is not None:
        return True
    bucket = bucket_of(container)
    return bucket is not None and limit_of(infos.container(environ, account, bucket).meta, "quota-bytes") is not None


def counts_bytes(environ: Environ, account: str, container: str) -> bool:
    """Returns whether the bytes of a container may count for a quota, including one of its account."""
    infos: InfoService = environ[INFO]
    owner = infos.account(environ, account)
    is_limited = "quota-bytes" in owner.meta or any(name.startswith("quota-bytes") for name in owner.sysmeta)
    return is_limited or has_quota(environ, account, container)


def quotas_of_upload(
    environ: Environ, account: str, container: str, released: Released | None = None
) -> list[QuotaAllowance]:
    """Returns what remains of a container's own quota and, for BUCKET_segments, of the bytes of BUCKET.

    Raises Damaged.
    """
    bucket = bucket_of(container)
    of_bucket = NO_QUOTA if bucket is None else remaining_quota(environ, account, bucket, released)
    found = remaining_quota(environ, account, container, released), replace(of_bucket, of_count=())
    return [quota for quota in found if quota.is_limited]


def _usage(environ: Environ, account: str, container: str, released: Released | None) -> tuple[int, int]:
    """Returns the bytes and the objects of a container and of its hidden containers. Raises Damaged."""
    infos: InfoService = environ[INFO]
    info = _counted(infos.container(environ, account, container, fresh=True))
    used_bytes, used_count = info.bytes_used, info.entry_count
    if info.has_kept_keys:
        hidden = _counted(infos.container(environ, account, versions_container(container), fresh=True))
        used_bytes += hidden.bytes_used
        # A kept key is a link to a version in the hidden container, and the pair counts as one object.
        used_count = max(used_count, hidden.object_count)
    if info.sysmeta.get(BUCKET_FLAG):
        part_bytes = hidden_bytes(environ, ClientPath("v1", account, container), fresh=True)
        used_bytes += max(0, part_bytes - released(container)) if released and part_bytes else part_bytes
    return used_bytes, used_count


def hidden_bytes(environ: Environ, path: ClientPath, *, fresh: bool) -> int:
    """Returns the size of a bucket's uploads in progress and of the parts of its objects. Raises Damaged."""
    infos: InfoService = environ[INFO]
    hidden = infos.container(environ, path.account or "", hidden_container(path.container or ""), fresh=fresh)
    return _counted(hidden).bytes_used


def released_bytes(app: WSGIApp, environ: Environ, bucket: ClientPath) -> int:
    """Returns the size of a bucket's listed parts that are no longer needed. Call it after fetching the usage."""
    rows = partial(list_rows, app, environ, bucket, hidden_container(bucket.container or ""))
    try:
        uploads = [row["name"].removeprefix(RELEASED_PREFIX) for row in rows(RELEASED_PREFIX)]
        return sum(row["bytes"] for upload in uploads for row in rows(parts_prefix(upload)))
    except StoreUnavailable:
        return 0


def freed_by_upload(app: WSGIApp, environ: Environ, info: ContainerInfo) -> QuotaUsage:
    """Returns the stored usage that a PUT replaces. `info` describes the object's container.

    A part replaces an earlier one of its number. Its upload takes the object's place in the count of objects, but the
    object's bytes stay until the completion, which may never come.
    """
    freed = _freed_object(app, environ, info)
    return QuotaUsage(0, freed.count) + _freed_part(app, environ) if PART in environ else freed


def _freed_part(app: WSGIApp, environ: Environ) -> QuotaUsage:
    path = client_path_of(environ)
    if path is None or not is_id(environ[PART][0]):
        return QuotaUsage()
    part = path._replace(container=hidden_container(path.container or ""), obj=part_name(*environ[PART]))
    response = read_current(app, environ, path_of(part), "HEAD")
    response.discard()
    return QuotaUsage(int(response.headers["content-length"]) if response.is_success else 0)


def _freed_object(app: WSGIApp, environ: Environ, info: ContainerInfo) -> QuotaUsage:
    if info.keeps_versions:
        return QuotaUsage()
    response = _head(app, environ, "symlink=get&multipart-manifest=get")
    if UPLOAD_ID in response.headers:
        # The parts of a multipart object are deleted with it. The segments of other large objects remain.
        response = _head(app, environ, "symlink=get")
    size = response.headers.get("content-length", "")
    return QuotaUsage(int(size), 1) if response.is_success and size.isdigit() else QuotaUsage()


def _counted(info: ContainerInfo) -> ContainerInfo:
    if info.is_damaged or info.lacks_rows:
        raise Damaged("The bucket's listing")
    return info


def _head(app: WSGIApp, environ: Environ, query: str) -> SubResponse:
    headers = {"x-newest": "true"}
    child = child_environ(
        environ, "HEAD", environ["PATH_INFO"], source=SOURCE, query=query, headers=headers, authorized=True
    )
    response = call(app, child)
    response.discard()
    return response
