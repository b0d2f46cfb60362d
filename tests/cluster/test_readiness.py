"""Liveness and readiness of a running cluster, compared with the outcome of real writes."""

import re
import shutil
import subprocess
import sys

import pytest

from tests.support.cluster import PATIENCE_S, Cluster, objstore, until

LIVE = ("/health/live", "/minio/health/live")
WRITABLE = ("/health/ready", "/minio/health/ready", "/minio/health/cluster")
READABLE = ("/health/readable", "/health/serving", "/minio/health/cluster/read")


def statuses(cluster, paths):
    return {cluster.raw_request(method, path)[0] for path in paths for method in ("GET", "HEAD")}


def expect(cluster, *, writable, readable):
    expected = [{200}, {200 if writable else 503}, {200 if readable else 503}]
    until(lambda: [statuses(cluster, paths) for paths in (LIVE, WRITABLE, READABLE)] == expected, f"{expected}")
    assert objstore("ready", cluster.directory.root, "--wait", PATIENCE_S * writable)[0] == (0 if writable else 1)
    assert (cluster.request("PUT", "/box/object", b"data")[0] == 201) is writable


@pytest.fixture
def cluster(tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=3)
    cluster.wait_for_slow_nodes()
    cluster.configure("filter:healthcheck", "disable_path", tmp_path / "away")
    try:
        cluster.start("--no-daemons")
        assert cluster.request("PUT", "/box")[0] == 201
        yield cluster
    finally:
        cluster.close()


def test_readiness_follows_the_write_quorum(cluster, tmp_path):
    expect(cluster, writable=True, readable=True)
    _, headers, _ = cluster.raw_request("GET", "/minio/health/cluster")
    assert (headers["x-minio-write-quorum"], headers["cache-control"]) == ("2", "no-store")
    assert cluster.raw_request("GET", "/minio/health/cluster?maintenance=true")[0] == 412
    (tmp_path / "away").touch()
    assert (statuses(cluster, LIVE), statuses(cluster, WRITABLE)) == ({200}, {503})
    (tmp_path / "away").unlink()

    cluster.kill_node("n1")
    cluster.device_path("n2").rename(tmp_path / "unplugged")
    expect(cluster, writable=False, readable=False)
    assert cluster.raw_request("GET", "/health/ready")[2] == b""
    assert cluster.raw_request("GET", "/healthcheck")[::2] == (200, b"OK")
    assert "not ready: too few drives are writable for a quorum" in cluster.logs()
    (tmp_path / "unplugged").rename(cluster.device_path("n2"))
    expect(cluster, writable=True, readable=True)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["object", "container"])
def test_a_full_cluster_is_readable_but_not_ready(cluster, kind):
    cluster.configure("DEFAULT", "fallocate_reserve", "100%", kind=kind)
    cluster.reload()
    until(lambda: (statuses(cluster, WRITABLE), statuses(cluster, READABLE)) == ({503}, {200}), "a full cluster")
    assert cluster.request("PUT", "/box/object" if kind == "object" else "/other", b"")[0] >= 500


@pytest.mark.long
def test_frozen_nodes_do_not_hang_the_check(cluster):
    with cluster.frozen("n1"):
        expect(cluster, writable=True, readable=True)
        with cluster.frozen("n2"):
            until(lambda: statuses(cluster, WRITABLE) == {503}, "not ready")
    expect(cluster, writable=True, readable=True)


@pytest.mark.long
@pytest.mark.skipif(shutil.which("curl") is None, reason="curl signs the requests")
@pytest.mark.parametrize("path", ["/health/ready", "/minio/health/live"])
def test_signed_requests_reach_buckets_with_the_same_path(cluster, path):
    root = cluster.directory.root
    key = re.search(r"OBJ[A-Z0-9]{17}", until(lambda: "access key" in cluster.output() and cluster.output(), "keys"))[0]
    secret = objstore("user", "secret", root, key)[1].strip()

    def s3(target, *options):
        signing = ["--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{key}:{secret}"]
        signing += ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        return subprocess.check_output(["curl", "-sf", "--noproxy", "*", *signing, *options, cluster.endpoint + target])

    s3("/" + path.split("/")[1], "-X", "PUT")
    s3(path, "-X", "PUT", "-d", "mine")
    assert s3(path) == b"mine"
    assert cluster.raw_request("GET", path)[::2] == (200, b"")


def test_the_ready_command_imports_no_server_code(tmp_path):
    script = "import sys; from objstore.cli.main import main; print(main(['ready', sys.argv[1]]), *sys.modules)"
    done = subprocess.run([sys.executable, "-c", script, tmp_path], capture_output=True, text=True, check=True)
    code, *modules = done.stdout.split()
    assert code == "1" and "no cluster here" in done.stderr
    assert not {"eventlet", "cryptography", "ssl", "paste.deploy", "objstore.http"} & set(modules)


@pytest.mark.parametrize(("value", "port"), [("tcp://127.0.0.1:9", 8080), ("", 8080), (' "9000"\r', 9000)])
def test_ready_reads_the_port_variable_as_up_does(monkeypatch, value, port):
    asked = []
    monkeypatch.setattr("objstore.cli.cluster.ready._status", lambda address, *_, **__: asked.append(address) or 200)
    assert objstore("ready", environ={"OBJSTORE_PORT": value})[0] == 0
    assert asked == [("127.0.0.1", port)]
