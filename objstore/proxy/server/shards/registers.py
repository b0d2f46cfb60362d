"""The proxy's implementation of ShardMapService. Each root has a register (server/register.py), which only daemons use.

/.sharding/<NUL>maps/<NUL><SHA-256 of account/container>
"""

import hashlib
import hmac
from collections.abc import Iterator
from contextlib import contextmanager

from objstore.http.wsgi.environ import WSGIApp
from objstore.proxy.server.register import RegisterUnavailable, SealedRegisters
from objstore.proxy.server.services import Services


class ShardMapRegisters:
    """`proxy` is the bare proxy application."""

    def __init__(self, services: Services, proxy: WSGIApp) -> None:
        secrets, prefix = services.cluster.secrets, services.cluster.limits.auto_create_account_prefix
        key = hmac.digest(secrets.prefix + b"\0" + secrets.suffix, b"objstore shard maps", "sha256")
        self._registers = SealedRegisters(proxy, [key], f"{prefix}sharding", "maps", "SHARD")

    def read(self, root: str) -> tuple[bytes, str]:
        with _explained():
            # A write in doubt cannot be resolved while a node is down. The next compare-and-set rules it out instead.
            stored = self._registers.read(_name(root), known_etag="")
        assert stored is not None
        return stored

    def replace(self, root: str, data: bytes, etag: str) -> str | None:
        with _explained():
            if not etag:
                self._registers.create_container()
            return self._registers.replace(_name(root), data, etag)

    def remove(self, root: str, etag: str) -> bool:
        with _explained():
            return self._registers.remove(_name(root), etag)


@contextmanager
def _explained() -> Iterator[None]:
    """Names the register in an error, which the log and `objstore status` show as the reason for a delay."""
    try:
        yield
    except RegisterUnavailable as error:
        raise RegisterUnavailable(f"the object that stores its map of shards is unavailable: {error}") from None


def _name(root: str) -> str:
    return hashlib.sha256(root.encode()).hexdigest()
