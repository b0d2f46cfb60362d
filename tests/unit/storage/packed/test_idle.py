"""A process closes a log that it does not use, and finds whatever is there when it returns."""

import gc
import os
import shutil
from contextlib import suppress

import pytest

from objstore.core.errors import DeviceUnavailable
from objstore.storage.packed import view
from tests.support.http import wait_until
from tests.support.packed import NOW, body_of, log_directory, maintain, shrink_limits, store


def open_files(root):
    found = []
    for fd in os.listdir("/proc/self/fd"):
        with suppress(FileNotFoundError):
            found.append(os.readlink(f"/proc/self/fd/{fd}"))
    with open("/proc/self/maps") as maps:
        return [each for each in (*found, *maps) if f"{root}/sda" in each]


def let_close(root):
    wait_until(lambda: not open_files(root))


@pytest.fixture
def engine(start):
    gc.collect()  # pytest reuses the path of the previous case, whose unreachable engines may still have files open.
    return start(idle_s=0.01)


def test_an_idle_log_is_closed_every_time(engine, tmp_path, monkeypatch):
    shrink_limits(monkeypatch)
    for version in range(3):
        for name in range(10):
            store(engine, name, b"%d" % version * 100, NOW + version)
        maintain(engine)
        let_close(tmp_path)
        assert body_of(engine, 0) == b"%d" % version * 100


def test_reopening_changes_nothing_and_does_not_replay_the_tail(start, tmp_path, clock, monkeypatch):
    engine = start(idle_s=0.01)
    store(engine, "o", b"body")
    before = engine.change_tokens("sda", 0, [0], NOW), (log_directory(tmp_path) / "head").read_bytes()
    let_close(tmp_path)
    wait_until(lambda: engine.drive("sda", 0).log._closed)
    clock.advance(1)
    monkeypatch.delattr(view, "scan")
    assert body_of(engine, "o") == b"body"
    assert (engine.change_tokens("sda", 0, [0], NOW), (log_directory(tmp_path) / "head").read_bytes()) == before


@pytest.mark.parametrize("writes", [1, 20], ids=["in the tail", "merged"])
def test_a_reopened_log_has_the_writes_of_other_processes(engine, start, tmp_path, monkeypatch, writes):
    shrink_limits(monkeypatch)
    store(engine, 0, b"old")
    let_close(tmp_path)
    other = start()
    for name in range(writes):
        store(other, name, b"new", NOW + 1)
    assert {body_of(engine, name) for name in range(writes)} == {b"new"}


def test_a_drive_that_was_replaced_meanwhile_is_read_afresh(engine, start, tmp_path):
    store(engine, "old", b"body")
    let_close(tmp_path)
    shutil.rmtree(tmp_path / "sda")
    store(start(), "new", b"body" * 100)
    assert (body_of(engine, "old"), body_of(engine, "new")) == (None, b"body" * 100)


def test_a_log_that_was_removed_meanwhile_is_missed(engine, tmp_path):
    store(engine, "o", b"body")
    let_close(tmp_path)
    shutil.rmtree(log_directory(tmp_path))
    with pytest.raises(DeviceUnavailable):
        body_of(engine, "o")
