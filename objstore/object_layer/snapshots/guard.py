"""The steps that precede every change of an object in a bucket with snapshots.

The proxy calls them for each single write, so they also bind the daemons whose pipelines have no object layer.
"""

from __future__ import annotations

from functools import lru_cache

from objstore.authz.removal import RemovalRefused, removal_response
from objstore.authz.request_parser import visible_container
from objstore.authz.snapshots import PinsUnavailable, snapshot_objection, stored_headers
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.snapshots import catalog_of, is_plain_state
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import VERSION_LINK, is_deleted, parse_version_name
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.object_layer.errors import OperationRefused, unavailable
from objstore.object_layer.request import version_of
from objstore.object_layer.snapshots.pins import pin
from objstore.object_layer.store import ObjectStore
from objstore.runtime import green
from objstore.wire.consistency.lease import LEASE_S


class SnapshotGuard:
    """The guard of one worker. `info` is that of the container in `name`, which has snapshots."""

    def __init__(self, store: ObjectStore) -> None:
        self._store = store
        self._first_seen_s = lru_cache(maxsize=1024)(lambda *snapshot: store.clock.monotonic())

    def before_change(self, environ: Environ, name: ClientPath, info: ContainerInfo) -> Response | None:
        """Pins the key before a PUT or DELETE of it, or a DELETE of one of its versions. Returns a refusal or None."""
        key, catalog = name, catalog_of(info.sysmeta)
        if (bucket := visible_container(name.container or "")) != name.container:
            version = parse_version_name(name.obj or "")
            if version is None or environ["REQUEST_METHOD"] == "PUT":
                return None
            key = name._replace(container=bucket, obj=version[0])
        latest = catalog.snapshots[-1]
        if not latest.is_ready:
            # Another proxy could otherwise put a write that follows this one into the snapshot.
            known_s = self._first_seen_s(name.account, bucket, latest) + LEASE_S
            green.sleep(max(0.0, known_s - self._store.clock.monotonic()))
        try:
            pins = pin(self._store, environ, key, catalog, latest.epoch)
        except OperationRefused as refused:
            return refused.response
        if key is name and any(is_plain_state(state) for _, state in pins.pins):
            return plain_refusal(environ, name, info, unless_copied=True)
        return None

    def before_post(self, environ: Environ, name: ClientPath, info: ContainerInfo) -> Response | None:
        """Refuses a POST that would change the content of an object in a snapshot, or turn it into a delete marker."""
        names = _names(name)
        try:
            stored = stored_headers(environ, *names)
            is_same = environ.get("HTTP_X_OBJECT_MANIFEST") == stored.get("x-object-manifest")
            if not stored or VERSION_LINK in stored or (is_same and not is_deleted(environ.get("CONTENT_TYPE", ""))):
                return None
            return _refusal(snapshot_objection(environ, names, info, stored))
        except PinsUnavailable as error:
            return unavailable(str(error))


def plain_refusal(
    environ: Environ, key: ClientPath, info: ContainerInfo, *, unless_copied: bool = False
) -> Response | None:
    """Refuses the removal of an object from before versioning if a snapshot contains it.

    unless_copied: Allow it if the object has been kept as a version, which the removal check then protects.
    """
    if not info.has_snapshots:
        return None
    try:
        stored = stored_headers(environ, *_names(key))
        if not stored or VERSION_LINK in stored:
            return None
        if unless_copied and stored_headers(environ, *_names(version_of(key, Timestamp.parse(stored["x-timestamp"])))):
            return None
        return _refusal(snapshot_objection(environ, _names(key), info, stored))
    except PinsUnavailable as error:
        return unavailable(str(error))


def _refusal(objection: str | None) -> Response | None:
    return None if objection is None else removal_response(RemovalRefused(objection))


def _names(name: ClientPath) -> tuple[str, str, str]:
    return name.account or "", name.container or "", name.obj or ""
