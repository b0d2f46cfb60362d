"""Runs the disk calls of in-process servers and daemons in the hub's thread instead of the threads of each drive.

A dozen servers in one process start dozens of threads for each test, and those threads compete for one GIL. That costs
a third of the CPU time of a typical integration test. A call that runs in the hub still suspends its green thread
wherever a call in a thread would, so concurrent requests still interleave.

Only the default tier does this. A module whose tests make a drive hang is marked `drive_threads`, and always uses
threads.
"""

import os
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from objstore.runtime import green
from objstore.runtime.disk import device_threads, green_fs
from objstore.runtime.disk.device_threads import DeviceThreads
from tests.support import tiers

_state = SimpleNamespace(is_on=False, is_locking=False)
_SILENT_BELL = SimpleNamespace(ring=lambda: None)
_holding = DeviceThreads.holding


@pytest.fixture(scope="module", autouse=True)
def inline_drives(request):
    """Applies to the drives that are first used by the module's tests."""
    with pytest.MonkeyPatch.context() as patch:
        if tiers.is_default(request.config) and not request.node.get_closest_marker("drive_threads"):
            patch.setattr(device_threads, "ThreadPool", _InlinePool)
            patch.setattr(DeviceThreads, "holding", _holding_in_thread)
            patch.setattr(green_fs, "sync_all", _sync_sequentially)
            patch.setattr(_state, "is_on", True)
        yield


class _InlinePool(green.ThreadPool):
    def start(self, function, *args):
        if not _is_inline():
            return super().start(function, *args)
        job = self._run(function, args)
        green.call_after(0, job.ended)
        return job

    def start_holding(self, function, hold_s):
        if not _is_inline():
            return super().start_holding(function, hold_s)
        job = self._run(function, ())
        if job.holding:
            job.ended()
        else:
            green.call_after(0, job.ended)  # The job has called release_hub().
        return job, True

    def _run(self, function, args):
        job = green.ThreadJob(self, function, args)
        job.holding.append(_SILENT_BELL)
        self.busy += 1
        outer, green._thread_state.job = green._thread_state.job, job
        try:
            job.run()
        finally:
            green._thread_state.job = outer
        if job.error is not None and not isinstance(job.error, Exception):
            raise job.error  # Ctrl-C, or pytest.fail().
        return job


def _is_inline():
    is_locking, _state.is_locking = _state.is_locking, False
    return _state.is_on and not is_locking


@contextmanager
def _holding_in_thread(threads, device, manager):
    """Waits for the lock in a thread, because its holder may be a green thread, which needs the hub to release it."""
    _state.is_locking = not green.is_in_pool()
    with _holding(threads, device, manager) as value:
        yield value


def _sync_sequentially(fds):
    """Concurrent syncs involve a kernel thread, which saves no time on a file system in memory."""
    for fd in fds:
        os.fsync(fd)
