"""Writes a server's records to the node's spool and audit file, without making a request wait.

Each of the two has its own buffer and native thread, so a file system that hangs affects only its own destination.
"""

import time
from collections.abc import Callable, Sequence

from objstore.cluster.activity.node_records import NodeRecords
from objstore.core.activity.json_lines import json_lines
from objstore.core.activity.record import RequestRecord, loss_record
from objstore.proxy.middleware.monitoring.activity import losses
from objstore.runtime import green

BUFFER_BYTES_MAX = 16 << 20
"""While a destination has this many unwritten bytes, further records are lost."""
_GATHER_S = 0.02
"""The time for which a write waits for the other batches of one flush of the feed."""


class NodeRecorder:
    def __init__(self, records: NodeRecords, buffer_bytes_max: int = BUFFER_BYTES_MAX) -> None:
        self.is_wanted = records.is_wanted
        self._node = records.node_name()
        of_spool = losses.AUDIT_TARGET if records.settings.audit_targets else losses.TRACE
        writes = {of_spool: records.append_to_spool}
        if records.audit_file is not None:
            writes[losses.AUDIT_FILE] = records.append_to_audit_file
        self._writers = [_Writer(name, write, self._node, buffer_bytes_max) for name, write in writes.items()]

    def add(self, records: Sequence[RequestRecord]) -> None:
        """Takes records, and keeps them if the audit log is on or a trace is running. It is a RecordConsumer."""
        if self.is_wanted():
            lines = json_lines(records, self._node)
            for writer in self._writers:
                writer.add(lines)

    def flush(self) -> None:
        """Waits until all records have been written or counted as lost."""
        for writer in self._writers:
            writer.flush()


class _Writer:
    """The buffer of one destination. After a loss, its next lines begin with a record that states the number."""

    def __init__(self, destination: str, write: Callable[[bytes], None], node: str, bytes_max: int) -> None:
        self._destination = destination
        self._write = write
        self._node = node
        self._bytes_max = bytes_max
        self._thread = green.ThreadPool(1)
        self._waiting: list[bytes] = []
        self._unwritten_bytes = self._lost_count = 0
        self._task: green.Task | None = None

    def add(self, lines: bytes) -> None:
        if self._unwritten_bytes >= self._bytes_max:
            self._lose(lines, "the file system is too slow")
            return
        self._waiting.append(lines)
        self._unwritten_bytes += len(lines)
        if self._task is None:
            self._task = green.spawn(self._drain)

    def flush(self) -> None:
        if self._task is not None:
            self._task.join()

    def _drain(self) -> None:
        try:
            green.sleep(_GATHER_S)
            while self._waiting:
                lines, lost_count, self._waiting = b"".join(self._waiting), self._lost_count, []
                notice = json_lines([loss_record(time.time(), lost_count)], self._node) if lost_count else b""
                try:
                    self._thread.run(self._write, notice + lines)
                    self._lost_count -= lost_count
                except OSError as error:
                    self._lose(lines, str(error))
                self._unwritten_bytes -= len(lines)
        finally:
            self._task = None

    def _lose(self, lines: bytes, problem: str) -> None:
        count = lines.count(b"\n")
        self._lost_count += count
        losses.count_loss(self._destination, count, problem)
