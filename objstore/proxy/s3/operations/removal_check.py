"""Finds out, before a recursive deletion begins, whether one of its steps would be refused. Nothing is changed.

Each step is sent through the pipeline as the client's own DELETE, and the object layer checks it instead of executing
it. Forced deletions use RemovalForecast directly. The console and the commands send `?s3=removalCheck`, which
doc/formats/console.md describes.

A snapshot, a lock or a policy that is added after the check still protects its objects, and stops the deletion there.
"""

import json
import time
from collections.abc import Iterator
from itertools import groupby
from operator import itemgetter
from typing import Any

from objstore.core.lifecycle.trash import TRASH_SYSMETA
from objstore.core.names import RESERVED, quoted
from objstore.core.uploads import S3_ETAG
from objstore.core.version_names import NULL, is_deleted
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import WSGIApp
from objstore.http.wsgi.listing_rows import Row, rows_of
from objstore.http.wsgi.response import JSON, Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.permissions import is_denied_by_policy
from objstore.proxy.adapter.request import ObjectRequest, as_call
from objstore.proxy.authz.object_lock import BYPASS_HEADER
from objstore.proxy.authz.operation import Permission, S3Request
from objstore.proxy.object_layer import removal_checks
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.s3.actions import amend
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.operations.versions import version_pages
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.steps import step

DURATION_S_MAX = 10.0
"""After this time, a request ends with the key after which the next one continues."""
_BODY_BYTES_MAX = 8 << 20
_FIELDS = {"bucket": bool, "versions": bool, "keys": list, "prefix": str, "marker": str, "segments": bool}


class RemovalForecast:
    """The checks of one request. Its methods raise S3Error, whose message has the cause.

    is_settled: An object may be deleted, and no rule of the bucket or of the caller distinguishes it from the others.
    """

    def __init__(self, call: S3Call) -> None:
        self._call = call
        self.info = call.info(call.account, call.bucket, fresh=True)
        if not self.info.exists:
            raise S3Error("NoSuchBucket", fields={"BucketName": call.bucket})
        self.is_settled = False

    def check_bucket(self, deletion: S3Call) -> None:
        """Checks a DeleteBucket as if the bucket were empty."""
        self._check(deletion, "", "the bucket")

    def check_key(self, key: str, version_id: str | None = None, *further: Permission) -> None:
        """Checks DeleteObject. In a bucket that has never had versioning, the request has no id."""
        query = {"versionId": version_id} if version_id is not None and self.info.has_versions else {}
        bypass = {BYPASS_HEADER: self._call.environ[BYPASS_HEADER]} if BYPASS_HEADER in self._call.environ else {}
        deletion = step(self._call, "DELETE", key, query, bypass)
        amend(deletion.environ, {}, *further)
        subject = f"a version of {key!r}" if query else repr(key)
        self._check(deletion, deletion.version_query(query.get("versionId")), subject)

    def check_segments(self, key: str, version_id: str | None = None) -> None:
        """Checks the deletion of a static large object's segments, which the slo filter plans."""
        version = self._call.version_query(version_id if self.info.has_versions else None)
        facts = as_call(ObjectService.check_delete)
        response = self._call.subrequest("DELETE", key=key, query=f"multipart-manifest=delete&{version}", facts=facts)
        if response.status in (removal_checks.WOULD_SUCCEED, HTTPStatus.NOT_FOUND):
            response.discard()
            return
        error = self._call.failure(response)
        raise S3Error(error.code, f"Nothing was deleted, because {key!r} cannot be deleted. {error.message}")

    def _check(self, deletion: S3Call, query: str, subject: str) -> None:
        is_denied = False

        def check(objects: ObjectService, request: ObjectRequest) -> SubResponse:
            nonlocal is_denied
            response = objects.check_delete(request)
            is_denied = response.status == HTTPStatus.FORBIDDEN and is_denied_by_policy(request)
            if response.status == removal_checks.WOULD_SUCCEED and request.path.obj is not None:
                self.is_settled = removal_checks.applies_to_all_keys(request)
            return response

        response = deletion.subrequest("DELETE", key=deletion.target.key, query=query, facts=as_call(check))
        if response.status in (removal_checks.WOULD_SUCCEED, HTTPStatus.NOT_FOUND):
            response.discard()
            return
        error = deletion.failure(response)
        cause = error.message
        if response.status == HTTPStatus.METHOD_NOT_ALLOWED:
            cause = "The bucket or its account is read-only."
        elif response.status == HTTPStatus.FORBIDDEN and response.error is None:
            asked: S3Request = deletion.environ[keys.S3_REQUEST]
            actions = " or ".join([asked.action, *{each.action for each in asked.further} - {asked.action}])
            cause = f"A policy denies {actions}." if is_denied else f"You lack the permission {asked.action}."
        raise S3Error(error.code, f"Nothing was deleted, because {subject} cannot be deleted. {cause}", error.fields)


def check_removal(call: S3Call, app: WSGIApp) -> Response:
    """Checks the deletion that the body describes. Raises S3Error."""
    wanted, forecast = _parsed(call.body(_BODY_BYTES_MAX)), RemovalForecast(call)
    if wanted.get("bucket"):
        forecast.check_bucket(step(call, "DELETE", None))
    # Clients leave the segments of an object that remains as a version, and those of locked versions.
    keeps_segments = forecast.info.has_object_lock if wanted.get("versions") else forecast.info.keeps_versions
    wanted["segments"] = wanted.get("segments", True) and not keeps_segments
    for key in wanted.get("keys", ()):
        if not forecast.is_settled:
            forecast.check_key(key)
        if wanted["segments"]:
            stored = call.environ[keys.INFO].object(call.environ, call.account, call.bucket, key).headers
            if "x-static-large-object" in stored and S3_ETAG not in stored:
                forecast.check_segments(key)
    marker = _check_below(call, forecast, wanted) if "prefix" in wanted else ""
    return Response(HTTPStatus.OK, {"content-type": JSON}, json.dumps({"marker": marker}).encode())


def _parsed(body: bytes) -> dict[str, Any]:
    """Returns the fields of a request, whose values have the types in _FIELDS. Raises S3Error."""
    try:
        wanted: dict[str, Any] = json.loads(body)
        if all(isinstance(value, _FIELDS[name]) for name, value in wanted.items()) and all(wanted.get("keys", ())):
            names = "".join([*wanted.get("keys", ()), wanted.get("prefix", ""), wanted.get("marker", "")])
            if RESERVED.encode() not in names.encode():
                return wanted
    except ValueError, TypeError, KeyError, AttributeError, RecursionError:
        pass
    raise S3Error("InvalidArgument", f"The body must be a JSON object with valid values for {', '.join(_FIELDS)}.")


def _check_below(call: S3Call, forecast: RemovalForecast, wanted: dict[str, Any]) -> str:
    """Checks the keys with the prefix. Returns the last one if the time is up, and otherwise ""."""
    prefix, marker, of_versions = wanted["prefix"], wanted.get("marker", ""), wanted.get("versions", False)
    may_leave_versions = wanted.get("bucket") and not of_versions and forecast.info.has_versions
    if of_versions or may_leave_versions:
        listing = step(call, "GET", None, {"versions": "", "prefix": prefix})
        pages = version_pages(listing, prefix, marker)
    else:
        pages = _object_pages(step(call, "GET", None, {"prefix": prefix}), prefix, marker)
    deadline_s = time.monotonic() + DURATION_S_MAX
    for key, rows in groupby((row for page in pages for row in page), itemgetter("name")):
        for row in rows:
            if may_leave_versions:
                _check_nothing_remains(forecast, row)
            version_id = row["version_id"] if of_versions else None
            if not forecast.is_settled:
                forecast.check_key(key, version_id)
            if wanted["segments"] and "slo_etag" in row and "s3_etag" not in row:
                forecast.check_segments(key, version_id)
            if forecast.is_settled and not (may_leave_versions or wanted["segments"]):
                return ""
        if time.monotonic() >= deadline_s:
            return str(key)
    return ""


def _check_nothing_remains(forecast: RemovalForecast, row: Row) -> None:
    """Raises S3Error if a version would outlast the deletion of its key, and so keep the bucket from being deleted."""
    if forecast.info.keeps_versions or row["version_id"] != NULL or is_deleted(row["content_type"]):
        kept = "its trash" if TRASH_SYSMETA in forecast.info.sysmeta else "versioning"
        why = f"Nothing was deleted, because {kept} would keep the deleted objects, and with them the bucket."
        raise S3Error("BucketNotEmpty", why)


def _object_pages(listing: S3Call, prefix: str, marker: str) -> Iterator[list[Row]]:
    while True:
        query = f"format=json&limit={listing.settings.max_bucket_listing}&prefix={quoted(prefix)}"
        response = listing.subrequest("GET", query=f"{query}&marker={quoted(marker)}", facts={keys.ACCEPTS_ROWS: True})
        if not response.is_success:
            raise listing.failure(response)
        if not (rows := rows_of(response)):
            return
        yield rows
        marker = rows[-1]["name"]
