"""The traffic policy of a node (core/traffic.py), which follows swift.conf and the cluster key while a process runs.

A key rotation passes through its phases as fast as the nodes can write their files. Each handshake therefore compares
the status of both files with the one that was read last. If a file becomes unusable, the previous policy stays.
"""

import logging
import os
import ssl
import time
from collections.abc import Callable
from pathlib import Path

from objstore.cluster.trust.cluster_key import KEY_FILE, ClusterKeyStore, KeyFileError, RotationPhase
from objstore.core.traffic import TrafficMode, TrafficPolicy
from objstore.runtime.config.cluster import FILE_NAME, OWN_SECTION, TRAFFIC_KEY, load_cluster
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.disk.fs import Fs
lazy from objstore.cluster.trust.traffic_tls import tls_context

RECENT_S = 1.0
_log = logging.getLogger("objstore.traffic")


def read_policy(swift_dir: Path) -> TrafficPolicy:
    """Reads the policy from a directory. Raises ConfigError, also if the mode needs a key and there is none."""
    cluster = load_cluster(swift_dir)
    try:
        key = ClusterKeyStore(swift_dir, Fs()).current
    except KeyFileError as error:
        if cluster.traffic is TrafficMode.OPEN:
            return TrafficPolicy(cluster.traffic)
        expected = "the same cluster key on every node"
        problem = ConfigProblem(
            str(swift_dir / FILE_NAME), OWN_SECTION, TRAFFIC_KEY, cluster.traffic, expected, str(error)
        )
        raise ConfigError([problem]) from None
    keys = key.accepted[::-1] if key.phase is RotationPhase.ANNOUNCED else key.accepted
    return TrafficPolicy(cluster.traffic, keys)


class LiveTraffic:
    """A TrafficSource (http/transport/traffic.py) for the files in `swift_dir`, which it reads when first needed."""

    def __init__(self, swift_dir: Path, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._swift_dir = swift_dir
        self._paths = (str(swift_dir / FILE_NAME), str(swift_dir / KEY_FILE))
        self._monotonic = monotonic
        self._policy: TrafficPolicy | None = None
        self._signatures: list[tuple[int, ...]] = []
        self._checked_s = 0.0

    def open(self) -> LiveTraffic:
        """Reads the files now. Raises ConfigError."""
        self.current()
        return self

    def current(self) -> TrafficPolicy:
        signatures = [_signature(path) for path in self._paths]
        if self._policy is None:
            self._policy = read_policy(self._swift_dir)
        elif signatures != self._signatures:
            try:
                self._policy = read_policy(self._swift_dir)
            except ConfigError as error:
                _log.error("keeping the previous rules for cluster traffic: %s", error.problems[0])
        self._signatures, self._checked_s = signatures, self._monotonic()
        return self._policy

    def recent(self) -> TrafficPolicy:
        if self._policy is None or self._monotonic() - self._checked_s >= RECENT_S:
            return self.current()
        return self._policy

    def tls_context(self, key: bytes, *, is_server: bool) -> ssl.SSLContext:
        return tls_context(key, is_server=is_server)


def _signature(path: str) -> tuple[int, ...]:
    try:
        status = os.stat(path)
    except OSError:
        return ()
    return status.st_ctime_ns, status.st_size, status.st_ino
