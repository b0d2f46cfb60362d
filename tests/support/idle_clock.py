"""A monotonic clock that counts only idle time, for tests whose servers and clients share the process of pytest.

A test of a frozen server needs short timeouts, or it would take long. On a busy machine, healthy servers miss those
timeouts too. Inside `with running():`, time.monotonic() therefore advances at full speed only while the hub waits and
no thread of a pool has work to do. At all other times it advances at BUSY_RATE, so that a busy loop still reaches its
deadline. A timeout then means that the peer had nothing left to do and still did not respond.

The wall clock is not affected. After the block, the clock jumps forward to the real one.

install() must run before objstore and eventlet are imported, because their modules bind time.monotonic.
"""

import os
import sys
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

BUSY_RATE = 0.01
_STEP_S = 0.02
"""The longest wait after which the threads are examined, and thus the largest step of the clock."""

real_monotonic = time.monotonic
_real_sleep = time.sleep


class _IdleClock:
    """The state of the clock.

    blocks: The number of running() blocks that are open.
    """

    def __init__(self):
        self.blocks = 0
        self._started_s = 0.0
        self._idle_s = 0.0
        self._hub_thread = 0
        self._jobs = []

    def monotonic(self):
        if not self.blocks:
            return real_monotonic()
        return self._started_s + (real_monotonic() - self._started_s) * BUSY_RATE + self._idle_s

    def sleep(self, seconds):
        """Replaces time.sleep(). A sleep of the hub's thread counts as idle time."""
        _real_sleep(seconds)
        if self.blocks and threading.get_ident() == self._hub_thread:
            self._count_idle(seconds)

    def start(self):
        import eventlet.hubs

        self._started_s, self._idle_s, self._hub_thread = real_monotonic(), 0.0, threading.get_ident()
        hub = eventlet.hubs.get_hub()
        hub.poll_sources = lambda seconds: self._poll(hub.sources.poll, seconds)

    def note_job(self, job):
        """Records a job that was passed to a native thread."""
        if self.blocks:
            self._jobs.append(job)

    def _poll(self, poll, seconds):
        """Replaces the hub's wait for events."""
        if not self.blocks or not seconds:
            return poll(seconds)
        seconds = min(seconds, _STEP_S)
        if (events := poll(seconds)) or (self._has_jobs() and _is_a_thread_working()):
            return events
        # A thread may have finished since the first poll.
        if not (events := poll(0)):
            self._count_idle(seconds)
        return events

    def forget_finished_jobs(self):
        self._jobs = [job for job in self._jobs if not job.is_done]

    def _has_jobs(self):
        self.forget_finished_jobs()
        return bool(self._jobs)

    def _count_idle(self, seconds):
        self._idle_s += seconds * (1 - BUSY_RATE)


_clock = _IdleClock()


def install():
    """Replaces time.monotonic() and time.sleep(). Both work as before outside running()."""
    assert "eventlet" not in sys.modules, "eventlet has already bound the real clock"
    time.monotonic, time.sleep = _clock.monotonic, _clock.sleep
    os.register_at_fork(after_in_child=_clock.__init__)

    from objstore.runtime.green import ThreadPool
    from objstore.runtime.host import thread_speed

    # This clock already leaves out the waits for a processor.
    counters = thread_speed.scheduler_counters
    thread_speed.scheduler_counters = lambda: None if _clock.blocks else counters()
    submit = ThreadPool._submit

    def submit_noted(pool, job):
        _clock.note_job(job)
        submit(pool, job)

    ThreadPool._submit = submit_noted


@contextmanager
def running():
    """Counts only idle time within a block. Blocks may overlap. Without install(), this has no effect."""
    if not _clock.blocks and time.monotonic == _clock.monotonic:
        _clock.start()
    _clock.blocks += 1
    try:
        yield
    finally:
        _clock.blocks -= 1
        _clock.forget_finished_jobs()


def _is_a_thread_working():
    """Returns whether a thread other than this one is runnable or waits for a disk.

    A job that waits for a lock, or that a test has made to hang, does not stop the clock.
    """
    for thread in threading.enumerate():
        if thread is not threading.current_thread():
            with suppress(OSError):  # The thread has ended.
                if Path(f"/proc/self/task/{thread.native_id}/stat").read_bytes().rpartition(b") ")[2][:1] in b"RD":
                    return True
    return False
