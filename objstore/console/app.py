"""The console's WSGI application, which serves the pages and their API.

    GET  /                     the pages and their files (page_files.py)
    GET  /api/v1/storage       the address of the Swift API
    POST /api/v1/challenges    the first step of a login at the proxy (sessions.py)
    DELETE /api/v1/session     a logout
    POST /api/v1/logins        a login at Keystone
    POST /api/v1/openid-…      the two steps of a login with OpenID Connect (openid/login.py)
    POST /api/v1/links         the signature of a temporary URL
    …    /auth/v1.0, /v1/…     the Swift API with /info, forwarded to the local proxy (forwarding.py)
    …    /api/v1/…             the cluster, its users and keys, for cluster administrators (callers.py)

doc/formats/console.md documents the API. Responses are JSON. An error has a status and the body {"error": text}.
"""

import json
import logging
from collections.abc import Callable, Iterable, Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import cast
from urllib.parse import urlsplit

from objstore import __version__
from objstore.admin import journal
from objstore.admin.node.durable_changes import changes_on_drives
from objstore.admin.remote.errors import refusal_to_json
from objstore.admin.reports.moves import MoveRateEstimator
from objstore.admin.users.user_file import UserError
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, scan_server
from objstore.cluster.log_search.pages import QUERY_BYTES_MAX
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.strict_json import Fields
from objstore.console.api import check, cluster, drives, event_targets, logs, nodes, records, site, usage, users
from objstore.console.api import settings as settings_api
from objstore.console.api.request import AdminRequest, ConsoleRefused
from objstore.console.callers import ConsoleAuthenticator, ConsoleUser
from objstore.console.endpoint import Endpoint
from objstore.console.forwarding import ProxyForwarder
from objstore.console.keystone_login import KeystoneLogin
from objstore.console.openid.login import OpenIdLogin
from objstore.console.openid.setup import configured_login
from objstore.console.page_files import PageFiles
from objstore.console.password_transport import check_password_transport, password_transport
from objstore.console.recording import record_when_finished, recorder_beside
from objstore.console.sessions import SessionApi
from objstore.console.settings import ConsoleSettings
from objstore.core.activity.redaction import abbreviated
from objstore.core.errors import DomainError
from objstore.core.names import text_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import management
from objstore.http.wsgi.environ import Environ, StartResponse
from objstore.http.wsgi.errors import status_of
from objstore.http.wsgi.management import read_body, request_of, response_of
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import JSON
from objstore.proxy.authz.policy.aws_actions import OF_IDENTITIES, UNSUPPORTED_ACTIONS
from objstore.proxy.authz.policy.minio_actions import MINIO_ACTIONS
from objstore.proxy.authz.reasons import ALL_ACCOUNTS, NO_RULE, describe_reason
from objstore.proxy.middleware.monitoring.activity.recorder import NodeRecorder
from objstore.proxy.middleware.signed.tempurl_signature import signed_query
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.settings import reads
from objstore.runtime.disk import presence
from objstore.runtime.green import ThreadPool, monotonic

_BODY_MAX = 16_384
_PATH_MAX = 4096
_KEY_MAX = 1024
_THREADS = 4
"""Maximum number of concurrent administrative requests, which may wait for drives and other nodes."""
_SECURITY_HEADERS = {"X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer"}
_log = logging.getLogger("objstore.console")


class ConsoleApp:
    def __init__(
        self,
        pages: PageFiles,
        endpoint: Endpoint,
        callers: ConsoleAuthenticator,
        sessions: SessionApi,
        keystone: KeystoneLogin | None,
        directory: ClusterDirectory | None,
        forwarder: ProxyForwarder | None,
        openid: OpenIdLogin | None,
        recorder: NodeRecorder | None,
    ) -> None:
        """Stores the dependencies.

        keystone: None if the proxy does not use Keystone.
        directory: The cluster that administrators see, or None to disable administration.
        forwarder: None if the pages send their requests directly to the proxy.
        openid: None if single sign-on is not configured.
        recorder: Receives the records of the requests to the API.
        """
        self._pages = pages
        self._endpoint = endpoint
        self._callers = callers
        self._sessions = sessions
        self._keystone = keystone
        self._directory = directory
        self._forwarder = forwarder
        self._openid = openid
        self._recorder = recorder
        self._threads = ThreadPool(_THREADS)
        self._pace = MoveRateEstimator(monotonic)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        environ["PATH_INFO"] = _without_base(environ["PATH_INFO"], self._pages.base_path)
        request = request_of(environ)
        try:
            if self._forwarder is not None and self._forwarder.handles(environ["PATH_INFO"]):
                return self._forwarder.forward(environ, start_response)
            response = self._respond(request)
        except ConsoleRefused as error:
            response = _error_response(error.status, str(error))
        except Exception as error:  # The request boundary.
            response = _error(error, request)
        response.headers.update(_SECURITY_HEADERS)
        return cast(Iterable[bytes], response(environ, start_response))  # WebOb has no type annotations.

    def _respond(self, request: management.Request) -> management.Response:
        method = "GET" if request.method == "HEAD" else request.method
        path, name = _route(request.path_info)
        if self._recorder is not None and ((method, path) in ADMINISTRATION or (method, path) in _RECORDED_ROUTES):
            record_when_finished(self._recorder, request.environ, f"{method} {path.removeprefix('/api/v1/')}")
        if (method, path) in ROUTES:
            return ROUTES[method, path](self, request)
        if (method, path) in ADMINISTRATION:
            return self._administer(request, ADMINISTRATION[method, path], name)
        allowed = (
            ["GET"]
            if path in self._pages
            else [route_method for route_method, each in (*ROUTES, *ADMINISTRATION) if each == path]
        )
        if not allowed:
            return _error_response(HTTPStatus.NOT_FOUND, "page not found")
        if method not in allowed:
            refusal = _error_response(HTTPStatus.METHOD_NOT_ALLOWED, f"expected {', '.join(allowed)}")
            refusal.allow = allowed
            return refusal
        storage = self._storage_url(request)
        return self._pages.respond(request, storage if self._forwarder is None else "'self'")

    def _storage_url(self, request: management.Request) -> str:
        return self._endpoint.url_for_host(request.headers.get("Host", ""))

    def storage(self, request: management.Request) -> management.Response:
        methods = {"key": self._callers.have_keys, "keystone": self._keystone, "openid": self._openid}
        logins = [name for name, method in methods.items() if method]
        found = {
            "endpoint": self._storage_url(request),
            "version": __version__,
            "logins": logins,
            "password_transport": password_transport(request.environ),
        }
        if self._forwarder is None:
            return _json(found)
        is_port_mapped = not self._endpoint.configured and _is_port_mapped(request.environ)
        return _json({**found, "forwards": True, "is_port_mapped": is_port_mapped})

    def challenge(self, request: management.Request) -> management.Response:
        name = Fields.parse(read_body(request, _BODY_MAX), "body").long_text("user", _KEY_MAX)
        return _json({"challenge": self._sessions.challenge(), "is_access_key": self._callers.is_access_key(name)})

    def log_out(self, request: management.Request) -> management.Response:
        notes_of(request.environ).user = self._caller(request).name
        return _json({"missed_nodes": self._sessions.end(request.environ)})

    def _caller(self, request: management.Request) -> ConsoleUser:
        environ = dict(request.environ)
        self._sessions.unwrap(environ)
        return self._callers.authenticate(environ)

    def log_in(self, request: management.Request) -> management.Response:
        if self._keystone is None:
            return _error_response(HTTPStatus.NOT_FOUND, "this cluster does not use Keystone; log in at its proxy")
        check_password_transport(request.environ)
        fields, notes = Fields.parse(read_body(request, _BODY_MAX), "body"), notes_of(request.environ)
        notes.detail = f"name={abbreviated(fields.text('user'))}"
        found = self._keystone.log_in(fields)
        notes.user, notes.detail = fields.text("user"), ""
        return _json(self._sessions.begin(notes.user, found))

    def begin_openid_login(self, request: management.Request) -> management.Response:
        return _json(self._openid_login().begin(Fields.parse(read_body(request, _BODY_MAX), "body")))

    def finish_openid_login(self, request: management.Request) -> management.Response:
        found = self._openid_login().finish(Fields.parse(read_body(request, _BODY_MAX), "body"), request.environ)
        notes = notes_of(request.environ)
        notes.user, notes.detail = found["user"], f"role={found['role']}"
        return _json(self._sessions.begin(notes.user, found))

    def _openid_login(self) -> OpenIdLogin:
        if self._openid is None:
            raise ConsoleRefused(HTTPStatus.NOT_FOUND, "Single sign-on is disabled; openid_client_id is not set.")
        return self._openid

    def policy_actions(self, request: management.Request) -> management.Response:
        """Lets the editor refuse a mistyped action in an Allow, which IAM accepts as AWS does."""
        known = {action.lower() for action in (*OF_IDENTITIES, *UNSUPPORTED_ACTIONS, *MINIO_ACTIONS)}
        return _json({"actions": sorted(action for action in known if action.startswith("s3:"))})

    def link(self, request: management.Request) -> management.Response:
        """Signs a temporary URL. Browsers offer HMAC only to pages that are served over HTTPS or from localhost."""
        fields = Fields.parse(read_body(request, _BODY_MAX), "body")
        path, key = fields.long_text("path", _PATH_MAX), fields.text("key", _KEY_MAX)
        notes_of(request.environ).detail = f"path={path}"
        return _json({"query": signed_query("GET", path, fields.number("expires", 1), key, "sha256")})

    def _administer(
        self, request: management.Request, handler: Callable[[AdminRequest], object], name: str
    ) -> management.Response:
        caller = self._caller(request)
        if caller.status != HTTPStatus.OK:
            return _error_response(caller.status, "expected a valid token in X-Auth-Token")
        notes = notes_of(request.environ)
        notes.user, notes.rule = caller.name, describe_reason(ALL_ACCOUNTS if caller.is_administrator else NO_RULE)
        if not caller.is_administrator:
            return _error_response(
                HTTPStatus.FORBIDDEN, "only a cluster administrator (reseller admin) may access the cluster"
            )
        if self._directory is None:
            return _error_response(
                HTTPStatus.NOT_FOUND,
                "administration is disabled, because cluster_directory is not set in this console's file",
            )
        body = read_body(request, QUERY_BYTES_MAX if handler is logs.query else _BODY_MAX)
        admin_request = AdminRequest(self._directory, caller.name, self._pace, name, body, caller.access_key)
        if handler in (records.query, logs.query) and admin_request.fields().plain().get("cursors"):
            notes.action = ""  # The polls that follow a search would fill every trace and the audit log.

        def run() -> object:
            is_read = request.method in ("GET", "HEAD")
            durable = nullcontext() if is_read else changes_on_drives(admin_request.directory, _log.warning)
            with journal.collecting() as changes, durable:
                try:
                    return handler(admin_request)
                finally:
                    notes.detail = "; ".join(changes)

        try:
            # Run in a native thread, because drives and other nodes may stall.
            return _json(self._threads.run(run))
        except (DomainError, ChangeRefused, UserError, ConfigError) as error:
            return _json(refusal_to_json(error), status_of(error) or HTTPStatus.CONFLICT)


ROUTES: Mapping[tuple[str, str], Callable[[ConsoleApp, management.Request], management.Response]] = {
    ("GET", "/api/v1/storage"): ConsoleApp.storage,
    ("POST", "/api/v1/challenges"): ConsoleApp.challenge,
    ("DELETE", "/api/v1/session"): ConsoleApp.log_out,
    ("POST", "/api/v1/logins"): ConsoleApp.log_in,
    ("POST", "/api/v1/openid-requests"): ConsoleApp.begin_openid_login,
    ("POST", "/api/v1/openid-logins"): ConsoleApp.finish_openid_login,
    ("GET", "/api/v1/policy-actions"): ConsoleApp.policy_actions,
    ("POST", "/api/v1/links"): ConsoleApp.link,
}
_RECORDED_ROUTES = {route for route in ROUTES if route[0] != "GET"} - {("POST", "/api/v1/challenges")}
ADMINISTRATION: Mapping[tuple[str, str], Callable[[AdminRequest], object]] = {
    ("GET", "/api/v1/cluster"): cluster.status,
    ("GET", "/api/v1/requests"): cluster.requests,
    ("GET", "/api/v1/requests/MINUTES"): cluster.requests,
    ("POST", "/api/v1/record-queries"): records.query,
    ("POST", "/api/v1/log-queries"): logs.query,
    ("GET", "/api/v1/traffic"): cluster.traffic,
    ("GET", "/api/v1/totals"): cluster.totals,
    ("GET", "/api/v1/usage"): usage.usage,
    ("GET", "/api/v1/usage/PERIOD"): usage.usage,
    ("GET", "/api/v1/check"): check.status,
    ("POST", "/api/v1/check"): check.start,
    ("DELETE", "/api/v1/check"): check.stop,
    ("GET", "/api/v1/limits"): usage.list_limits,
    ("POST", "/api/v1/limits"): usage.change_limit,
    ("GET", "/api/v1/site"): site.status,
    ("POST", "/api/v1/site"): site.act,
    ("GET", "/api/v1/rings"): cluster.rings,
    ("GET", "/api/v1/processes"): cluster.processes,
    ("POST", "/api/v1/steps"): nodes.pause,
    ("POST", "/api/v1/nodes/NODE"): nodes.stop_or_start,
    ("POST", "/api/v1/node-tokens"): nodes.create_token,
    ("POST", "/api/v1/holder"): nodes.take_over,
    ("POST", "/api/v1/cluster-keys"): nodes.rotate_key,
    ("POST", "/api/v1/drive-plans"): drives.plan,
    ("POST", "/api/v1/drive-changes"): drives.apply,
    ("GET", "/api/v1/settings"): settings_api.list_settings,
    ("GET", "/api/v1/settings/NAME"): settings_api.list_settings,
    ("POST", "/api/v1/settings"): settings_api.change,
    ("GET", "/api/v1/setting-differences"): settings_api.differences,
    ("POST", "/api/v1/encryption-keys"): settings_api.add_key,
    ("GET", "/api/v1/event-targets"): event_targets.list_targets,
    ("POST", "/api/v1/event-targets"): event_targets.add,
    ("DELETE", "/api/v1/event-targets/NAME"): event_targets.remove,
    ("POST", "/api/v1/event-tests"): event_targets.probe,
    ("GET", "/api/v1/users"): users.list_users,
    ("POST", "/api/v1/users"): users.create_user,
    ("PUT", "/api/v1/users/USER"): users.change_groups,
    ("POST", "/api/v1/users/USER"): users.change_key,
    ("DELETE", "/api/v1/users/USER"): users.remove,
    ("DELETE", "/api/v1/passwords/USER"): users.disable_key,
    ("GET", "/api/v1/iam-users"): users.list_iam_users,
    ("POST", "/api/v1/user-pushes"): users.push,
    ("POST", "/api/v1/token-keys"): users.rotate_tokens,
    ("POST", "/api/v1/access-keys"): users.create_access_key,
    ("DELETE", "/api/v1/access-keys/ID"): users.revoke_access_key,
}
"""The routes for cluster administrators. A last segment in capitals matches any text."""
_WITH_NAMES = {path.rpartition("/")[0]: path for _, path in ADMINISTRATION if path.rpartition("/")[2].isupper()}


def _without_base(path: str, base_path: str) -> str:
    """Removes the console's path at a gateway, unless the gateway has done so or the client came directly."""
    is_own = ProxyForwarder.handles(path) or path.startswith("/api/v1/")
    return path if is_own or not f"{path}/".startswith(f"{base_path}/") else path.removeprefix(base_path) or "/"


def _route(wsgi_path: str) -> tuple[str, str]:
    """Returns the path as it appears in the route tables, and the text that matched its last segment."""
    for prefix, path in _WITH_NAMES.items():
        if wsgi_path.startswith(f"{prefix}/"):
            return path, text_of(wsgi_path[len(prefix) + 1 :])
    return wsgi_path, ""


def _is_port_mapped(environ: Environ) -> bool:
    """Returns whether the browser uses another port than the console's, so that the proxy's is unknown too."""
    default = 443 if environ["wsgi.url_scheme"] == "https" else 80
    port = environ.get("HTTP_HOST", "").rpartition("]")[2].partition(":")[2]
    return (port or str(default)) != str(environ["SERVER_PORT"])


def _json(value: object, status: int = HTTPStatus.OK) -> management.Response:
    return response_of(status, {"Content-Type": JSON, "Cache-Control": "no-store"}, json.dumps(value).encode())


def _error_response(status: int, text: str) -> management.Response:
    return _json({"error": text}, status)


def _error(error: Exception, request: management.Request) -> management.Response:
    status = status_of(error)
    if status is not None:
        return _error_response(status, str(error))
    _log.exception("method=%s path=%r: unexpected error", request.method, request.path_info)
    return _error_response(HTTPStatus.INTERNAL_SERVER_ERROR, "internal error; see the console's log")


@reads(ConsoleSettings)
def app_factory(global_conf: Mapping[str, str], **local_conf: str) -> ConsoleApp:
    """Builds the application (paste.app_factory). Raises ConfigError with every problem."""
    settings = settings_for(ConsoleSettings, global_conf, local_conf)
    proxy = scan_server(_proxy_conf(settings, global_conf), "proxy-server", PROXY_NODE)
    scheme = "https" if proxy.settings.cert_file else "http"
    endpoint = Endpoint(settings.storage_endpoint or settings.public_endpoint, scheme, proxy.address[1])
    directory = ClusterDirectory(Path(settings.cluster_directory).resolve()) if settings.cluster_directory else None
    forwarder = None if settings.storage_endpoint else ProxyForwarder.to_proxy(proxy)
    callers, keystone = ConsoleAuthenticator(proxy.ini), KeystoneLogin.of_proxy(proxy.ini)
    openid = configured_login(settings, proxy)
    recorder = recorder_beside(proxy)
    pages = PageFiles.of_package(urlsplit(settings.public_url).path)
    sessions = SessionApi.of_proxy(proxy.swift_dir)
    return ConsoleApp(pages, endpoint, callers, sessions, keystone, directory, forwarder, openid, recorder)


def _proxy_conf(settings: ConsoleSettings, global_conf: Mapping[str, str]) -> Path:
    if settings.proxy_conf:
        return Path(settings.proxy_conf)
    file = swift_dir_of(global_conf) / "proxy-server.conf"
    directory = file.with_name(f"{file.name}.d")
    return directory if presence.is_dir(directory) else file
