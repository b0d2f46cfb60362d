"""The cluster's configuration in the store, as the register /.config/<NUL>cluster/<NUL>configuration.

It is encrypted with a key that is derived from the cluster key, which is always random. The hash secrets may have been
chosen by an operator, and the names on a drive would let a thief test guesses.
"""

import hmac
import logging
from collections.abc import Callable
from dataclasses import replace
from typing import Protocol

from objstore.backend.peers.waker import wake_drives
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import identity_of
from objstore.cluster.strict_json import Fields
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.core.limits import Limits
from objstore.http.client.peer_identity import calling_as
from objstore.proxy.server.app import ProxyApp, make_services
from objstore.proxy.server.register import VALUE_BYTES_MAX, RegisterUnavailable, SealedRegisters
from objstore.proxy.server.settings import ProxySettings
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import shutdown

_NAME = "configuration"
_QUIET = logging.Logger("objstore.config.register", logging.CRITICAL)
"""The caller reports the outcome once, instead of each refused connection."""
_PROXY = {
    "read_local_drives": "no",
    "node_timeout": "5",
    "error_suppression_interval": "0",
    "recheck_account_existence": "0",
    "recheck_container_existence": "0",
}


class ConfigRegister(Protocol):
    """Methods raise RegisterUnavailable, or another DomainError or a ConfigError for a fault of this node's files."""

    def read(self, *, is_writer: bool = True) -> tuple[ClusterConfig, str]:
        """Returns the configuration and its ETag, which is "" if none has been stored.

        Raises WrongRegisterKey after the cluster key has been rotated, until a node has stored its copy again.
        """
        ...

    def write(self, config: ClusterConfig, etag: str) -> bool:
        """Stores a configuration if the register still has this ETag, and returns whether it certainly did."""
        ...

    def close(self) -> None: ...


def open_register(directory: ClusterDirectory) -> ConfigRegister:
    return _StoredRegister(directory)


class _StoredRegister:
    """The caller may be a native thread of a pool. The requests then run in the pool's hub."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory
        self._proxy: tuple[ProxyApp, str] | None = None
        self._hooks: list[shutdown.Hook] = []
        self._known = ClusterConfig(), ""
        self._known_keys: list[bytes] = []

    def read(self, *, is_writer: bool = True) -> tuple[ClusterConfig, str]:
        if (keys := self._keys()) != self._known_keys:
            self._known, self._known_keys = (ClusterConfig(), ""), keys
        found = self._call(lambda registers: registers.read(_NAME, None if is_writer else self._known[1]))
        if found is not None:
            config = ClusterConfig.parse(Fields.parse(found.data, _NAME)) if found.etag else ClusterConfig()
            self._known = config, found.etag
        return self._known

    def write(self, config: ClusterConfig, etag: str) -> bool:
        data = config.encode()
        if len(data) > VALUE_BYTES_MAX:
            raise RegisterUnavailable(f"it would exceed {VALUE_BYTES_MAX >> 20} MiB")
        green.in_hub(self._wake_drives)
        if not etag:
            self._call(SealedRegisters.create_container)
        return self._call(lambda registers: registers.write(_NAME, data, etag))

    def close(self) -> None:
        green.in_hub(lambda: shutdown.run(self._hooks))

    def _call[T](self, request: Callable[[SealedRegisters], T]) -> T:
        keys = self._keys()
        return green.in_hub(lambda: request(self._opened(keys)))

    def _wake_drives(self) -> None:
        cluster = load_cluster(self._directory.etc)
        with calling_as(identity_of(cluster)):
            wake_drives(cluster, "config")

    def _keys(self) -> list[bytes]:
        key = ClusterKeyStore(self._directory.etc, Fs()).current
        purpose = b"objstore cluster configuration"
        return [hmac.digest(each, purpose, "sha256") for each in (key.signing, *key.accepted)]

    def _opened(self, keys: list[bytes]) -> SealedRegisters:
        if self._proxy is None:
            cluster = load_cluster(self._directory.etc)
            prefix = cluster.limits.auto_create_account_prefix
            # A limit that refused the register could never be taken back.
            cluster = replace(cluster, limits=Limits(auto_create_account_prefix=prefix))
            settings = ProxySettings.from_pairs(_PROXY)[0].of_cluster(cluster.is_strong)
            with calling_as(identity_of(cluster)), shutdown.collecting() as self._hooks:
                self._proxy = ProxyApp(make_services(cluster, settings, {}, _QUIET)), f"{prefix}config"
        app, account = self._proxy
        return SealedRegisters(app, keys, account, "cluster", "CONFIG")
