"""Authentication and encryption of the traffic between servers, in clusters of real processes."""

import os
import subprocess

import pytest

from objstore.cluster.trust.cluster_key import KEY_FILE
from objstore.cluster.trust.live_traffic import read_policy
from objstore.replication.rsync_login import credentials
from tests.cluster.test_rsync import answers, url
from tests.promises import releases
from tests.promises.test_upgrade import Load
from tests.replay.client import Outgoing, exchange
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until
from tests.support.machines import Machines
from tests.support.neighbours import address_of
from tests.support.proof import proven

pytestmark = pytest.mark.cluster
PREVIOUS = "d5033673"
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
    assert password not in cluster.logs()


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


@pytest.mark.long
@pytest.mark.parametrize("has_old_node", [False, True], ids=["current nodes", "with the previous release"])
def test_the_mode_and_the_key_change_under_load_without_an_error(tmp_path, has_old_node):
    if has_old_node and not releases.is_in_history(PREVIOUS):
        pytest.skip(f"commit {PREVIOUS} is not in this clone")
    options = {"program": [releases.installed(PREVIOUS, tmp_path / "previous")]} if has_old_node else {}
    with Machines(tmp_path) as machines:
        first = machines.add(is_started=False)
        first.add_user(Load.USER, "load", ".admin")
        change(first, "open")
        first.start()
        machines.add()
        last = machines.add(**options)
        machines.wait_for_rings()
        for machine in machines.all:
            machine.reload()
        until(lambda: first.request("PUT", "/load", user=Load.USER)[0] in (201, 202), "the container exists")
        # On loopback, every connection comes from 127.0.0.1.
        exempt = ["--exempt", last.ip, "127.0.0.1"] if has_old_node else []
        if has_old_node:
            code, _, error = objstore("traffic", first.directory.root, "authenticated")
            assert code == 1 and "earlier release" in error
        with Load(machines.all).running() as load:
            for step in (["authenticated", *exempt], ["encrypted"], None, ["open"]):
                if step is None:
                    assert objstore("node", "rotate-key", first.directory.root)[0] == 0
                else:
                    assert f"n2: {step[0]}" in change(first, *step)
                count = len(load.written) + 15
                until(lambda: len(load.written) > count, "more objects are written")  # noqa: B023
        assert not load.errors, load.errors[:10]
