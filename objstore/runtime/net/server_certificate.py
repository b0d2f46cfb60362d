"""The certificate of a TLS listener: loading it, and reading its host names and period of validity."""

import ipaddress
import os
import re
import socket
import ssl
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

lazy from cryptography import x509

from objstore.runtime.disk import presence
from objstore.runtime.net.client_tls import are_certificates, client_context

CERTIFICATE_FILE, KEY_FILE, AUTHORITIES_FOLDER = "public.crt", "private.key", "CAs"
"""The names in MinIO's folder of certificates."""
PASSWORD_VARIABLE = "MINIO_CERT_PASSWD"
"""The password of encrypted keys. It is no setting, so that it is never stored beside them."""
WARN_BEFORE = timedelta(days=21)
"""ACME clients and --tls-self-signed renew 30 days before the expiry, so by now a renewal has failed."""
_SHORT_LIVED_SHARE = 4
"""A short-lived certificate is renewed with a third of its life left, and is overdue in the last quarter."""
_PEM = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")


class UnusableCertificate(Exception):
    """A certificate or key file that cannot be used. The message names the file and the cause."""


@dataclass(frozen=True, slots=True)
class CertificateFacts:
    """The facts of a server's certificate. `names` has its DNS names in lower case, followed by its IP addresses."""

    names: tuple[str, ...]
    valid_from: datetime
    valid_until: datetime

    @property
    def renewal_overdue_from(self) -> datetime:
        return self.valid_until - min(WARN_BEFORE, (self.valid_until - self.valid_from) / _SHORT_LIVED_SHARE)

    def covers(self, host: str) -> bool:
        """Returns whether a client would accept the certificate for a host. A wildcard matches one label."""
        host = host.lower()
        return host in self.names or (not is_ip_address(host) and f"*.{host.partition('.')[2]}" in self.names)


def is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def read_certificate(path: str | Path) -> CertificateFacts:
    """Reads the first certificate of a PEM file. Raises UnusableCertificate."""
    return _facts_of(_content(path), path)


def served_certificate(address: tuple[str, int], name: str, timeout_s: float, preamble: bytes) -> CertificateFacts:
    """Returns the certificate that a listener gives to clients. Raises OSError or UnusableCertificate.

    name: The host name to request, or "" for none.
    preamble: The bytes that must precede the handshake.
    """
    with socket.create_connection(address, timeout_s) as plain:
        plain.sendall(preamble)
        with client_context(is_insecure=True).wrap_socket(plain, server_hostname=name or None) as secure:
            return _facts_of(ssl.DER_cert_to_PEM_cert(secure.getpeercert(True) or b"").encode(), address[0])


def _facts_of(pem: bytes, path: str | Path) -> CertificateFacts:
    try:
        certificate = x509.load_pem_x509_certificates(pem)[0]
        names = [
            str(name).lower()
            for extension in certificate.extensions
            if isinstance(extension.value, x509.SubjectAlternativeName)
            for kind in (x509.DNSName, x509.IPAddress)
            for name in extension.value.get_values_for_type(kind)
        ]
    except ValueError, x509.InvalidVersion, x509.DuplicateExtension:
        raise UnusableCertificate(f"{path}: expected a certificate in PEM format (BEGIN CERTIFICATE)") from None
    common_names = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    names = names or [str(each.value).lower() for each in common_names]
    return CertificateFacts(tuple(names), certificate.not_valid_before_utc, certificate.not_valid_after_utc)


def certificate_names(path: str) -> tuple[str, ...]:
    """Returns the names in a certificate file, or none if it is unusable. Starting the server reports that."""
    try:
        return read_certificate(path).names
    except UnusableCertificate:
        return ()


def certificates_in(path: str | Path) -> list[str]:
    """Returns each certificate of a PEM file, without any other text in it. Raises UnusableCertificate."""
    found = _PEM.findall(_content(path).decode("ascii", "replace"))
    if not are_certificates("\n".join(found)):
        raise UnusableCertificate(f"{path}: expected a certificate in PEM format (BEGIN CERTIFICATE)")
    return [f"{each}\n" for each in found]


def pairs_below(folder: str) -> list[tuple[str, str]]:
    """Returns the certificate file and the key file of each subfolder that has both."""
    folders = [each for each in entries_of(Path(folder)) if each.name != AUTHORITIES_FOLDER] if folder else []
    pairs = [(str(each / CERTIFICATE_FILE), str(each / KEY_FILE)) for each in folders]
    return [pair for pair in pairs if all(map(presence.is_reachable, pair))]


def entries_of(folder: Path) -> list[Path]:
    """Returns the sorted entries of a folder, if it is readable, without the ..data folders of a Kubernetes volume."""
    try:
        return sorted(each for each in folder.iterdir() if not each.name.startswith(".."))
    except OSError:
        return []


def load_pair(cert_file: str, key_file: str) -> ssl.SSLContext:
    """Returns a server context for TLS 1.2 and later. Raises UnusableCertificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        # Without a password, OpenSSL would prompt for one on the terminal.
        context.load_cert_chain(cert_file, key_file, password=os.fsencode(os.environ.get(PASSWORD_VARIABLE, "")))
    except OSError as error:
        raise UnusableCertificate(_cause(cert_file, key_file, error)) from None
    return context


def _cause(cert_file: str, key_file: str, error: OSError) -> str:
    """Explains a failed load, because OpenSSL names neither the file nor, usually, the cause."""
    read_certificate(cert_file)
    key = _content(key_file)
    if b"PRIVATE KEY-----" not in key:
        return f"{key_file}: expected a private key in PEM format (BEGIN PRIVATE KEY)"
    if b"ENCRYPTED" in key and os.environ.get(PASSWORD_VARIABLE):
        return f"{key_file}: {PASSWORD_VARIABLE} does not decrypt the key, or the key does not belong to {cert_file}"
    if b"ENCRYPTED" in key:
        return f"{key_file}: the key is encrypted; decrypt it with: openssl pkey -in OLD -out NEW"
    if getattr(error, "reason", "") in ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
        return f"{key_file}: the key does not belong to the first certificate in {cert_file}"
    return f"{cert_file} or {key_file} is incomplete or invalid ({error})"


def _content(path: str | Path) -> bytes:
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise UnusableCertificate(f"{path}: cannot be read ({error.strerror})") from None
