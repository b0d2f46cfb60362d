"""A private certificate authority for tests, and server certificates that it issues."""

import datetime
import ipaddress
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

_FROM = datetime.datetime(2020, 1, 1)
_UNTIL = datetime.datetime(2120, 1, 1)


@dataclass(frozen=True)
class Authority:
    """A certificate authority. Clients trust its ca_file. For is_minimal, see make_authority()."""

    directory: Path
    key: ec.EllipticCurvePrivateKey
    certificate: x509.Certificate
    ca_file: str
    is_minimal: bool

    def issue(self, *names: str, until: datetime.datetime = _UNTIL, since: datetime.datetime = _FROM) -> str:
        """Issues a certificate for DNS names and IP addresses. Returns a PEM file with the certificate and its key."""
        key = ec.generate_private_key(ec.SECP256R1())
        builder = _builder(names[0], self.certificate.subject, key, until, since).add_extension(
            x509.SubjectAlternativeName([_alternative(name) for name in names]), critical=False
        )
        if not self.is_minimal:
            issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key())
            builder = builder.add_extension(issuer, critical=False)
        path = self.directory / f"{names[0]}.pem"
        path.write_bytes(_pem(builder.sign(self.key, hashes.SHA256())) + _key_pem(key))
        return str(path)


def make_authority(
    directory: Path, *, is_minimal: bool = False, subject: str = "the test's own authority"
) -> Authority:
    """Creates an authority.

    is_minimal: Use only the extensions that a few openssl commands give to a private authority and its servers. RFC
    5280 requires more, and ssl.VERIFY_X509_STRICT rejects such certificates.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, subject)])
    builder = _builder(subject, name, key).add_extension(
        x509.BasicConstraints(ca=True, path_length=None if is_minimal else 0), critical=not is_minimal
    )
    if not is_minimal:
        builder = builder.add_extension(_CA_USAGE, critical=True)
    certificate = builder.sign(key, hashes.SHA256())
    path = directory / "ca.pem"
    path.write_bytes(_pem(certificate))
    return Authority(directory, key, certificate, str(path), is_minimal)


_CA_USAGE = x509.KeyUsage(
    digital_signature=True,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=True,
    encipher_only=False,
    decipher_only=False,
)


def _builder(
    subject: str,
    issuer: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    until: datetime.datetime = _UNTIL,
    since: datetime.datetime = _FROM,
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, subject)]))
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(since)
        .not_valid_after(until)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _alternative(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def _pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def _key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
