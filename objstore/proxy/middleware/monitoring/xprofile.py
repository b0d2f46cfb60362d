"""The xprofile filter, which samples the CPU use of a running worker for a few seconds while it serves requests.

    GET /__profile__                                  a page with a form
    GET /__profile__?seconds=10[&sort=tottime][&limit=50][&format=html|text|json|pstats]

The response is sent when the measurement ends. Only the worker that received the request is measured, and no profiling
stays enabled afterwards. The `pstats` format is a file for Python's pstats module and compatible viewers.

Only local clients and reseller administrators are served. runtime/telemetry/profiler.py describes the sampling.
"""

import io
import json
import os
import tempfile
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from html import escape
from typing import Any

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, JSON, TEXT, Response, page
from objstore.proxy.middleware.auth.operator_access import refusal
from objstore.runtime import green
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, decimal, reads, setting, text
from objstore.runtime.telemetry.profiler import AlreadySampling, SamplingProfiler

_SORTS = ("tottime", "cumtime", "ncalls", "name")
_FORMATS = ("html", "text", "json", "pstats")
_LIMIT = 50
_LIMIT_MAX = 10_000


@dataclass(frozen=True)
class XprofileSettings(Settings):
    """Profiles a running worker. Only local clients and reseller administrators are served."""

    path: str = setting("/__profile__", text, "The URL path of the profiler.")
    seconds_max: float = setting("60", decimal(0.1, 3600), "Maximum duration of a measurement, in seconds.")
    sampling_interval: float = setting("0.005", decimal(0.001, 1), "Seconds of CPU time between samples.")


@dataclass(frozen=True, slots=True)
class _Options:
    seconds: float
    sort: str
    limit: int
    format: str


class Xprofile:
    def __init__(self, app: WSGIApp, settings: XprofileSettings, wait: Callable[[float], None] = green.sleep) -> None:
        self._app = app
        self._path = "/" + settings.path.strip("/")
        self._seconds_max = settings.seconds_max
        self._interval_s = settings.sampling_interval
        self._wait = wait

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if environ["PATH_INFO"].rstrip("/") != self._path:
            return self._app(environ, start_response)
        response = refusal(environ) or self._respond(Request(environ))
        return response(environ, start_response)

    def _respond(self, request: Request) -> Response:
        if request.method != "GET":
            return page(HTTPStatus.METHOD_NOT_ALLOWED, "Only GET is allowed.", {"allow": "GET"})
        if "seconds" not in request.query:
            return _html("")
        try:
            options = self._parse_options(request)
        except ValueError as error:
            return page(HTTPStatus.BAD_REQUEST, str(error))
        try:
            with SamplingProfiler(self._interval_s) as sampling:
                self._wait(options.seconds)
        except AlreadySampling:
            return page(HTTPStatus.CONFLICT, "This worker is already being profiled. Try again later.")
        return _render(sampling, options)

    def _parse_options(self, request: Request) -> _Options:
        """Parses the query. Raises ValueError with a message that states what was expected."""
        query = request.query
        seconds = _number(query.get("seconds", ""), "seconds", self._seconds_max)
        limit = int(_number(query.get("limit", str(_LIMIT)), "limit", _LIMIT_MAX))
        sort, format_ = query.get("sort", _SORTS[0]), query.get("format", _FORMATS[0])
        for name, value, known in (("sort", sort, _SORTS), ("format", format_, _FORMATS)):
            if value not in known:
                raise ValueError(f"{name}={value}: expected one of {', '.join(known)}")
        return _Options(seconds, sort, limit, format_)


def _number(value: str, name: str, most: float) -> float:
    try:
        found = float(value)
    except ValueError:
        found = -1.0
    if not 0 < found <= most:
        raise ValueError(f"{name}={value}: expected a number above 0, at most {most:g}")
    return found


def _render(sampling: SamplingProfiler, options: _Options) -> Response:
    if options.format == "pstats":
        name = {"content-disposition": 'attachment; filename="objstore.pstats"'}
        return Response(HTTPStatus.OK, {"content-type": "application/octet-stream", **name}, _dumped(sampling))
    if options.format == "json":
        return Response(HTTPStatus.OK, {"content-type": JSON}, json.dumps(_as_json(sampling, options)).encode())
    table = _table(sampling, options)
    if options.format == "text":
        return Response(HTTPStatus.OK, {"content-type": TEXT}, table.encode("utf-8", "replace"))
    return _html(table)


def _table(sampling: SamplingProfiler, options: _Options) -> str:
    out = io.StringIO()
    print(
        f"worker {os.getpid()}: {sampling.sample_count} samples in {options.seconds:g} s; calls are samples", file=out
    )
    stats: Any = sampling.stats()
    stats.stream = out
    if sampling.sample_count:
        stats.sort_stats(options.sort).print_stats(options.limit)
    return out.getvalue()


def _as_json(sampling: SamplingProfiler, options: _Options) -> dict[str, object]:
    rows: list[dict[str, Any]] = [
        {"file": file, "line": line, "function": name, "ncalls": row[1], "tottime": row[2], "cumtime": row[3]}
        for (file, line, name), row in sampling.rows.items()
    ]
    key = "function" if options.sort == "name" else options.sort
    rows.sort(key=lambda row: row[key], reverse=key != "function")
    return {"pid": os.getpid(), "samples": sampling.sample_count, "functions": rows[: options.limit]}


def _dumped(sampling: SamplingProfiler) -> bytes:
    """Returns the profile as a pstats file. A temporary file is needed, because pstats only writes to paths."""
    with tempfile.TemporaryDirectory(prefix="objstore-profile-") as directory:
        path = os.path.join(directory, "pstats")
        sampling.stats().dump_stats(path)
        with open(path, "rb") as file:
            return file.read()


_PAGE = """<!DOCTYPE html><html><head><title>objstore profile</title></head><body>
<form method="get">Measure this worker for <input name="seconds" value="10" size="4"> seconds,
sort by <select name="sort">{sorts}</select>, show <input name="limit" value="50" size="5"> functions
as <select name="format">{formats}</select> <button>Go</button></form><pre>{table}</pre></body></html>
"""


def _html(table: str) -> Response:
    text_ = _PAGE.format(sorts=_options(_SORTS), formats=_options(_FORMATS), table=escape(table))
    headers = {"content-type": HTML, "cache-control": "no-store"}
    return Response(HTTPStatus.OK, headers, text_.encode("utf-8", "replace"))


def _options(values: tuple[str, ...]) -> str:
    return "".join(f"<option>{value}</option>" for value in values)


@reads(XprofileSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Xprofile]:
    settings = settings_for(XprofileSettings, global_conf, local_conf)
    return lambda app: Xprofile(app, settings)
