"""Pushing suffix directories of a partition with rsync, through the module that the other node's rsync daemon serves.

Files are never overwritten (--ignore-existing: a name says its content) and never deleted; extended attributes travel;
the side files of large metadata sort first, so that they are there before their owners (doc/decisions/0004). rsync
syncs nothing: nobody may remove a copy because rsync ended well (object/passes/replicate.py asks the node afterwards).
See doc/formats/replication.md. rsync runs as a child process that a native thread waits for; no shell, no ssh.
"""

from __future__ import annotations

import subprocess
import tempfile
import threading
from collections.abc import Sequence
from dataclasses import dataclass

from objstore.core.policy import policy_directory
from objstore.replication.rsync_module import PROGRAM, REFUSAL, cluster_options, module_of
from objstore.replication.rsync_process import CANCELLED, exit_code
from objstore.ring.model import Node
from objstore.runtime.devices import is_safe_name
from objstore.storage.hashes import is_suffix
from objstore.storage.partitions import is_partition

TEMPORARY_PATTERN = ".*." + "[0-9a-zA-Z]" * 6
"""Names of rsync's own temporary files: those that an interrupted push left here must not travel."""
_OUTPUT_BYTES_MAX = 1 << 20
_NO_DAEMON = frozenset({5, 10, 35})
"""Exit codes of rsync: no conversation could be begun (no such module), no connection, no connection in time."""
_BUSY = "@ERROR: max connections"
"""What an rsync daemon with no connection left (`max connections`) says; its exit code is that of an unknown module."""
_VANISHED = 24
"""Files went away while rsync looked: they were superseded, and what superseded them is sent by the next pass."""


@dataclass(frozen=True, slots=True)
class Pushed:
    """file_count: files that were sent. failure: "" when everything arrived. has_no_daemon: the other node serves no
    such module, so that trying it for other partitions is of no use now. is_busy: it does, but not for one more at the
    moment."""

    file_count: int = 0
    failure: str = ""
    has_no_daemon: bool = False
    is_busy: bool = False


@dataclass(frozen=True, slots=True)
class RsyncPush:
    """module: a template (rsync_module.py). timeout_s: of a whole push; io_timeout_s: of silence. bandwidth_kb_s: 0 is
    unlimited. is_compressed: between regions. cluster: the sender's cluster ID."""

    module: str
    timeout_s: float = 900.0
    io_timeout_s: int = 30
    bandwidth_kb_s: int = 0
    is_compressed: bool = False
    cluster: str = ""

    def command(
        self, node: Node, policy_index: int, partition: str, suffixes: Sequence[str], *, is_far: bool = False
    ) -> list[str]:
        """What to run in the partition's directory. is_far: the node is in another region. Raises ValueError."""
        if not is_safe_name(node.name) or not is_partition(partition) or not all(map(is_suffix, suffixes)):
            raise ValueError(f"{node.name!r}/{partition!r}: not a device, a partition and suffixes")
        options = ["--recursive", "--whole-file", "--human-readable", "--xattrs", "--itemize-changes"]
        options += ["--ignore-existing", f"--timeout={self.io_timeout_s}", f"--contimeout={self.io_timeout_s}"]
        options += [f"--bwlimit={self.bandwidth_kb_s}", f"--exclude={TEMPORARY_PATTERN}"]
        options += cluster_options(self.cluster)
        if self.is_compressed and is_far:
            options.append("--compress")
        directory = policy_directory("objects", policy_index)
        target = f"{module_of(self.module, node)}/{node.name}/{directory}/{partition}"
        return [PROGRAM, *options, "--", *sorted(suffixes), target]

    def run(self, command: list[str], partition_path: str, cancelled: threading.Event | None = None) -> Pushed:
        """Run a command and wait; blocks: for a native thread. Raises nothing that rsync or the peer does."""
        with tempfile.TemporaryFile() as output:
            try:
                # No pipes: reading them would need select(), which is green in this process, and this thread is not.
                child = subprocess.Popen(
                    command, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, cwd=partition_path
                )
            except OSError as error:
                return Pushed(failure=f"{PROGRAM} cannot be run: {error}", has_no_daemon=True)
            code = exit_code(child, self.timeout_s, cancelled)
            if code is None and cancelled is not None and cancelled.is_set():
                return Pushed(failure=CANCELLED)
            if code is None:
                return Pushed(failure=f"rsync was not done within {self.timeout_s:g} s (rsync_timeout)")
            output.seek(0)
            lines = output.read(_OUTPUT_BYTES_MAX).decode("utf-8", "replace").splitlines()
        sent = sum(line.startswith("<f") for line in lines)
        if code in (0, _VANISHED):
            return Pushed(sent)
        if refusal := next((line for line in lines if REFUSAL in line), None):
            # In-band replication checks the identity again, and works if only the rsync port is in the wrong hands.
            return Pushed(sent, refusal[:300], has_no_daemon=True)
        said = "; ".join(line for line in lines if line and not line.startswith(("<f", "cd", ".d")))
        is_busy = code in _NO_DAEMON and any(line.startswith(_BUSY) for line in lines)
        return Pushed(sent, f"rsync ended with {code}: {said[:300]}", code in _NO_DAEMON and not is_busy, is_busy)
