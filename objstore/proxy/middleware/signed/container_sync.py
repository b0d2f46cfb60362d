"""The container_sync filter, which accepts requests that another cluster signed with a realm key and a container's key.

Such a request is pre-authorized and keeps its X-Timestamp, because a synced object has the timestamp of its original.
Realms are defined in container-sync-realms.conf. The sync target of a container is validated when it is set, both here
and by the container servers.

Clusters that share no realm send the container's key itself, in X-Container-Sync-Key. That is only accepted from the
hosts in allowed_sync_hosts, which is empty by default. See doc/formats/servers.md.
"""

import hmac
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from ipaddress import ip_address

from objstore.core.errors import BadRequest
from objstore.core.names import ClientPath, quoted, text_of
from objstore.core.sync_realms import Realms, SignedMessage, SyncAuth
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.leading_slash import WOULD_COLLIDE, would_collide
from objstore.http.wsgi.response import Response, page
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.settings import Settings, SettingType, boolean, reads, setting
from objstore.runtime.config.sync_realms import LiveRealms

_AUTH = "HTTP_X_CONTAINER_SYNC_AUTH"
_TO = "HTTP_X_CONTAINER_SYNC_TO"
_KEY = "HTTP_X_CONTAINER_SYNC_KEY"
_INBOUND = "HTTP_X_BACKEND_INBOUND_X_TIMESTAMP"
_TEXT = "text/plain"


def _current(text: str) -> tuple[str, str] | None:
    parts = text.strip().strip("/").upper().split("/")
    if parts == [""]:
        return None
    if len(parts) != 2 or not all(parts):
        raise ValueError("not in the form //realm/cluster")
    return parts[0], parts[1]


def _addresses(text: str) -> frozenset[str]:
    return frozenset(str(ip_address(item.strip())) for item in text.split(",") if item.strip())


@dataclass(frozen=True)
class ContainerSyncFilterSettings(Settings):
    allow_full_urls: bool = setting(
        "yes", boolean, "Allow full URLs on allowed_sync_hosts as sync targets, in addition to the clusters of realms."
    )
    current: tuple[str, str] | None = setting(
        "", SettingType(_current, "//realm/cluster"), "The realm and name of this cluster, as shown in /info."
    )
    allowed_sync_hosts: frozenset[str] = setting(
        "",
        SettingType(_addresses, "IP addresses separated by commas"),
        "Addresses of clusters that do not use realms. Their requests only need the container's key.",
    )


class ContainerSyncFilter:
    def __init__(self, app: WSGIApp, settings: ContainerSyncFilterSettings, realms: Callable[[], Realms]) -> None:
        self._app = app
        self._allows_urls = settings.allow_full_urls
        self._key_hosts = settings.allowed_sync_hosts
        self._realms = realms

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        refused = None
        if _AUTH in environ or _TO in environ or (_KEY in environ and self._key_hosts):
            path = client_path_of(environ)
            if path is not None and path.container is not None:
                refused = self._target_refusal(environ, path) or self._admit(environ, path)
        body: Iterable[bytes] = (refused or self._app)(environ, start_response)
        return body

    def _target_refusal(self, environ: Environ, path: ClientPath) -> Response | None:
        target = environ.get(_TO, "")
        if path.obj is not None or not target or environ["REQUEST_METHOD"] not in ("PUT", "POST"):
            return None
        if not target.startswith("//"):
            if self._allows_urls:
                return None  # The container servers know which hosts are allowed.
            why = "X-Container-Sync-To: only //realm/cluster/account/container is allowed here"
            return page(HTTPStatus.BAD_REQUEST, why)
        try:
            self._realms().address(target, ())
        except BadRequest as error:
            return page(HTTPStatus.BAD_REQUEST, error.reason)
        return None

    def _admit(self, environ: Environ, path: ClientPath) -> Response | None:
        """Pre-authorizes a valid request from another cluster. Returns None to continue, or a 401 for a bad
        signature."""
        if path.obj is not None and (_AUTH in environ or _KEY in environ):
            if would_collide(environ, path.obj):
                return page(HTTPStatus.BAD_REQUEST, WOULD_COLLIDE)
            environ.pop(keys.DROPS_SLASH_OF_PATH, None)  # A copied symlink or manifest keeps its target.
        text = environ.get(_AUTH)
        if text is None:
            if path.obj is not None and self._has_key(environ, path):
                self._preauthorize(environ)
            return None
        auth = SyncAuth.parse(text)
        realm = self._realms().of(auth.realm) if auth is not None else None
        info = environ[keys.INFO].container(environ, path.account, path.container)
        if auth is None or realm is None or not info.sync_key:
            return _unauthorized(path)
        # Use the path as it appears in the request line, so that both clusters sign the same name.
        signed_path = quoted(text_of(environ["PATH_INFO"]))
        message = SignedMessage(environ["REQUEST_METHOD"], signed_path, environ.get(_INBOUND, ""))
        if not realm.is_signed(auth, message, info.sync_key):
            return _unauthorized(path)
        self._preauthorize(environ)
        return None

    def _has_key(self, environ: Environ, path: ClientPath) -> bool:
        """Returns whether the request comes from an allowed host and carries the container's key and a timestamp.

        Any other request is treated as a client's request, which the auth filter authorizes.
        """
        given = environ.get(_KEY, "")
        if not given or _INBOUND not in environ or environ.get("REMOTE_ADDR") not in self._key_hosts:
            return False
        known = environ[keys.INFO].container(environ, path.account, path.container).sync_key
        return bool(known) and hmac.compare_digest(
            known.encode("latin-1", "replace"), given.encode("latin-1", "replace")
        )

    @staticmethod
    def _preauthorize(environ: Environ) -> None:
        environ[keys.AUTHORIZE_OVERRIDE] = True
        environ[keys.SYNCED] = True
        if _INBOUND in environ:
            environ["HTTP_X_TIMESTAMP"] = environ.pop(_INBOUND)


def _unauthorized(path: ClientPath) -> Response:
    """Returns the same 401 for every cause."""
    realm = quoted(path.account or "").replace('"', "%22")
    headers = {"content-type": _TEXT, "www-authenticate": f'SwiftContainerSync realm="{realm}"'}
    return Response(
        HTTPStatus.UNAUTHORIZED, headers, b"X-Container-Sync-Auth header not valid; contact cluster operator."
    )


@reads(ContainerSyncFilterSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], ContainerSyncFilter]:
    settings = settings_for(ContainerSyncFilterSettings, global_conf, local_conf)
    live = LiveRealms(swift_dir_of(global_conf))
    capabilities.register("container_sync", realms=_realm_capabilities(live.current, settings.current))
    return lambda app: ContainerSyncFilter(app, settings, lambda: live.current)


def _realm_capabilities(realms: Realms, current: tuple[str, str] | None) -> dict[str, object]:
    found: dict[str, object] = {}
    for name, realm in realms.realms.items():
        clusters: dict[str, object] = {
            cluster: {"current": True} if (name, cluster) == current else {} for cluster in realm.clusters
        }
        found[name] = {"clusters": clusters}
    return found
