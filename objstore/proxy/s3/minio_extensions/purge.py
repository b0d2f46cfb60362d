"""Forced deletions, which `mc rm --force --purge` requests: all versions of a key, of a folder, or of a bucket.

A purge lists the versions and deletes each with DeleteObject, so it needs the permissions for both. It first checks all
these deletions, and deletes nothing if one would be refused. The current version of a key is deleted last, so an
interrupted purge never makes an older one current.
"""

import time
from collections.abc import Iterator, Sequence
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple

from objstore.core.s3_signing import ALGORITHM
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.request_notes import ITEMS_MAX, notes_of
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.operation import GrantedBy, Permission
from objstore.proxy.authz.policy.minio_actions import FORCE_DELETE, MINIO_ACTION
from objstore.proxy.s3.actions import amend
from objstore.proxy.s3.auth import signature_v4
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.operations import buckets, deletions, versions
from objstore.proxy.s3.operations.removal_check import RemovalForecast
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument, not_implemented
from objstore.proxy.s3.steps import recorded, step
from objstore.runtime.concurrency.bounded_map import bounded_map

HEADER = "x-minio-force-delete"
VERSIONS_MAX = ITEMS_MAX
"""The most versions that one request deletes, so that its record names them all."""
DURATION_S_MAX = 45.0
"""A request ends before its client times out, so that the retry does not run beside it."""
CHECK_S_MAX = 35.0
"""The part of that time which the check may take. A retry would have to repeat it, so it cannot be continued."""
_CONDITIONS = (
    "if-match",
    "if-none-match",
    "if-unmodified-since",
    "x-amz-if-match-last-modified-time",
    "x-amz-if-match-size",
)
_NOT_DENIED = Permission("s3:DeleteObject", GrantedBy.DEFAULT)
"""A purge also removes the object itself, which a Deny of this action is meant to prevent."""


class _Selection(NamedTuple):
    """The keys with a prefix except `spared`, or with `is_exact` only the key that equals it."""

    prefix: str
    is_exact: bool = False
    spared: str = ""


def purge_key(call: S3Call) -> Response:
    """Deletes the key and the keys in the folder of that name. As on MinIO, only KEY/ deletes the folder's marker."""
    _check_request(call)
    key = call.key
    if key.endswith("/"):
        _Purge(call).run(_Selection(key))
    else:
        _Purge(call).run(_Selection(key, is_exact=True), _Selection(f"{key}/", spared=f"{key}/"))
    return Response(HTTPStatus.NO_CONTENT)


def purge_bucket(call: S3Call) -> Response:
    """Deletes a bucket with its contents. An empty one needs no permission to list its versions."""
    _check_request(call)
    amend(call.environ, {MINIO_ACTION: (FORCE_DELETE,)})
    RemovalForecast(call).check_bucket(call)
    try:
        return buckets.delete(call)
    except S3Error as error:
        if error.code != "BucketNotEmpty":
            raise
    _Purge(call).run(_Selection(""))
    return buckets.delete(call)


def _check_request(call: S3Call) -> None:
    """Raises S3Error unless the request certainly means a purge."""
    if (value := call.header(HEADER) or "").lower() != "true":
        raise invalid_argument(HEADER, value, f"{HEADER} must be true or false.")
    if "versionId" in call.query:
        raise invalid_argument("versionId", call.query["versionId"], f"{HEADER} deletes all versions, not one.")
    for name in filter(call.header, _CONDITIONS):
        raise not_implemented("conditions in a forced deletion", name)
    # Otherwise the holder of a URL that deletes one object could add the header.
    if call.signed is not None and HEADER not in _signed_headers(call):
        why = f"The header {HEADER} must be signed, with signature version 4."
        raise S3Error("AccessDenied", why, {"HeadersNotSigned": HEADER})
    notes_of(call.environ).detail = HEADER


def _signed_headers(call: S3Call) -> Sequence[str]:
    assert call.signed is not None
    if call.signed.version != ALGORITHM:
        return ()
    if call.signed.is_url:
        return signature_v4.claim_of_query(call.query).signed_headers
    return signature_v4.claim_of_header(call.environ["HTTP_AUTHORIZATION"], call.environ).signed_headers


class _Purge:
    """The deletions of one request. Its methods raise S3Error."""

    def __init__(self, call: S3Call) -> None:
        self._call = call
        self._count = self._deleted_count = 0
        self._began_s = time.monotonic()

    def run(self, *selections: _Selection) -> None:
        """Deletes the versions of the selected keys."""
        self._check(selections)
        try:
            for selection in selections:
                self._run(selection)
        except S3Error as error:
            # Keys are deleted concurrently, so some that follow a refused one may be gone.
            if "Key" not in error.fields:
                raise
            why = f"The forced deletion has stopped after deleting {self._deleted_count} version(s). {error.message}"
            raise S3Error(error.code, why, error.fields) from None

    def _check(self, selections: Sequence[_Selection]) -> None:
        forecast = RemovalForecast(self._call)
        for row in (row for selection in selections for rows in self._pages(selection) for row in rows):
            forecast.check_key(row["name"], row["version_id"], _NOT_DENIED)
            if forecast.is_settled:
                return
            if time.monotonic() >= self._began_s + CHECK_S_MAX:
                why = "Nothing was deleted, because one request cannot check so many versions. Purge smaller folders."
                raise S3Error("InvalidRequest", why)

    def _run(self, selection: _Selection) -> None:
        held: list[Row] = []
        for rows in self._pages(selection):
            groups = [list(group) for _, group in groupby(held + rows, itemgetter("name"))]
            # The next page may have older versions of the last key, so its newest version waits.
            held = [groups[-1].pop(0)] if groups else []
            bounded_map(self._call.settings.multi_delete_concurrency, self._delete_oldest_first, groups)
        self._delete_oldest_first(held)

    def _pages(self, selection: _Selection) -> Iterator[list[Row]]:
        prefix, is_exact, spared = selection
        listing = step(self._call, "GET", None, {"versions": "", "prefix": prefix})
        for page in versions.version_pages(listing, prefix):
            self._check_bucket()
            rows = [row for row in page if (row["name"] == prefix if is_exact else row["name"] != spared)]
            yield rows
            if is_exact and len(rows) < len(page):
                return

    def _check_bucket(self) -> None:
        info = self._call.bucket_info
        if info.has_object_lock:
            why = "A forced deletion is not allowed in a bucket with object lock. Delete single versions instead."
            raise S3Error("InvalidRequest", why)
        if info.has_legacy_versions:
            raise not_implemented("a forced deletion in a bucket whose versions are in another container", HEADER)

    def _delete_oldest_first(self, rows: Sequence[Row]) -> None:
        for row in reversed(rows):
            if self._count >= VERSIONS_MAX or (self._count and time.monotonic() >= self._began_s + DURATION_S_MAX):
                raise S3Error("SlowDown", "The forced deletion is not complete yet. Repeat the request for the rest.")
            self._count += 1
            self._delete(row["name"], row["version_id"])

    def _delete(self, key: str, version_id: str) -> None:
        # In a bucket that has never had versioning, the permission to delete objects suffices.
        query = {"versionId": version_id} if self._call.bucket_info.has_versions else {}
        deletion = step(self._call, "DELETE", key, query)
        amend(deletion.environ, {}, _NOT_DENIED)
        try:
            with recorded(self._call, "DeleteObject", key, HTTPStatus.NO_CONTENT, query.get("versionId", "")):
                deletions.delete(deletion)
        except S3Error as error:
            raise S3Error(
                error.code, f"{key!r} was not deleted: {error.message}", error.fields | {"Key": key}
            ) from None
        self._deleted_count += 1
