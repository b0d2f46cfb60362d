"""The bulk filter, which extracts an archive or deletes a list of names in a single request.

The filter sends 200 before the work begins, and then a space at intervals to keep the connection alive. The actual
result is in the report at the end of the body.

Source: Swift API guide, "Bulk operations".
"""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial

from objstore.core.names import ClientPath, wsgi_of
from objstore.http.archives.decompress import FORMATS
from objstore.http.status import HTTPStatus, status_line
from objstore.http.wsgi import capabilities
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.heartbeat import HeartbeatBody
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, page
from objstore.proxy.middleware.bulk import delete, extract
from objstore.proxy.middleware.bulk.report import TEXT, BulkReport, report_type
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.settings import Settings, decimal, number, reads, setting

_ARCHIVE, _DELETE = "extract-archive", "bulk-delete"
_VERSIONS = frozenset({"v1", "v1.0"})


@dataclass(frozen=True)
class BulkSettings(Settings):
    max_containers_per_extraction: int = setting(
        "10000", number(0), "Maximum number of containers that one archive may create."
    )
    max_failed_extractions: int = setting(
        "1000", number(1), "Number of failed files after which an extraction is aborted."
    )
    max_deletes_per_request: int = setting("10000", number(1), "Maximum number of names in one bulk delete.")
    max_failed_deletes: int = setting("1000", number(1), "Number of failed names after which a bulk delete is aborted.")
    delete_concurrency: int = setting("32", number(1, 100), "Number of concurrent DELETEs in one bulk delete.")
    yield_frequency: float = setting(
        "10",
        decimal(0.1),
        "Seconds between the spaces that keep the connection alive during an operation.",
        advanced=True,
    )


class Bulk:
    def __init__(
        self, app: WSGIApp, settings: BulkSettings, file_bytes: int, now: Callable[[], float] = time.time
    ) -> None:
        """file_bytes: The maximum size of an object."""
        self._app = app
        self._now = now
        self._interval_s = settings.yield_frequency
        self._deletion = delete.BulkDeleteLimits(
            settings.max_deletes_per_request, settings.max_failed_deletes, settings.delete_concurrency
        )
        self._extraction = extract.ExtractionLimits(
            settings.max_containers_per_extraction, settings.max_failed_extractions, file_bytes
        )

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        query = environ.get("QUERY_STRING", "")
        if _ARCHIVE in query or _DELETE in query:
            parameters = Request(environ).query
            path = client_path_of(environ)
            if path is not None and path.account is not None and path.version in _VERSIONS:
                if _ARCHIVE in parameters and environ["REQUEST_METHOD"] == "PUT":
                    return self._extract(environ, start_response, path, parameters[_ARCHIVE])
                if _DELETE in parameters and environ["REQUEST_METHOD"] in ("POST", "DELETE"):
                    return self._delete(environ, start_response, path)
        return self._app(environ, start_response)

    def _extract(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, format_: str
    ) -> Iterable[bytes]:
        format_ = format_.lower().strip(".")
        if format_ not in FORMATS:
            why = f"Unsupported archive format {format_!r}: expected one of {', '.join(FORMATS)}."
            return page(HTTPStatus.BAD_REQUEST, why)(environ, start_response)
        extraction = extract.Extraction(self._app, environ, path, self._extraction)
        run = partial(extraction.run, environ["wsgi.input"], format_)
        return self._respond(environ, start_response, extraction.report, run)

    def _delete(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        base = wsgi_of(f"/{path.version}/{path.account}")
        deletion = delete.BulkDeletion(self._app, environ, base, self._deletion)
        return self._respond(environ, start_response, deletion.report, partial(deletion.run, environ["wsgi.input"]))

    def _respond(
        self, environ: Environ, start_response: StartResponse, report: BulkReport, run: Callable[[], BulkReport]
    ) -> Iterable[bytes]:
        """Starts the response. `report` is the empty report, for early failures. The report carries the actual
        status."""
        environ[keys.BEGAN_S] = self._now()
        request = Request(environ)
        type_ = report_type(environ)
        if type_ is None:
            report.fail(HTTPStatus.NOT_ACCEPTABLE, "")
            start_response(status_line(HTTPStatus.OK), [("Content-Type", HTML)])
            return HeartbeatBody(lambda: report.render(TEXT), first=b"")
        if request.content_length is None and not request.is_chunked:
            report.fail(HTTPStatus.LENGTH_REQUIRED, "")
            start_response(status_line(HTTPStatus.OK), [("Content-Type", type_)])
            return HeartbeatBody(lambda: report.render(type_), first=b"")
        # A client that expects 100 Continue must receive it before the 200.
        environ["wsgi.input"].read(0)
        start_response(status_line(HTTPStatus.OK), [("Content-Type", type_)])
        return HeartbeatBody(lambda: run().render(type_), first=b"", interval_s=self._interval_s)


@reads(BulkSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Bulk]:
    settings = settings_for(BulkSettings, global_conf, local_conf)
    limits = load_cluster(swift_dir_of(global_conf)).limits
    capabilities.register(
        "bulk_upload",
        max_containers_per_extraction=settings.max_containers_per_extraction,
        max_failed_extractions=settings.max_failed_extractions,
    )
    capabilities.register(
        "bulk_delete",
        max_deletes_per_request=settings.max_deletes_per_request,
        max_failed_deletes=settings.max_failed_deletes,
    )
    return lambda app: Bulk(app, settings, limits.max_file_size)
