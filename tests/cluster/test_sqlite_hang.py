"""A drive hangs within SQLite. If that holds its process-wide mutex, the process's databases stop on all drives."""

import os
import select
import subprocess
import sys
import threading
from contextlib import closing
from pathlib import Path

import pytest

from objstore.runtime.disk.sql import Connection
from objstore.storage.packed import index
from tests.support.clock import SimClock
from tests.support.cluster import PATIENCE_S, until
from tests.support.faulty_drive import FaultyDrive
from tests.support.objects import make_packed_engine
from tests.support.packed import NOW, body_of, store

pytestmark = pytest.mark.cluster


def engine_in(root):
    return make_packed_engine(root, SimClock(NOW + 100))


def test_the_stopped_process_does_not_lock_a_healthy_drive(tmp_path):
    healthy = tmp_path / "healthy"
    healthy.mkdir()
    engine = engine_in(healthy)
    store(engine, "before", b"before")
    with FaultyDrive(tmp_path / "bad", tmp_path / "backing") as drive:
        drive.fail("hang", ["create"], only="-shm")
        command = [sys.executable, "-m", __name__, "hang_and_read", drive.point, healthy]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as stopped:
            try:
                until(lambda: drive.held, "SQLite waits for the drive")
                stopped.stdin.close()
                assert stopped.stdout.readline() == b"connecting\n"
                store(engine, "meanwhile", b"meanwhile")
            finally:
                drive.heal()
            assert stopped.stdout.read().splitlines()[-1] == b"meanwhile"
            assert stopped.wait(PATIENCE_S) == 0


@pytest.mark.parametrize("operation", ["fsync", "unlink"])
def test_a_close_that_waits_for_its_drive_does_not_stop_the_other_threads(tmp_path, operation):
    with FaultyDrive(tmp_path / "bad", tmp_path / "backing") as drive:
        command = [sys.executable, "-m", __name__, "close_and_respond", drive.point / "a.db"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
            try:
                assert process.stdout.readline() == b"opened\n"
                drive.fail("hang", [operation], only="-wal")
                process.stdin.write(b"\n")
                until(lambda: drive.held, "the close waits for the drive")
                process.stdin.write(b"\n")
                until(lambda: select.select([process.stdout], [], [], 0)[0], "a response of the main thread")
                assert process.stdout.readline() == b"running\n"
            finally:
                drive.heal()
        assert process.returncode == 0 and os.listdir(drive.backing) == ["a.db"]
        with closing(Connection(drive.backing / "a.db")) as connection:
            assert connection.execute("SELECT * FROM t").fetchall() == []


def hang_and_read(bad, healthy):
    """Runs in the process that is stopped. It reads from the healthy drive when its input ends."""
    threading.Thread(target=store, args=(engine_in(bad), "o", b"")).start()
    sys.stdin.read()
    announced, connect = iter([True]), index.Connection

    def announce(*arguments):
        if any(announced):
            print("connecting", flush=True)
        return connect(*arguments)

    index.Connection = announce
    print(body_of(engine_in(healthy), "meanwhile").decode())


def close_and_respond(path):
    """Runs in the process whose close hangs. Its main thread responds to each line of its input."""
    connection = Connection(path, "rwc")
    connection.execute("PRAGMA journal_mode = WAL; CREATE TABLE t (a); BEGIN; INSERT INTO t VALUES (1)").fetchall()
    print("opened", flush=True)
    sys.stdin.readline()
    threading.Thread(target=connection.close).start()
    sys.stdin.readline()
    print("running", flush=True)


if __name__ == "__main__":
    globals()[sys.argv[1]](*map(Path, sys.argv[2:]))
