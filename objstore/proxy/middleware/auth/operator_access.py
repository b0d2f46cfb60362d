"""Access control for operator endpoints, which serve only local clients and reseller administrators.

A request is local if it comes from a loopback address and its Host header names a loopback host. The Host header is
checked because an attacker who makes a local browser send the request (from a foreign site, or by DNS rebinding to
127.0.0.1) cannot choose that header.

A request forwarded by a load balancer or TLS terminator on the same node is not local. Gateways that add a forwarding
header are detected here. For other gateways, use the PROXY protocol (require_proxy_protocol), or leave the operator
filters out of the pipeline.
"""

from objstore.core.addresses import is_loopback
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import RESELLER, Environ
from objstore.http.wsgi.response import Response, page

_FORWARDING_HEADERS = (
    "HTTP_FORWARDED",
    "HTTP_VIA",
    "HTTP_X_CLUSTER_CLIENT_IP",
    "HTTP_X_FORWARDED_FOR",
    "HTTP_X_FORWARDED_PROTO",
    "HTTP_X_REAL_IP",
)


def refusal(environ: Environ) -> Response | None:
    """Returns None for an operator's request, or else a 403. Must run after the auth filter, which sets RESELLER."""
    if environ.get(RESELLER) or _is_local(environ):
        return None
    why = (
        "This endpoint is for operators. Send the request from the node itself, or with the token of a reseller "
        "administrator."
    )
    return page(HTTPStatus.FORBIDDEN, why)


def _is_local(environ: Environ) -> bool:
    if any(name in environ for name in _FORWARDING_HEADERS):
        return False
    return is_loopback(environ.get("REMOTE_ADDR", "")) and is_loopback(_host(environ.get("HTTP_HOST", "")))


def _host(value: str) -> str:
    """Removes the port: '[::1]:8080' -> '::1'."""
    if value.startswith("["):
        return value[1:].partition("]")[0]
    return value.partition(":")[0]
