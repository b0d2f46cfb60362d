"""Protects what a snapshot contains from POSTs, which the removal check (proxy/authz/removal.py) does not see.

The parameters are as in ObjectRemoval.
"""

from collections.abc import Mapping

from objstore.core.entries import names_entry, null_name
from objstore.core.info import ContainerInfo
from objstore.core.version_names import is_deleted
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.removal import RemovalRefused, RemovalUndecided, removal_response
from objstore.proxy.authz.snapshots import PinsUnavailable, snapshot_objection, stored_headers

REPLACES_METADATA = "objstore.replaces_metadata"
"""Present in a client's POST that replaces an object's metadata, which a snapshot keeps too."""


def post_refusal(environ: Environ, names: tuple[str, str, str], info: ContainerInfo) -> Response | None:
    """Refuses a POST that would change an object's content or metadata, or turn it into a delete marker."""
    account, container, name = names
    if info.has_versions and not names_entry(name):
        name = null_name(name)
    try:
        stored = stored_headers(environ, account, container, name) if info.has_snapshots else {}
        if not stored or _keeps_content(environ, stored):
            return None
        objection = snapshot_objection(environ, names, info, stored)
    except PinsUnavailable as error:
        return removal_response(RemovalUndecided(str(error)))
    return None if objection is None else removal_response(RemovalRefused(objection))


def _keeps_content(environ: Environ, stored: Mapping[str, str]) -> bool:
    is_same = environ.get("HTTP_X_OBJECT_MANIFEST") == stored.get("x-object-manifest")
    return is_same and not (REPLACES_METADATA in environ or is_deleted(environ.get("CONTENT_TYPE", "")))
