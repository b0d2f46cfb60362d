"""The versions of an object that remain after a DELETE, for callers that also delete what the object references.

Swift's archives are handled too. Names are text in the form /container/object, and may be reserved names.
"""

from collections.abc import Iterator

from objstore.core.entries import entry_name, null_name
from objstore.core.entry_bounds import after_entries
from objstore.core.entry_rows import in_order
from objstore.core.info import ContainerInfo
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, legacy_prefix, parse_id
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, Environ, InfoService, WSGIApp
from objstore.proxy.adapter.request import is_enabled, redirected_to
from objstore.proxy.adapter.subrequests import list_rows
from objstore.proxy.object_layer.entries.key import entry_path
from objstore.proxy.object_layer.legacy import HISTORY, container_named, location_of


def stored_deletion(environ: Environ, path: ClientPath, at: Timestamp) -> Environ:
    """Returns the DELETE request for a version that exists, at the name under which it is stored."""
    infos: InfoService = environ[INFO]
    found = infos.stored_object(environ, path.account or "", path.container or "", entry_name(path.obj or "", at))
    # The Swift API knows a noncurrent null entry by its position.
    return redirected_to(environ, entry_path(path, None if found.status == HTTPStatus.NOT_FOUND else at))


def remains_as_version(info: ContainerInfo, asked: str, *, has_id: bool) -> bool:
    """Returns whether the object that a DELETE removes remains as a version.

    asked: The version-id of the DELETE, or ''.
    has_id: Whether the object is an entry with an id.
    """
    if info.has_versions:
        return asked in ("", NULL) and (has_id or (is_enabled(info) and not asked))
    found = location_of(info)
    return found is not None and found[1] == HISTORY


def other_versions(app: WSGIApp, environ: Environ, path: ClientPath, info: ContainerInfo, asked: str) -> Iterator[str]:
    """Yields the names of all versions that remain after a DELETE, newest first. Raises StoreUnavailable.

    asked: The version-id of the DELETE, or ''.
    """
    if info.has_versions:
        yield from _other_entries(app, environ, path, parse_id(asked or NULL))
    elif (found := location_of(info)) is not None and (archive := container_named(found[0])) is not None:
        for row in list_rows(app, environ, path, archive, legacy_prefix(path.obj or ""), reverse=True):
            yield f"/{archive}/{row['name']}"


def _other_entries(app: WSGIApp, environ: Environ, path: ClientPath, gone: Timestamp | None) -> Iterator[str]:
    """gone: The id of the deleted entry, or None for the null entry."""
    key = path.obj or ""
    query = {OF_VERSIONS: "true", "end_marker": after_entries(key)}
    is_found = False
    for entry in in_order(list_rows(app, environ, path, path.container or "", key, more=query)):
        # If an id is also the position of the null entry, it means the version, which comes first.
        if not is_found and (entry.is_null if gone is None else entry.position == gone.normal):
            is_found = True
        elif not entry.is_marker:
            yield f"/{path.container}/{null_name(key) if entry.is_null else entry.row['name']}"
