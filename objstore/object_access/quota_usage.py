"""The remaining quota of a container, and the usage that an upload frees. The quota filters and versioning use both.

Overwriting an object frees its size, unless the old object is kept as a version. A container's usage includes its
hidden versions container, the parts of its S3 multipart uploads, and the bytes in its BUCKET_segments.
"""

from __future__ import annotations

from dataclasses import replace

from objstore.core.errors import Damaged
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.quota import CONTAINER_QUOTA, NO_QUOTA, QuotaAllowance, QuotaUsage, limit_of
from objstore.core.segment_names import bucket_of, segments_container
from objstore.core.uploads import BUCKET_FLAG, UPLOAD_ID, hidden_container
from objstore.core.version_names import versions_container
from objstore.http.wsgi.environ import INFO, Environ, InfoService, WSGIApp
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ

SOURCE = "QUOTA"


def remaining_quota(environ: Environ, account: str, container: str) -> QuotaAllowance:
    """Returns the remaining quota of a container, from fresh usage. Usage is not fetched if it has no quota.

    Raises Damaged if the usage is unknown.
    """
    infos: InfoService = environ[INFO]
    meta = infos.container(environ, account, container).meta
    max_bytes, max_objects = limit_of(meta, "quota-bytes"), limit_of(meta, "quota-count")
    if max_bytes is None and max_objects is None:
        return NO_QUOTA
    used_bytes, used_count = _usage(environ, account, container)
    if max_bytes is not None and (segments := segments_container(container)) != container:
        known = infos.container(environ, account, segments)
        used_bytes += _usage(environ, account, segments)[0] if known.exists or known.is_damaged else 0
    return QuotaAllowance(((max_bytes, used_bytes),), ((max_objects, used_count),), names=(CONTAINER_QUOTA,))


def has_quota(environ: Environ, account: str, container: str) -> bool:
    """Returns whether quotas_of_upload() finds any. It fetches no usage."""
    infos: InfoService = environ[INFO]
    meta = infos.container(environ, account, container).meta
    if limit_of(meta, "quota-bytes") is not None or limit_of(meta, "quota-count") is not None:
        return True
    bucket = bucket_of(container)
    return bucket is not None and limit_of(infos.container(environ, account, bucket).meta, "quota-bytes") is not None


def quotas_of_upload(environ: Environ, account: str, container: str) -> list[QuotaAllowance]:
    """Returns what remains of a container's own quota and, for BUCKET_segments, of the bytes of BUCKET.

    Raises Damaged.
    """
    of_bucket = NO_QUOTA if (bucket := bucket_of(container)) is None else remaining_quota(environ, account, bucket)
    found = remaining_quota(environ, account, container), replace(of_bucket, of_count=())
    return [quota for quota in found if quota.is_limited]


def _usage(environ: Environ, account: str, container: str) -> tuple[int, int]:
    """Returns the bytes and the objects of a container and of its hidden containers. Raises Damaged."""
    infos: InfoService = environ[INFO]
    info = _counted(infos.container(environ, account, container, fresh=True))
    used_bytes, used_count = info.bytes_used, info.entry_count
    if info.sysmeta.get("versions-container"):
        hidden = _counted(infos.container(environ, account, versions_container(container), fresh=True))
        used_bytes += hidden.bytes_used
        # Most objects are symlinks to a version in the hidden container, and the pair counts as one object.
        used_count = max(used_count, hidden.object_count)
    if info.sysmeta.get(BUCKET_FLAG):
        used_bytes += hidden_bytes(environ, ClientPath("v1", account, container), fresh=True)
    return used_bytes, used_count


def hidden_bytes(environ: Environ, path: ClientPath, *, fresh: bool) -> int:
    """Returns the size of a bucket's uploads in progress and of the parts of its objects. Raises Damaged."""
    infos: InfoService = environ[INFO]
    hidden = infos.container(environ, path.account or "", hidden_container(path.container or ""), fresh=fresh)
    return _counted(hidden).bytes_used


def freed_by_upload(app: WSGIApp, environ: Environ, info: ContainerInfo) -> QuotaUsage:
    """Returns the stored usage of the object that a PUT replaces. `info` describes the object's container."""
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
