"""The URL at which a local client reaches a proxy or a console."""

from __future__ import annotations

import socket

from objstore.cluster.local.servers import ServerFile
from objstore.runtime.net.listen import format_address, local_host
from objstore.runtime.net.server_certificate import UnusableCertificate, read_certificate


def endpoint(server: ServerFile) -> str:
    """Returns the server's URL for a client on the same node. A wildcard address is replaced by loopback.

    If the server's certificate is not valid for that address, the URL has a name for which it is valid.
    """
    host, port = local_host(server.address[0]), server.address[1]
    if not server.settings.cert_file:
        return f"http://{format_address((host, port))}"
    return f"https://{format_address((_certified_host(server.settings.cert_file, host), port))}"


def _certified_host(cert_file: str, address: str) -> str:
    try:
        certificate = read_certificate(cert_file)
    except UnusableCertificate:
        return address
    machine = socket.gethostname().lower()
    candidates = [address, *(["localhost"] if address in ("127.0.0.1", "::1") else []), machine]
    candidates += [name for name in certificate.names if "*" not in name and " " not in name]
    candidates += [machine.partition(".")[0] + name[1:] for name in certificate.names if name.startswith("*.")]
    return next(filter(certificate.covers, candidates), address)
