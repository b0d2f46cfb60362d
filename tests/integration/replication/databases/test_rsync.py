"""rsync of database files: the command, modules, and a real daemon."""

import os
import socket
import subprocess
from contextlib import suppress

import pytest

from objstore.replication.databases.rsync import DatabaseRsync
from objstore.replication.objects.rsync import RsyncPush
from objstore.ring.model import ReplicaLocation
from tests.support.cluster import until
from tests.support.rings import make_device

NODE = ReplicaLocation(make_device(3, ip="10.0.0.1", replication_ip="fe80::1", zone=2, meta="m"), index=0)


def test_the_command_is_the_recorded_one():
    command = DatabaseRsync("{replication_ip}::container", 10, 3).command("/srv/sdb1/x.tmp", NODE, "id-sdb1")
    assert command == [
        "rsync", "--quiet", "--no-motd", "--timeout=10", "--contimeout=3", "--whole-file", "--times", "--",
        "/srv/sdb1/x.tmp", "[fe80::1]::container/sd3/tmp/id-sdb1",
    ]  # fmt: skip


def test_compression_is_for_other_regions():
    rsync = DatabaseRsync("h::m", is_compressed=True)
    assert "--compress" in rsync.command("s", NODE, "n", is_far=True)
    assert "--compress" not in rsync.command("s", NODE, "n")


def test_nobody_listening_is_a_problem_in_words(rsync_program, tmp_path):
    (tmp_path / "file").write_bytes(b"x")
    problem = DatabaseRsync("x", 5, 1).push(["rsync", "--quiet", str(tmp_path / "file"), "rsync://127.0.0.1:1/m/x"])
    assert problem.startswith("exit code")


def test_a_missing_program_is_a_problem_in_words():
    assert "No such file" in DatabaseRsync("x").push(["/nonexistent/rsync"])


@pytest.fixture
def daemon(rsync_program, tmp_path):
    """The URL of an rsync daemon whose module `container` is tmp_path and takes one connection at a time."""
    (tmp_path / "sd3" / "tmp").mkdir(parents=True)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    conf = tmp_path / "rsyncd.conf"
    user = "uid = root\ngid = root\n" if os.geteuid() == 0 else ""
    conf.write_text(
        f"use chroot = no\nlog file = {tmp_path}/log\n[container]\npath = {tmp_path}\nread only = no\n"
        f"max connections = 1\nlock file = {tmp_path}/lock\n{user}"
    )
    process = subprocess.Popen(
        ["rsync", "--daemon", "--no-detach", f"--config={conf}", f"--port={port}", "--address=127.0.0.1"]
    )
    try:
        until(lambda: _is_listening(port), "rsync listens")
        yield f"rsync://127.0.0.1:{port}"
    finally:
        process.kill()
        process.wait()


def _is_listening(port):
    with suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", port), 5):
        return True
    return False


def test_a_file_reaches_a_daemon(daemon, tmp_path):
    (tmp_path / "source").write_bytes(b"database")
    rsync = DatabaseRsync(f"{daemon}/container", 10, 5)
    assert rsync.push(rsync.command(str(tmp_path / "source"), NODE, "id")) == ""
    assert (tmp_path / "sd3" / "tmp" / "id").read_bytes() == b"database"


def test_a_daemon_with_all_its_connections_taken_is_busy(daemon, tmp_path):
    (tmp_path / "aaa").mkdir()
    with socket.create_connection(("127.0.0.1", int(daemon.rpartition(":")[2])), 10) as other, other.makefile() as said:
        said.readline()
        other.sendall(b"@RSYNCD: 31.0\ncontainer\n")
        assert said.readline() == "@RSYNCD: OK\n"
        push = RsyncPush(f"{daemon}/container")
        pushed = push.run(push.command(NODE, 0, "1", ["aaa"]), str(tmp_path))
    assert (pushed.is_busy, pushed.has_no_daemon) == (True, False), pushed
    assert "max connections (1) reached" in pushed.failure
