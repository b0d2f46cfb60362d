"""The route `trace`, which streams the records of all nodes to `mc admin trace` (cluster/activity/).

Each record becomes a JSON object in MinIO's format. A record has no headers and no bodies, so the fields that MinIO
lacks are shown in place of the headers. A space is sent after each poll, which detects a client that has gone.
"""

import json
import logging
import re
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from objstore.cluster.activity import node_records
from objstore.cluster.activity.cluster_records import POLL_S, cluster_page
from objstore.cluster.activity.pages import RecordPage, RecordQuery
from objstore.core.activity.json_lines import RecordFields
from objstore.core.activity.record import ADMIN, IAM, S3, STS, SWIFT
from objstore.core.activity.selection import RecordFilter
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import IS_STOPPING
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.minio_admin.call import AdminCall, AdminRoute
from objstore.proxy.s3.minio_admin.messages import AdminRefused, invalid, not_implemented
from objstore.runtime import green

RECHECK_S = 10.0
"""A trace ends within this time after its caller has lost the right to it."""
_STREAMS_MAX = 8
"""The most traces of one worker. Each has a native thread, and queries all nodes."""
_S3_TYPE = 4
_DURATION = re.compile(r"([0-9]{1,12}(?:\.[0-9]{1,9})?)(ns|us|µs|ms|s|m|h)")
_MICROSECONDS = {"ns": 1e-3, "us": 1, "µs": 1, "ms": 1e3, "s": 1e6, "m": 6e7, "h": 3.6e9}
_REQUEST_FIELDS = {"User-Agent": "user_agent", "X-Objstore-User": "user", "X-Objstore-Access-Key": "access_key"}
_RESPONSE_FIELDS = {
    "X-Amz-Request-Id": "request_id", "X-Objstore-Error": "error", "X-Objstore-Rule": "rule",
    "X-Objstore-Detail": "detail",
}  # fmt: skip
_log = logging.getLogger("objstore.activity")
_threads = green.ThreadPool(_STREAMS_MAX)
_streams: set[object] = set()


def _trace(call: AdminCall) -> Response:
    records = node_records.of_this_process()
    if records is None or "true" not in (call.parameter("s3", ""), call.parameter("all", "")):
        raise not_implemented("This store traces only the requests of clients. Use: mc admin trace --call s3")
    if len(_streams) >= _STREAMS_MAX:
        raise AdminRefused("SlowDown", "Too many traces are running. Try again.", HTTPStatus.SERVICE_UNAVAILABLE)
    conditions = RecordFilter(
        api=",".join((S3, SWIFT, IAM, STS, ADMIN)),
        errors_only=call.parameter("err", "") == "true",
        min_duration_us=_microseconds(call.parameter("threshold", "")),
    )

    def fetch(query: RecordQuery) -> RecordPage:
        return _threads.run(cluster_page, records, query)

    query = RecordQuery(conditions)
    query = replace(query, cursors=fetch(query).cursors)
    return Response(HTTPStatus.OK, {"content-type": "text/event-stream"}, _stream(call, fetch, query))


def _stream(call: AdminCall, fetch: Callable[[RecordQuery], RecordPage], query: RecordQuery) -> Iterator[bytes]:
    is_stopping: Callable[[], bool] = call.environ.get(IS_STOPPING, bool)
    recheck_s = green.monotonic() + RECHECK_S
    _streams.add(ticket := object())
    try:
        yield b" "
        while not is_stopping():
            if green.monotonic() >= recheck_s:
                call, recheck_s = call.repeated(), green.monotonic() + RECHECK_S
            if call.key.session is not None and time.time() >= call.key.session.until_s:
                return
            page = fetch(query)
            query = replace(query, cursors=page.cursors)
            shown = (each for each in page.records if _is_visible(call, each) and each["action"] != "Trace")
            yield "".join(json.dumps(_trace_info(each)) + "\n" for each in shown).encode() or b" "
            green.sleep(0 if page.has_more else POLL_S)
    except (DomainError, OSError) as error:
        _log.info("user=%r reason=%r: a trace has ended", call.key.user, str(error))
    finally:
        _streams.discard(ticket)


def _is_visible(call: AdminCall, record: RecordFields) -> bool:
    """The administrator of an account sees the requests to its buckets, and those of its users."""
    is_own = record["account"] == call.caller.account or record["user"].startswith(f"{call.caller.owner}:")
    return call.is_cluster_administrator or bool(is_own)


def _microseconds(text: str) -> int:
    """Parses a duration as Go prints it, such as 1m2.5s. Raises AdminRefused."""
    if len(text) > 64 or _DURATION.sub("", text) not in ("", "0"):
        raise invalid("threshold must be a duration such as 250ms.")
    return int(sum(float(number) * _MICROSECONDS[unit] for number, unit in _DURATION.findall(text)))


def _trace_info(record: RecordFields) -> dict[str, object]:
    path, _, query = _printable(record["path"]).partition("?")
    if record["detail"].startswith("part of "):
        path, query = _printable(f"/{record['bucket']}/{record['key']}"), ""
    duration_ns, received, sent = record["duration_us"] * 1000, record["received_bytes"], record["sent_bytes"]
    ended = datetime.fromisoformat(record["time"]) + timedelta(microseconds=record["duration_us"])
    request = {"time": record["time"], "proto": "HTTP/1.1", "method": record["method"], "path": path, "rawquery": query}
    request |= {"headers": _headers(record, _REQUEST_FIELDS), "client": record["client"]}
    response = {
        "time": ended.isoformat(),
        "headers": _headers(record, _RESPONSE_FIELDS),
        "statuscode": record["status"],
    }
    stats = {"inputbytes": received, "outputbytes": sent, "latency": duration_ns}
    stats["timetofirstbyte"] = record["first_byte_us"] * 1000
    return {
        "type": _S3_TYPE,
        "nodename": record["node"],
        "funcname": _printable(f"{record['api']}.{record['action']}"),
        "time": record["time"],
        "path": path,
        "dur": duration_ns,
        "bytes": received + sent,
        "http": {"request": request, "response": response, "stats": stats},
    }


def _headers(record: RecordFields, fields: dict[str, str]) -> dict[str, list[str]]:
    return {header: [_printable(record[name])] for header, name in fields.items() if record[name]}


def _printable(text: str) -> str:
    """Escapes control characters, which mc would pass to the administrator's terminal."""
    return text if text.isprintable() else "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


ROUTES = {("GET", "trace"): AdminRoute("admin:ServerTrace", _trace)}
