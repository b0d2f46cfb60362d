"""S3's settings of buckets and objects, for clients that have a token instead of a signature, such as the console.

    GET  /v1/ACCOUNT/CONTAINER?s3=policy                  runs GET /BUCKET?policy
    POST /v1/ACCOUNT/CONTAINER?s3=policy&method=PUT       runs PUT /BUCKET?policy with the request's body
    POST /v1/ACCOUNT/CONTAINER?s3=policy&method=DELETE    runs DELETE /BUCKET?policy

`key` selects an object, `versionId` one of its versions, and `arn` a destination of replication. The request runs S3's
own operation and is authorized as that operation's action. Bodies, responses and errors have S3's format.
proxy/s3/operations/console.py adds operations that S3 lacks, and proxy/s3/token_uploads.py adds multipart uploads.

Changes use POST, because a server without this feature would treat a PUT or DELETE as one of the container itself.
"""

from collections.abc import Iterable, Mapping

from objstore.client.copying.peer_messages import SUBRESOURCE
from objstore.core.replicas import SITE_PEER
from objstore.core.snapshots import SCHEDULE_FIELDS
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.iam.principal import PRINCIPAL
from objstore.proxy.s3 import token_uploads
from objstore.proxy.s3.auth.authentication import payload_of
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.failures import failure_response
from objstore.proxy.s3.minio_behaviour import stored_target
from objstore.proxy.s3.operations.console import CONSOLE_OPERATIONS
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import S3Target
from objstore.proxy.s3.routes import check_headers, level, operation_of, route_of
from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.s3.website.console import get_host

PARAMETER = "s3"
SETTINGS = frozenset(
    {
        "cors", "encryption", "legal-hold", "lifecycle", "notification", "object-lock", "ownershipControls", "policy",
        "policyStatus", "publicAccessBlock", "replication", "retention", "tagging", "versioning", "website",
        "notification-targets", "replication-reset", "replication-status", "replication-targets", "replication-verify",
        "snapshots", "snapshot-schedule",
    }
)  # fmt: skip
"""The available subresources. The others transfer data or need the identity of a signer."""
_OWN_OPERATIONS = {**CONSOLE_OPERATIONS, ("GET", "bucket", "websiteHost"): get_host}
_MARK = f"{PARAMETER}="
_TOKEN = "HTTP_X_AUTH_TOKEN"


class SwiftSubresources:
    def __init__(self, app: WSGIApp, settings: S3Settings) -> None:
        self._app = app
        self._settings = settings

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if SITE_PEER in environ and (response := self._of_site(environ)) is not None:
            return response(environ, start_response)
        if _MARK not in environ.get("QUERY_STRING", "") or environ["REQUEST_METHOD"] not in ("GET", "POST"):
            return self._app(environ, start_response)
        query, path = Request(environ).query, client_path_of(environ)
        if PARAMETER not in query or path is None or not (path.account and path.container) or path.obj is not None:
            return self._app(environ, start_response)
        try:
            target = stored_target(environ, S3Target(path.container, query.get("key") or None))
            response = self._execute(environ, path.account, target, query)
        except Exception as error:  # This is the request boundary, as in the filter.
            response = failure_response(environ, error)
        return response(environ, start_response)

    def _of_site(self, environ: Environ) -> Response | None:
        """Runs a request of the paired site for the replicas or versions of a container, or returns None."""
        query, path = Request(environ).query, client_path_of(environ)
        is_known = SUBRESOURCE in query or "versions" in query
        if not is_known or path is None or not (path.account and path.container) or path.obj is not None:
            return None
        target = S3Target(path.container, None)

        def app(child: Environ, start_response: StartResponse) -> Iterable[bytes]:
            child[keys.AUTHORIZE_OVERRIDE] = True
            return self._app(child, start_response)

        try:
            operation = operation_of(environ["REQUEST_METHOD"], target, query)
            return operation(S3Call(app, environ, target, query, None, None, self._settings, path.account))
        except Exception as error:  # This is the request boundary, as in the filter.
            return failure_response(environ, error)

    def _execute(self, environ: Environ, account: str, target: S3Target, query: Mapping[str, str]) -> Response:
        """Runs the S3 operation. Raises S3Error."""
        token = environ.get(_TOKEN)
        if not token and PRINCIPAL not in environ:  # The filter has already consumed the token of a role's session.
            raise S3Error("AccessDenied", "The request requires a token in X-Auth-Token.")

        def with_token(child: Environ, start_response: StartResponse) -> Iterable[bytes]:
            if token:
                child[_TOKEN] = token  # S3Call.forward() drops the headers of the Swift API.
            return self._app(child, start_response)

        if query[PARAMETER] == token_uploads.SUBRESOURCE:
            return token_uploads.upload_response(with_token, environ, self._settings, account, target, query)
        method = _method(environ, query)
        own = _OWN_OPERATIONS.get((method, level(target), query[PARAMETER]))
        s3_query = _selection(query) if own else _s3_query(query)
        operation = (lambda call: own(call, with_token)) if own else operation_of(method, target, s3_query)
        environ.setdefault(keys.FINISH, [])  # The copied environ must share this list with the server.
        s3_environ = {**environ, "REQUEST_METHOD": method}
        if own:
            check_headers(s3_environ)
        else:
            check_headers(s3_environ, route_of(method, target, s3_query))
        payload = payload_of(s3_environ, None)
        return operation(S3Call(with_token, s3_environ, target, s3_query, None, payload, self._settings, account))


def _method(environ: Environ, query: Mapping[str, str]) -> str:
    """Returns the method of the S3 request. Raises S3Error."""
    allowed = ("GET",) if environ["REQUEST_METHOD"] == "GET" else ("PUT", "DELETE")
    method = query.get("method", "GET")
    if method not in allowed:
        raise S3Error("InvalidArgument", "Use GET to read a setting, or POST with method=PUT or method=DELETE.")
    return method


def _s3_query(query: Mapping[str, str]) -> dict[str, str]:
    """Returns the query of the S3 request. Raises S3Error."""
    name = query[PARAMETER]
    if name not in SETTINGS:
        raise S3Error("InvalidArgument", f"{PARAMETER} must be one of {', '.join(sorted(SETTINGS))}.")
    passed = ("name", *SCHEDULE_FIELDS) if name.startswith("snapshot") else ()
    return {name: ""} | _selection(query) | {each: query[each] for each in passed if each in query}


def _selection(query: Mapping[str, str]) -> dict[str, str]:
    return {name: query[name] for name in ("versionId", "arn") if name in query}
