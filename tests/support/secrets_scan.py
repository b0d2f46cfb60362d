"""Searches for a cluster's secrets in places where other users could read them, and in a file that is published."""

import json
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

from objstore.cluster.trust.live_traffic import read_policy
from objstore.replication.rsync_login import credentials
from tests.support.cluster import Cluster

_PART = 16


def exposures(cluster: Cluster, *more_secrets: str) -> list[str]:
    """Returns the places that expose the cluster key, the password of rsync or one of `more_secrets`."""
    secrets = [*_traffic_secrets(cluster), *more_secrets]
    return [place for place, data in _public_data(cluster) if any(secret.encode() in data for secret in secrets)]


def exposures_in_file(cluster: Cluster, path: Path, *more_secrets: str) -> list[str]:
    """Returns those of the same secrets of which a file has any 16 characters, also percent-encoded or as JSON."""
    text = path.read_text()

    def is_exposed(spelling: str) -> bool:
        return any(spelling[start : start + _PART] in text for start in range(max(0, len(spelling) - _PART) + 1))

    return [
        secret
        for secret in (*_traffic_secrets(cluster), *more_secrets)
        if any(map(is_exposed, (secret, quote(secret), quote(secret, safe=""), json.dumps(secret)[1:-1])))
    ]


def _traffic_secrets(cluster: Cluster) -> list[str]:
    keys = read_policy(cluster.directory.etc).keys
    assert keys, "the cluster has a key"
    return [*(key.hex() for key in keys), *(credentials(key)[1] for key in keys)]


def _public_data(cluster: Cluster) -> Iterator[tuple[str, bytes]]:
    yield "the output", cluster.output().encode()
    yield "the logs", cluster.logs().encode()
    for pid in cluster.supervisor_pid, *cluster.pids():
        with suppress(FileNotFoundError, ProcessLookupError):
            yield f"the arguments of process {pid}", Path(f"/proc/{pid}/cmdline").read_bytes()
    for path in cluster.directory.root.rglob("*"):
        with suppress(FileNotFoundError):
            mode = path.lstat().st_mode
            if stat.S_ISREG(mode) and mode & (stat.S_IRGRP | stat.S_IROTH):
                yield str(path), path.read_bytes()
