"""DELETE ?multipart-manifest=delete, which deletes the segments and then the manifest with the client's permissions.

The manifest is only deleted once all segments are gone, so an interrupted deletion can be repeated. A symlink to a
manifest is not treated as a manifest, whether it is the requested object or a segment, and its target is not deleted.
With async=on, the segments are queued for the expirer before the manifest is deleted.

Segments that the manifest's writer was not allowed to delete are kept (core/reference_limits.py).

In a versioned container, a segment is deleted with the last version that references it. A manifest that remains as a
version keeps all its segments. A manifest that is deleted permanently leaves the segments that other versions
reference.

If a segment in BUCKET_segments is protected, no segment is deleted.

See doc/formats/objects.md.
"""

import logging
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress

from objstore.core.errors import BadRequest
from objstore.core.imported_ids import is_foreign
from objstore.core.names import ClientPath, quoted, wsgi_of
from objstore.core.reference_limits import DELETES, Scope, combined, permits
from objstore.core.segment_names import bucket_of
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import is_upload_path
from objstore.core.version_names import NULL, VERSION_ID, parse_id
from objstore.http.status import HTTPStatus, reason, status_line
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import DeletionService, Environ, InfoService, StartResponse, WSGIApp
from objstore.http.wsgi.heartbeat import HeartbeatBody
from objstore.http.wsgi.query import only
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page, response_for_error
from objstore.http.wsgi.subrequest import SubResponse, call, call_with_errors, child_environ
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.request import as_call, is_enabled, null_version_deletion
from objstore.proxy.adapter.segment_guard import DELETED_WITH
from objstore.proxy.adapter.subrequests import internal_environ, read_current
from objstore.proxy.authz.check import denial, side_effect_denial
from objstore.proxy.authz.removal import RemovalRefused, expected_refusal
from objstore.proxy.authz.request_parser import VERSION_PARAMETER, requested_version
from objstore.proxy.middleware.bulk.report import TEXT, BulkReport, report_type
from objstore.proxy.middleware.objects.slo.headers import is_manifest
from objstore.proxy.middleware.objects.slo.manifest import BrokenManifest, SloManifest
from objstore.proxy.middleware.objects.slo.settings import DEPTH_MAX, STORED_BYTES_MAX, SloSettings
from objstore.proxy.middleware.objects.versioning.remaining import (
    other_versions,
    remains_as_version,
    stored_deletion,
)
from objstore.proxy.object_layer.removal_checks import WOULD_SUCCEED
from objstore.proxy.object_layer.service import ObjectService
from objstore.runtime.concurrency.bounded_map import bounded_map

_log = logging.getLogger("objstore.slo")
_ROOT = "delete"
_DELETED, _MISSING = "Number Deleted", "Number Not Found"
_ERRORS_SHOWN = 1000


class ManifestUnreadable(Exception):
    """A manifest could not be read, or may not be deleted."""

    def __init__(self, name: str, status: int, why: str) -> None:
        super().__init__(f"{name}: {why}")
        self.name = name
        self.status = status
        self.why = why


class SloDelete:
    def __init__(self, app: WSGIApp, settings: SloSettings) -> None:
        self._app = app
        self._settings = settings

    def __call__(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        type_ = report_type(environ) or TEXT
        start_response(status_line(HTTPStatus.OK), [("Content-Type", type_)])
        return HeartbeatBody(
            lambda: self._report(environ, path).render(type_), first=b"", interval_s=self._settings.yield_frequency
        )

    def leave_to_expirer(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        """Handles async=on: queues all segments for the expirer, and then deletes the manifest."""
        own_name = f"/{path.container}/{path.obj}"
        try:
            manifest, names = self._plan_deletion(environ, path, own_name, _version_query(environ))
            self._check_segments(environ, path, _of_buckets(names))
            refused = self._queue(environ, path, manifest, names) if names else None
        except ManifestUnreadable as error:
            refused = page(error.status, error.why)
        if refused is not None:
            return refused(environ, start_response)
        environ["QUERY_STRING"] = _version_query(environ)
        return self._app(environ, start_response)

    def forecast(self, environ: Environ, path: ClientPath) -> Response:
        """Responds with WOULD_SUCCEED unless the deletion of the segments would be refused. Nothing is changed."""
        own_name = f"/{path.container}/{path.obj}"
        environ = {key: value for key, value in environ.items() if key not in (keys.S3_REQUEST, keys.OBJECT_CALL)}
        try:
            self._check_segments(
                environ, path, self._plan_deletion(environ, path, own_name, _version_query(environ))[1]
            )
        except ManifestUnreadable as error:
            if error.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.BAD_REQUEST):
                subject = "Its manifest" if error.name == own_name else f"Its segment {error.name[1:]!r}"
                return response_for_error(error.status, RemovalRefused(f"{subject}: {error.why}"))
        return Response(WOULD_SUCCEED)

    def _check_segments(self, environ: Environ, path: ClientPath, names: Sequence[str]) -> None:
        """Raises ManifestUnreadable if the deletion of a segment would be refused."""

        def check(name: str) -> ManifestUnreadable | None:
            response = call_with_errors(self._app, _deletion(environ, path, name) | as_call(ObjectService.check_delete))
            response.discard()
            if response.status in (WOULD_SUCCEED, HTTPStatus.NOT_FOUND) or response.is_success:
                return None
            return ManifestUnreadable(
                name, response.status, f"{response.status_line}. {response.error or ''}".strip(". ")
            )

        for refused in filter(None, bounded_map(self._settings.delete_concurrency, check, names)):
            raise refused

    def _queue(
        self, environ: Environ, path: ClientPath, manifest: SloManifest, names: Sequence[str]
    ) -> Response | None:
        """Queues the segments in `names` for deletion. Returns an error response if that is not allowed or fails."""
        segments = [segment for segment in manifest.segments if segment.data is None]
        containers = {segment.name.split("/", 2)[1] for segment in segments}
        if len(containers) != 1 or any(segment.is_manifest for segment in segments):
            why = "async=on requires that all segments are in one container and that none is a manifest."
            return page(HTTPStatus.BAD_REQUEST, why)
        (container,) = containers
        child = child_environ(environ, "DELETE", _path(path, f"/{container}"), source="SLO")
        assert path.account is not None
        infos: InfoService = environ[keys.INFO]
        deletions: DeletionService = environ[keys.DELETIONS]
        info = infos.container(child, path.account, container)
        # The expirer deletes with the system's rights, so the client's are checked here. A policy may differ by name.
        for name in names:
            deletion = {**child, "PATH_INFO": _path(path, name)}
            denied = denial(Request(deletion), info.write_acl, info)
            if denied is None and is_enabled(info):
                # The expirer keeps no version of a segment that was stored before versioning was enabled.
                denied = side_effect_denial(Request(null_version_deletion(deletion)), info.write_acl)
            if denied is not None:
                return denied
        if not deletions.delete_later(child, path.account, container, [name.split("/", 2)[2] for name in names]):
            return page(HTTPStatus.SERVICE_UNAVAILABLE, "The segments could not be queued for deletion; try again.")
        return None

    def _report(self, environ: Environ, path: ClientPath) -> BulkReport:
        report = BulkReport(_ROOT, _DELETED, _MISSING)
        try:
            self._delete(environ, path, report)
        except Exception:  # The 200 has been sent, so the catch_errors filter can no longer handle this.
            _log.exception("a static large object could not be deleted")
            report.fail(HTTPStatus.INTERNAL_SERVER_ERROR, reason(HTTPStatus.INTERNAL_SERVER_ERROR))
        return report

    def _delete(self, environ: Environ, path: ClientPath, report: BulkReport) -> None:
        own_name = f"/{path.container}/{path.obj}"
        version = _version_query(environ)
        try:
            _, names = self._plan_deletion(environ, path, own_name, version)
            self._check_segments(environ, path, _of_buckets(names))
        except ManifestUnreadable as error:
            if error.status == HTTPStatus.NOT_FOUND:
                report.counts[_MISSING] = 1
                return
            report.fail(error.status, "")
            report.errors.append((quoted(error.name), error.why))
            return
        bounded_map(
            self._settings.delete_concurrency, lambda name: self._remove(environ, path, name, "", report), names
        )
        if not report.errors:
            self._remove(environ, path, own_name, version, report)
        if report.errors:
            report.fail(HTTPStatus.BAD_REQUEST, "")

    def _plan_deletion(
        self, environ: Environ, path: ClientPath, own_name: str, version: str
    ) -> tuple[SloManifest, list[str]]:
        """Returns (manifest, names of the objects to delete with it). Raises ManifestUnreadable.

        The list has each object that the manifest or a nested manifest references, once. A nested manifest follows its
        segments. Objects that a remaining version references are left out.
        """

        def read(name: str, version: str = "") -> SubResponse:
            # The target of a symlink is not deleted with it, so read the link itself.
            query = f"{version}&symlink=get" if version else "symlink=get"
            headers = {"x-newest": "true"}
            return call(
                self._app, child_environ(environ, "GET", _path(path, name), source="SLO", query=query, headers=headers)
            )

        version_id = requested_version(environ)
        response = read(own_name, "" if version_id == NULL else version)
        if is_foreign(version_id):  # The checks below need the name under which the version is stored.
            version_id = response.headers.get(VERSION_ID.lower(), version_id)
        # A client that may read an object may read its current version.
        current = None if version_id not in ("", NULL) else _current_version(response)
        infos: InfoService = environ[keys.INFO]
        info = infos.container(environ, path.account or "", path.container or "")
        manifest = _load(response, own_name)
        deletion = _manifest_deletion(environ, path, version_id)
        # Without its segments the object is destroyed, even if the deletion of its manifest is refused afterwards.
        denied = side_effect_denial(Request(deletion), info.write_acl)
        if denied is not None:
            raise ManifestUnreadable(own_name, denied.status, status_line(denied.status))
        if remains_as_version(info, version_id, has_id=current is not None):
            return manifest, []
        _check_removal(deletion if current is None else stored_deletion(environ, path, current), own_name)

        def read_nested(name: str) -> SubResponse:
            _check_removal(child_environ(environ, "DELETE", _path(path, name), source="SLO"), name)
            return read(name)

        names: dict[str, None] = {}
        _collect(manifest, read_nested, names, path.account)
        names.pop(own_name, None)
        try:
            for other in other_versions(self._app, environ, path, info, version_id):
                if not names:
                    break
                self._exclude_referenced(environ, path, other, names)
        except (StoreUnavailable, ManifestUnreadable) as error:
            _log.warning("path=%r: not deleted, another version cannot be read: %s", environ["PATH_INFO"], error)
            why = "Another version, which may need the same segments, cannot be read."
            raise ManifestUnreadable(own_name, HTTPStatus.SERVICE_UNAVAILABLE, why) from None
        return manifest, list(names)

    def _exclude_referenced(self, environ: Environ, path: ClientPath, version: str, names: dict[str, None]) -> None:
        """Removes from `names` the objects that a version references. Raises ManifestUnreadable.

        The version is read with the system's permissions, because a client that may delete need not be allowed to read.
        """

        def read(name: str) -> SubResponse:
            # Follow symlinks, because their targets are needed too.
            return call(self._app, internal_environ(environ, "GET", _path(path, name), x_newest="true"))

        place = _path(path, version)
        head = read_current(self._app, environ, place, "HEAD")
        head.discard()
        if head.status == HTTPStatus.NOT_FOUND or (head.is_success and not is_manifest(head.header_list)):
            return
        needed: dict[str, None] = {}
        _collect(_load(read_current(self._app, environ, place), version), read, needed)
        for name in needed:
            names.pop(name, None)

    def _remove(self, environ: Environ, path: ClientPath, name: str, version: str, report: BulkReport) -> None:
        response = call(self._app, _deletion(environ, path, name, version))
        response.discard()
        if response.is_success:
            report.counts[_DELETED] += 1
        elif response.status == HTTPStatus.NOT_FOUND:
            report.counts[_MISSING] += 1
        elif len(report.errors) < _ERRORS_SHOWN:
            report.errors.append((quoted(name), response.status_line))


def _deletion(environ: Environ, manifest: ClientPath, name: str, version: str = "") -> Environ:
    child = child_environ(environ, "DELETE", _path(manifest, name), source="SLO", query=version)
    return child | {"CONTENT_LENGTH": "0", DELETED_WITH: (manifest.container, manifest.obj)}


def _of_buckets(names: Sequence[str]) -> list[str]:
    """Returns the segments that are in a container BUCKET_segments."""
    return [name for name in names if bucket_of(name.split("/", 2)[1]) is not None]


def _manifest_deletion(environ: Environ, path: ClientPath, version_id: str) -> Environ:
    """Returns the DELETE request for the manifest, at the name under which it is stored."""
    with suppress(BadRequest):  # The object layer refuses a malformed id.
        if version_id and (at := parse_id(version_id)) is not None:
            return stored_deletion(environ, path, at)
    return environ


def _check_removal(deletion: Environ, name: str) -> None:
    """Raises ManifestUnreadable if the removal check would keep a manifest, which then needs its segments."""
    refused = expected_refusal(deletion)
    if refused is not None:
        raise ManifestUnreadable(name, refused.status, status_line(refused.status))


def _current_version(response: SubResponse) -> Timestamp | None:
    """Returns the id of the current version, given a symlink=get response, or None if it has no id."""
    return parse_id(response.headers.get("x-object-version-id", NULL)) if response.status == HTTPStatus.OK else None


def _collect(
    manifest: SloManifest,
    read: Callable[[str], SubResponse],
    names: dict[str, None],
    account: str | None = None,
    limits: str = "",
    depth: int = 1,
) -> None:
    """Adds the objects that a manifest and its nested manifests reference to `names`. Raises ManifestUnreadable.

    Parts of S3 multipart uploads are skipped, because the uploads package deletes them.

    account: If it is given, only the objects of this account that may be deleted with the manifests are added.
    limits: Those of the manifests that led to this one.
    """
    limits = combined(limits, manifest.headers.get(DELETES))
    for segment in manifest.segments:
        if segment.data is not None or segment.name in names or is_upload_path(segment.name):
            continue
        if account is not None and not permits(limits, Scope.of_segment(account, segment.name)):
            continue
        if segment.is_manifest and depth < DEPTH_MAX:
            try:
                _collect(_load(read(segment.name), segment.name), read, names, account, limits, depth + 1)
            except ManifestUnreadable as error:
                if error.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.BAD_REQUEST):
                    raise
        names[segment.name] = None


def _load(response: SubResponse, name: str) -> SloManifest:
    """Parses the manifest in a response. Raises ManifestUnreadable."""
    if response.status != HTTPStatus.OK:
        response.discard()
        raise ManifestUnreadable(name, response.status, response.status_line)
    if not is_manifest(response.header_list):
        response.close()
        raise ManifestUnreadable(name, HTTPStatus.BAD_REQUEST, "Not an SLO manifest")
    try:
        return SloManifest.load(response.read(STORED_BYTES_MAX), response.headers)
    except BrokenManifest as error:
        raise ManifestUnreadable(name, HTTPStatus.CONFLICT, str(error)) from None


def _path(path: ClientPath, name: str) -> str:
    return wsgi_of(f"/{path.version}/{path.account}{name}")


def _version_query(environ: Environ) -> str:
    """Returns the client's version-id parameter, which applies only to the manifest."""
    return only(environ, (VERSION_PARAMETER,))
