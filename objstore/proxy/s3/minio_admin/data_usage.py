"""The usage of the buckets in the caller's account, which `mc stat BUCKET` reads from the route `datausageinfo`."""

from collections.abc import Iterable
from dataclasses import astuple, dataclass
from datetime import UTC, datetime

from objstore.core.errors import BodyTooLarge
from objstore.core.names import quoted, wsgi_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import subrequest
from objstore.http.wsgi.environ import INFO, InfoService
from objstore.http.wsgi.listing_rows import Row, rows_of
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.minio_admin.call import AdminCall, AdminRoute
from objstore.proxy.s3.minio_admin.messages import json_response
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.runtime.concurrency.bounded_map import bounded_map

_FRESH_BUCKETS_MAX = 1000
"""The request does not name a bucket. Beyond this many, the figures come from the account's listing, which lags."""
_PAGES_MAX = 10
_CONCURRENCY = 16
_GONE = (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)


@dataclass(frozen=True, slots=True)
class BucketTotals:
    """What one or more buckets hold. The size includes versions and parts, as it does for quotas."""

    size_bytes: int = 0
    object_count: int = 0
    version_count: int = 0

    @classmethod
    def sum_of(cls, totals: Iterable[BucketTotals]) -> BucketTotals:
        return cls(*map(sum, zip(*map(astuple, totals), strict=True)))


def totals_by_bucket(call: AdminCall) -> dict[str, BucketTotals]:
    """Returns the usage of the caller's buckets. Raises S3Error.

    The account's own counters would not do, because they include the hidden containers of versions and parts.
    """
    rows: list[Row] = []
    for _ in range(_PAGES_MAX):
        if not (page := _listing(call, "", f"marker={quoted(rows[-1]['name'] if rows else '')}")):
            break
        rows += page
    totals = bounded_map(_CONCURRENCY, lambda row: _usage(call, row["name"]), rows[:_FRESH_BUCKETS_MAX])
    totals += [BucketTotals(row["bytes"], row["count"]) for row in rows[_FRESH_BUCKETS_MAX:]]
    return {row["name"]: each for row, each in zip(rows, totals, strict=True)}


def _data_usage(call: AdminCall) -> Response:
    buckets = totals_by_bucket(call)
    total = BucketTotals.sum_of(buckets.values())
    return json_response(
        {
            "lastUpdate": datetime.fromtimestamp(call.now_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
            "objectsCount": total.object_count,
            "versionsCount": total.version_count,
            "objectsTotalSize": total.size_bytes,
            "bucketsCount": len(buckets),
            "bucketsUsageInfo": {
                name: {"size": each.size_bytes, "objectsCount": each.object_count, "versionsCount": each.version_count}
                for name, each in buckets.items()
            },
        }
    )


def _usage(call: AdminCall, bucket: str) -> BucketTotals:
    response = _send(call, "HEAD", bucket)
    response.discard()
    headers = response.headers
    if "x-container-object-count" not in headers:  # The bucket's listing is being rebuilt.
        raise S3Error("ServiceUnavailable")
    size_bytes, count = (int(headers.get(f"x-container-{name}", "0")) for name in ("bytes-used", "object-count"))
    return BucketTotals(size_bytes, count, _version_count(call, bucket) if "x-versions-enabled" in headers else 0)


def _version_count(call: AdminCall, bucket: str) -> int:
    """Counts versions and delete markers."""
    infos: InfoService = call.environ[INFO]
    if (info := infos.container(call.environ, call.caller.account, bucket, fresh=True)).lacks_rows:
        raise S3Error("ServiceUnavailable")
    return info.entry_count


def _listing(call: AdminCall, bucket: str, query: str) -> list[Row]:
    response = _send(call, "GET", bucket, f"format=json&{query}")
    if response.status != HTTPStatus.OK:
        response.discard()
        return []
    try:
        return rows_of(response)
    except ValueError, BodyTooLarge:
        raise S3Error("InternalError") from None


def _send(call: AdminCall, method: str, bucket: str, query: str = "") -> subrequest.SubResponse:
    """Reads the account, or one of its buckets, with the system's permissions. Raises S3Error."""
    path = wsgi_of(f"/v1/{call.caller.account}/{bucket}".removesuffix("/"))
    child = subrequest.child_environ(call.environ, method, path, source="S3", query=query, authorized=True)
    response = subrequest.call(call.app, child)
    if not response.is_success and response.status not in _GONE:
        response.discard()
        raise S3Error("ServiceUnavailable")
    return response


ROUTES = {("GET", "datausageinfo"): AdminRoute("admin:DataUsageInfo", _data_usage)}
