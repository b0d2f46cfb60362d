"""The doctor's checks of the TLS certificates of the proxy and the console."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from objstore.cli.doctor.checks import DoctorFinding
from objstore.cluster.local.self_signed import SelfSignedFiles
from objstore.cluster.local.servers import ServerFile
from objstore.runtime.net.server_certificate import UnusableCertificate, load_pair, read_certificate


def check_certificates(servers: Sequence[ServerFile], now: datetime) -> Iterator[DoctorFinding]:
    """Yields the certificates that the servers cannot load or that clients reject."""
    for server in _one_per_pair(servers):
        path = server.settings.cert_file
        try:
            load_pair(path, server.settings.key_file)
            certificate = read_certificate(path)
        except UnusableCertificate as error:
            yield DoctorFinding("tls", str(error), "correct the file, because the server cannot start with it")
            continue
        if now > certificate.valid_until:
            yield DoctorFinding("tls", f"{path} expired on {_shown(certificate.valid_until)}", _renewal(server))
        elif now < certificate.valid_from:
            text = f"{path} is not valid before {_shown(certificate.valid_from)}"
            yield DoctorFinding("tls", text, "check this node's clock")


def certificate_warnings(servers: Sequence[ServerFile], now: datetime) -> Iterator[DoctorFinding]:
    """Yields the certificates that expire soon, and a console whose scheme differs from the proxy's."""
    for server in _one_per_pair(servers):
        try:
            certificate = read_certificate(server.settings.cert_file)
        except UnusableCertificate:
            continue
        until = certificate.valid_until
        if certificate.renewal_overdue_from < now <= until:
            yield DoctorFinding("tls", f"{server.settings.cert_file} expires on {_shown(until)}", _renewal(server))
    by_role = {server.role: server for server in servers}
    proxy, console = by_role.get("proxy-server"), by_role.get("console")
    if proxy and console and proxy.settings.cert_file and not console.settings.cert_file:
        yield DoctorFinding(
            "tls",
            "the proxy uses HTTPS, but the console uses plain HTTP, which exposes its sessions and objects",
            f"copy cert_file and key_file to {console.ini.path}, or start with --tls-cert and --tls-key",
        )


def _one_per_pair(servers: Sequence[ServerFile]) -> list[ServerFile]:
    pairs = {(each.settings.cert_file, each.settings.key_file): each for each in servers if each.settings.cert_file}
    return list(pairs.values())


def _renewal(server: ServerFile) -> str:
    if SelfSignedFiles.in_etc(server.swift_dir).is_used_as(server.settings.cert_file):
        return "objstore up renews it when it starts; if it is running, see the errors of the proxy and the agent"
    return "replace the certificate and its key, which running servers load within seconds"


def _shown(moment: datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M} UTC"
