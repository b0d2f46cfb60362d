"""The handlers of earlier releases for versions, locks and events. They call the object layer that replaced them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import replace
from typing import ClassVar

from objstore.authz.request_parser import requested_version
from objstore.compatibility.retired_environs import bound_cleanup
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath, client_path, quoted
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.version_names import CHOSEN_ID, backdated_timestamp
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.object_access.contents import ExactCopy, StoredVersion, VersionLink
from objstore.object_access.errors import OperationRefused
from objstore.object_access.order import Committing, Exactly
from objstore.object_access.request import ObjectRequest, version_of
from objstore.object_access.store import ObjectStore, Overtaken, Refused
from objstore.object_access.subrequests import internal_environ, path_of
from objstore.object_layer import events, legacy, locks
from objstore.object_layer.formats import format_of
from objstore.object_layer.parts import PartCleanup, UploadedObject, uploaded_object
from objstore.object_layer.service import Operation, responding
from objstore.object_layer.versions import commit
from objstore.object_layer.versions.key import CurrentObject, KeyVersions
from objstore.object_layer.versions.original_time import imported_id
from objstore.runtime.clock import Clock, SystemClock

Handler = Callable[[Environ, StartResponse, ClientPath, ContainerInfo], Iterable[bytes]]
EXACT_DELETE = "objstore.exact_delete"
NEW_VERSION = "objstore.new_version"


class _Handler:
    _RULES: ClassVar[object] = None
    _store: ObjectStore
    _is_s3 = False

    def __call__(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, info: ContainerInfo
    ) -> Iterable[bytes]:
        request = ObjectRequest.of(environ, path, info)._replace(is_s3=self._is_s3, is_expiry=EXACT_DELETE in environ)
        name = request.method.lower() if request.method in ("PUT", "POST", "DELETE") else "get"
        operation: Operation = getattr(self._RULES or format_of(info), name)
        return _sent(responding(operation, self._store, request), start_response)


class ObjectVersions(_Handler):
    def __init__(self, app: WSGIApp, clock: Clock) -> None:
        self._store = ObjectStore(app, clock)

    def current(self, environ: Environ, path: ClientPath) -> CurrentObject:
        return KeyVersions(self._store, environ, path).current()

    def stored(self, environ: Environ, path: ClientPath, at: Timestamp) -> StoredVersion | None:
        return KeyVersions(self._store, environ, path).stored(at)

    def adopt(self, environ: Environ, path: ClientPath) -> None:
        KeyVersions(self._store, environ, path).keep_current()

    def remove(self, environ: Environ) -> SubResponse:
        return self._store.forward(environ)

    def tombstone_time(self, earliest: Timestamp) -> Timestamp:
        return backdated_timestamp(earliest, self._store.clock.now())

    def store_marker(
        self, environ: Environ, path: ClientPath, *, is_null: bool = False, at: Timestamp | None = None
    ) -> Timestamp:
        return KeyVersions(self._store, environ, path).add_marker(at or self._store.clock.now(), is_null=is_null)

    def delete_behind_marker(
        self, environ: Environ, path: ClientPath, marker: Timestamp, now: Timestamp = ZERO
    ) -> SubResponse:
        result = self._store.delete_as_client(environ, Committing(max(marker, now)))
        if isinstance(result, Refused | Overtaken):
            commit.roll_back(KeyVersions(self._store, environ, path), marker)
        return result.response

    def link(
        self, environ: Environ, path: ClientPath, version: StoredVersion, stamp: Timestamp, *, keeps: bool = True
    ) -> SubResponse:
        if keeps:
            result = KeyVersions(self._store, environ, path).link(version, Exactly(stamp))
        else:
            result = self._store.write(environ, path, VersionLink(version), Exactly(stamp))
        if isinstance(result, Refused):
            raise result.as_error()
        return result.response


class S3ObjectVersions(_Handler):
    _is_s3 = True

    def __init__(self, app: WSGIApp, versions: ObjectVersions) -> None:
        self._store = ObjectStore(app, versions._store.clock)


class LockedObjects(_Handler):
    _RULES: ClassVar[object] = locks

    def __init__(self, app: WSGIApp, steps: ObjectVersions, versions: Handler, clock: Clock) -> None:
        self._store = ObjectStore(app, clock)
        self._is_s3 = isinstance(versions, S3ObjectVersions)


class LegacyVersions:
    def __init__(self, app: WSGIApp, clock: Clock) -> None:
        self._store = ObjectStore(app, clock)

    def put(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, info: ContainerInfo, location: str
    ) -> Iterable[bytes]:
        request = ObjectRequest(environ, path, _with_archive(info, location, legacy.STACK))
        return _sent(responding(legacy.put, self._store, request), start_response)

    def delete(
        self,
        environ: Environ,
        start_response: StartResponse,
        path: ClientPath,
        info: ContainerInfo,
        location: str,
        mode: str,
    ) -> Iterable[bytes]:
        request = ObjectRequest(environ, path, _with_archive(info, location, mode))
        return _sent(responding(legacy.delete, self._store, request), start_response)


def with_event(
    app: WSGIApp, environ: Environ, start_response: StartResponse, path: ClientPath, info: ContainerInfo, clock: Clock
) -> Iterable[bytes]:
    request = ObjectRequest.of(environ, path, info)._replace(is_expiry=EXACT_DELETE in environ)
    response = events.notified(request, lambda: call(app, environ), lambda head: call(app, head.environ), clock)
    return _sent(response, start_response)


def store(
    app: WSGIApp,
    environ: Environ,
    found: SubResponse,
    path: str,
    *,
    expires: bool = True,
    is_null: bool = False,
    **headers: str,
) -> SubResponse:
    name, copy = client_path(path), ExactCopy(found, expires, is_null, headers=headers)
    assert name is not None
    with closing(found):
        return ObjectStore(app, SystemClock()).write(environ, name, copy).response


def version_path(path: ClientPath, at: Timestamp) -> str:
    return path_of(version_of(path, at))


def version_time(
    app: WSGIApp, environ: Environ, path: ClientPath, now: Timestamp, plain: Timestamp | None
) -> Timestamp | Response:
    try:
        return (
            imported_id(KeyVersions(ObjectStore(app, SystemClock()), environ | {CHOSEN_ID: [now]}, path), plain) or now
        )
    except OperationRefused as refused:
        return refused.response


def replaced_upload(cleanup: PartCleanup, environ: Environ, *, has_versions: bool) -> UploadedObject | None:
    version = requested_version(environ) or ("null" if has_versions else "")
    query = f"symlink=get&version-id={quoted(version)}" if version else "symlink=get"
    head = internal_environ(environ, "HEAD", environ["PATH_INFO"], query, x_newest="true")
    response = bound_cleanup(cleanup, environ).store.unbound.forward(head)
    response.discard()
    return uploaded_object(response.headers) if response.is_success else None


def _with_archive(info: ContainerInfo, location: str, mode: str) -> ContainerInfo:
    return replace(info, sysmeta={**info.sysmeta, "versions-location": location, "versions-mode": mode})


def _sent(response: SubResponse, start_response: StartResponse) -> Iterable[bytes]:
    start_response(response.status_line, response.header_list)
    return response.body
