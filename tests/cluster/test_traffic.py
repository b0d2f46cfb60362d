"""Authentication and encryption of the traffic between servers, in clusters of real processes."""

import io
import json
import os
import shlex
import subprocess
from pathlib import Path

import pytest

from objstore.cli.tools import get_nodes
from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.trust.cluster_key import KEY_FILE
from objstore.cluster.trust.live_traffic import read_policy
from objstore.replication.rsync_login import credentials
from tests.cluster.test_rsync import answers, url
from tests.replay.client import Outgoing, exchange
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until
from tests.support.load import Load
from tests.support.machines import Machines
from tests.support.neighbours import address_of
from tests.support.packed import LARGE
from tests.support.proof import proven
from tests.support.secrets_scan import exposures

pytestmark = pytest.mark.cluster
REQUEST = b"GET /recon/time HTTP/1.1\r\nHost: h\r\n\r\n"


@pytest.fixture(scope="module")
def cluster(rsync_program, tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("traffic") / "c", nodes=2, replicas=2) as made:
        yield made


def without_proof(address, path):
    return exchange(address, Outgoing(f"GET {path} HTTP/1.1\r\nHost: h\r\n\r\n".encode()), timeout_s=PATIENCE_S)


def change(cluster, *arguments):
    code, output, error = objstore("traffic", cluster.directory.root, *arguments)
    assert code == 0, error
    return output


def push(cluster, source, user, password):
    (source / "file").touch()
    (cluster.device_path("n1") / "tmp").mkdir(exist_ok=True)
    until(lambda: answers(cluster), "rsync listens")
    command = ["rsync", source / "file", f"{url(cluster, kind='account')}/d1/tmp/file"]
    environ = {**os.environ, "USER": user, "RSYNC_PASSWORD": password}
    return subprocess.run(command, env=environ, capture_output=True, timeout=PATIENCE_S).returncode


def test_a_new_cluster_serves_only_the_health_check_without_a_proof(cluster):
    address = address_of(cluster, "n1")
    assert without_proof(address, "/healthcheck").status == 200
    for path in ("/recon/time", "/metrics", "/d1/1/a/c/o"):
        response = without_proof(address, path)
        assert response.status == 401 and b"requires proof of the cluster key" in response.body
    assert cluster.ask("GET", "/recon/time", address=address).status == 200
    until(lambda: "connection refused" in cluster.logs(), "the refusal is logged")
    assert cluster.logs().count("connection refused") == 1


def test_rsync_requires_the_password(cluster, tmp_path):
    user, password = credentials(read_policy(cluster.directory.etc).keys[0])
    assert push(cluster, tmp_path, user, "wrong") == 5
    assert push(cluster, tmp_path, user, password) == 0
    assert push(cluster, tmp_path, "stranger", password) == 5
    assert push(cluster, tmp_path, user, "") == 5
    assert not exposures(cluster)


def test_get_nodes_prints_a_command_that_proves_the_key(cluster):
    def run(*words):
        output = io.StringIO()
        assert get_nodes.main(list(map(str, words)), stdout=output, stderr=output, environ={}) == 0, output.getvalue()
        return output.getvalue()

    name = "-it's $a ü?"
    assert cluster.request("PUT", "/located")[0] == 201
    etag = cluster.request("PUT", f"/located/{name}", b"data")[1]["etag"]
    output = run(cluster.directory.etc / "object.ring.gz", f"AUTH_admin/located/{name}")
    assert "curl -g" not in output
    (words,) = [shlex.split(line)[1:] for line in output.splitlines() if line.startswith("objstore-get-nodes")]
    responses = run(*words)
    assert responses.count("  status: 200\n") == responses.count(f'  etag: "{etag}"\n') == 2
    missing = json.loads(run("--json", *words[:-1], "missing"))
    assert [each["status"] for each in missing["responses"]] == [404, 404]


def test_a_connection_does_not_outlive_its_key(cluster):
    etc = cluster.directory.etc
    old = (etc / KEY_FILE).read_text()
    with proven(etc, address_of(cluster, "n1"), PATIENCE_S) as sock:

        def is_served():
            sock.sendall(REQUEST)
            return bool(sock.recv(4096))

        assert is_served()
        (etc / KEY_FILE).write_text("ab" * 32)
        try:
            until(lambda: not is_served(), "the connection is closed")
        finally:
            (etc / KEY_FILE).write_text(old)


def test_encrypted_traffic_carries_large_objects_and_ends_rsync(cluster, tmp_path):
    assert change(cluster, "encrypted") == "this machine: encrypted\n"
    with proven(cluster.directory.etc, address_of(cluster, "n1"), PATIENCE_S) as sock:
        assert sock.version() == "TLSv1.3"
    body = os.urandom(6 << 20)
    assert cluster.request("PUT", "/c")[0] == 201
    assert cluster.request("PUT", "/c/o", body)[0] == 201
    assert cluster.request("GET", "/c/o")[2] == body
    assert push(cluster, tmp_path, *credentials(read_policy(cluster.directory.etc).keys[0])) == 5


def connections_to(ports):
    """Returns the callers' ports of all connections to these ports, including those that were closed recently."""
    rows = [line.split()[1:3] for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    pairs = [[int(address.partition(":")[2], 16) for address in row] for row in rows]
    return {(one, other) for pair in pairs for one, other in (pair, pair[::-1]) if other in ports}


@pytest.mark.long
@pytest.mark.parametrize("options", [[], ["--encrypt-traffic"]], ids=["authenticated", "encrypted"])
def test_requests_reuse_their_connections_to_the_storage_servers(tmp_path, options):
    cluster = Cluster(tmp_path / "c", nodes=2, replicas=2, options=options)
    cluster.wait_for_slow_nodes()
    count, small, large = 8, b"x" * 4096, LARGE
    requests = [("PUT", "/c/small{}", small), ("PUT", "/c/large{}", large), ("GET", "/c/small{}", None)]
    requests += [("GET", "/c/large{}", None), ("HEAD", "/c/small{}", None), ("POST", "/c/small{}", None)]
    requests += [("GET", "/c/missing{}", None), ("GET", "/c", None), ("GET", "", None), ("DELETE", "/c/large{}", None)]
    opened = {}
    try:
        cluster.start("--no-daemons")
        ports = {address_of(cluster, node, kind)[1] for node in cluster.nodes for kind in STORAGE_KINDS}
        assert cluster.request("PUT", "/c")[0] == 201
        for method, path, body in requests:
            # The first half of the requests fills the pools.
            for number in range(2 * count):
                if number == count:
                    before = connections_to(ports)
                assert cluster.request(method, path.format(number), body)[0] in (200, 201, 202, 204, 404)
            opened[method, path] = len(connections_to(ports) - before)
    finally:
        cluster.close()
    # Without reuse, every request would open at least one connection.
    assert max(opened.values()) < count, opened


@pytest.mark.long
def test_the_mode_and_the_key_change_under_load_without_an_error(tmp_path):
    with Machines(tmp_path) as machines:
        first = machines.add(is_started=False)
        first.add_user(Load.USER, "load", ".admin")
        change(first, "open")
        first.start()
        machines.add()
        machines.add()
        machines.wait_for_rings()
        for machine in machines.all:
            machine.reload()
        until(lambda: first.request("PUT", "/load", user=Load.USER)[0] in (201, 202), "the container exists")
        with Load(machines.all).running() as load:
            for step in (["authenticated"], ["encrypted"], None, ["open"]):
                if step is None:
                    assert objstore("node", "rotate-key", first.directory.root)[0] == 0
                else:
                    assert f"n2: {step[0]}" in change(first, *step)
                count = len(load.written) + 15
                until(lambda: len(load.written) > count, "more objects are written")  # noqa: B023
        assert not load.errors, load.errors[:10]
