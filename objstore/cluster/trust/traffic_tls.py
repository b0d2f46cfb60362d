"""The TLS contexts for encrypted traffic between nodes, which are derived from the cluster key.

Every node derives the same Ed25519 key and self-signed certificate, presents it, and trusts no other. There is nothing
to issue, distribute or renew. The sessions are TLS 1.3 with ephemeral keys, so a cluster key that leaks later does not
decrypt recorded traffic.
"""

import datetime
import ssl
from functools import lru_cache

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.x509.oid import NameOID

from objstore.core.wire.handshake import derived_secret
from objstore.runtime.host import kernel
from objstore.runtime.host.writes import write_all

_NAME = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "objstore cluster")])


@lru_cache(maxsize=8)
def tls_context(cluster_key: bytes, *, is_server: bool) -> ssl.SSLContext:
    """Returns a context that requires the peer's certificate on both sides. Raises OSError."""
    key = Ed25519PrivateKey.from_private_bytes(derived_secret(cluster_key, "tls"))
    certificate = _certificate(key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED
    if is_server:
        context.num_tickets = 0
    context.load_verify_locations(cadata=certificate.decode())
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    # The ssl module loads a private key only from a path. This file exists only in the memory of the process.
    with open(kernel.memfd_create("objstore-tls"), "wb") as file:
        write_all(file.fileno(), certificate + private)
        context.load_cert_chain(f"/proc/self/fd/{file.fileno()}")
    return context


def _certificate(key: Ed25519PrivateKey) -> bytes:
    """Returns the certificate in PEM. It is valid at any time, so that a wrong clock cannot cut a node off."""
    return (
        x509.CertificateBuilder()
        .subject_name(_NAME)
        .issuer_name(_NAME)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(datetime.datetime(1970, 1, 1))
        .not_valid_after(datetime.datetime(9999, 12, 31))
        .sign(key, None)
        .public_bytes(serialization.Encoding.PEM)
    )
