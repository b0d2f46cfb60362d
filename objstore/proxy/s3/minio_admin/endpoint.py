"""Recognizes the requests of MinIO's admin API, authenticates and authorizes them, and renders their errors.

METHOD /minio/admin/v3/ROUTE        signed like an S3 request, together with its body
"""

import re
from functools import partial
from typing import Any

from objstore.core.activity.record import ADMIN
from objstore.core.s3_signing import ALGORITHM
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import TRANSACTION_ID, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.met_damage import met_damage
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.iam.service import IDENTITIES, AccessKeyTaken, DirectoryChangeRefused, IdentityService
from objstore.proxy.s3.auth.authentication import Authentication
from objstore.proxy.s3.call import read_whole_body
from objstore.proxy.s3.failures import s3_error_of
from objstore.proxy.s3.iam.caller import IamCaller
from objstore.proxy.s3.iam.endpoint import check_credentials
from objstore.proxy.s3.iam.query import QueryRefused
from objstore.proxy.s3.minio_admin.call import AdminCall
from objstore.proxy.s3.minio_admin.messages import AdminRefused, denied, json_response
from objstore.proxy.s3.minio_admin.routes import ROUTES, advice_for, unsupported
from objstore.proxy.s3.protocol.query import query_of
from objstore.proxy.s3.settings import S3Settings
from objstore.runtime.clock import Clock

MINIO_PREFIX = "/minio/"
_PATH = re.compile(r"/minio/(admin|kms)/v([0-9]+)(?:/(.*))?", re.DOTALL)
_VERSION = "3"
_BODY_BYTES_MAX = 256 << 10


def is_admin_request(environ: Environ, bucket_of_host: str | None) -> bool:
    """Returns whether a path belongs to the admin API. The host minio.DOMAIN may name the server, and not a bucket."""
    return bucket_of_host in (None, "minio") and _PATH.fullmatch(environ["PATH_INFO"]) is not None


def with_advice(environ: Environ, start_response: StartResponse) -> StartResponse:
    """Repeats the advice for an export in the status line, because `mc` discards the body of that response."""
    name = environ["PATH_INFO"].rpartition("/")[2]

    def start(status: str, *rest: Any) -> Any:
        is_unsupported = int(status[:3]) == HTTPStatus.NOT_IMPLEMENTED
        return start_response(f"{status}. {advice_for(name)}" if is_unsupported else status, *rest)

    return start if name.startswith("export-") else start_response


def admin_response(
    app: WSGIApp, environ: Environ, authentication: Authentication, settings: S3Settings, clock: Clock
) -> Response:
    """Handles a request for which is_admin_request() is true."""
    try:
        return _run(app, environ, authentication, settings, clock.now().seconds)
    except Exception as error:  # This is the request boundary. A client of this API gets JSON for every failure.
        refused, request_id = refusal_of(environ, error), environ.get(TRANSACTION_ID, "")
    notes_of(environ).error = refused.code
    path = environ["PATH_INFO"].encode("latin-1").decode("utf-8", "replace")
    fields = {"Code": refused.code, "Message": refused.message, "Resource": path}
    response = json_response({**fields, "RequestId": request_id, "HostId": request_id}, refused.status)
    if environ["REQUEST_METHOD"] == "HEAD":
        response.body = b""
    return response


def _run(
    app: WSGIApp, environ: Environ, authentication: Authentication, settings: S3Settings, now_s: float
) -> Response:
    parts = _PATH.fullmatch(environ["PATH_INFO"])
    assert parts is not None
    api, version, name = parts.groups("")
    notes = notes_of(environ)
    notes.api, notes.action = ADMIN, re.sub("[^A-Za-z0-9]", "", name[:64].title())
    if api == "admin" and version != _VERSION:
        # Clients that try version 4 first fall back to version 3 only after this status.
        why = f"This store serves version {_VERSION} of MinIO's admin API."
        raise AdminRefused("XMinioAdminVersionMismatch", why, HTTPStatus.UPGRADE_REQUIRED)
    identities: IdentityService | None = environ.get(IDENTITIES)
    route = ROUTES.get((environ["REQUEST_METHOD"], name)) if api == "admin" else None
    if route is None or identities is None:
        raise unsupported(name if api == "admin" else f"{api}/{name}")
    if not environ.get("HTTP_AUTHORIZATION", "").startswith(ALGORITHM):
        raise denied(f"The request must have an Authorization header that is signed with {ALGORITHM}.")
    body = read_whole_body(environ, environ["wsgi.input"], _BODY_BYTES_MAX)
    authenticate = partial(authentication.signed_for_admin, environ, body, now_s)
    key = authenticate()
    caller, query = IamCaller.of_key(environ, key), query_of(environ)
    check_credentials(caller)
    call = AdminCall(
        app, environ, settings, identities, key, caller, route.action, query, body, int(now_s), authenticate
    )
    if not route.authorizes:
        call.authorize()
    response = route.run(call)
    assert call.is_authorized, f"{name} has not authorized its caller"
    return response


def refusal_of(environ: Environ, error: Exception) -> AdminRefused:
    if isinstance(error, AdminRefused):
        return error
    if isinstance(error, AccessKeyTaken):
        if environ["PATH_INFO"].endswith("/add-user"):
            return AdminRefused("XMinioInvalidIAMCredentials", str(error), HTTPStatus.FORBIDDEN)
        return AdminRefused("XMinioIAMServiceAccountNotAllowed", str(error))
    if isinstance(error, DirectoryChangeRefused):
        return AdminRefused("LimitExceeded" if error.is_too_large else "XMinioAdminInvalidArgument", str(error))
    if isinstance(error, UserDirectoryUnavailable):
        why = str(met_damage.get() or f"The request failed, and can be repeated: {error}")
        return AdminRefused("ServiceUnavailable", why, HTTPStatus.SERVICE_UNAVAILABLE)
    shown = error if isinstance(error, QueryRefused) else s3_error_of(environ, error)
    return AdminRefused(shown.code, shown.message, shown.status)
