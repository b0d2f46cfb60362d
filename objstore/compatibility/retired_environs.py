"""Adapters for the calls of release 0.4 that passed an environ into the object layer. See changed_calls.py."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.snapshots import KeyPins
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.object_access.bound import BoundStore
from objstore.object_access.pins import if_pins_are
from objstore.object_access.request import ObjectRequest
from objstore.object_access.request_events import has_long_body
from objstore.object_access.store import ObjectStore
from objstore.object_access.terms import as_read, chained
from objstore.object_layer import body_sharing
from objstore.object_layer.parts import PartCleanup
from objstore.runtime.clock import Clock

_Current = Callable[..., Any]
_NO_INFO = ContainerInfo(HTTPStatus.NOT_FOUND)


def bound_cleanup(cleanup: Any, environ: Environ) -> PartCleanup:
    """Takes a PartCleanup that was created with an ObjectStore, or any other."""
    return PartCleanup(BoundStore(getattr(cleanup.store, "unbound", cleanup.store), environ))


def upload_container(current: _Current, self: Any, cleanup: PartCleanup, request: ObjectRequest) -> None:
    current(self, bound_cleanup(cleanup, request.environ), request)


def of_service(current: _Current, self: Any, environ: Environ, bucket: ClientPath) -> None:
    current(self, ObjectRequest(environ, bucket, _NO_INFO))


def note_bucket_change(current: _Current, environ: Environ, path: ClientPath, clock: Clock) -> None:
    current(ObjectRequest(environ, path, _NO_INFO), clock)


def is_long_upload(environ: Environ) -> bool:
    return has_long_body(ObjectRequest(environ, ClientPath("v1"), _NO_INFO))


def may_share(store: ObjectStore, environ: Environ, key: ClientPath) -> bool:
    return body_sharing.may_share(BoundStore(store, environ), key)


def unless_changed(store: ObjectStore, environ: Environ, name: ClientPath, pins: KeyPins) -> Response | None:
    return chained(None, if_pins_are(BoundStore(store, environ), name, pins).condition or as_read)()


def of_key(current: _Current, store: ObjectStore, environ: Environ, key: ClientPath) -> Any:
    return current(BoundStore(store, environ), key)


def pin(current: _Current, store: ObjectStore, environ: Environ, key: ClientPath, catalog: Any, epoch: int) -> Any:
    return current(BoundStore(store, environ), key, catalog, epoch)


def page_reads(current: _Current, self: Any, store: ObjectStore, environ: Environ) -> None:
    current(self, BoundStore(store, environ))


def bucket_snapshots(current: _Current, self: Any, store: ObjectStore, environ: Environ, bucket: ClientPath) -> None:
    current(self, BoundStore(store, environ), bucket)


# The methods of PartCleanup


def clear(current: _Current, self: Any, environ: Environ, path: ClientPath) -> Any:
    return current(bound_cleanup(self, environ), path)


def delete(current: _Current, self: Any, environ: Environ, container: ClientPath, names: Any) -> Any:
    return current(bound_cleanup(self, environ), container, names)


def object_using_parts(current: _Current, self: Any, environ: Environ, path: Any, info: Any, uploaded: Any) -> Any:
    return current(bound_cleanup(self, environ), path, info, uploaded)


def parts(current: _Current, self: Any, environ: Environ, path: ClientPath, upload: str) -> Any:
    return current(bound_cleanup(self, environ), path, upload)


def release(
    current: _Current, self: Any, environ: Environ, path: Any, info: Any, made: Any, *, is_over: bool = False
) -> Any:
    return current(bound_cleanup(self, environ), path, info, made, is_over=is_over)
