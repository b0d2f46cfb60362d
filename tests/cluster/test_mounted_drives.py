"""`objstore up --drives` on real file systems, in a mount namespace that ends with the test."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from objstore.ring.identity.drive_label import COPY_PATH
from objstore.runtime.disk.devices import LINKED_DATA
from tests.support.cluster import PATIENCE_S, TODAY, Cluster, until

pytestmark = pytest.mark.long

COUNT_OBJECTS = """
import sys
from tests.support.drive_objects import DriveObjects
print(len(DriveObjects(sys.argv[1]).bodies()))
"""


@pytest.fixture
def within():
    """A command prefix that enters a private mount namespace."""
    holder = ["unshare", "--mount", "--propagation", "private", "sh", "-c", "echo entered; exec cat"]
    with subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        if not process.stdout.readline():
            pytest.skip("only root may create a mount namespace")
        yield ["nsenter", "--target", str(process.pid), "--mount"]


def test_an_unmounted_drive_gets_no_writes_and_catches_up_when_it_returns(tmp_path, within):
    def run(*command, check=True):
        words = [*within, *map(str, command)]
        return subprocess.run(words, capture_output=True, text=True, check=check, timeout=PATIENCE_S).stdout

    def objects_on(drive):
        data = drive / LINKED_DATA
        # SQLite resolves /proc/PID/root as an ordinary link, so a packed drive can be read only inside the namespace.
        return int(run("env", "-C", Path(__file__).parents[2], sys.executable, "-c", COUNT_OBJECTS, data))

    def put(name):
        assert cluster.request("PUT", f"/box/{name}", name.encode())[0] == 201

    drives = [tmp_path / "mnt" / "a", tmp_path / "media" / "usb disk", tmp_path / "srv" / "a"]
    pulled, shelf = drives[1], tmp_path / "shelf"
    for point in (*drives, shelf):
        point.mkdir(parents=True)
    for point in drives:
        run("mount", "-t", "tmpfs", "-o", "size=256m", "none", point)
    # A tmpfs keeps its data only while it is mounted somewhere.
    run("mount", "--bind", pulled, shelf)
    (tmp_path / "c").mkdir()
    cluster = Cluster(tmp_path / "c", within=within)
    options = ("--port", "0", "--part-power", "4", "--drives", *map(str, drives))
    try:
        cluster.start_unready(*options)
        cluster.wait_ready()
        assert cluster.request("PUT", "/box")[0] == 201
        put("before")
        until(lambda: list(map(objects_on, drives)) == [1, 1, 1], "every drive has a replica")

        run("umount", "--lazy", pulled)
        put("during")
        assert cluster.request("GET", "/box/before")[::2] == (200, b"before")
        assert cluster.raw_request("GET", "/health/ready")[0] == 200
        until(lambda: "2 of 3 available" in run(*TODAY, "status", tmp_path / "c", check=False), "a missing drive")
        cluster.stop()
        cluster.configure("object-replicator", "interval", 1, kind="object")
        cluster.start(*options)
        put("restarted")
        assert f"was last seen at {pulled}\n" in run(*TODAY, "status", tmp_path / "c", check=False)
        # Outside the namespace, the mount points show what was written beneath the mounts.
        assert [os.listdir(point) for point in drives] == [[], [], []]

        run("mount", "--bind", shelf, pulled)
        until(lambda: objects_on(pulled) == 3, "the drive has caught up", 3 * PATIENCE_S, poll_s=0.5)

        # The drive fails for good. Its empty mount point is refused, and a new file system there needs no command.
        run("umount", "--lazy", pulled)
        assert run(*TODAY, "drive", "replace", tmp_path / "c", "n1", pulled, check=False) == ""
        assert os.listdir(pulled) == []
        run("mount", "-t", "tmpfs", "-o", "size=256m", "none", pulled)
        until(lambda: objects_on(pulled) == 3, "the new drive is filled", 3 * PATIENCE_S, poll_s=0.5)
        until(lambda: run("ls", pulled / LINKED_DATA / COPY_PATH, check=False), "it has the configuration")
    finally:
        cluster.close()
