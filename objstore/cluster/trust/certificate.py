"""The self-signed TLS certificate of a node's agent, in DIR/etc/agent.crt and agent.key (mode 0600).

There is no certificate authority, and host names are not checked. Members pin each other's fingerprints, and a new node
takes the coordinator's fingerprint from its join token. Certificates do not expire. To exclude a node, remove it from
the members.
"""

import datetime
import hashlib
import hmac
import ssl
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from objstore.core.errors import DomainError

CERTIFICATE_FILE = "agent.crt"
KEY_FILE = "agent.key"
_FROM = datetime.datetime(2020, 1, 1)
_UNTIL = datetime.datetime(9999, 12, 31)


class CertificateError(DomainError):
    """A certificate file that cannot be used."""


@dataclass(frozen=True, slots=True)
class Certificate:
    """A certificate and its private key in PEM, and the hexadecimal SHA-256 of the certificate's DER encoding."""

    certificate: bytes
    key: bytes = field(repr=False)
    fingerprint: str


def new() -> Certificate:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "objstore agent")])
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(_FROM)
        .not_valid_after(_UNTIL)
        .sign(key, hashes.SHA256())
    )
    return Certificate(
        certificate.public_bytes(serialization.Encoding.PEM),
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()),
        fingerprint_of(certificate.public_bytes(serialization.Encoding.DER)),
    )


def fingerprint_of(der: bytes) -> str:
    return hashlib.sha256(der).hexdigest()


def own_fingerprint(etc: Path) -> str:
    """Returns the fingerprint of the certificate in a directory. Raises CertificateError."""
    path = etc / CERTIFICATE_FILE
    try:
        return fingerprint_of(ssl.PEM_cert_to_DER_cert(path.read_text(encoding="ascii")))
    except OSError as error:
        raise CertificateError(f"{path}: cannot be read ({error.strerror})") from None
    except ValueError:
        raise CertificateError(f"{path}: expected a certificate in PEM") from None


def sign(etc: Path, message: bytes) -> tuple[str, str]:
    """Returns the certificate in a directory, and its hexadecimal signature of a message. Raises CertificateError."""
    try:
        key = serialization.load_pem_private_key((etc / KEY_FILE).read_bytes(), None)
        if not isinstance(key, ec.EllipticCurvePrivateKey):
            raise ValueError("it is no elliptic curve key")
        return (etc / CERTIFICATE_FILE).read_text(encoding="ascii"), key.sign(message, ec.ECDSA(hashes.SHA256())).hex()
    except (OSError, ValueError, TypeError) as error:
        raise CertificateError(f"{etc / KEY_FILE}: cannot be used ({error})") from None


def signer_of(pem: str, signature: str, message: bytes) -> str:
    """Verifies the result of sign(). Returns the fingerprint of the certificate, or "" if it has not signed this."""
    with suppress(ValueError, InvalidSignature, UnsupportedAlgorithm, x509.InvalidVersion):
        found = x509.load_pem_x509_certificate(pem.encode())
        if isinstance(key := found.public_key(), ec.EllipticCurvePublicKey):
            key.verify(bytes.fromhex(signature), message, ec.ECDSA(hashes.SHA256()))
            return fingerprint_of(found.public_bytes(serialization.Encoding.DER))
    return ""


def client_context() -> ssl.SSLContext:
    """Returns a context that verifies nothing. The caller must authenticate the peer with is_pinned()."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def is_pinned(der: bytes | None, fingerprint: str) -> bool:
    """Returns whether a peer presented the certificate with the expected fingerprint."""
    return der is not None and hmac.compare_digest(fingerprint_of(der), fingerprint)
