"""The URL at which a local client reaches a proxy or a console."""

import socket

from objstore.runtime.net.listen import Address, format_address, local_host
from objstore.runtime.net.server_certificate import UnusableCertificate, read_certificate
lazy from objstore.cluster.local.servers import ServerFile


def endpoint(server: ServerFile) -> str:
    """Returns the server's URL for a client on the same node. A wildcard address is replaced by loopback.

    If the server's certificate is not valid for that address, the URL has a name for which it is valid.
    """
    return local_url(server.address, server.settings.cert_file)


def local_url(address: Address, cert_file: str) -> str:
    """Does the same as endpoint() for a server that listens on this address."""
    host, port = local_host(address[0]), address[1]
    if not cert_file:
        return f"http://{format_address((host, port))}"
    return f"https://{format_address((_certified_host(cert_file, host), port))}"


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
