"""In-process servers release their resources when they stop, and their timeouts do not count busy time."""

import os
import threading
from contextlib import suppress

import pytest

from objstore.runtime import green
from tests.support import idle_clock
from tests.support.storage_nodes import StorageNodes, eventually

pytestmark = pytest.mark.drive_threads


def open_files(directory):
    paths = []
    for fd in os.listdir("/proc/self/fd"):
        with suppress(OSError):
            paths.append(os.readlink(f"/proc/self/fd/{fd}"))
    return [path for path in paths if path.startswith(f"{directory}/")]


def stay_busy(seconds):
    until = idle_clock.real_monotonic() + seconds
    while idle_clock.real_monotonic() < until:
        pass


@pytest.mark.long
def test_stopped_servers_close_their_files_and_end_their_threads(tmp_path):
    earlier = set(threading.enumerate())
    with StorageNodes(tmp_path, nodes=1) as nodes:
        proxy = nodes.proxy()
        assert proxy.put(f"{proxy.new_container()}/o", body=b"x").status == 201
        assert open_files(tmp_path) and set(threading.enumerate()) - earlier
    eventually(lambda: not open_files(tmp_path), "the files are closed")
    eventually(lambda: set(threading.enumerate()) <= earlier, "the threads have ended")


def test_a_slow_server_meets_a_short_timeout_and_a_stopped_one_does_not(tmp_path):
    with StorageNodes(tmp_path, nodes=1, node_timeout="0.1") as nodes:
        proxy = nodes.proxy()
        path = f"{proxy.new_container()}/o"
        nodes.refuses = lambda kind, node, environ: kind == "object" and stay_busy(0.2)
        assert proxy.put(path, body=b"x").status == 201
        nodes.stop(0, ("object",))
        assert proxy.put(path, body=b"x").status == 503


def test_a_working_thread_stops_the_clock_and_a_blocked_one_does_not(idle_time):
    pool, released = green.ThreadPool(1), threading.Event()
    with green.deadline(0.15):
        pool.run(stay_busy, 0.2)
    with pytest.raises(green.TimedOut), green.deadline(0.05):
        pool.run(released.wait)
    released.set()
    pool.close()
