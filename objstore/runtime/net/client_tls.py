"""Server verification for TLS clients. This is the only module that builds a context from trust settings.

Its callers are the HTTP client for external services (http/client/external.py, and through it LDAP and KMIP), the
memcached filter, the sender for Redis and the command line client. The senders for Kafka and AMQP take
default_authorities().

The system's authorities are those of the operating system. OpenSSL's default paths are not used, because a Python such
as conda-forge's has its own bundle there, which lacks what an administrator adds and keeps what one removes.
The package truststore is no help: on Linux it prefers those paths too.
"""

import os
import ssl
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import NamedTemporaryFile

from objstore.runtime.disk import presence

SYSTEM_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Alpine, Arch, NixOS
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora, RHEL
    "/etc/ssl/ca-bundle.pem",  # SUSE
    "/etc/ssl/cert.pem",  # macOS, the BSDs
    ssl.get_default_verify_paths().openssl_cafile,  # An image without any authorities of its own
)
SYSTEM_DIRECTORY = "/etc/ssl/certs"
_HASHED_NAME = "[0-9a-f]" * 8 + ".[0-9]*"
"""The files in a directory that OpenSSL trusts. `openssl rehash` gives them these names."""
_further_authorities = ""


def trust_also(authorities: str) -> None:
    """Sets the certificates in PEM format that this process and its children trust besides those of the system."""
    global _further_authorities
    _further_authorities = authorities


def are_certificates(text: str) -> bool:
    """Returns whether OpenSSL can load PEM text. It accepts old authorities that the package cryptography refuses."""
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=text)
    except OSError, ValueError:
        return False
    return True


def default_authorities() -> str:
    """Returns all authorities for a library that builds its own context, in PEM format."""
    bundle, directories = _system_paths()
    hashed = (path for each in directories.split(":") if each for path in _hashed_files(Path(each)))
    bundled = _certificates_in(Path(bundle))
    others = (text for text in map(_certificates_in, hashed) if text not in bundled)
    return "\n".join(filter(None, (bundled, *others, _further_authorities)))


def client_context(
    ca_file: str | None = None, *, is_insecure: bool = False, cert_file: str | None = None, key_file: str | None = None
) -> ssl.SSLContext:
    """Returns a context for TLS 1.2 and later that verifies the server's certificate chain and host name.

    ca_file: The trusted authorities in PEM format, or None for those of the system and of trust_also().
    is_insecure: Disables verification, for tests and closed networks.
    cert_file, key_file: The client's own certificate and its key. The key may be in cert_file.

    Raises OSError, including ssl.SSLError, if a file cannot be used.
    """
    context = ssl.create_default_context(cafile=ca_file) if ca_file else _default_context()
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    # STRICT refuses the certificates of most private authorities (no Authority Key Identifier, basicConstraints not
    # critical), which would cut off Keystone, LDAP, KMIP and memcached.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if is_insecure:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    if cert_file:
        context.load_cert_chain(cert_file, key_file)
    return context


@contextmanager
def authorities_file(authorities: str) -> Iterator[str | None]:
    """Provides certificates as a file, for a library that accepts only a path. It is None if there are none."""
    if not authorities:
        yield None
        return
    with NamedTemporaryFile("w", suffix=".pem") as file:
        file.write(authorities)
        file.flush()
        yield file.name


def _default_context() -> ssl.SSLContext:
    bundle, directories = _system_paths()
    context = ssl.create_default_context(capath=directories, cadata=_further_authorities or None)
    with suppress(OSError):  # As for OpenSSL, a bundle that is missing or empty has no authorities.
        context.load_verify_locations(bundle)
    return context


def _system_paths() -> tuple[str, str]:
    """Returns the system's bundle, and its directories with colons between them. Each has a variable of OpenSSL."""
    bundle = os.environ.get("SSL_CERT_FILE") or next(filter(presence.is_usable_file, SYSTEM_BUNDLES), os.devnull)
    return bundle, os.environ.get("SSL_CERT_DIR") or SYSTEM_DIRECTORY


def _hashed_files(directory: Path) -> list[Path]:
    try:
        return presence.matching(directory, _HASHED_NAME)
    except OSError:
        return []  # OpenSSL skips a directory that it cannot read.


def _certificates_in(path: Path) -> str:
    try:
        return path.read_text("ascii", "ignore").strip()
    except OSError:
        return ""
