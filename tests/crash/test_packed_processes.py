"""Real processes write, read and compact one log, and are killed at random moments."""

import mmap
import os
import random
import signal
import struct
import subprocess
import sys
import time
from pathlib import Path

import pytest

from objstore.runtime.clock import SystemClock
from objstore.storage.packed import compaction
from tests.support.objects import make_packed_engine
from tests.support.packed import (
    NOW,
    body_of,
    is_stale,
    log_directory,
    maintain,
    remove_index,
    shrink_limits,
    store,
    volumes,
)

NAMES, KILLS, WRITES_BETWEEN_KILLS = 6, 15, 100
ROLES = ("even writer", "odd writer", "reader", "compactor", "merger")
_VERSION = struct.Struct("Q")


class Acknowledged:
    """The last acknowledged version of each object, in memory that all processes share."""

    def __init__(self, root):
        with (root / "acknowledged").open("r+b") as file:
            self.versions = memoryview(mmap.mmap(file.fileno(), 0)).cast("Q")


def version_in(engine, name):
    body = body_of(engine, name)
    return 0 if body is None else _VERSION.unpack_from(body)[0]


def work(root, role):
    shrink_limits(pytest.MonkeyPatch(), 20_000)
    compaction.MERGE_AFTER_S = 0.0
    engine, versions = make_packed_engine(root, SystemClock(), idle_s=0.002), Acknowledged(root).versions
    parent = os.getppid()
    while os.getppid() == parent:
        name = random.randrange(NAMES)
        if role == "compactor":
            engine.maintain("sda", 0)
        elif role == "merger":
            engine.drive("sda", 0).log.merge_beside_writes()
        elif role == "reader":
            acknowledged = versions[name]
            assert version_in(engine, name) >= acknowledged
        elif name % 2 == ROLES.index(role):
            version = version_in(engine, name) + 1
            assert version > versions[name]
            store(engine, name, _VERSION.pack(version) * random.randrange(1, 200), NOW + version)
            versions[name] = version
        time.sleep(random.choice((0, 0, 0, 0, 0, 0.005)))


@pytest.mark.long
def test_no_acknowledged_write_is_lost_or_missed(tmp_path):
    def start(role):
        return subprocess.Popen([sys.executable, "-m", __name__, tmp_path, role], cwd=Path(__file__).parents[2])

    def wait_for(condition):
        deadline = time.monotonic() + 120
        while not condition():
            assert time.monotonic() < deadline and all(each.poll() is None for each in processes.values())
            time.sleep(0.005)

    (tmp_path / "acknowledged").write_bytes(bytes(_VERSION.size * NAMES))
    store(make_packed_engine(tmp_path), "first", b"")
    indexes = list(log_directory(tmp_path).glob("index-*.db"))
    versions, processes = Acknowledged(tmp_path).versions, {role: start(role) for role in ROLES}
    try:
        for _ in range(KILLS):
            goal = sum(versions) + WRITES_BETWEEN_KILLS
            wait_for(lambda goal=goal: sum(versions) >= goal)
            role = random.choice(ROLES)
            processes[role].kill()
            assert processes[role].wait() == -signal.SIGKILL
            processes[role] = start(role)
        # On a busy machine, the compactor may have been killed each time before it had removed the first volume.
        wait_for(lambda: not volumes(tmp_path)[0].name.startswith("00000001"))
    finally:
        for process in processes.values():
            process.kill()
            process.wait()
    assert list(log_directory(tmp_path).glob("index-*.db")) == indexes, "the index was rebuilt"
    remove_index(tmp_path)
    maintain(engine := make_packed_engine(tmp_path))
    assert all(version_in(engine, name) - versions[name] in (0, 1) for name in range(NAMES))
    assert not is_stale(tmp_path)


if __name__ == "__main__":
    work(Path(sys.argv[1]), sys.argv[2])
