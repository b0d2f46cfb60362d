"""peers/local/reading_thread.py: concurrent reads share one switch, and a slow drive costs only its own reads."""

import itertools
import threading

import pytest

from objstore.backend.peers.local import reading_thread
from objstore.backend.peers.local.reading_thread import SLOW_SCORE, DriveGate, ReadingThread
from objstore.runtime import green
from tests.support.cluster import until


def test_reads_of_one_turn_run_in_one_job(monkeypatch):
    jobs, run = [], reading_thread._Worker.run
    monkeypatch.setattr(reading_thread._Worker, "run", lambda *args: jobs.append(args) or run(*args))
    thread, gate = ReadingThread(), DriveGate()
    turn = green.Future()

    def read(n):
        turn.wait()
        return thread.read([(gate, lambda: n), (gate, green.is_in_pool)])

    tasks = [green.spawn(read, n) for n in range(5)]
    green.sleep(0)
    turn.set()
    assert [task.join() for task in tasks] == [[n, True] for n in range(5)]
    assert len(jobs) == 1


def test_a_read_ends_at_its_first_failure_and_costs_the_others_nothing():
    thread, gate, calls = ReadingThread(), DriveGate(), []

    def failing():
        with pytest.raises(ZeroDivisionError):
            thread.read([(gate, lambda: 1 // 0)])

    tasks = [
        green.spawn(failing),
        green.spawn(thread.read, [(gate, lambda: None), (gate, lambda: calls.append("wasted"))]),
        green.spawn(thread.read, [(gate, lambda: "read")]),
    ]
    assert [task.join() for task in tasks] == [None, None, ["read"]]
    assert not calls


def test_a_read_that_arrives_while_the_thread_is_busy_is_not_lost():
    thread, gate, arrived = ReadingThread(), DriveGate(), threading.Event()
    first = green.spawn(thread.read, [(gate, lambda: arrived.wait(60))])
    green.sleep(0)
    green.sleep(0)
    green.call_after(0, arrived.set)
    assert thread.read([(gate, lambda: "second")]) == ["second"]
    assert first.join() == [True]


def test_a_hung_drive_is_left_to_its_server_until_it_responds(monkeypatch):
    monkeypatch.setattr(reading_thread, "WAIT_S", 0.05)
    thread, hung, healthy, healed, calls = ReadingThread(), DriveGate(), DriveGate(), threading.Event(), []

    def hang():
        calls.append("hung")
        return healed.wait(60)

    try:
        # On a busy machine, the thread may be abandoned before it has reached the drive.
        until(lambda: thread.read([(hung, hang), (healthy, lambda: calls.append("late"))]) or calls, "the drive hangs")
        assert thread.read([(hung, lambda: calls.append("queued behind the hung call"))]) is None
        assert until(lambda: thread.read([(healthy, lambda: "other")]), "another drive is read") == ["other"]
    finally:
        healed.set()
    assert until(lambda: thread.read([(hung, lambda: "read")]), "the drive is read again") == ["read"]
    assert calls == ["hung"]


@pytest.mark.parametrize(
    "is_local, blocks, is_open",
    [(True, 0, True), (True, 8, False), (False, 0, False)],
    ids=["busy CPU", "slow disk", "network file system"],
)
def test_slow_reads_close_the_gate_if_the_drive_may_be_the_cause(monkeypatch, is_local, blocks, is_open):
    monkeypatch.setattr(reading_thread, "HOLD_S", 0.0)
    monkeypatch.setattr(reading_thread.waits, "process_time", lambda: 0.0)
    monkeypatch.setattr(reading_thread, "PAUSE_S", 3600.0)
    counts = itertools.count(blocks, blocks)
    monkeypatch.setattr(reading_thread.waits, "blocks_read", lambda: next(counts))
    thread, gate = ReadingThread(), DriveGate()
    gate.is_local = is_local
    for _ in range(SLOW_SCORE):
        assert thread.read([(gate, lambda: "read")]) == ["read"]
    assert gate.is_open == is_open


@pytest.mark.parametrize("slow_count, is_open", [(1, True), (3, True), (7, False)])
def test_a_drive_is_slow_if_most_reads_from_its_disk_are(monkeypatch, slow_count, is_open):
    monkeypatch.setattr(reading_thread, "PAUSE_S", 3600.0)
    gate = DriveGate()
    for elapsed_s in [*[1.0] * slow_count, 0.0] * 10:
        gate.note_disk_read(elapsed_s)
    assert gate.is_open == is_open
