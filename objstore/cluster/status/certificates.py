"""The expiry of the certificates that clients get from this machine, for `objstore status` and `objstore ready`.

Each listener is asked with a handshake, because its files can differ from what it serves: it keeps the previous pair if
the new one is invalid, and never serves a certificate of cert_dir whose names another one has.
"""

from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from objstore.runtime.config.server import ServerSettings
from objstore.runtime.net.listen import Address
from objstore.runtime.net.server_certificate import (
    CertificateFacts,
    UnusableCertificate,
    certificate_names,
    is_ip_address,
    pairs_below,
    read_certificate,
    served_certificate,
)

HANDSHAKE_S = 1.0
_NAMES_MAX = 64


class CertificateFinding(NamedTuple):
    """A certificate that clients reject, or else one whose renewal is overdue."""

    is_rejected: bool
    text: str


def certificate_findings(address: Address, settings: ServerSettings | None, now: datetime) -> list[CertificateFinding]:
    """Returns the findings about the listener of a proxy or a console. It raises nothing.

    settings: The listener's settings, or None if it is only known to use TLS.
    """
    if settings is not None and not (settings.cert_file and settings.monitor_certificate):
        return []
    served = _served(address, settings or ServerSettings.from_pairs({})[0])
    return list(filter(None, (finding_of(each, now) for each in served)))


def finding_of(certificate: CertificateFacts, now: datetime) -> CertificateFinding | None:
    subject = "the certificate" + "".join(f" for {name}" for name in certificate.names[:1] if name.isprintable())
    if now > certificate.valid_until:
        return CertificateFinding(True, f"{subject} expired on {_shown(certificate.valid_until)}")
    if now < certificate.valid_from:
        return CertificateFinding(True, f"{subject} is not valid before {_shown(certificate.valid_from)}")
    if now > certificate.renewal_overdue_from:
        return CertificateFinding(False, f"{subject} expires on {_shown(certificate.valid_until)}")
    return None


def _served(address: Address, settings: ServerSettings) -> list[CertificateFacts]:
    """Returns the distinct certificates of a listener. cert_file stands in for a listener that does not respond."""
    preamble = b"PROXY UNKNOWN\r\n" if settings.require_proxy_protocol else b""
    names = [name for path, _ in pairs_below(settings.cert_dir) for name in certificate_names(path)]
    hosts = dict.fromkeys(["", *(name.replace("*", "any") for name in names if not is_ip_address(name))])
    found = []
    with suppress(OSError, UnusableCertificate):
        for host in list(hosts)[:_NAMES_MAX]:
            with suppress(UnicodeError):  # No client can request this name either.
                found.append(served_certificate(address, host, HANDSHAKE_S, preamble))
    with suppress(UnusableCertificate):
        found = found or [read_certificate(settings.cert_file)]
    return list(dict.fromkeys(found))


def _shown(moment: datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M} UTC"
