"""The URL at which a local client reaches a proxy or a console."""

from __future__ import annotations

from objstore.cluster.local.servers import ServerFile
from objstore.runtime.net.listen import format_address

_LOOPBACK_FOR_WILDCARD = {"0.0.0.0": "127.0.0.1", "::": "::1", "": "127.0.0.1"}


def endpoint(server: ServerFile) -> str:
    """Returns the server's URL for a client on the same node. A wildcard address is replaced by loopback."""
    host, port = server.address
    scheme = "https" if server.settings.cert_file else "http"
    return f"{scheme}://{format_address((_LOOPBACK_FOR_WILDCARD.get(host, host), port))}"
