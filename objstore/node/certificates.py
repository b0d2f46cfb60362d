"""Keeps the certificate of a running server current: reloads changed files, and renews a self-signed certificate."""

from __future__ import annotations

import hashlib
import logging
import ssl
from datetime import UTC, datetime
from pathlib import Path

from objstore.cluster.local import self_signed
from objstore.cluster.local.servers import ServerFile
from objstore.runtime import green
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.server_certificate import UnusableCertificate, load_pair

CHECK_INTERVAL_S = 2.0
_RENEWAL_INTERVAL_S = 3600.0
_log = logging.getLogger("objstore.tls")


class CertificateReloader:
    """Makes the new connections of a listener use the last valid content of a certificate file and a key file.

    The files are compared by content, so it does not matter whether they are rewritten, renamed or reached through a
    symbolic link that changes, as in a Kubernetes volume.
    """

    def __init__(self, listening: ssl.SSLContext, cert_file: str, key_file: str) -> None:
        self._files = cert_file, key_file
        self._current = listening
        self._seen: tuple[bytes | None, ...] = ()
        # A certificate cannot be replaced safely inside a context: a failed load would leave it without a usable key.
        # OpenSSL calls this for every handshake, with or without a server name.
        listening.sni_callback = self._select

    def check(self) -> None:
        """Loads the files if they have changed since the last call. It reads files, so it must run in a thread."""
        content = tuple(map(_digest, self._files))
        if content == self._seen:
            return
        is_first, self._seen = not self._seen, content
        try:
            self._current = load_pair(*self._files)
        except UnusableCertificate as error:
            _log.error("the certificate was not reloaded, and the previous one stays in use: %s", error)
        else:
            if not is_first:
                _log.info("certificate reloaded file=%s", self._files[0])

    def _select(self, session: ssl.SSLObject | ssl.SSLSocket, name: str | None, listening: object) -> None:
        session.context = self._current


def keep_current(server: ServerFile, listening: ssl.SSLContext, *, renews: bool) -> None:
    """Runs for the life of the process. `renews` is true in the one process that renews a self-signed certificate."""
    reloader = CertificateReloader(listening, server.settings.cert_file, server.settings.key_file)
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
            self_signed.renew(files, server.settings.bind_ip, datetime.now(UTC), Fs())
    except OSError as error:
        _log.error("the self-signed certificate cannot be renewed: %s", error)


def _digest(path: str) -> bytes | None:
    try:
        return hashlib.sha256(Path(path).read_bytes()).digest()
    except OSError:
        return None
