"""The `objstore` command, with processes that count their Python calls: python FILE FOLDER ARGUMENT...

At SIGUSR1, a child of the supervisor replaces FOLDER/<pid> with the calls since the last signal, by function. The event
loop is not counted, because its work depends on timing.

From the first signal on, a process's monotonic clock runs slowly. Caches, leases and idle connections then outlast the
pauses of a busy machine, so that a request takes the same path there as on an idle one.
"""

import marshal
import os
import runpy
import signal
import sys
import threading
import time
from collections import Counter
from functools import cache

_EVENT_LOOP = ("/runtime/green.py", "/runtime/concurrency/", "/eventlet/", "/threading.py", "/queue.py", __file__)
_TURNS = 4
"""The turns of the event loop in which a process finishes what a request has left to do."""
_SLOWDOWN = 100


class SlowClock:
    def __init__(self):
        self._real, self._slowed_at = time.monotonic, None

    def slow_down(self):
        self._slowed_at = self._slowed_at or self._real()

    def monotonic(self):
        now = self._real()
        return now if self._slowed_at is None else self._slowed_at + (now - self._slowed_at) / _SLOWDOWN


def count_calls(folder, clock):
    # The records of requests are otherwise built a moment later, and would be counted for another request.
    if feed := sys.modules.get("objstore.proxy.middleware.monitoring.activity.feed"):
        feed.DELAY_S = 0
    # These two follow other clocks: an old index is read in another way, and an unused one is closed.
    if index := sys.modules.get("objstore.storage.packed.index"):
        index._SETTLED_S = 3600
    if idle_files := sys.modules.get("objstore.runtime.disk.idle_files"):
        idle_files.start_watch = lambda *_: None
    # A busy machine could take its own drives for slow ones before the first signal.
    if reading := sys.modules.get("objstore.backend.peers.local.reading_thread"):
        reading.WAIT_S, reading.PAUSE_S = 3600, 0
    green, calls = sys.modules["objstore.runtime.green"], []

    def note(frame, event, _):
        if event == "call":
            calls.append(frame.f_code)

    def report():
        nonlocal calls
        clock.slow_down()
        for _ in range(_TURNS):
            green.sleep(0)
        sys.setprofile(None)
        ended, calls = calls, []
        counts = Counter(filter(None, (_name_of(code.co_filename, code.co_qualname) for code in ended)))
        with open(f"{folder}/.{os.getpid()}", "wb") as file:
            marshal.dump(dict(counts), file)
        os.rename(file.name, f"{folder}/{os.getpid()}")
        sys.setprofile(note)

    # The main thread is counted from the first signal on, so that the start is not slowed down.
    signal.signal(signal.SIGUSR1, lambda *_: green.spawn(report))
    threading.setprofile(note)


@cache
def _name_of(file, function):
    if any(each in file for each in _EVENT_LOOP):
        return ""
    return f"{file.rpartition('/objstore/')[2] if '/objstore/' in file else os.path.basename(file)}: {function}"


if __name__ == "__main__":
    from tracing import prepare_for_tracing

    prepare_for_tracing()
    FOLDER, CLOCK = sys.argv.pop(1), SlowClock()
    time.monotonic = CLOCK.monotonic
    sys.path.pop(0)
    os.register_at_fork(after_in_child=lambda: count_calls(FOLDER, CLOCK))
    runpy.run_module("objstore.cli.main", run_name="__main__", alter_sys=True)
