"""A private certificate authority, and the server certificates that it signs. This module does no I/O."""

import ipaddress
import re
import secrets
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from objstore.runtime.net.server_certificate import is_ip_address

AUTHORITY_LIFETIME = timedelta(days=3650)
LIFETIME = timedelta(days=365)
"""Apple's systems refuse a server certificate that is valid for much longer, even from a private authority."""
RENEW_BEFORE = timedelta(days=30)
_STEP = LIFETIME - 2 * RENEW_BEFORE
_BACKDATED = timedelta(days=1)
"""A client whose clock is behind must accept a new certificate."""
_PEM = serialization.Encoding.PEM
_KEY_BLOCK = re.compile(r"-----BEGIN PRIVATE KEY-----[^-]+-----END PRIVATE KEY-----")


@dataclass(frozen=True, slots=True)
class TlsAuthority:
    key: ec.EllipticCurvePrivateKey = field(repr=False, compare=False)
    certificate: x509.Certificate

    @classmethod
    def new(cls, now: datetime) -> TlsAuthority:
        # A client may trust the authorities of several clusters, and looks them up by name.
        key, name = new_key(), f"objstore local authority {secrets.token_hex(4)}"
        usage = x509.KeyUsage(
            digital_signature=False, content_commitment=False, key_encipherment=False, data_encipherment=False,
            key_agreement=False, key_cert_sign=True, crl_sign=True, encipher_only=False, decipher_only=False,
        )  # fmt: skip
        builder = (
            _builder(name, key.public_key(), now, now + AUTHORITY_LIFETIME)
            .issuer_name(_subject(name))
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(usage, critical=True)
        )
        return cls(key, builder.sign(key, hashes.SHA256()))

    def issue(self, names: Sequence[str], key: ec.EllipticCurvePublicKey, now: datetime) -> list[x509.Certificate]:
        """Returns overlapping certificates from now until the authority expires, so that no renewal needs its key."""
        end = self.certificate.not_valid_after_utc
        starts = (now + step * _STEP for step in range(min(end - now, AUTHORITY_LIFETIME) // _STEP + 1))
        return [self._signed(names, key, start, min(start + LIFETIME, end)) for start in starts]

    def _signed(
        self, names: Sequence[str], key: ec.EllipticCurvePublicKey, start: datetime, end: datetime
    ) -> x509.Certificate:
        alternatives = [
            x509.IPAddress(ipaddress.ip_address(name)) if is_ip_address(name) else x509.DNSName(name) for name in names
        ]
        return (
            _builder("objstore", key, start, end)
            .issuer_name(self.certificate.subject)
            .add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key()), critical=False)
            .sign(self.key, hashes.SHA256())
        )


def new_key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


def is_fresh(certificate: x509.Certificate, now: datetime) -> bool:
    """Returns whether a certificate is valid and needs no renewal."""
    return certificate.not_valid_before_utc <= now < certificate.not_valid_after_utc - RENEW_BEFORE


def is_issued_by(certificate: x509.Certificate, authority: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except ValueError, TypeError, InvalidSignature:
        return False
    return True


def names_of(certificate: x509.Certificate) -> set[str]:
    alternatives = (each.value for each in certificate.extensions)
    return {str(name.value) for each in alternatives if isinstance(each, x509.SubjectAlternativeName) for name in each}


# PEM. The parsers skip what is damaged.


def certificates_in(text: str) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(text.encode())
    except ValueError, x509.InvalidVersion:
        return []


def keys_in(text: str) -> list[ec.EllipticCurvePrivateKey]:
    keys = []
    for block in _KEY_BLOCK.findall(text):
        with suppress(ValueError, TypeError, UnsupportedAlgorithm):
            keys.append(serialization.load_pem_private_key(block.encode(), None))
    return [key for key in keys if isinstance(key, ec.EllipticCurvePrivateKey)]


def authorities_in(text: str) -> list[TlsAuthority]:
    """Returns the certificates whose keys the text has too."""
    keys, certificates = keys_in(text), certificates_in(text)
    pairs = (TlsAuthority(key, each) for each in certificates for key in keys if each.public_key() == key.public_key())
    return list(dict.fromkeys(pairs))


def certificates_text(certificates: Iterable[x509.Certificate]) -> str:
    return "".join(each.public_bytes(_PEM).decode() for each in certificates)


def key_text(key: ec.EllipticCurvePrivateKey) -> str:
    return key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()).decode()


def authorities_text(authorities: Iterable[TlsAuthority]) -> str:
    return "".join(key_text(each.key) + certificates_text([each.certificate]) for each in authorities)


def _builder(name: str, key: ec.EllipticCurvePublicKey, start: datetime, end: datetime) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(_subject(name))
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(start - _BACKDATED)
        .not_valid_after(end)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _subject(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
