"""The tempurl filter. A temporary URL lets its holder use one method on one object, or on a prefix, until it expires.

    /v1/account/container/object?temp_url_sig=…&temp_url_expires=…
        [&temp_url_prefix=…] [&temp_url_ip_range=…] [&filename=…] [&inline]

The signature covers the method, the expiry and the path, and is made with a key of the account or of the container.
This filter authorizes the signed request. Subrequests that other filters send for it are confined to the account or
container that owns the key. Parameters that the signature does not cover are ignored (NOT_SIGNED in
tempurl_signature.py).

The URL may leave out the account's prefix AUTH_, as the console's links do. The signature always covers the full path,
so a URL cannot come to name an object of another account.

A temporary URL cannot store anything that would later read other objects with the reader's permissions, so manifests,
symlinks and copies are refused (CVE-2015-5223, CVE-2026-71191).

Source: Swift API guide, "Temporary URL middleware".
"""

import re
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from objstore.core.account_names import DEFAULT_PREFIX
from objstore.core.http.headers import header_name
from objstore.core.names import ClientPath, client_path
from objstore.core.signatures import DIGEST_BYTES, allowed_digests
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi import capabilities
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import page
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.middleware.signed.scope import SignatureScope, signature_denial, signed_scope, unknown_holder
from objstore.proxy.middleware.signed.tempurl_signature import (
    TempUrlParameters,
    disposition,
    has_temp_url_parameters,
    signed_part,
)
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, SettingType, reads, setting

_METHODS = frozenset({"GET", "HEAD", "PUT", "POST", "DELETE"})
_READS = ("GET", "HEAD")
_NEVER_STORED = {
    "HTTP_X_OBJECT_MANIFEST": "X-Object-Manifest",
    "HTTP_X_SYMLINK_TARGET": "X-Symlink-Target",
    "HTTP_X_COPY_FROM": "X-Copy-From",
    "HTTP_X_VERSIONS_LOCATION": "X-Versions-Location",
}
_OTHER_OPERATIONS = {
    "GET": ("version-id", "at"),
    "HEAD": ("version-id", "at"),
    "PUT": ("multipart-manifest", "extract-archive", "version-id"),
    "POST": ("bulk-delete", "version-id"),
    "DELETE": ("bulk-delete", "version-id", "if-latest"),
}
"""Parameters that turn a request into a different operation. It is refused, because dropping the parameter would
return a version or perform a write that the client did not intend."""
_TARGET = "content-location"
"""The response header that names the target of a symlink. It is shown only if outgoing_allow_headers lists it."""
_VERSIONS = frozenset({"v1", "v1.0"})


def word_list(known: Iterable[str]) -> SettingType:
    """Returns the Kind of a non-empty, space-separated subset of `known`."""
    order = tuple(known)
    by_lower = {item.lower(): item for item in order}

    def parse(text: str) -> tuple[str, ...]:
        wrong = [word for word in text.split() if word.lower() not in by_lower]
        if wrong or not text.split():
            raise ValueError(f"not {' '.join(wrong)}" if wrong else "the list is empty")
        return tuple(dict.fromkeys(by_lower[word.lower()] for word in text.split()))

    return SettingType(parse, f"one or more of {' '.join(order)}, separated by spaces")


_PATTERN = re.compile(r"[a-z0-9!#$%&'+.^_`|~-]+\*?")


def _header_patterns(text: str) -> tuple[str, ...]:
    patterns = tuple(text.lower().split())
    for pattern in patterns:
        if not _PATTERN.fullmatch(pattern):
            raise ValueError(f"{pattern!r} is not a header name")
    return patterns


_patterns = SettingType(_header_patterns, "header names separated by spaces, where a trailing * matches any suffix")


@dataclass(frozen=True)
class TempurlSettings(Settings):
    methods: tuple[str, ...] = setting(
        "GET HEAD PUT POST DELETE", word_list(sorted(_METHODS)), "The methods that temporary URLs may use."
    )
    allowed_digests: tuple[str, ...] = setting(
        "sha1 sha256 sha512",
        word_list(DIGEST_BYTES),
        "Hash algorithms that a signature may use. sha1 is only needed for old clients.",
    )
    incoming_remove_headers: tuple[str, ...] = setting(
        "x-timestamp x-open-expired",
        _patterns,
        "Headers to remove from requests that use a temporary URL.",
        advanced=True,
    )
    incoming_allow_headers: tuple[str, ...] = setting(
        "", _patterns, "Exceptions to incoming_remove_headers.", advanced=True
    )
    outgoing_remove_headers: tuple[str, ...] = setting(
        "x-object-meta-*", _patterns, "Headers to remove from responses to temporary URLs.", advanced=True
    )
    outgoing_allow_headers: tuple[str, ...] = setting(
        "x-object-meta-public-*", _patterns, "Exceptions to outgoing_remove_headers.", advanced=True
    )


class HeaderFilter:
    """A rule that removes the headers that match `removed` and do not match `allowed`."""

    def __init__(self, removed: tuple[str, ...], allowed: tuple[str, ...]) -> None:
        self._removed = _matcher(removed)
        self._allowed = _matcher(allowed)

    def removes(self, name: str) -> bool:
        """Returns whether a header is removed. `name` must be in lower case."""
        return self._removed(name) and not self._allowed(name)


class Tempurl:
    def __init__(self, app: WSGIApp, settings: TempurlSettings, now: Callable[[], float] = time.time) -> None:
        """now: Returns the wall-clock time in seconds."""
        self._app = app
        self._methods = frozenset(settings.methods)
        self._digests = frozenset(settings.allowed_digests)
        self._incoming = HeaderFilter(settings.incoming_remove_headers, settings.incoming_allow_headers)
        self._outgoing = HeaderFilter((*settings.outgoing_remove_headers, _TARGET), settings.outgoing_allow_headers)
        self._now = now

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        query = environ.get("QUERY_STRING", "")
        if "temp_url_" not in query:
            return self._app(environ, start_response)
        request = Request(environ)
        if not has_temp_url_parameters(request.query):
            return self._app(environ, start_response)
        link = TempUrlParameters.parse(request.query)
        is_preflight = request.method == "OPTIONS"  # It needs no signature, but it needs the account's full name.
        method = environ.get("HTTP_ACCESS_CONTROL_REQUEST_METHOD", "") if is_preflight else request.method
        try:
            scope = self._resolve(environ, link, method) if link is not None else None
        except UserDirectoryUnavailable:
            return unknown_holder()(environ, start_response)
        if is_preflight:
            return self._app(environ, start_response)
        if link is None or scope is None:
            return _invalid(environ, start_response)
        refused = _forbidden(request)
        if refused:
            why = f"{refused!r} is not allowed with a temporary URL"
            return page(HTTPStatus.BAD_REQUEST, why)(environ, start_response)
        path = client_path_of(environ)
        assert path is not None
        self._admit(environ, scope, path)
        if link.prefix is not None:
            environ[keys.TEMP_URL_PREFIX] = link.prefix
        return self._app(environ, self._with_filtered_headers(environ, start_response, link, path))

    def _resolve(self, environ: Environ, link: TempUrlParameters, method: str) -> SignatureScope | None:
        """Returns the scope of the signing key, or None if the temporary URL is not valid for this method.

        If the URL has left out the account's prefix, the request gets the full path.
        """
        for wsgi_path in _possible_paths(environ["PATH_INFO"]):
            if (scope := self._scope(environ, link, method, wsgi_path)) is not None:
                environ["PATH_INFO"] = wsgi_path
                return scope
        return None

    def _scope(self, environ: Environ, link: TempUrlParameters, method: str, wsgi_path: str) -> SignatureScope | None:
        path = client_path(wsgi_path)
        if path is None or method not in self._methods or not _is_object_or_site(path, link, method):
            return None
        if link.signature.algorithm not in self._digests or link.expires < self._now():
            return None
        if not link.admits(environ.get("REMOTE_ADDR", "")) or not link.covers(path):
            return None
        return signed_scope(environ, path, link.signature, link.messages(method, wsgi_path, path))

    def _admit(self, environ: Environ, scope: SignatureScope, path: ClientPath) -> None:
        environ["QUERY_STRING"] = signed_part(environ["QUERY_STRING"])
        for key in [key for key in environ if key.startswith("HTTP_") and self._incoming.removes(header_name(key))]:
            del environ[key]
        if path.obj is not None:
            environ[keys.AUTHORIZE_OVERRIDE] = True
        scope.govern(environ, ".wsgi.tempurl")

    def _with_filtered_headers(
        self, environ: Environ, start_response: StartResponse, link: TempUrlParameters, path: ClientPath
    ) -> StartResponse:
        is_read = environ["REQUEST_METHOD"] in _READS

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            shown = [pair for pair in headers if not self._outgoing.removes(pair[0].lower())]
            if is_read and is_success(int(status[:3])) and path.obj is not None:
                shown = disposition(link, path.obj, shown)
            return start_response(status, shown, *exc_info)

        return start


def _possible_paths(wsgi_path: str) -> tuple[str, ...]:
    """Returns the paths for which a URL may have been signed: its own, and that with the account's prefix."""
    version, _, names = wsgi_path[1:].partition("/")
    return (wsgi_path,) if names.startswith(DEFAULT_PREFIX) else (wsgi_path, f"/{version}/{DEFAULT_PREFIX}{names}")


def _is_object_or_site(path: ClientPath, link: TempUrlParameters, method: str) -> bool:
    """Returns whether the path names an object or, for a read with a prefix, a container that staticweb may render."""
    if path.version not in _VERSIONS or path.container is None:
        return False
    return path.obj is not None or (link.prefix is not None and method in _READS)


def _forbidden(request: Request) -> str:
    """Returns the name of a header or parameter that is not allowed with a temporary URL, or '' if there is none."""
    found = [name for key, name in _NEVER_STORED.items() if key in request.environ]
    found += [name for name in _OTHER_OPERATIONS.get(request.method, ()) if name in request.query]
    return found[0] if found else ""


def _invalid(environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
    """Responds with the same 401 for every cause, so that the client cannot learn which check failed."""
    response = signature_denial("Temp URL invalid")
    if environ["REQUEST_METHOD"] == "HEAD":
        response.body = b""
    return response(environ, start_response)


def _matcher(patterns: tuple[str, ...]) -> Callable[[str], bool]:
    exact = frozenset(pattern for pattern in patterns if not pattern.endswith("*"))
    prefixes = tuple(pattern[:-1] for pattern in patterns if pattern.endswith("*"))
    return lambda name: name in exact or (bool(prefixes) and name.startswith(prefixes))


@reads(TempurlSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Tempurl]:
    settings = settings_for(TempurlSettings, global_conf, local_conf)
    capabilities.register(
        "tempurl",
        methods=list(settings.methods),
        optional_account_prefix=DEFAULT_PREFIX,
        incoming_remove_headers=list(settings.incoming_remove_headers),
        incoming_allow_headers=list(settings.incoming_allow_headers),
        outgoing_remove_headers=list(settings.outgoing_remove_headers),
        outgoing_allow_headers=list(settings.outgoing_allow_headers),
        **allowed_digests(settings.allowed_digests),
    )
    return lambda app: Tempurl(app, settings)
