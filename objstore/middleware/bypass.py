"""Lets the usual request for an object skip the filters that would only pass it on.

A request is usual if it names an object and has no query. IDLE says for which methods a filter ignores such a request,
unless it has certain headers. One check then replaces the calls of several adjacent filters. A third party's filter is
never skipped, and gets the next filter itself as its application.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from objstore.core.errors import InvalidName
from objstore.http.wsgi.environ import DROPS_SLASH_OF_PATH, SOURCE, Environ, StartResponse, WSGIApp, client_path_of

_READS = ("GET", "HEAD")
_ALL = (*_READS, "PUT", "DELETE")
_SLO_KEYS = ("HTTP_IF_MATCH", "HTTP_IF_NONE_MATCH", "HTTP_RANGE")


def _for(methods: Iterable[str], *keys: str) -> dict[str, frozenset[str]]:
    return dict.fromkeys(methods, frozenset(keys))


IDLE: Mapping[str, Mapping[str, frozenset[str]]] = {
    "listing_formats": _for(_ALL),
    "monitoring.metrics": _for(_ALL),
    "signed.container_sync": _for(
        _ALL, "HTTP_X_CONTAINER_SYNC_AUTH", "HTTP_X_CONTAINER_SYNC_TO", "HTTP_X_CONTAINER_SYNC_KEY"
    ),
    "bulk.filter": _for(_ALL),
    "signed.tempurl": _for(_ALL),
    "signed.formpost": _for(_ALL),
    "limits.ratelimit": _for(_READS, SOURCE),
    "web.staticweb": _for(("PUT", "DELETE"), "HTTP_X_CONTAINER_META_WEB_ERROR"),
    "objects.copy": _for(_ALL, "HTTP_X_COPY_FROM", DROPS_SLASH_OF_PATH),
    "limits.container_quotas": _for((*_READS, "DELETE")),
    "limits.account_quotas": _for((*_READS, "DELETE")),
    "objects.slo.filter": _for(
        ("DELETE",), *_SLO_KEYS, "HTTP_X_STATIC_LARGE_OBJECT", "HTTP_X_SYMLINK_TARGET", "HTTP_X_OBJECT_MANIFEST"
    ),
    "objects.dlo": _for(("DELETE",), "HTTP_X_OBJECT_MANIFEST"),
}
"""By a filter's module in this package and by method, the environ keys without which it ignores a usual request.

tests/unit/middleware/test_bypass.py checks that a filter then looks at nothing else.
"""


class _Shortcut(NamedTuple):
    """The application after `length` filters, which ignore a usual request that has none of `keys`."""

    app: WSGIApp
    keys: frozenset[str] = frozenset()
    length: int = 0


class Bypasses:
    """Inserts the shortcuts while one pipeline is built from the inside."""

    def __init__(self) -> None:
        self._shortcuts: dict[str, _Shortcut] = {}

    def inner_app(self, module: str, app: WSGIApp) -> WSGIApp:
        """Returns the application for the next filter, given the module of its factory and the pipeline so far."""
        idle, before = IDLE.get(module.removeprefix(f"{__package__}."), {}), self._shortcuts
        if not module.startswith("objstore."):
            self._shortcuts = {}
            return app
        # A shortcut begins after the last filter that needs the request. One over a single filter would save nothing.
        ended = {method: each for method, each in before.items() if method not in idle and each.length > 1}
        inner = _with_shortcuts(app, ended) if ended else app
        self._shortcuts = {}
        for method, keys in idle.items():
            rest = before.get(method, _Shortcut(app))
            self._shortcuts[method] = _Shortcut(rest.app, rest.keys | keys, rest.length + 1)
        return inner


def _with_shortcuts(app: WSGIApp, shortcuts: Mapping[str, _Shortcut]) -> WSGIApp:
    def bypass(environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        target, shortcut = app, shortcuts.get(environ["REQUEST_METHOD"])
        if shortcut is not None and not environ.get("QUERY_STRING") and environ.keys().isdisjoint(shortcut.keys):
            try:
                if (path := client_path_of(environ)) is not None and path.obj is not None:
                    target = shortcut.app
            except InvalidName:
                pass  # The filters decide when such a path is refused.
        body: Iterable[bytes] = target(environ, start_response)
        return body

    return bypass
