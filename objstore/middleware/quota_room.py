"""What a container's quotas leave, and what an upload frees: for the two quota filters and for versions.

An object that is replaced makes room for the new one, unless it is kept as a version. What the hidden container of a
container with versions holds counts as the container's own, and so do parts of S3's uploads.
"""

from __future__ import annotations

from objstore.core.info import ContainerInfo
from objstore.core.quota import NO_QUOTA, Room, Usage, limit_of
from objstore.core.uploads import BUCKET_FLAG, UPLOAD_ID, hidden_container
from objstore.http.environ import INFO, Environ, InfoService, WSGIApp
from objstore.http.subrequest import SubResponse, call, child_environ
from objstore.middleware.versioning.names import versions_container

SOURCE = "QUOTA"


def room_in(environ: Environ, account: str, container: str) -> Room:
    """Of a container with quotas as it is now; nobody is asked about one without."""
    infos: InfoService = environ[INFO]
    meta = infos.container(environ, account, container).meta
    most_bytes, most_objects = limit_of(meta, "quota-bytes"), limit_of(meta, "quota-count")
    if most_bytes is None and most_objects is None:
        return NO_QUOTA
    info = infos.container(environ, account, container, fresh=True)
    used_bytes, used_count = info.bytes_used, info.object_count
    if info.sysmeta.get("versions-container"):
        hidden = infos.container(environ, account, versions_container(container), fresh=True)
        used_bytes += hidden.bytes_used
        # Most objects are links to a version there, and are one and the same to whoever set the quota.
        used_count = max(used_count, hidden.object_count)
    if info.sysmeta.get(BUCKET_FLAG):
        used_bytes += infos.container(environ, account, hidden_container(container), fresh=True).bytes_used
    return Room(((most_bytes, used_bytes),), ((most_objects, used_count),), names=("container's quota",))


def freed_by_upload(app: WSGIApp, environ: Environ, info: ContainerInfo) -> Usage:
    """What a PUT of an object takes the place of, as it is stored and counted. info: of its container."""
    if info.keeps_versions:
        return Usage()
    answer = _head(app, environ, "symlink=get&multipart-manifest=get")
    if UPLOAD_ID in answer.headers:
        # The parts of a multipart object go with it; the segments of any other large object stay.
        answer = _head(app, environ, "symlink=get")
    size = answer.headers.get("content-length", "")
    return Usage(int(size), 1) if answer.is_success and size.isdigit() else Usage()


def _head(app: WSGIApp, environ: Environ, query: str) -> SubResponse:
    headers = {"x-newest": "true"}
    child = child_environ(
        environ, "HEAD", environ["PATH_INFO"], source=SOURCE, query=query, headers=headers, authorized=True
    )
    answer = call(app, child)
    answer.discard()
    return answer
