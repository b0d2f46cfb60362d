"""The versioned_writes filter, which hands the object requests and listings of both APIs to the object service.

The service selects its rules by the cached container info, which the proxy needs anyway. The filter itself handles the
versioning settings of containers (containers.py).

Disabling a mode in the settings only prevents clients from enabling it. Containers that already use the mode keep it,
so that editing a configuration file cannot remove the protection that versions provide.
"""

from collections.abc import Callable, Iterable
from functools import partial

from objstore.core.info import ContainerInfo
from objstore.core.limits import Limits
from objstore.core.names import ClientPath, is_reserved
from objstore.core.segment_names import SUFFIX as SEGMENTS_SUFFIX
from objstore.core.uploads import BUCKET_FLAG
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, InfoService, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import call
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.request_events import has_long_body
from objstore.proxy.adapter.unversioned_writes import note_versioning
from objstore.proxy.authz.request_parser import keep_operation
from objstore.proxy.middleware.objects.versioning.containers import ContainerVersions, has_versioning_headers
from objstore.proxy.middleware.objects.versioning.settings import VersionedWritesSettings
from objstore.proxy.object_layer.service import ObjectCall, ObjectService
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.settings import reads

_OPERATIONS: dict[str, ObjectCall] = {
    "GET": ObjectService.get,
    "HEAD": ObjectService.get,
    "PUT": ObjectService.put,
    "POST": ObjectService.post,
    "DELETE": ObjectService.delete,
}
_NO_INFO = ContainerInfo(HTTPStatus.NOT_FOUND)
"""The event of a bucket's creation or deletion needs none of its settings."""


class VersionedWrites:
    def __init__(
        self,
        app: WSGIApp,
        settings: VersionedWritesSettings,
        limits: Limits,
        clock: Clock | None = None,
    ) -> None:
        self._app = app
        self._objects = ObjectService(app, clock or SystemClock(), limits.container_listing_limit)
        self._containers = ContainerVersions(app, settings, limits, self._objects, clock)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        path, method = client_path_of(environ), environ["REQUEST_METHOD"]
        if path is None or path.container is None or is_reserved(path.container):
            return self._app(environ, start_response)
        requested: ObjectCall | None = environ.get(keys.OBJECT_CALL)
        if requested is None and path.obj is None:
            if method in ("PUT", "DELETE"):
                start_response = partial(self._noting_change, environ, path, start_response)
            return self._container(environ, start_response, path, method)
        operation = requested or _OPERATIONS.get(method)
        if operation is None:
            return self._app(environ, start_response)
        info = self._info(environ, path)
        if _is_unknown(info):
            return _unavailable(environ, start_response)
        if method in ("PUT", "DELETE"):
            note_versioning(environ, info)
        if path.obj is not None and path.container.endswith(SEGMENTS_SUFFIX):
            try:
                review = self._objects.guard_segment(ObjectRequest.of(environ, path, info))
            except OperationRefused as refused:
                return refused.response(environ, start_response)
            if review is not None:
                response = call(partial(self._object, path, info, operation, requested), environ)
                if (refusal := review(response.status)) is not None:
                    response.discard()
                    response = call(refusal, environ)
                start_response(response.status_line, response.header_list)
                return response.body
        return self._object(path, info, operation, requested, environ, start_response)

    def _object(
        self,
        path: ClientPath,
        info: ContainerInfo,
        operation: ObjectCall,
        requested: ObjectCall | None,
        environ: Environ,
        start_response: StartResponse,
    ) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        if requested is None and info.is_plain and not environ.get("QUERY_STRING"):
            if method in ("GET", "HEAD") or not has_long_body(ObjectRequest(environ, path, info)):
                return self._app(environ, start_response)  # The service would only forward the request.
        try:
            request = ObjectRequest.of(environ, path, info)
            if path.obj is not None and info.has_versions:
                response = self._objects.for_key(operation, request)
            else:
                response = operation(self._objects, request)
        except OperationRefused as refused:
            return refused.response(environ, start_response)
        start_response(response.status_line, response.header_list)
        return response.body

    def _info(self, environ: Environ, path: ClientPath) -> ContainerInfo:
        assert path.account is not None and path.container is not None
        infos: InfoService = environ[keys.INFO]
        return infos.container(environ, path.account, path.container)

    def _noting_change(
        self, environ: Environ, path: ClientPath, start_response: StartResponse, status: str, *rest: object
    ) -> object:
        """Starts the response to a container's PUT or DELETE, after reporting a container that is new or gone."""
        if status.startswith(("201", "204")):
            self._objects.note_bucket_change(ObjectRequest(environ, path, _NO_INFO))
        return start_response(status, *rest)

    def _container(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, method: str
    ) -> Iterable[bytes]:
        is_change = method in ("PUT", "POST") and has_versioning_headers(environ)
        if not is_change and method not in ("GET", "HEAD", "DELETE"):
            return self._app(environ, start_response)
        info = self._info(environ, path)
        if _is_unknown(info) and method != "HEAD":
            return _unavailable(environ, start_response)
        if is_change:
            keep_operation(environ)  # Below, these headers become system metadata.
            return self._containers.change(environ, start_response, path, info)
        if method != "DELETE":
            return self._containers.read(environ, start_response, path, info)
        response = call(partial(self._containers.delete, info=info) if info.has_versions else self._app, environ)
        if response.is_success and info.sysmeta.get(BUCKET_FLAG):
            self._objects.clear_uploads(ObjectRequest(environ, path, info))
        start_response(response.status_line, response.header_list)
        return response.body


def _is_unknown(info: ContainerInfo) -> bool:
    """Returns whether the container's versioning mode could not be read.

    The request must then fail. The proxy's own lookup could succeed, and the container would count as unversioned.
    """
    return info.status >= HTTPStatus.INTERNAL_SERVER_ERROR


def _unavailable(environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
    return page(HTTPStatus.SERVICE_UNAVAILABLE)(environ, start_response)


@reads(VersionedWritesSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], VersionedWrites]:
    settings = settings_for(VersionedWritesSettings, global_conf, local_conf)
    cluster = load_cluster(swift_dir_of(global_conf))
    if settings.allow_versioned_writes:
        capabilities.register("versioned_writes", allowed_flags=["x-versions-location", "x-history-location"])
    if settings.allow_object_versioning:
        capabilities.register("object_versioning")
    return lambda app: VersionedWrites(app, settings, cluster.limits)
