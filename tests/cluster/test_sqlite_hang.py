"""A drive hangs while SQLite holds its process-wide mutex, which stops that process's databases on all drives."""

import subprocess
import sys
import threading
from pathlib import Path

import pytest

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
        command = [sys.executable, "-m", __name__, drive.point, healthy]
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


if __name__ == "__main__":
    hang_and_read(*map(Path, sys.argv[1:]))
