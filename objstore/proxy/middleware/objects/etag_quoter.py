"""The etag_quoter filter, which quotes ETags as RFC 9110 8.8.3 requires, for accounts and containers that enable it.

    X-Account-Rfc-Compliant-Etags, X-Container-Rfc-Compliant-Etags    true, false, or empty to inherit

Swift clients expect unquoted ETags, so quoting is off unless the container, the account or the cluster enables it.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from objstore.core.http.headers import is_true
from objstore.core.names import ClientPath
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import INFO, Environ, StartResponse, WSGIApp, client_path_of
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, boolean, reads, setting

_KEY = "rfc-compliant-etags"
_KINDS = ("ACCOUNT", "CONTAINER")


@dataclass(frozen=True)
class EtagQuoterSettings(Settings):
    enable_by_default: bool = setting(
        "no", boolean, "Quote ETags unless the account or the container specifies otherwise."
    )


class EtagQuoter:
    def __init__(self, app: WSGIApp, settings: EtagQuoterSettings) -> None:
        self._app = app
        self._default = settings.enable_by_default

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        path = client_path_of(environ)
        if path is not None and path.account is not None:
            if path.obj is None:
                _convert_header(environ, _KINDS[path.container is not None])
                start_response = _showing(start_response, _KINDS[path.container is not None].lower())
            elif self._quotes(environ, path):
                start_response = _quoting(start_response)
        return self._app(environ, start_response)

    def _quotes(self, environ: Environ, path: ClientPath) -> bool:
        infos = environ[INFO]
        flag = infos.container(environ, path.account, path.container).sysmeta.get(_KEY)
        flag = flag or infos.account(environ, path.account).sysmeta.get(_KEY)
        return is_true(flag) if flag else self._default


def _convert_header(environ: Environ, kind: str) -> None:
    """Converts the client's header to the system metadata that stores it."""
    value = environ.pop(f"HTTP_X_{kind}_RFC_COMPLIANT_ETAGS", None)
    if value is not None and environ["REQUEST_METHOD"] in ("PUT", "POST"):
        environ[f"HTTP_X_{kind}_SYSMETA_RFC_COMPLIANT_ETAGS"] = str(is_true(value)) if value else ""


def _showing(start_response: StartResponse, kind: str) -> StartResponse:
    kept, shown = f"x-{kind}-sysmeta-{_KEY}", f"X-{kind.title()}-Rfc-Compliant-Etags"

    def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
        flag = [(shown, value) for name, value in headers if name.lower() == kept]
        return start_response(status, headers + flag, *exc_info)

    return start


def _quoting(start_response: StartResponse) -> StartResponse:
    def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
        # The slo filter quotes the ETag of a large object itself. The ETag of a raw manifest stays unquoted.
        if not any(name.lower() == "x-static-large-object" for name, _ in headers):
            headers = [(name, _quoted(value) if name.lower() == "etag" else value) for name, value in headers]
        return start_response(status, headers, *exc_info)

    return start


def _quoted(etag: str) -> str:
    return etag if etag.startswith(('"', 'W/"')) else f'"{etag}"'


@reads(EtagQuoterSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], EtagQuoter]:
    settings = settings_for(EtagQuoterSettings, global_conf, local_conf)
    capabilities.register("etag_quoter", enable_by_default=settings.enable_by_default)
    return lambda app: EtagQuoter(app, settings)
