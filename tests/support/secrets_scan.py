"""Searches for the secrets that protect the traffic between servers in places where other users could read them."""

from __future__ import annotations

import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from objstore.cluster.trust.live_traffic import read_policy
from objstore.replication.rsync_login import credentials
from tests.support.cluster import Cluster


def exposures(cluster: Cluster, *more_secrets: str) -> list[str]:
    """Returns the places that expose the cluster key, the password of rsync or one of `more_secrets`."""
    keys = read_policy(cluster.directory.etc).keys
    secrets = [*(key.hex() for key in keys), *(credentials(key)[1] for key in keys), *more_secrets]
    assert keys, "the cluster has a key"
    return [place for place, data in _public_data(cluster) if any(secret.encode() in data for secret in secrets)]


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
