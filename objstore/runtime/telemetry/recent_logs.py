"""A bounded copy of the lines that go to standard output, so that `objstore logs` and the console can show them.

The collector (log_stream.py) only queues each line. A thread writes them, so that a slow or full drive never delays
standard output. Lines that cannot be written are dropped.
"""

import re
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

from objstore.runtime.telemetry.logs import RotatedFile

FILE_BYTES = 4 << 20
"""The size at which the copy of one log is rotated. One rotated file is kept."""
_QUEUE_LINES = 10_000
_LINE_BYTES_MAX = 1 << 16
_INTERVAL_S = 0.2
_LAST_WRITE_S = 1.0
_PRINTED = b"output"
"""The log of what the processes print, which can include a generated key and is therefore not copied."""
_JSON_PROCESS = re.compile(rb'"process":"([^"/]+)"')


@contextmanager
def copying_to(directory: Path) -> Iterator[Callable[[bytes], None]]:
    """Provides a function that copies a line to `directory`/PROCESS.log. It never blocks."""
    waiting: deque[bytes] = deque(maxlen=_QUEUE_LINES)
    stop = threading.Event()
    file_of = cache(lambda name: RotatedFile(directory / f"{name}.log", FILE_BYTES, kept=1))

    def write_until_stopped() -> None:
        while not stop.wait(_INTERVAL_S) or waiting:
            by_process: dict[bytes, list[bytes]] = {}
            for _ in range(len(waiting)):
                process, line = _process_and_line(waiting.popleft())
                by_process.setdefault(process, []).append(line)
            by_process.pop(_PRINTED, None)
            for process, lines in by_process.items():
                with suppress(OSError):
                    directory.mkdir(parents=True, exist_ok=True)
                    file_of(process.decode()).append(b"".join(lines).decode(errors="replace"), len(lines))

    def copy(line: bytes) -> None:
        if len(line) <= _LINE_BYTES_MAX:
            waiting.append(line)

    thread = threading.Thread(target=write_until_stopped, daemon=True)
    thread.start()
    try:
        yield copy
    finally:
        stop.set()
        thread.join(_LAST_WRITE_S)


def _process_and_line(line: bytes) -> tuple[bytes, bytes]:
    """Returns the name of a line's log, and the line as that log's file would have it."""
    if line.startswith(b"{"):
        found = _JSON_PROCESS.search(line)
        return found[1] if found else _PRINTED, line
    text, _, process = line.rpartition(b" process=")
    return process.strip(), text + b"\n"
