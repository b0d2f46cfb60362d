"""Protects what a snapshot contains from the two changes that the removal check (authz/removal.py) does not see.

That check guards only buckets with versions, and it ignores POSTs. The parameters are as in ObjectRemoval.
"""

from collections.abc import Callable, Mapping

from objstore.authz.removal import RemovalRefused, RemovalUndecided, removal_response
from objstore.authz.snapshots import PinsUnavailable, snapshot_objection, stored_headers
from objstore.core.entries import names_entry, null_name
from objstore.core.info import ContainerInfo
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import VERSION_LINK, is_deleted, version_name, versions_container
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response

REPLACES_METADATA = "objstore.replaces_metadata"
"""Present in a client's POST that replaces an object's metadata, which a snapshot keeps too."""


def plain_refusal(
    environ: Environ, names: tuple[str, str, str], info: ContainerInfo, *, unless_copied: bool = False
) -> Response | None:
    """Refuses the removal of an object from before versioning.

    unless_copied: Allow it if the object has been kept as a version, which the removal check then protects.
    """
    account, bucket, key = names

    def is_copied(stored: Mapping[str, str]) -> bool:
        copy = version_name(key, Timestamp.parse(stored["x-timestamp"]))
        return unless_copied and bool(stored_headers(environ, account, versions_container(bucket), copy))

    return _refusal(environ, names, info, is_copied)


def post_refusal(environ: Environ, names: tuple[str, str, str], info: ContainerInfo) -> Response | None:
    """Refuses a POST that would change an object's content or metadata, or turn it into a delete marker."""

    def keeps_content(stored: Mapping[str, str]) -> bool:
        is_same = environ.get("HTTP_X_OBJECT_MANIFEST") == stored.get("x-object-manifest")
        return is_same and not (REPLACES_METADATA in environ or is_deleted(environ.get("CONTENT_TYPE", "")))

    return _refusal(environ, names, info, keeps_content)


def _refusal(
    environ: Environ, names: tuple[str, str, str], info: ContainerInfo, is_harmless: Callable[[Mapping[str, str]], bool]
) -> Response | None:
    account, container, name = names
    if info.has_versions and not names_entry(name):
        name = null_name(name)
    try:
        stored = stored_headers(environ, account, container, name) if info.has_snapshots else {}
        if not stored or VERSION_LINK in stored or is_harmless(stored):
            return None
        objection = snapshot_objection(environ, names, info, stored)
    except PinsUnavailable as error:
        return removal_response(RemovalUndecided(str(error)))
    return None if objection is None else removal_response(RemovalRefused(objection))
