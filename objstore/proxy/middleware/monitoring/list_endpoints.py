"""The list_endpoints filter, which returns the replica URLs of an account, container or object, for data locality.

    GET /endpoints/[v1/]account[/container[/object]]    ["http://ip:port/device/partition/account/…", …]
    GET /endpoints/v2/account[/container[/object]]      {"endpoints": [the same], "headers": {…}}

The headers of v2 name the storage policy and must be sent with requests to the endpoints. The item does not have to
exist, but an object's container must, because it determines the policy.

Server addresses are confidential, so only local clients and reseller administrators are served.

Source: Swift's documentation of the middleware.
"""

import json
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass

from objstore.core.hashing import HashSecrets
from objstore.core.names import client_path, quoted
from objstore.core.wire.request import of_policy
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import JSON, Response, page
from objstore.proxy.middleware.auth.operator_access import refusal
from objstore.ring.formats.ring_file import RingFileError
from objstore.ring.model import ReplicaLocation, Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.settings import Settings, reads, setting, text

_ACCOUNT, _CONTAINER, _OBJECT = "account", "container", "object"
_IS_VERSION = re.compile(r"v[0-9]+(\.[0-9]+)?").fullmatch
_V1, _V2 = ("v1", "v1.0"), ("v2", "v2.0")

RingOf = Callable[[str], Ring]
"""Returns a ring by its file name without .ring.gz. Raises RingFileError."""


@dataclass(frozen=True)
class ListEndpointsSettings(Settings):
    """Reports which servers store an account, container or object, for programs that run close to the data. Only local
    clients and reseller administrators are served."""

    list_endpoints_path: str = setting("/endpoints/", text, "The URL path of the endpoint.")


class ListEndpoints:
    def __init__(self, app: WSGIApp, settings: ListEndpointsSettings, secrets: HashSecrets, ring_of: RingOf) -> None:
        self._app = app
        self._root = "/" + settings.list_endpoints_path.strip("/")
        self._secrets = secrets
        self._ring_of = ring_of

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        path: str = environ["PATH_INFO"]
        if not path.startswith(self._root + "/"):
            return self._app(environ, start_response)
        response = refusal(environ) or self._respond(environ, path[len(self._root) :])
        return response(environ, start_response)

    def _respond(self, environ: Environ, rest: str) -> Response:
        """Returns the response for `rest`, the part of the path after the root, including its leading slash."""
        if environ["REQUEST_METHOD"] != "GET":
            return page(HTTPStatus.METHOD_NOT_ALLOWED, "Only GET is allowed.", {"allow": "GET"})
        first = rest.split("/", 2)[1]
        version = first if _IS_VERSION(first) else ""
        if version and version not in (*_V1, *_V2):
            return page(HTTPStatus.BAD_REQUEST, f"Unknown version {version}. The supported versions are v1 and v2.")
        path = client_path(rest if version else f"/v1{rest}")
        if path is None or path.account is None:
            why = f"Expected {self._root}/[version/]account[/container[/object]]"
            return page(HTTPStatus.BAD_REQUEST, why)
        ring_name, headers = _ACCOUNT, {}
        if path.obj is not None and path.container is not None:
            info = environ[INFO].container(environ, path.account, path.container)
            if not info.exists:
                return page(HTTPStatus.NOT_FOUND, "The container does not exist, so its storage policy is unknown.")
            ring_name = f"{_OBJECT}-{info.policy_index}" if info.policy_index else _OBJECT
            headers = dict([of_policy(info.policy_index)])
        elif path.container is not None:
            ring_name = _CONTAINER
        try:
            ring = self._ring_of(ring_name)
        except RingFileError as error:
            return page(HTTPStatus.SERVICE_UNAVAILABLE, f"The ring cannot be read: {error}")
        names = [name for name in (path.account, path.container, path.obj) if name is not None]
        partition = ring.partition(self._secrets.digest(*names))
        urls = [_url(node, partition, names) for node in ring.primaries(partition)]
        return _json(urls if version not in _V2 else {"endpoints": urls, "headers": headers})


def _url(node: ReplicaLocation, partition: int, names: list[str]) -> str:
    ip, port = node.address
    host = f"[{ip}]" if ":" in ip else ip
    return f"http://{host}:{port}" + quoted("/".join(["", node.name, str(partition), *names]))


def _json(found: list[str] | Mapping[str, object]) -> Response:
    return Response(HTTPStatus.OK, {"content-type": JSON}, json.dumps(found).encode())


@reads(ListEndpointsSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], ListEndpoints]:
    settings = settings_for(ListEndpointsSettings, global_conf, local_conf)
    swift_dir = swift_dir_of(global_conf)
    cluster = load_cluster(swift_dir)
    names = [
        _ACCOUNT,
        _CONTAINER,
        *(f"{_OBJECT}-{policy.index}" if policy.index else _OBJECT for policy in cluster.policies),
    ]
    rings = {name: ReloadingRing(swift_dir / f"{name}.ring.gz") for name in names}
    return lambda app: ListEndpoints(app, settings, cluster.secrets, lambda name: rings[name].current)
