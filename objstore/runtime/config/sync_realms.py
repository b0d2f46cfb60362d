"""container-sync-realms.conf, beside swift.conf: the keys and clusters of every realm.

    [realm name]
    key = …                      signs requests and is accepted
    key2 = …                     is also accepted, during a key rotation
    cluster_<name> = https://host/v1/

The file is reloaded when it changes. If it cannot be read, the previous realms stay in use. See doc/formats/servers.md.
"""

import logging
import os
import time
from collections.abc import Callable
from pathlib import Path

from objstore.core.sync_realms import Realm, Realms
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.inifile import DEFAULT, read_optional_ini

FILE_NAME = "container-sync-realms.conf"
_CLUSTER = "cluster_"
_CHECK_INTERVAL_S = 5.0
_log = logging.getLogger("objstore.container-sync")


def load_realms(path: Path) -> Realms:
    """Reads the realms from a file. A missing file means no realms. Raises ConfigError."""
    ini, realms, problems = read_optional_ini(path), {}, []
    for name in ini.sections:
        if name == DEFAULT:
            continue
        pairs = {key.lower(): value for key, value in ini.pairs(name).items()}
        keys = tuple(pairs[key].strip() for key in ("key", "key2") if pairs.get(key, "").strip())
        clusters = {
            key.removeprefix(_CLUSTER).upper(): value.strip()
            for key, value in pairs.items()
            if key.startswith(_CLUSTER)
        }
        if not keys:
            problems.append(ConfigProblem(str(path), name, "key", "", "a key that all clusters of the realm share"))
        for cluster, url in clusters.items():
            if not url.startswith(("http://", "https://")):
                problems.append(
                    ConfigProblem(str(path), name, _CLUSTER + cluster.lower(), url, "a URL such as https://host/v1/")
                )
        realms[name.upper()] = Realm(name.upper(), keys, clusters)
    if problems:
        raise ConfigError(problems)
    return Realms(realms)


class LiveRealms:
    """The current realms of a directory, reloaded when the file changes."""

    def __init__(self, swift_dir: Path, monotonic: Callable[[], float] = time.monotonic) -> None:
        """Loads the realms. Raises ConfigError, so that a server does not start with an invalid file."""
        self._path = swift_dir / FILE_NAME
        self._monotonic = monotonic
        self._signature = self._read_signature()
        self._checked_s = monotonic()
        self._realms = load_realms(self._path)

    @property
    def current(self) -> Realms:
        now_s = self._monotonic()
        if now_s - self._checked_s >= _CHECK_INTERVAL_S:
            self._checked_s = now_s
            signature = self._read_signature()
            if signature != self._signature:
                self._signature = signature
                self._reload()
        return self._realms

    def _reload(self) -> None:
        try:
            self._realms = load_realms(self._path)
        except ConfigError as error:
            _log.error("%s: keeping the previous realms: %s", self._path, error)

    def _read_signature(self) -> tuple[int, ...] | None:
        try:
            status = os.stat(self._path)
        except OSError:
            return None
        return status.st_mtime_ns, status.st_size, status.st_ino
