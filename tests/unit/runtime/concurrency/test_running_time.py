"""runtime/concurrency/running_time.py: which waits leave out lost time, and that all of them still end."""

import math
import socket
import time

import pytest

from objstore.core.errors import LockTimeout
from objstore.runtime import green
from objstore.runtime.concurrency import running_time
from objstore.runtime.concurrency.keyed_lock import KeyedLock
from objstore.runtime.concurrency.running_time import TICK_S
from objstore.runtime.concurrency.watch import ManualWatch, Watch, wait_any_readable
from tests.support.http import wait_until

TIMEOUT_S = 0.25


@pytest.fixture(autouse=True)
def full_speed(monkeypatch):
    monkeypatch.setattr(running_time, "thread_speed", lambda: 1.0)


@pytest.fixture
def pair():
    left, right = socket.socketpair()
    watch = Watch(left.fileno())
    yield watch, right
    watch.close()
    left.close()
    right.close()


def after_a_stop(respond):
    """Blocks the hub for longer than the timeout, and responds only when the timers that are due have fired."""

    def stop():
        time.sleep(2 * TIMEOUT_S)
        green.call_after(0.001, respond)

    green.call_after(0, stop)


def test_a_wait_for_a_server_outlasts_a_stop_of_the_process(pair):
    watch, server = pair
    watch.is_outgoing = True
    after_a_stop(lambda: server.send(b"x"))
    watch.wait_readable(green.monotonic() + TIMEOUT_S)


def test_a_wait_for_a_client_counts_real_time(pair):
    watch, _ = pair
    outcomes = []
    after_a_stop(lambda: outcomes.append("resumed"))
    with pytest.raises(green.TimedOut):
        watch.wait_readable(green.monotonic() + TIMEOUT_S)
    assert outcomes == []


def test_a_wait_on_a_shared_connection_outlasts_a_stop_of_the_process():
    watch = ManualWatch()
    after_a_stop(watch.notify)
    assert wait_any_readable([watch], green.monotonic() + TIMEOUT_S)


def test_a_wait_for_a_lock_outlasts_a_stop_of_the_process():
    locks = KeyedLock()
    locks.enter("key", 0)
    after_a_stop(lambda: locks.leave("key"))
    with locks.held("key", TIMEOUT_S):
        assert len(locks) == 1


def test_a_slow_process_waits_longer_but_not_for_ever(monkeypatch):
    monkeypatch.setattr(running_time, "thread_speed", lambda: 0.25)
    began_s = green.monotonic()
    assert not wait_any_readable([ManualWatch()], began_s + TIMEOUT_S)
    assert green.monotonic() - began_s > 2 * TIMEOUT_S


def test_a_slow_process_gives_up_on_a_lock(monkeypatch):
    monkeypatch.setattr(running_time, "thread_speed", lambda: 0.5)
    locks = KeyedLock()
    with locks.held("key", 0), pytest.raises(LockTimeout):
        locks.enter("key", TIMEOUT_S)


def test_lost_time_is_measured_before_a_wait_begins_so_that_it_does_not_prolong_the_wait():
    lost = running_time.LostTime()
    assert lost.total_s() == 0
    time.sleep(3 * TICK_S)
    assert lost.total_s() >= TICK_S


def test_the_timer_ends_when_nothing_waits():
    lost = running_time.LostTime()
    lost.total_s()
    wait_until(lambda: lost._due_s == -math.inf)
