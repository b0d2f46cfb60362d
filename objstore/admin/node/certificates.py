"""Keeps the certificate of a running server current: reloads changed files, and renews a self-signed certificate."""

import hashlib
import logging
import ssl
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from objstore.cluster.directory import MEMBERS_FILE
from objstore.cluster.local import self_signed
from objstore.cluster.local.servers import ServerFile
from objstore.core.errors import LockTimeout
from objstore.runtime import green
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.server_certificate import (
    CertificateFacts,
    UnusableCertificate,
    load_pair,
    pairs_below,
    read_certificate,
)

CHECK_INTERVAL_S = 2.0
_RENEWAL_INTERVAL_S = 3600.0
_log = logging.getLogger("objstore.tls")


class CertificateReloader:
    """Gives each new connection of a listener the last valid certificate for the name that the client requests.

    cert_file and key_file serve every name that no subfolder of cert_dir has a certificate for. The files are compared
    by content, so it does not matter whether they are rewritten, renamed or reached through a symbolic link that
    changes, as in a Kubernetes volume.
    """

    def __init__(self, listening: ssl.SSLContext, cert_file: str, key_file: str, cert_dir: str) -> None:
        self._default = _Pair((cert_file, key_file), listening)
        self._cert_dir = cert_dir
        self._others: list[_Pair] = []
        # A certificate cannot be replaced safely inside a context: a failed load would leave it without a usable key.
        # OpenSSL calls this for every handshake, with or without a server name.
        listening.sni_callback = self._select

    def check(self) -> None:
        """Loads the files that have changed since the last call. It reads files, so it must run in a thread."""
        known = {pair.files: pair for pair in self._others}
        others = [known.get(files) or _Pair(files) for files in pairs_below(self._cert_dir)]
        for pair in (self._default, *others):
            pair.check(reads_names=bool(others))
        self._others = others

    def _select(self, session: ssl.SSLObject | ssl.SSLSocket, name: str | None, listening: object) -> None:
        fitting = (pair for pair in (self._default, *self._others) if name and pair.facts and pair.facts.covers(name))
        context = next(fitting, self._default).context
        assert context is not None
        session.context = context


@dataclass(slots=True)
class _Pair:
    """A certificate file and a key file, with their last valid content. A pair that has `facts` has a `context`."""

    files: tuple[str, str]
    context: ssl.SSLContext | None = None
    facts: CertificateFacts | None = None
    seen: tuple[object, ...] = ()

    def check(self, *, reads_names: bool) -> None:
        """reads_names: Whether `facts` is needed. Reading it loads a large library."""
        state = (*map(_digest, self.files), reads_names)
        if state == self.seen:
            return
        is_first, self.seen = not self.seen, state
        try:
            context, facts = load_pair(*self.files), read_certificate(self.files[0]) if reads_names else None
        except UnusableCertificate as error:
            if self.context is None:
                _log.error("the certificate is not used: %s", error)
            else:
                _log.error("the certificate was not reloaded, and the previous one stays in use: %s", error)
            return
        self.context = context
        self.facts = facts
        if not is_first:
            _log.info("certificate reloaded file=%s", self.files[0])


def loaded(server: ServerFile, listening: ssl.SSLContext) -> CertificateReloader:
    """Returns a reloader that has loaded all certificates, so that the first client already gets the right one."""
    settings = server.settings
    reloader = CertificateReloader(listening, settings.cert_file, settings.key_file, settings.cert_dir)
    reloader.check()
    return reloader


def keep_current(
    server: ServerFile, listening: ssl.SSLContext, *, renews: bool, reloader: CertificateReloader | None = None
) -> None:
    """Runs for the life of the process. `renews` is true in the one process that renews a self-signed certificate."""
    reloader = reloader or loaded(server, listening)
    pool, renew_at_s = green.ThreadPool(1), 0.0
    while True:
        if renews and green.monotonic() >= renew_at_s:
            renew_at_s = green.monotonic() + _RENEWAL_INTERVAL_S
            pool.run(_renew, server)
        pool.run(reloader.check)
        green.sleep(CHECK_INTERVAL_S)


def _renew(server: ServerFile) -> None:
    files = self_signed.SelfSignedFiles.in_etc(server.swift_dir)
    try:
        if files.is_used_as(server.settings.cert_file):
            # With several machines, only the agent knows whether this one may create an authority.
            has_agent = presence.exists(server.swift_dir / MEMBERS_FILE)
            signer = (lambda request: "") if has_agent else None
            self_signed.renew(files, server.settings.bind_ip, datetime.now(UTC), Fs(), signer)
    except (OSError, LockTimeout) as error:
        _log.error("the self-signed certificate cannot be renewed: %s", error)


def _digest(path: str) -> bytes | None:
    try:
        return hashlib.sha256(Path(path).read_bytes()).digest()
    except OSError:
        return None
