"""How a TLS client verifies a server: the one place that makes a context from trust settings.

Called by the HTTP client for outside services (http/outgoing.py, and by it for LDAP and KMIP), the memcached filter and
the command line client. The rules are the same on every Python; ssl.create_default_context() alone has changed them.
"""

from __future__ import annotations

import ssl


def client_context(
    ca_file: str | None = None, *, is_insecure: bool = False, cert_file: str | None = None, key_file: str | None = None
) -> ssl.SSLContext:
    """A context for TLS 1.2 and later that verifies the server's certificate chain and its name.

    ca_file: trusted authorities in PEM; None: the system's.
    is_insecure: verify nothing, for tests and closed networks.
    cert_file, key_file: the client's own certificate and its key, which may stand in cert_file.
    Raises OSError (ssl.SSLError among them) for files that cannot be used.
    """
    context = ssl.create_default_context(cafile=ca_file)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    # Python 3.13 sets both flags, earlier versions neither.
    # STRICT refuses the certificates of most private authorities (no Authority Key Identifier, basicConstraints not
    # critical): an upgrade of Python would cut off Keystone, LDAP, KMIP and memcached.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    # PARTIAL_CHAIN lets a chain end at any certificate in ca_file, such as an intermediate authority. It accepts more,
    # never less, so that all versions accept what any of them does.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    # Early releases of 3.11, Debian 12's among them, take a connection that was cut for one that has ended.
    context.options &= ~getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)
    if is_insecure:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    if cert_file:
        context.load_cert_chain(cert_file, key_file)
    return context
