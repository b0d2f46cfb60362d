"""Transfer of a partition's suffix directories with rsync, to the module that the peer's rsync daemon serves.

Files are never deleted, and never overwritten (--ignore-existing), because a file's name determines its content.
Extended attributes are copied. The side files of large metadata sort first, so that they arrive before their data files
(doc/decisions/0004). rsync does not sync files to disk, so its success never justifies removing a replica.
object/passes/replicate/daemon.py requests a confirmation from the peer first. See doc/formats/replication.md.

rsync runs as a child process, without a shell or ssh, and a native thread waits for it.
"""

import subprocess
import tempfile
import threading
from collections.abc import Sequence
from dataclasses import dataclass

from objstore.core.policy import policy_directory
from objstore.http.transport.traffic import TrafficSource
from objstore.replication.rsync_login import environment
from objstore.replication.rsync_module import PROGRAM, REFUSAL, cluster_options, module_of
from objstore.replication.rsync_process import CANCELLED, exit_code
from objstore.ring.model import ReplicaLocation
from objstore.runtime.disk.devices import is_safe_name
from objstore.storage.address import is_partition, is_suffix

TEMPORARY_PATTERN = ".*." + "[0-9a-zA-Z]" * 6
"""The names of rsync's temporary files. Those that an interrupted transfer has left here must not be sent."""
_OUTPUT_BYTES_MAX = 1 << 20
_NO_DAEMON = frozenset({5, 10, 35})
"""rsync's exit codes for a failed handshake (an unknown module), a failed connection and a connection timeout."""
_BUSY = "@ERROR: max connections"
"""The message of an rsync daemon that has reached `max connections`. The exit code is the same as for an unknown
module."""
_VANISHED = 24
"""The exit code for source files that vanished. Newer files superseded them, and the next pass sends those."""


@dataclass(frozen=True, slots=True)
class RsyncResult:
    """The result of an rsync run.

    file_count: The number of files sent.
    failure: The error, or "" if everything arrived.
    has_no_daemon: Whether the peer does not serve the module, so that other partitions need not try it now.
    is_busy: Whether the peer serves the module but has no free connection.
    """

    file_count: int = 0
    failure: str = ""
    has_no_daemon: bool = False
    is_busy: bool = False


@dataclass(frozen=True, slots=True)
class RsyncPush:
    """The options of rsync for objects.

    module: A template (replication/rsync_module.py).
    timeout_s: The limit for a whole transfer.
    io_timeout_s: The limit for inactivity.
    bandwidth_kb_s: The bandwidth limit. 0 means none.
    is_compressed: Whether transfers between regions are compressed.
    cluster: The sender's cluster ID.
    traffic: The source of the password (replication/rsync_login.py).
    """

    module: str
    timeout_s: float = 900.0
    io_timeout_s: int = 30
    bandwidth_kb_s: int = 0
    is_compressed: bool = False
    cluster: str = ""
    traffic: TrafficSource | None = None

    def command(
        self, node: ReplicaLocation, policy_index: int, partition: str, suffixes: Sequence[str], *, is_far: bool = False
    ) -> list[str]:
        """Returns the command to run in the partition's directory. `is_far` means another region. Raises ValueError."""
        if not is_safe_name(node.name) or not is_partition(partition) or not all(map(is_suffix, suffixes)):
            raise ValueError(f"{node.name!r}/{partition!r}: invalid drive name, partition or suffix")
        options = ["--recursive", "--whole-file", "--human-readable", "--xattrs", "--itemize-changes"]
        options += ["--ignore-existing", f"--timeout={self.io_timeout_s}", f"--contimeout={self.io_timeout_s}"]
        options += [f"--bwlimit={self.bandwidth_kb_s}", f"--exclude={TEMPORARY_PATTERN}"]
        options += cluster_options(self.cluster)
        if self.is_compressed and is_far:
            options.append("--compress")
        directory = policy_directory("objects", policy_index)
        target = f"{module_of(self.module, node)}/{node.name}/{directory}/{partition}"
        return [PROGRAM, *options, "--", *sorted(suffixes), target]

    def run(self, command: list[str], partition_path: str, cancelled: threading.Event | None = None) -> RsyncResult:
        """Runs a command until it ends or `cancelled` is set. Blocks, so it must run in a native thread.

        Errors of rsync and of the peer are returned, never raised.
        """
        with tempfile.TemporaryFile() as output:
            try:
                child = subprocess.Popen(
                    command,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=subprocess.STDOUT,
                    cwd=partition_path,
                    env=environment(self.traffic),
                )
            except OSError as error:
                return RsyncResult(failure=f"{PROGRAM} cannot be run: {error}", has_no_daemon=True)
            code = exit_code(child, self.timeout_s, cancelled)
            if code is None and cancelled is not None and cancelled.is_set():
                return RsyncResult(failure=CANCELLED)
            if code is None:
                return RsyncResult(failure=f"rsync did not finish within {self.timeout_s:g} s (rsync_timeout)")
            output.seek(0)
            lines = output.read(_OUTPUT_BYTES_MAX).decode("utf-8", "replace").splitlines()
        sent = sum(line.startswith("<f") for line in lines)
        if code in (0, _VANISHED):
            return RsyncResult(sent)
        if refusal := next((line for line in lines if REFUSAL in line), None):
            # ssync checks the identity again, and works if only the rsync port belongs to another cluster.
            return RsyncResult(sent, refusal[:300], has_no_daemon=True)
        message = "; ".join(line for line in lines if line and not line.startswith(("<f", "cd", ".d")))
        is_busy = code in _NO_DAEMON and any(line.startswith(_BUSY) for line in lines)
        return RsyncResult(
            sent, f"rsync ended with {code}: {message[:300]}", code in _NO_DAEMON and not is_busy, is_busy
        )
