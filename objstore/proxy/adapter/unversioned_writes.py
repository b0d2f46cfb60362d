"""Refuses a write that began without versioning if its bucket keeps versions by the time that it would take effect.

Such a write has passed none of the steps that keep the old object, so it would destroy what the trash, a snapshot or an
archive has to keep. It gets 503, and the client's retry follows the new rules.
"""

from objstore.core.info import ContainerInfo
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.proxy.adapter.errors import unavailable
from objstore.proxy.adapter.request import is_enabled

NOT_WRITTEN = "x-backend-objstore-not-written"
"""Marks the proxy's refusal of a write that no server has received. With any other 503, the write is in doubt."""
_UNVERSIONED_PATH = "objstore.unversioned_path"
"""The environ key of the write's path. The request may also be redirected to a part, which replaces nothing."""


def note_versioning(environ: Environ, info: ContainerInfo) -> None:
    """Records the settings by which the object layer executes a PUT or DELETE."""
    if info.is_plain or not _keeps_versions(info):
        environ[_UNVERSIONED_PATH] = environ["PATH_INFO"]


def versioning_refusal(environ: Environ, info: ContainerInfo) -> Response | None:
    """Returns the refusal of a write whose container has this info now, or None."""
    if environ.get(_UNVERSIONED_PATH) != environ["PATH_INFO"] or not _keeps_versions(info):
        return None
    response = unavailable("Versioning was enabled during the request, so nothing has been changed.")
    response.headers[NOT_WRITTEN] = "true"
    return response


def _keeps_versions(info: ContainerInfo) -> bool:
    return is_enabled(info) or info.has_legacy_versions
