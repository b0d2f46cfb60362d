"""Copying a database file into a peer's tmp/ with rsync, through the module its node serves.
See doc/formats/databases.md.

rsync runs as a child process that a native thread waits for; it is never asked to use a shell or ssh.
"""

from __future__ import annotations

import subprocess
import tempfile
import threading
from dataclasses import dataclass

from objstore.replication.rsync_module import PROGRAM, cluster_options, module_of
from objstore.replication.rsync_process import CANCELLED, exit_code
from objstore.ring.model import Node

_ERROR_BYTES_MAX = 500
_GRACE_S = 5.0


@dataclass(frozen=True, slots=True)
class Rsync:
    """module: a template (rsync_module.py). Seconds are whole, as rsync takes them. is_compressed: between regions.
    cluster: the sender's cluster ID."""

    module: str
    timeout_s: int = 60
    connect_timeout_s: int = 3
    is_compressed: bool = False
    cluster: str = ""

    def command(self, source: str, node: Node, name: str, *, is_far: bool = False) -> list[str]:
        """is_far: in another region. Raises ValueError for a node whose module could not be one."""
        options = ["--quiet", "--no-motd", f"--timeout={self.timeout_s}", f"--contimeout={self.connect_timeout_s}"]
        options += ["--whole-file", "--times", *cluster_options(self.cluster)]
        if self.is_compressed and is_far:
            options.append("--compress")
        return [PROGRAM, *options, "--", source, f"{module_of(self.module, node)}/{node.name}/tmp/{name}"]

    def push(self, command: list[str], cancelled: threading.Event | None = None) -> str:
        """Run it and wait (blocks: for a native thread); "" when the file arrived, else what rsync said."""
        with tempfile.TemporaryFile() as errors:
            try:
                # No pipes: reading them would need select(), which is green in this process, and this thread is not.
                child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=errors)
            except OSError as error:
                return str(error)
            code = exit_code(child, _wait_s(self.timeout_s, self.connect_timeout_s), cancelled)
            if code is None:
                return CANCELLED if cancelled is not None and cancelled.is_set() else "not done in time"
            if code == 0:
                return ""
            errors.seek(0)
            said = errors.read(_ERROR_BYTES_MAX).decode(errors="replace").strip()
            return f"exit code {code}: {said}"


def _wait_s(timeout_s: int, connect_timeout_s: int) -> float:
    """rsync's own timeout is one of silence; a transfer that goes on may take this long in all."""
    return connect_timeout_s + max(timeout_s, 1) * 60 + _GRACE_S
