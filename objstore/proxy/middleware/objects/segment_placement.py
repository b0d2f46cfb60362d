"""Decides where the segments of a new manifest may be, so that proxy/adapter/segment_guard.py can keep them.

That guard covers only BUCKET_segments, and finds a manifest by the names of its segments. A bucket with a trash or
snapshots therefore refuses segments elsewhere, and a dynamic manifest whose prefix does not begin with its key. Any
other manifest whose segments are not named after it marks its bucket, which the guard must then search completely.
A bucket that has had no manifest at all needs no search before its first protection.
"""

from collections.abc import Sequence

from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath, is_reserved, quoted, wsgi_of
from objstore.core.reference_limits import Scope
from objstore.core.segment_names import HAS_FOREIGN_SEGMENTS, HAS_MANIFESTS, MARKS_SEGMENTS, SUFFIX, is_named_after
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.response import Response, page, retry_needed
from objstore.http.wsgi.subrequest import call
from objstore.proxy.adapter.errors import unavailable
from objstore.proxy.adapter.segment_guard import BEING_PROTECTED, is_being_protected, is_protected
from objstore.proxy.adapter.subrequests import internal_environ


def first_misplaced(path: ClientPath, segments: Sequence[Scope]) -> Scope | None:
    """Returns what a trash or a snapshot could not keep for the manifest at `path`, or None."""
    for scope in segments:
        is_kept = is_fixed_prefix(path, scope) if scope.is_prefix else _is_beside(path, scope)
        if not (is_kept or is_reserved(scope.container)):
            return scope
    return None


def placement_refusal(environ: Environ, path: ClientPath, misplaced: Scope) -> Response | None:
    """Returns a 409 if the bucket has to keep the manifest at `path` now, and a 503 if that is not decided."""
    info: ContainerInfo = environ[keys.INFO].container(environ, path.account, path.container)
    if info.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return unavailable("The bucket's settings could not be read.")
    if not is_protected(info):
        return unavailable(BEING_PROTECTED) if is_being_protected(info) else None
    place = quoted(f"{path.container}{SUFFIX}" + (f"/{path.obj}/" if misplaced.is_prefix else ""))
    name = quoted(f"{misplaced.container}/{misplaced.name}")
    why = f"The trash and the snapshots of this bucket cannot keep {name}."
    return page(
        HTTPStatus.CONFLICT, f"{why} Store the segments in {place} without an expiry, or use a multipart upload."
    )


def mark_bucket(
    app: WSGIApp, environ: Environ, path: ClientPath, info: ContainerInfo, segments: Sequence[Scope]
) -> Response | None:
    """Gives the bucket the marks that a manifest needs. Returns an error response if that fails."""
    wanted = {
        HAS_MANIFESTS: MARKS_SEGMENTS in info.sysmeta and not all(is_reserved(each.container) for each in segments),
        HAS_FOREIGN_SEGMENTS: any(_is_beside(path, scope) and _is_foreign(path, scope) for scope in segments),
    }
    missing = [name for name, is_needed in wanted.items() if is_needed and not info.sysmeta.get(name)]
    if not (missing and info.exists):
        return None
    bucket = wsgi_of(f"/{path.version}/{path.account}/{path.container}")
    post = internal_environ(environ, "POST", bucket, **{f"x-container-sysmeta-{name}": "true" for name in missing})
    post.pop(keys.S3_REQUEST, None)
    response = call(app, post)
    response.discard()
    return None if response.is_success else retry_needed("The bucket could not be prepared for this manifest.")


def is_fixed_prefix(path: ClientPath, scope: Scope) -> bool:
    """Returns whether a trash or a snapshot keeps segments from being added to this dynamic manifest."""
    return _is_beside(path, scope) and not _is_foreign(path, scope)


def _is_beside(path: ClientPath, scope: Scope) -> bool:
    return (scope.account, scope.container) == (path.account, f"{path.container}{SUFFIX}")


def _is_foreign(path: ClientPath, scope: Scope) -> bool:
    key = path.obj or ""
    return not (scope.name.startswith(f"{key}/") or (not scope.is_prefix and is_named_after(scope.name, key)))
