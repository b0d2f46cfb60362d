"""Server verification for TLS clients. This is the only module that builds a context from trust settings.

Its callers are the HTTP client for external services (http/client/external.py, and through it LDAP and KMIP), the
memcached filter, the sender for Redis and the command line client.
"""

from __future__ import annotations

import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile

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
    """Returns all authorities for a library that builds its own context, or "" if those of the system suffice."""
    if not _further_authorities:
        return ""
    system = ssl.get_default_verify_paths().cafile
    return f"{Path(system).read_text('ascii', 'ignore') if system else ''}\n{_further_authorities}"


def client_context(
    ca_file: str | None = None, *, is_insecure: bool = False, cert_file: str | None = None, key_file: str | None = None
) -> ssl.SSLContext:
    """Returns a context for TLS 1.2 and later that verifies the server's certificate chain and host name.

    ca_file: The trusted authorities in PEM format, or None for those of the system and of trust_also().
    is_insecure: Disables verification, for tests and closed networks.
    cert_file, key_file: The client's own certificate and its key. The key may be in cert_file.

    Raises OSError, including ssl.SSLError, if a file cannot be used.
    """
    context = ssl.create_default_context(cafile=ca_file)
    if ca_file is None and _further_authorities:
        context.load_verify_locations(cadata=_further_authorities)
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
