"""The gatekeeper filter, which stops internal headers and reserved names in both directions.

A client can neither set nor see system metadata or the headers that servers exchange. For example, a forged
X-Container-Host would make an object server send its container updates to a host of the client's choice
(CVE-2026-50221).

A client's X-Timestamp is moved to a backend header, where container_sync reads it. Names that contain NUL are reserved
for the system. An encrypted object that no inner filter has decrypted is refused instead of being returned as
ciphertext.
"""

import logging
import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import lru_cache
from itertools import compress
from typing import Any

from objstore.core.http.headers import is_true, name_of_pair
from objstore.core.memo import by_name
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import page
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, boolean, reads, setting

_PRIVATE = re.compile(
    r"x-(?:account|container|object)-sysmeta-"
    r"|x-object-transient-sysmeta-"
    r"|x-backend"
    r"|x-account-(?:host|device|partition)\Z"
    r"|x-container-(?:host|device|partition|root-db-state)\Z"
    r"|x-delete-at-(?:host|device|partition|container)\Z"
)
_ENCRYPTION_HEADERS = frozenset({"X-Object-Sysmeta-Crypto-Body-Meta", "X-Object-Transient-Sysmeta-Crypto-Meta"})
"""The headers of encrypted objects, as the proxy spells them. The encryption filter removes all of them."""
_NO_DECRYPTION = "This object is encrypted, but this proxy is not configured to decrypt it."
_log = logging.getLogger("objstore.gatekeeper")
_ALLOW_RESERVED = "HTTP_X_ALLOW_RESERVED_NAMES"
_BACKEND_ALLOW_RESERVED = "HTTP_X_BACKEND_ALLOW_RESERVED_NAMES"


@dataclass(frozen=True)
class GatekeeperSettings(Settings):
    shunt_inbound_x_timestamp: bool = setting(
        "true",
        boolean,
        "Move a client's X-Timestamp to a backend header, so that clients cannot choose the timestamps of their "
        "writes.",
    )
    allow_reserved_names_header: bool = setting(
        "false",
        boolean,
        "Let clients access reserved names with X-Allow-Reserved-Names. Enable this only for operator tools.",
        advanced=True,
    )


@lru_cache(maxsize=4096)
def is_private(name: str) -> bool:
    """Returns whether a header is internal to the cluster. The name may be in any case."""
    return _PRIVATE.match(name.lower()) is not None


@by_name
def _is_public(name: str) -> bool:
    return not is_private(name)


@by_name
def _is_private_key(key: str) -> bool:
    return key.startswith("HTTP_X_") and is_private(key[5:].replace("_", "-"))


class Gatekeeper:
    def __init__(self, app: WSGIApp, settings: GatekeeperSettings) -> None:
        self._app = app
        self._shunts = settings.shunt_inbound_x_timestamp
        self._may_allow_reserved = settings.allow_reserved_names_header

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        for key in list(filter(_is_private_key, environ)):
            del environ[key]
        if self._shunts and "HTTP_X_TIMESTAMP" in environ:
            environ["HTTP_X_BACKEND_INBOUND_X_TIMESTAMP"] = environ.pop("HTTP_X_TIMESTAMP")
        if self._may_allow_reserved and is_true(environ.pop(_ALLOW_RESERVED, None)):
            environ[_BACKEND_ALLOW_RESERVED] = "true"
        elif "\0" in environ["PATH_INFO"]:
            refusal = page(HTTPStatus.PRECONDITION_FAILED, "Invalid UTF8 or contains NULL")
            return refusal(environ, start_response)

        refused: list[bytes] = []

        def start_clean(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            names = [*map(name_of_pair, headers)]
            if not _ENCRYPTION_HEADERS.isdisjoint(names):
                refused.extend(page(HTTPStatus.NOT_IMPLEMENTED, _NO_DECRYPTION)(environ, start_response))
                return None
            return start_response(status, [*compress(headers, map(_is_public, names))], *exc_info)

        body: Iterable[bytes] = self._app(environ, start_clean)
        if not refused:
            return body
        close = getattr(body, "close", None)
        if close is not None:
            close()
        _log.error(
            "path=%r: the object is encrypted, but the pipeline has no `encryption` filter", environ["PATH_INFO"]
        )
        return () if environ["REQUEST_METHOD"] == "HEAD" else refused


@reads(GatekeeperSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Gatekeeper]:
    settings = settings_for(GatekeeperSettings, global_conf, local_conf)
    return lambda app: Gatekeeper(app, settings)
