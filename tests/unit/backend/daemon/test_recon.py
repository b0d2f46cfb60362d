import errno
import fcntl
import json
import os
import subprocess
import sys
import threading

import pytest

from objstore.backend.daemon import recon
from objstore.backend.daemon.recon import merge, read, recon_file


@pytest.fixture
def path(tmp_path):
    return recon_file(tmp_path / "cache", "object")


def test_keys_are_merged_into_what_is_there(path):
    merge(path, {"a": 1, "b": {"x": 1}})
    merge(path, {"b": {"y": 2}, "c": None})
    assert read(path) == {"a": 1, "b": {"y": 2}, "c": None}
    assert path.name == "object.recon"


def test_a_file_with_a_bad_sector_is_replaced(path, monkeypatch):
    def fail(fd, size):
        raise OSError(errno.EIO, "Input/output error")

    merge(path, {"a": 1})
    with monkeypatch.context() as patch:
        patch.setattr(recon.os, "read", fail)
        merge(path, {"b": 2})
    assert read(path) == {"b": 2}


def test_writers_that_are_killed_leave_no_file_after_the_next_report(path):
    program = (
        "import os, pathlib, sys; from objstore.backend.daemon.recon import merge; "
        "os.replace = lambda *paths: os._exit(9); merge(pathlib.Path(sys.argv[1]), {'a': 1})"
    )
    for _ in range(2):
        assert subprocess.run([sys.executable, "-c", program, path], check=False).returncode == 9
    merge(path, {"b": 2})
    assert list(path.parent.iterdir()) == [path] and read(path) == {"b": 2}


def test_an_empty_object_deletes_its_key(path):
    merge(path, {"a": 1, "b": 2})
    merge(path, {"a": {}, "never-there": {}})
    assert read(path) == {"b": 2}


def test_it_is_one_object_on_one_line(path):
    merge(path, {"a": "x\ny"})
    assert path.read_bytes().count(b"\n") == 1
    assert json.loads(path.read_bytes()) == {"a": "x\ny"}


@pytest.mark.parametrize("content", [b"", b"{", b"[1]", b"\xff\xfe", b"[" * 100_000], ids=range(5))
def test_a_damaged_file_is_replaced(path, content):
    path.parent.mkdir()
    path.write_bytes(content)
    assert read(path) == {}
    merge(path, {"a": 1})
    assert read(path) == {"a": 1}


def test_a_file_that_is_not_there_says_nothing(path):
    assert read(path) == {}


def test_writers_take_turns(path):
    threads = [threading.Thread(target=merge, args=(path, {str(number): number})) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(read(path).values()) == list(range(8))
    assert [each.name for each in path.parent.iterdir()] == [path.name], "temporaries left"


def test_whoever_holds_the_lock_for_ever_stops_nobody_for_ever(path, monkeypatch):
    monkeypatch.setattr(recon, "LOCK_TIMEOUT_S", 0.05)
    merge(path, {"a": 1})
    fd = os.open(path, os.O_RDWR)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        with pytest.raises(OSError, match="locked"):
            merge(path, {"a": 2})
    finally:
        os.close(fd)
    merge(path, {"a": 3})
    assert read(path) == {"a": 3}


def test_a_report_that_changes_nothing_leaves_the_file_in_place(path):
    merge(path, {"a": 1})
    with path.open() as before:
        merge(path, {"a": 1, "absent": {}})
        assert os.fstat(before.fileno()).st_nlink == 1
