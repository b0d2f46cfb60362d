"""Decides whether a connection to the console may carry a password.

The rule protects the user of an honest browser, and grants nothing. It can therefore rely on the Host header, which is
the only sign of a loopback connection behind a container's published port or an SSH tunnel.
"""

from objstore.console.api.request import ConsoleRefused
from objstore.core.addresses import is_loopback
from objstore.http.server.gateways import GATEWAY_ADDRESS
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ

_FORWARDING_HEADERS = ("HTTP_FORWARDED", "HTTP_X_FORWARDED_FOR", "HTTP_X_REAL_IP")
_REFUSAL = (
    "A password login needs HTTPS, a loopback address, or a gateway in trusted_gateways. Log in with an access key."
)


def password_transport(environ: Environ) -> str | None:
    """Returns "gateway", "https" or "loopback", or None if the connection must not carry a password."""
    if GATEWAY_ADDRESS in environ:
        return "gateway"
    if environ["wsgi.url_scheme"] == "https":
        return "https"
    authority = environ.get("HTTP_HOST", "").lower()
    host = authority[1:].partition("]")[0] if authority.startswith("[") else authority.partition(":")[0]
    is_direct = not any(name in environ for name in _FORWARDING_HEADERS)
    return "loopback" if is_direct and (is_loopback(host) or host.endswith(".localhost")) else None


def check_password_transport(environ: Environ) -> None:
    """Raises ConsoleRefused unless the connection may carry a password."""
    if password_transport(environ) is None:
        raise ConsoleRefused(HTTPStatus.FORBIDDEN, _REFUSAL)
