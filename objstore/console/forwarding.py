"""Forwards the pages' Swift API requests and MinIO's health checks to the local proxy, and streams the bodies.

The pages then need only the address under which they were loaded. The node cannot know the proxy's address behind a
container's published ports, and a browser would have to accept a self-signed certificate a second time.

Stored objects thus arrive from the console's origin, where a script could read a token. To prevent that, responses
have a policy that forbids scripts, only media and data keep their content type, and sniffing is disabled.
"""

import logging
import re
from collections.abc import Iterable, Iterator, Mapping
from urllib.parse import parse_qs, quote, unquote

from objstore.cluster.local.servers import ServerFile
from objstore.console.api.request import ConsoleRefused
from objstore.console.password_transport import check_password_transport
from objstore.http.client.external import ServiceClient, ServiceError, ServiceTrust, StreamedServiceResponse
from objstore.http.server.console_channel import ENVIRON_KEY, ConsoleChannel, channel_to
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse
from objstore.runtime.net.listen import format_address

VIA = ("Via", "1.1 objstore-console")
"""This header keeps the proxy from taking a request for that of a local operator."""
_PATHS, _STORAGE_PREFIX = ("/auth/v1.0", "/info"), "/v1/"
_ESCAPED = "/escaped"
"""Precedes a path whose last segment is encoded twice. A gateway that rewrites paths merges slashes and resolves dot
segments, so that a request for a//b or a/../b would otherwise act on another object."""
_AS_STORED = "as-stored"
"""The parameter of a download. A browser decodes a Content-Encoding, and would save other bytes than the object's."""
_PROBES = {
    "/minio/index.html": "/minio/health/live",
    **{path: path for path in (f"/minio/health/{name}" for name in ("live", "ready", "cluster", "cluster/read"))},
}
"""The proxy's probe for each path that compose files check on MinIO's console. Applications wait for the proxy."""
_BLOCK_BYTES = 256 * 1024
_TIMEOUT_S = 600.0
"""The limit for each wait. The proxy responds to a manifest or a bulk deletion only when it has done all the work."""
_LOOPBACK = {"": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1"}
_REQUEST_HEADERS = re.compile(
    r"HTTP_(X_(?!FORWARDED_|REAL_IP|CLUSTER_CLIENT_IP).+|IF_.+|ACCEPT|CACHE_CONTROL|EXPIRES|ETAG|RANGE|USER_AGENT"
    r"|CONTENT_(DISPOSITION|ENCODING|LANGUAGE|MD5))|CONTENT_TYPE"
)
_RESPONSE_HEADERS = re.compile(
    r"x-.+|accept-ranges|cache-control|content-(disposition|encoding|language|length|range)|etag|expires|last-modified"
    r"|retry-after"
)
"""An object can store other headers, such as Set-Cookie or Refresh, if the operator allows them."""
_PASSIVE_TYPE = re.compile(
    r"((image|audio|video)/[\w.+-]+|application/(json|xml|pdf)|text/(plain|xml))(; ?charset=[\w-]+)?(?=;|$)", re.ASCII
)
_SANDBOX = "sandbox allow-downloads; default-src 'none'; img-src 'self'; media-src 'self'; frame-ancestors 'self'"
_PDF_POLICY = "script-src 'none'; frame-ancestors 'self'"
"""Browsers do not show a PDF file in a sandbox. Their viewers give it no access to the origin."""
_log = logging.getLogger("objstore.console")


class ProxyForwarder:
    """Forwards requests to the proxy at `url`, which has no path."""

    def __init__(self, url: str, channel: ConsoleChannel, client: ServiceClient) -> None:
        self._url = url
        self._channel = channel
        self._client = client

    @classmethod
    def to_proxy(cls, proxy: ServerFile) -> ProxyForwarder | None:
        """Returns a forwarder, or None if the proxy has no channel to this console."""
        channel = channel_to(proxy.address)
        if channel is None:
            return None
        url, trust = local_proxy(proxy)
        return cls(url, channel, ServiceClient(trust=trust, timeout_s=_TIMEOUT_S))

    @staticmethod
    def handles(path: str) -> bool:
        return path in _PATHS or path in _PROBES or path.removeprefix(_ESCAPED).startswith(_STORAGE_PREFIX)

    def forward(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        """Responds as a WSGI application. Raises ConsoleRefused, or the error of reading the request's body."""
        if "HTTP_TRANSFER_ENCODING" in environ:
            raise ConsoleRefused(HTTPStatus.LENGTH_REQUIRED, "expected Content-Length; send streams to the proxy")
        if "HTTP_X_AUTH_KEY" in environ or "HTTP_X_STORAGE_PASS" in environ:
            check_password_transport(environ)
        path = quote(_proxy_path(environ["PATH_INFO"]), encoding="latin-1")
        query = quote(environ.get("QUERY_STRING", ""), safe="%&=+/:,;@", encoding="latin-1")
        length = int(environ.get("CONTENT_LENGTH") or 0)
        body = iter(lambda: environ["wsgi.input"].read(_BLOCK_BYTES), b"") if length else b""
        headers = [*_request_headers(environ), VIA, self._channel.header_for(environ)]
        try:
            response = self._client.open(environ["REQUEST_METHOD"], f"{self._url}{path}?{query}", headers, body, length)
        except ServiceError as error:
            _log.warning("cannot forward a request to the proxy: %s", error)
            raise ConsoleRefused(HTTPStatus.SERVICE_UNAVAILABLE, "The proxy is not responding. Try again.") from None
        received = dict(response.headers)
        if _AS_STORED in parse_qs(query, keep_blank_values=True) and "content-encoding" in received:
            received["x-stored-content-encoding"] = received.pop("content-encoding")
        start_response(f"{response.status} {response.reason}", response_headers(received))
        return _ForwardedBody(response)


def local_proxy(proxy: ServerFile) -> tuple[str, ServiceTrust | None]:
    """Returns the URL of a proxy on this machine, without a path, and the TLS settings for it."""
    ip, port = proxy.address
    has_tls = bool(proxy.settings.cert_file)
    url = f"{'https' if has_tls else 'http'}://{format_address((_LOOPBACK.get(ip, ip), port))}"
    # The connection stays on this machine, and the certificate need not name the address.
    return url, ServiceTrust(is_insecure=True) if has_tls else None


class _ForwardedBody:
    """A WSGI response body, which releases the connection even if it is never read."""

    def __init__(self, response: StreamedServiceResponse) -> None:
        self._response = response

    def __iter__(self) -> Iterator[bytes]:
        return iter(lambda: self._response.read_some(_BLOCK_BYTES), b"")

    def close(self) -> None:
        self._response.close()


def _proxy_path(requested: str) -> str:
    if not requested.startswith(_ESCAPED):
        return _PROBES.get(requested, requested)
    account, _, name = requested.removeprefix(_ESCAPED).rpartition("/")
    return f"{account}/{unquote(name, encoding='latin-1')}"


def _request_headers(environ: Environ) -> Iterator[tuple[str, str]]:
    for key, value in environ.items():
        if key != ENVIRON_KEY and _REQUEST_HEADERS.fullmatch(key) and (value or key != "CONTENT_TYPE"):
            yield key.removeprefix("HTTP_").replace("_", "-").title(), value


def response_headers(received: Mapping[str, str]) -> list[tuple[str, str]]:
    """Returns the headers with which a response of the proxy is safe on the console's origin.

    received: The proxy's headers, by lower-case name.
    """
    headers = {name: value for name, value in received.items() if _RESPONSE_HEADERS.fullmatch(name)}
    # Only the matched part is sent, because a browser would take the last type of a list.
    passive = _PASSIVE_TYPE.match(received.get("content-type", "").lower())
    headers["content-type"] = passive[0] if passive else "application/octet-stream"
    headers["content-security-policy"] = _PDF_POLICY if headers["content-type"] == "application/pdf" else _SANDBOX
    headers["x-content-type-options"] = "nosniff"
    headers["referrer-policy"] = "no-referrer"
    return list(headers.items())
