"""Nodes that run like the pods of a StatefulSet, each with its own network, host name and hosts file.

    with Network(["p0", "p1", "p2"]) as network:
        pod = Pod(tmp_path, network, "p0", "store-0")
        pod.publish({"store-0.peers": network.address("p0")})      the names that this pod can resolve
        pod.launch({"OBJSTORE_PEERS": …})

This requires root (see why_not() in namespaces.py). The mounts exist only in each pod's own mount namespace.
"""

import functools
import os
import shutil
import subprocess
import warnings
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from objstore.runtime.process import current
from tests.replay.client import Answer
from tests.support.cluster import PATIENCE_S, TODAY, Cluster, until
from tests.support.namespaces import Network

_ENTER = """\
mount --bind "$1/hosts" /etc/hosts && mount --bind "$1/nsswitch.conf" /etc/nsswitch.conf &&
echo "$2" > /proc/sys/kernel/hostname && shift 2 && exec "$@"
"""
_API_PORT = 8080


class Pod(Cluster):
    """One node. `plug` is its name in the network. Its volume is the cluster directory."""

    def __init__(self, root: Path, network: Network, plug: str, hostname: str) -> None:
        self.plug, self.hostname, self._network = plug, hostname, network
        self._files = root / hostname
        self._files.mkdir()
        (self._files / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
        self.publish({})
        enter = ["unshare", "--uts", "--mount", "sh", "-c", _ENTER, "sh", str(self._files), hostname]
        super().__init__(self._files / "data", within=[*network.within(plug), *enter])

    def publish(self, addresses: Mapping[str, str]) -> None:
        """Replaces the names that the pod can resolve. The file keeps its inode, because it is bind-mounted."""
        lines = ["127.0.0.1 localhost", *(f"{address} {name}" for name, address in addresses.items())]
        with open(os.open(self._files / "hosts", os.O_WRONLY | os.O_CREAT, 0o644), "w") as file:
            file.write("\n".join(lines).ljust(4095) + "\n")

    def launch(self, variables: Mapping[str, str], *command: object) -> None:
        """Runs `objstore up DIR`, or another command, with these variables and without waiting for it."""
        assert self._process is None or self._process.poll() is not None, "running already"
        self._tokens.clear()
        with open(self.output_file, "wb") as output, warnings.catch_warnings():
            # eventlet warns at every fork of a process that has imported it, and preexec_fn implies a fork.
            warnings.simplefilter("ignore", DeprecationWarning)
            self._process = subprocess.Popen(
                [*self.within, *map(str, command or (*TODAY, "up", self.directory.root))],
                env={"PATH": os.environ["PATH"], **variables},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                preexec_fn=functools.partial(current.die_with_parent, os.getpid()),
            )

    def wait_ready(self) -> None:
        def is_ready() -> bool:
            assert self.exit_code is None, f"{self.hostname} has ended:\n{self.output()}"
            return (self.status() or {}).get("state") == "ready"

        until(is_ready, f"{self.hostname} has started", 3 * PATIENCE_S, 0.2)

    def wait_for_output(self, text: str) -> None:
        try:
            until(lambda: text in self.output(), f"{self.hostname} prints {text!r}", 2 * PATIENCE_S, 0.1)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.output()}") from None

    @property
    def exit_code(self) -> int | None:
        assert self._process is not None
        return self._process.poll()

    def kill(self) -> None:
        """Ends the pod with SIGKILL, whether or not its servers have started."""
        assert self._process is not None
        self._process.kill()
        self._process.wait()

    def lose_volume(self) -> None:
        shutil.rmtree(self.directory.root)

    def execute(self, *arguments: object) -> tuple[int, str]:
        """Runs an `objstore` command inside the pod, and returns its exit code and output."""
        words = [*self.within, *TODAY, *map(str, arguments)]
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=2 * PATIENCE_S)
        return done.returncode, done.stdout + done.stderr

    @property
    def output_file(self) -> Path:
        return self._files / "output"

    @property
    def address(self) -> tuple[str, int]:
        return self._network.address(self.plug), _API_PORT

    def ask(self, *arguments: Any, **options: Any) -> Answer:
        return self._network.call(self.plug, super().ask, *arguments, **options)
