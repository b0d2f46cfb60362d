"""Transfer of a database file to a peer's tmp/ with rsync, through the module that the peer serves.

rsync runs as a child process, without a shell or ssh, and a native thread waits for it. See doc/formats/databases.md.
"""

import subprocess
import tempfile
import threading
from dataclasses import dataclass

from objstore.http.transport.traffic import TrafficSource
from objstore.replication.rsync_login import environment
from objstore.replication.rsync_module import PROGRAM, cluster_options, module_of
from objstore.replication.rsync_process import CANCELLED, exit_code
from objstore.ring.model import ReplicaLocation

_ERROR_BYTES_MAX = 500
_GRACE_S = 5.0


@dataclass(frozen=True, slots=True)
class DatabaseRsync:
    """The options of rsync for databases. Timeouts are whole seconds, as rsync requires.

    module: A template (replication/rsync_module.py).
    is_compressed: Whether transfers between regions are compressed.
    cluster: The sender's cluster ID.
    traffic: The source of the password (replication/rsync_login.py).
    """

    module: str
    timeout_s: int = 60
    connect_timeout_s: int = 3
    is_compressed: bool = False
    cluster: str = ""
    traffic: TrafficSource | None = None

    def command(self, source: str, node: ReplicaLocation, name: str, *, is_far: bool = False) -> list[str]:
        """Returns the command. `is_far` means another region. Raises ValueError if the peer's module is invalid."""
        options = ["--quiet", "--no-motd", f"--timeout={self.timeout_s}", f"--contimeout={self.connect_timeout_s}"]
        options += ["--whole-file", "--times", *cluster_options(self.cluster)]
        if self.is_compressed and is_far:
            options.append("--compress")
        return [PROGRAM, *options, "--", source, f"{module_of(self.module, node)}/{node.name}/tmp/{name}"]

    def push(self, command: list[str], cancelled: threading.Event | None = None) -> str:
        """Runs the command until it ends or `cancelled` is set. Blocks, so it must run in a native thread.

        Returns "" if the file has arrived, and the error otherwise.
        """
        with tempfile.TemporaryFile() as errors:
            try:
                child = subprocess.Popen(
                    command,
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.DEVNULL,
                    stderr=errors,
                    env=environment(self.traffic),
                )
            except OSError as error:
                return str(error)
            code = exit_code(child, _wait_s(self.timeout_s, self.connect_timeout_s), cancelled)
            if code is None:
                return CANCELLED if cancelled is not None and cancelled.is_set() else "rsync timed out"
            if code == 0:
                return ""
            errors.seek(0)
            message = errors.read(_ERROR_BYTES_MAX).decode(errors="replace").strip()
            return f"exit code {code}: {message}"


def _wait_s(timeout_s: int, connect_timeout_s: int) -> float:
    """Returns the limit for a whole transfer. rsync's own timeout limits only inactivity."""
    return connect_timeout_s + max(timeout_s, 1) * 60 + _GRACE_S
