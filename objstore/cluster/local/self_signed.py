"""The certificate that `--tls-self-signed` creates for the proxy and the console, in DIR/etc/tls.

    ca.crt, ca.key    a private certificate authority, valid for ten years; clients trust ca.crt
    server.crt        the server's certificate, valid for one year, followed by ca.crt
    server.key        its key
    names             the host names and addresses of --tls-names, one per line

The authority lets the server's certificate be renewed, or reissued for a new address, without any change to clients.
A node that joins receives it, so that clients trust one file for all nodes.
A renewal keeps the key, so it replaces a single file and no reader sees a mismatched pair.
"""

from __future__ import annotations

import ipaddress
import re
import secrets
import socket
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.server_certificate import certificate_names, is_ip_address

AUTHORITY_LIFETIME = timedelta(days=3650)
LIFETIME = timedelta(days=365)
RENEW_BEFORE = timedelta(days=30)
_BACKDATED = timedelta(days=1)
"""A client whose clock is behind must accept a new certificate."""
_DNS_NAME = re.compile(r"(\*\.)?[a-z0-9_]([a-z0-9_-]{0,62})(\.[a-z0-9_][a-z0-9_-]{0,62})*")
_NAME_LENGTH_MAX = 253
_PEM = serialization.Encoding.PEM


@dataclass(frozen=True, slots=True)
class SelfSignedFiles:
    """The files in `directory`, which is DIR/etc/tls."""

    directory: Path

    @classmethod
    def in_etc(cls, etc: Path) -> SelfSignedFiles:
        return cls(etc / "tls")

    @property
    def authority(self) -> Path:
        return self.directory / "ca.crt"

    @property
    def certificate(self) -> Path:
        return self.directory / "server.crt"

    @property
    def key(self) -> Path:
        return self.directory / "server.key"

    @property
    def authority_key(self) -> Path:
        return self.directory / "ca.key"

    @property
    def names(self) -> Path:
        return self.directory / "names"

    def is_used_as(self, cert_file: str) -> bool:
        """Returns whether a cert_file setting names this certificate, and not one that the operator has put there."""
        return Path(cert_file).resolve() == self.certificate.resolve() and presence.exists(self.names)


def normalized_name(text: str) -> str:
    """Returns a host name or an IP address as a certificate spells it. Raises ValueError."""
    if is_ip_address(text.strip("[]")):
        return str(ipaddress.ip_address(text.strip("[]").partition("%")[0]))
    name = text.rstrip(".").encode("idna").decode().lower()
    if len(name) > _NAME_LENGTH_MAX or not _DNS_NAME.fullmatch(name):
        raise ValueError(text)
    return name


def set_names(files: SelfSignedFiles, names: Sequence[str] | None, fs: Fs) -> None:
    """Stores the additional names, or keeps the stored ones if `names` is None. Raises OSError."""
    files.directory.mkdir(exist_ok=True)
    if names is not None or not presence.exists(files.names):
        fs.replace_file(str(files.names), "".join(f"{name}\n" for name in names or ()).encode())


def shared_files(files: SelfSignedFiles) -> dict[str, str]:
    """Returns the authority and the names, from which other nodes issue certificates that the same clients accept.

    Raises OSError.
    """
    return {path.name: path.read_text(encoding="latin-1") for path in _shared_paths(files)}


def adopt_files(files: SelfSignedFiles, shared: Mapping[str, str], fs: Fs) -> None:
    """Stores the result of another node's shared_files(). If that is empty, renew() creates a new authority.

    Raises OSError.
    """
    set_names(files, None, fs)
    for path in (path for path in _shared_paths(files) if path.name in shared):
        mode = 0o600 if path == files.authority_key else 0o644
        fs.replace_file(str(path), shared[path.name].encode("latin-1", "replace"), mode)


def _shared_paths(files: SelfSignedFiles) -> tuple[Path, ...]:
    return files.authority, files.authority_key, files.names


def renew(files: SelfSignedFiles, bind_ip: str, now: datetime, fs: Fs) -> bool:
    """Issues a certificate unless the existing one has all names and is far from expiry, and returns whether it did.

    Raises OSError.
    """
    names = _names([*files.names.read_text(errors="replace").split(), *_machine_names(bind_ip)])
    authority_key, key = _key(files.authority_key, fs), _key(files.key, fs)
    authority = _if_current(files.authority, authority_key, now)
    if authority is None:
        authority = _new_authority(authority_key, now)
        fs.replace_file(str(files.authority), authority.public_bytes(_PEM))
    current = _if_current(files.certificate, key, now)
    if current is not None and set(names) <= set(certificate_names(str(files.certificate))):
        with suppress(ValueError, InvalidSignature):
            current.verify_directly_issued_by(authority)
            return False
    certificate = _new_certificate(names, key, authority, authority_key, now)
    fs.replace_file(str(files.certificate), certificate.public_bytes(_PEM) + authority.public_bytes(_PEM))
    return True


def _machine_names(bind_ip: str) -> list[str]:
    return ["localhost", socket.gethostname(), "127.0.0.1", "::1", *sorted(local_addresses(bind_ip))]


def _names(candidates: Iterable[str]) -> list[str]:
    """Returns the valid names, without duplicates. The kernel accepts host names that a certificate cannot hold."""
    names = []
    for candidate in candidates:
        with suppress(ValueError):
            names.append(normalized_name(candidate))
    return list(dict.fromkeys(names))


def _key(path: Path, fs: Fs) -> ec.EllipticCurvePrivateKey:
    """Returns the key in a file, which is created if it is missing or damaged."""
    with suppress(FileNotFoundError, ValueError, TypeError):
        found = serialization.load_pem_private_key(path.read_bytes(), None)
        if isinstance(found, ec.EllipticCurvePrivateKey):
            return found
    key = ec.generate_private_key(ec.SECP256R1())
    pem = key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    fs.replace_file(str(path), pem, mode=0o600)
    return key


def _if_current(path: Path, key: ec.EllipticCurvePrivateKey, now: datetime) -> x509.Certificate | None:
    """Returns the certificate in a file if it belongs to the key and needs no renewal."""
    try:
        found = x509.load_pem_x509_certificates(path.read_bytes())[0]
    except FileNotFoundError, ValueError:
        return None
    is_valid = found.not_valid_before_utc <= now < found.not_valid_after_utc - RENEW_BEFORE
    return found if is_valid and found.public_key() == key.public_key() else None


def _new_authority(key: ec.EllipticCurvePrivateKey, now: datetime) -> x509.Certificate:
    # A client may trust the authorities of several clusters, and looks them up by name.
    name = f"objstore local authority {secrets.token_hex(4)}"
    usage = x509.KeyUsage(
        digital_signature=False, content_commitment=False, key_encipherment=False, data_encipherment=False,
        key_agreement=False, key_cert_sign=True, crl_sign=True, encipher_only=False, decipher_only=False,
    )  # fmt: skip
    return (
        _builder(name, key, now, now + AUTHORITY_LIFETIME)
        .issuer_name(_subject(name))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(usage, critical=True)
        .sign(key, hashes.SHA256())
    )


def _new_certificate(
    names: Sequence[str],
    key: ec.EllipticCurvePrivateKey,
    authority: x509.Certificate,
    authority_key: ec.EllipticCurvePrivateKey,
    now: datetime,
) -> x509.Certificate:
    alternatives = [
        x509.IPAddress(ipaddress.ip_address(name)) if is_ip_address(name) else x509.DNSName(name) for name in names
    ]
    return (
        _builder("objstore", key, now, min(now + LIFETIME, authority.not_valid_after_utc))
        .issuer_name(authority.subject)
        .add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(authority_key.public_key()), critical=False)
        .sign(authority_key, hashes.SHA256())
    )


def _builder(name: str, key: ec.EllipticCurvePrivateKey, now: datetime, until: datetime) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(_subject(name))
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _BACKDATED)
        .not_valid_after(until)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _subject(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
