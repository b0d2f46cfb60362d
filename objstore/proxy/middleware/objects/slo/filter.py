"""The slo filter, which dispatches requests for static large objects.

Other requests pass through after a check of their method and query. The writers of symlinks and dynamic manifests are
checked here too (reference_writer.py), because this is the outermost filter that follows references.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from objstore.core.http.headers import header_in, is_true
from objstore.core.reference_limits import OF_LINKS
from objstore.core.row_etag import PLACED, S3_OWNER, STORAGE_CLASS
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import OBJECT_CALL, SOURCE, Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import page
from objstore.proxy.adapter.listing_rows import pop_parameters, rewrite_listing
from objstore.proxy.authz.request_parser import requested_version
from objstore.proxy.middleware.objects.reference_writer import ReferenceRefused, ReferenceWriter
from objstore.proxy.middleware.objects.slo.delete import SloDelete
from objstore.proxy.middleware.objects.slo.headers import add_manifest_headers
from objstore.proxy.middleware.objects.slo.put import SloPut
from objstore.proxy.middleware.objects.slo.read import SloRead
from objstore.proxy.middleware.objects.slo.restore import restore_refusal
from objstore.proxy.middleware.objects.slo.settings import SEGMENT_BYTES_MIN, SloSettings
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import reads

_ROW_MARKS = tuple(f"{name}=".encode() for name in ("slo_etag", STORAGE_CLASS, PLACED, S3_OWNER))
_MANIFEST_MARKS = ("x-static-large-object", "x-object-manifest")
_FLAG_KEY = "HTTP_X_STATIC_LARGE_OBJECT"


class Slo:
    def __init__(self, app: WSGIApp, settings: SloSettings) -> None:
        self._app = app
        self._settings = settings
        self._read = SloRead(app, settings)
        self._put = SloPut(app, settings)
        self._delete = SloDelete(app, settings)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        if method in ("GET", "HEAD"):
            path = client_path_of(environ)
            if path is not None and path.obj is not None:
                if method == "HEAD" and environ.get(SOURCE) is None:
                    start_response = partial(_hide_linked_segments, start_response)
                return self._read(environ, start_response, path)
            if path is not None and path.container is not None and method == "GET":
                return rewrite_listing(self._app, environ, start_response, _ROW_MARKS, _show_etag)
        elif method in ("PUT", "POST", "DELETE"):
            if _FLAG_KEY in environ and method != "DELETE":
                why = "Clients cannot set X-Static-Large-Object. PUT a manifest with ?multipart-manifest=put."
                return page(HTTPStatus.BAD_REQUEST, why)(environ, start_response)
            is_reference = "HTTP_X_SYMLINK_TARGET" in environ or "HTTP_X_OBJECT_MANIFEST" in environ
            writer = None
            if method != "DELETE" and (is_reference or requested_version(environ)):
                path = client_path_of(environ)
                try:
                    if path is not None and path.obj is not None:
                        writer = ReferenceWriter(self._app, environ, path)
                        writer.check_headers()
                except ReferenceRefused as refused:
                    return refused.response(environ, start_response)
            if method == "PUT" and requested_version(environ) and (path := client_path_of(environ)) and path.obj:
                if (unrestorable := restore_refusal(self._app, environ, path)) is not None:
                    return unrestorable(environ, start_response)
            add_manifest_headers(environ, whole=False)
            if "multipart-manifest" in environ.get("QUERY_STRING", ""):
                if (body := self._manifest_write(environ, start_response, method)) is not None:
                    return body
            if writer is not None:
                response = writer.write()
                start_response(response.status_line, response.header_list)
                return response.body
        return self._app(environ, start_response)

    def _manifest_write(self, environ: Environ, start_response: StartResponse, method: str) -> Iterable[bytes] | None:
        """Handles a write whose query contains multipart-manifest. Returns None if that has no meaning for it."""
        path = client_path_of(environ)
        query = Request(environ).query
        action = query.get("multipart-manifest")
        if path is not None and path.obj is not None:
            if method == "PUT" and action == "put":
                return self._put(environ, start_response, path)
            if method == "DELETE" and action == "delete":
                if OBJECT_CALL in environ:
                    return self._delete.forecast(environ, path)(environ, start_response)
                if is_true(query.get("async")) and self._settings.allow_async_delete:
                    return self._delete.leave_to_expirer(environ, start_response, path)
                return self._delete(environ, start_response, path)
        return None


def _hide_linked_segments(
    start_response: StartResponse, status: str, headers: list[tuple[str, str]], *rest: Any
) -> Any:
    """Starts the response to a HEAD. A large object behind a symlink with limits appears as a plain object.

    A client that replaces the symlink would otherwise delete the target's segments, which its writer may only read.
    """
    if header_in(headers, OF_LINKS) is not None:
        headers = [header for header in headers if header[0].lower() not in _MANIFEST_MARKS]
    return start_response(status, headers, *rest)


def _show_etag(row: Row) -> None:
    """Moves the large-object ETags, the S3 storage class and the S3 owner of a row to their own keys.

    The ETags get quotes. Older rows are stored with the quotes.
    """
    pop_parameters(row, (PLACED,))
    row |= pop_parameters(row, (S3_OWNER,))
    for name, value in pop_parameters(row, ("slo_etag", "s3_etag", STORAGE_CLASS)).items():
        row[name] = value if name == STORAGE_CLASS else '"{}"'.format(value.strip('"'))


@reads(SloSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Slo]:
    settings = settings_for(SloSettings, global_conf, local_conf)
    capabilities.register(
        "slo",
        max_manifest_segments=settings.max_manifest_segments,
        max_manifest_size=settings.max_manifest_size,
        yield_frequency=settings.yield_frequency,
        min_segment_size=SEGMENT_BYTES_MIN,
        allow_async_delete=settings.allow_async_delete,
    )
    return lambda app: Slo(app, settings)
