"""`objstore up --log stdout`, with a reader that keeps up, stalls or goes away."""

import json
import subprocess
import sys
from contextlib import contextmanager

import pytest

from tests.support.cluster import PATIENCE_S, Cluster, is_alive, objstore, until

pytestmark = pytest.mark.long
LONG_PATH = "/" + "x" * 6000


@contextmanager
def running(tmp_path, stdout, *options):
    cluster = Cluster(tmp_path / "c", nodes=1, replicas=1, proxy_workers=2).init()
    command = [sys.executable, "-m", "objstore.cli.main", "up", cluster.directory.root, "--no-console", *options]
    with (
        open(tmp_path / "stderr", "wb") as stderr,
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr) as process,
    ):
        try:
            assert objstore("ready", cluster.directory.root, "--wait", PATIENCE_S)[0] == 0
            until(lambda: cluster.status()["state"] == "ready", "all processes")
            with open(f"/proc/{process.pid}/task/{process.pid}/children") as listing:
                children = list(map(int, listing.read().split()))
            yield cluster, process
            process.terminate()
            assert process.wait(PATIENCE_S) == 0
            assert not any(map(is_alive, children))
        finally:
            process.kill()
            cluster.close()


def test_standard_output_has_only_json_lines_from_all_processes(tmp_path):
    with open(tmp_path / "stdout", "wb") as stdout:
        with running(tmp_path, stdout, "--log", "stdout", "--log-format", "json") as (cluster, _):
            cluster.request("PUT", '/a"}\n{"level":"forged')
            cluster.raw_request("GET", LONG_PATH)
            secrets = cluster.key(), cluster.token()
    text = (tmp_path / "stdout").read_text()
    records = [json.loads(line) for line in text.splitlines()]
    assert {"supervisor", "proxy-server", "object-server-n1", "daemons-n1"} <= {each["process"] for each in records}
    assert {each["level"] for each in records} <= {"info", "warning"}
    for part in (LONG_PATH, "forged", cluster.endpoint, "stopped role=proxy-server"):
        assert any(part in each["message"] for each in records), part
    assert not any(secret in text for secret in secrets)
    assert cluster.logs() == (tmp_path / "stderr").read_text() == ""
    assert "/proxy-server info objstore.access " in objstore("logs", cluster.directory.root, "--text", "forged")[1]


@pytest.mark.parametrize("state", ["blocked", "closed"])
def test_the_store_outlives_its_reader_and_reports_it(tmp_path, state):
    with running(tmp_path, subprocess.PIPE, "--log", "stdout") as (cluster, process):
        if state == "closed":
            process.stdout.close()

        def is_reported():
            for _ in range(50):
                cluster.raw_request("GET", LONG_PATH)
            return f"standard output is {state}" in (tmp_path / "stderr").read_text()

        until(is_reported, "the notice")
        cluster.reload()
        assert cluster.request("PUT", "/box")[0] == 201
        assert LONG_PATH in cluster.logs()


def test_log_files_can_be_json(tmp_path):
    with running(tmp_path, subprocess.DEVNULL, "--log-format", "json") as (cluster, _):
        lines = cluster.directory.log_file("object-server", "n1").read_text().splitlines()
    assert {json.loads(line)["process"] for line in lines} == {"object-server-n1"}


def test_stdout_is_refused_with_detach(tmp_path):
    code, _, error = objstore("up", tmp_path / "c", "--log", "stdout", "--detach")
    assert code == 2 and "cannot be used with --detach" in error
    assert not (tmp_path / "c").exists()
