"""Calls, timers, watches and eventlet's listeners take turns, on objstore's hub and on eventlet's own."""

import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from objstore.runtime import green
from objstore.runtime.concurrency.watch import Watch


def in_another_thread(function):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function).result(30)


@pytest.mark.parametrize("run", [lambda function: function(), in_another_thread], ids=["own hub", "eventlet's hub"])
def test_a_call_that_keeps_scheduling_itself_starves_nothing(run):
    def wait_in_every_way():
        received = []

        def spin():
            if len(received) < 2:
                green.call_soon(spin)

        near, far = socket.socketpair()
        with near, far, closing(Watch(near.fileno())) as watch:
            spin()
            for wait in (
                lambda: watch.wait_readable(green.monotonic() + 20),
                lambda: green.wait_readable(watch.fd, 20),
            ):
                green.call_after(0.001, lambda: far.send(b"x"))
                wait()
                received.append(near.recv(1))
        return received

    assert run(wait_in_every_way) == [b"x", b"x"]


def test_a_failing_call_does_not_keep_the_next_from_running(caplog):
    done = green.Future()
    green.call_soon(lambda: 1 / 0)
    green.call_soon(done.set)
    done.wait(20)
    assert "ZeroDivisionError" in caplog.text


def test_a_child_does_not_share_the_epoll_of_a_hub_that_existed_before_the_fork():
    code = """
import os, select
from objstore.runtime import green
sources, fd = green.event_sources(), os.eventfd(1)
if not os.fork():
    green.event_sources().add(fd, select.EPOLLIN, print)
    os._exit(0)
assert os.wait()[1] == 0 and sources.poll(0) == []
"""
    subprocess.run([sys.executable, "-c", code], check=True)
