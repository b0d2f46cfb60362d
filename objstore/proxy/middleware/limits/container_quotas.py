"""The container_quotas filter, which refuses uploads beyond the bytes or objects that a container's owner allows.

    X-Container-Meta-Quota-Bytes, X-Container-Meta-Quota-Count     set by the owner, and validated when set

The usage of a container with a quota is fetched for each upload. The deciding check counts concurrent uploads too
(upload_claim.py). For a long body it runs when that has arrived, so that a slow client blocks no other one. An upload
of unknown length is aborted once it exceeds the remaining quota (quota_body.py). quota_usage.py defines what counts as
usage. No quota refuses what the paired site has already accepted.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import partial

from objstore.core.errors import Damaged
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.quota import QuotaAllowance, QuotaExceeded, QuotaUnavailable, QuotaUsage, is_settable
from objstore.core.replicas import SITE_PEER
from objstore.core.segment_names import bucket_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import (
    BEFORE_COMMIT,
    INFO,
    QUOTA_CLAIMS,
    QUOTAS,
    Environ,
    StartResponse,
    WSGIApp,
    client_path_of,
)
from objstore.http.wsgi.errors import damaged
from objstore.http.wsgi.hooks import BeforeCommit, BodyCheck
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response, page, response_for_error, retry_needed
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.proxy.adapter.quota_usage import freed_by_upload, has_quota, quotas_of_upload, released_bytes
from objstore.proxy.authz.check import denial
from objstore.proxy.middleware.limits.quota_body import QuotaBody, limit_body_to_quota
from objstore.proxy.middleware.limits.upload_claim import UploadClaim, UploadLimits
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, reads

_SET = {"HTTP_X_CONTAINER_META_QUOTA_BYTES": "bytes", "HTTP_X_CONTAINER_META_QUOTA_COUNT": "count"}
_SHORT_BYTES = 65536
"""A body up to this size is checked only once, before it arrives."""
_ANY_BYTES = 1 << 62


@dataclass(frozen=True)
class ContainerQuotasSettings(Settings):
    pass


class ContainerQuotas:
    def __init__(self, app: WSGIApp) -> None:
        self._app = app

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        app, method = self._app, environ["REQUEST_METHOD"]
        if method in ("PUT", "POST") and (path := client_path_of(environ)) is not None and path.container is not None:
            if path.obj is None:
                app = _setting_refusal(environ) or app
            elif method == "PUT" and not environ.get(SITE_PEER):
                if has_quota(environ, path.account or "", path.container):
                    app = partial(limited_upload, app, _limits_of(app, environ, path.account or "", path.container))
            elif method == "POST" and has_quota(environ, path.account or "", path.container):
                environ.setdefault(QUOTAS, ())
        return app(environ, start_response)


def _limits_of(app: WSGIApp, environ: Environ, account: str, container: str) -> UploadLimits:
    def released(name: str) -> int:
        return released_bytes(app, environ, ClientPath("v1", account, name))

    def remaining(wanted: QuotaUsage, _: object) -> list[QuotaAllowance]:
        quotas = quotas_of_upload(environ, account, container)
        is_clear = all(quota.takes(wanted) for quota in quotas)
        return quotas if is_clear else quotas_of_upload(environ, account, container, released)

    bucket = container
    while (outer := bucket_of(bucket)) is not None:  # A bucket and its segments share their claims.
        bucket = outer
    return UploadLimits(bucket, remaining)


def limited_upload(
    app: WSGIApp, limits: UploadLimits, environ: Environ, start_response: StartResponse
) -> Iterable[bytes]:
    """Executes an object's PUT within quotas."""
    path = client_path_of(environ)
    assert path is not None
    claim, is_stored, is_pending = UploadClaim(app, environ, path, limits), False, False
    info = environ[INFO].container(environ, path.account, path.container)
    try:
        response = call(_early_refusal(app, environ, info, claim, limits) or app, environ)
        is_stored = response.is_success
        is_pending = response.status == HTTPStatus.ACCEPTED and "content-length" not in response.headers
    except (QuotaExceeded, QuotaUnavailable, Damaged) as error:
        response = call(_error_response(environ, info, error), environ)
    finally:
        if not is_pending:
            claim.release(is_stored)
    start_response(response.status_line, response.header_list)
    return _releasing(response, claim) if is_pending else response.body


def _releasing(response: SubResponse, claim: UploadClaim) -> Iterator[bytes]:
    """Yields the response to a manifest with a heartbeat, which is only stored meanwhile."""
    try:
        with closing(response):
            yield from response.body
    finally:
        claim.release(is_stored=True)


def _error_response(
    environ: Environ, info: ContainerInfo, error: QuotaExceeded | QuotaUnavailable | Damaged
) -> Response:
    if isinstance(error, QuotaExceeded):
        return over_quota(Request(environ), info.write_acl, error)
    return damaged(error) if isinstance(error, Damaged) else retry_needed(str(error))


def _confirm_before_commit(environ: Environ, info: ContainerInfo, claim: UploadClaim) -> None:
    others: BeforeCommit | None = environ.get(BEFORE_COMMIT)

    def refusal() -> Response | None:
        if others is not None and (refused := others()) is not None:
            return refused
        try:
            claim.confirm()
        except (QuotaExceeded, QuotaUnavailable, Damaged) as error:
            return _error_response(environ, info, error)
        return None

    environ[BEFORE_COMMIT] = BodyCheck(refusal) if others is None or isinstance(others, BodyCheck) else refusal


def _early_refusal(
    app: WSGIApp, environ: Environ, info: ContainerInfo, claim: UploadClaim, limits: UploadLimits
) -> Response | None:
    """Checks an upload before its body, and arranges its claim. Raises what UploadClaim.take() does."""
    size = Request(environ).content_length
    is_short = size is not None and size <= _SHORT_BYTES
    for quota in claim.take(size or 0) if is_short else limits.remaining(QuotaUsage(size or 0, 1), None):
        if (refused := _quota_refusal(app, environ, info, quota)) is not None:
            return refused
    if not is_short:
        environ["wsgi.input"] = QuotaBody(environ["wsgi.input"], size or _ANY_BYTES, at_end=claim.take)
    environ[QUOTA_CLAIMS] = (*environ.get(QUOTA_CLAIMS, ()), claim.take)
    _confirm_before_commit(environ, info, claim)
    return None


def _setting_refusal(environ: Environ) -> Response | None:
    for key, unit in _SET.items():
        if key in environ and not is_settable(environ[key]):
            return page(HTTPStatus.BAD_REQUEST, f"Invalid {unit} quota: expected a whole number or an empty value.")
    return None


def _quota_refusal(app: WSGIApp, environ: Environ, container: ContainerInfo, room: QuotaAllowance) -> Response | None:
    """Returns a 413 if a PUT exceeds the quota, and a 503 if the quota would not count it.

    A body of unknown length is limited to the remaining quota instead.
    """
    path = client_path_of(environ)
    assert path is not None
    if room.is_limited and not environ[INFO].is_counted(environ, path.account, path.container, path.obj):
        return damaged(Damaged("The bucket's listing"))
    environ[QUOTAS] = (*environ.get(QUOTAS, ()), room)
    request = Request(environ)
    size = request.content_length
    upload = QuotaUsage(size or 0, 1)
    if size is not None and room.takes(upload):
        return None
    room = room.after(freed_by_upload(app, environ, container))
    if not room.takes(upload):
        return over_quota(request, container.write_acl, room.exceeded_by(upload))
    if size is None and room.size_bytes is not None:
        limit_body_to_quota(environ, room.size_bytes, room.exceeded_by(QuotaUsage(room.size_bytes + 1)))
    return None


def over_quota(request: Request, acl: str | None, reason: QuotaExceeded | str) -> Response:
    """Returns a 413 if the client may write here. Other clients get a denial that reveals nothing about quotas."""
    error = QuotaExceeded(0, reason) if isinstance(reason, str) else reason
    return denial(request, acl) or response_for_error(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, error, HTML)


@reads(ContainerQuotasSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], ContainerQuotas]:
    settings_for(ContainerQuotasSettings, global_conf, local_conf)
    capabilities.register("container_quotas")
    return ContainerQuotas
