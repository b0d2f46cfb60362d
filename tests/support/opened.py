"""A store that begins on one machine and grows, with each machine in a namespace of a Network (namespaces.py).

    with growing_store(tmp_path, 3) as (first, second, third):
        first.start("--drives", *first.drives(4))
        second.join(first).start()

All commands and requests of a machine run in its namespace, so the servers use their default ports.
"""

import json
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest

from objstore.cluster.state.ring_manifest import RingManifest, read_manifest
from objstore.runtime.disk.fs import Fs
from tests.replay.client import Answer
from tests.support.cluster import PATIENCE_S, Cluster, until
from tests.support.namespaces import Network, why_not

SPREAD_S = 10 * PATIENCE_S
ROOT_KEYS = "MINIO_ROOT_USER=the-owner", "MINIO_ROOT_PASSWORD=a secret for this test"
FAST_REPAIR = [
    f"{daemon}.interval=8"
    for daemon in ("account-replicator", "container-replicator", "object-replicator", "object-reconstructor")
]


class Host(Cluster):
    """One machine. start() creates its directory as `objstore up` does, unless the machine has joined."""

    def __init__(self, root: Path, name: str, network: Network) -> None:
        super().__init__(root / name / "cluster", within=network.within(name))
        self.name, self.ip, self.network = name, network.address(name), network
        self.directory.root.mkdir(parents=True)

    def init(self) -> Host:
        return self

    def wait_ready(self) -> None:
        # The machines that are already running take most of the CPU time.
        until(lambda: "ready: " in self.output() or self._process.poll() is not None, "a start", 5 * PATIENCE_S, 0.2)
        super().wait_ready()

    def drives(self, count: int) -> list[Path]:
        return [self.directory.root.parent / "drives" / f"disk{number}" for number in range(count)]

    def serve_like_minio(self) -> Host:
        """Starts `objstore server` with one drive, and from then on uses the directory on that drive."""
        (drive,) = self.drives(1)
        self.directory = type(self.directory)(drive / ".objstore")
        self.directory.root.mkdir(parents=True)
        self.within = (
            *self.within,
            "env",
            *ROOT_KEYS,
            f"HOME={drive.parent}",
            "MINIO_BROWSER=off",
            "OBJSTORE_PART_POWER=4",
        )
        # Cluster appends the directory, and this option ignores one that has no certificates.
        self._up = ("server", drive, "--address", "127.0.0.1:9000", "--config-dir")
        return self.start()

    def objstore(self, *arguments: object) -> tuple[int, str, str]:
        words = [str(word) for word in (*self.within, *self.program, *arguments)]
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=4 * PATIENCE_S)
        return done.returncode, done.stdout, done.stderr

    def run(self, command: str, action: str, *words: object) -> str:
        code, output, error = self.objstore(command, action, self.directory.root, *words)
        assert code == 0, output + error
        return output

    def ask(self, *arguments: Any, **options: Any) -> Answer:
        return self.network.call(self.name, super().ask, *arguments, **options)

    def join(self, first: Host, drive_count: int = 1) -> Host:
        """Joins without starting. The first token opens the cluster."""
        token = first.run("node", "token", "--yes").strip()
        if ROOT_KEYS[0] in first.within:
            self.within = (*self.within, "env", *ROOT_KEYS)
        words = "--token", token, "--dir", self.directory.root, "--proxy-workers", 1, "--no-up"
        code, output, error = self.objstore("join", f"{first.ip}:6199", *words, "--drives", *self.drives(drive_count))
        assert code == 0, output + error
        return self

    @property
    def manifest(self) -> RingManifest:
        return read_manifest(self.directory.etc, Fs()) or RingManifest()

    @property
    def has_steps(self) -> bool:
        """Whether a change is in progress. Only the ring coordinator knows."""
        manifest = self.manifest
        return manifest.has_more or manifest.is_moving

    def machines(self) -> dict[str, Any]:
        """Returns what status says about the loss of a machine."""
        return json.loads(self.objstore("status", self.directory.root, "--json")[1])["machines"]

    def wait_until_spread(self) -> None:
        until(lambda: not self.has_steps, "the last step has ended", SPREAD_S, 1)
        line = "data and requests survive the loss of any one"
        until(lambda: line in self.objstore("status", self.directory.root)[1], f"status says: {line}", SPREAD_S, 5)


@contextmanager
def growing_store(root: Path, count: int) -> Iterator[list[Host]]:
    """Yields machines that have not been started, or skips the test if namespaces cannot be created."""
    if reason := why_not():
        pytest.skip(reason)
    with ExitStack() as stack:
        network = stack.enter_context(Network([f"m{number}" for number in range(1, count + 1)]))
        hosts = [Host(root, name, network) for name in network.names]
        for host in hosts:
            stack.callback(host.close)
        yield hosts
