"""`mc admin trace` against a real MinIO and against a cluster of `objstore up`.

Deliberate differences: objstore shows no headers or bodies, has no calls of the kinds internal, storage or os, and also
shows the requests of the Swift and admin APIs. The owner of an account sees only that account.
"""

import json
import os
import subprocess
from contextlib import contextmanager

import pytest

from objstore.admin.users.owner import OWNER, set_owner_key
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from tests.clients import tools
from tests.clients.machine import MC
from tests.clients.test_first_pages import MINIO
from tests.s3.client import Client
from tests.s3.minio import running_minio
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]
ROOT, ANN, BOB = ("minioadmin", "secret-of-root"), ("ann:user", "key-of-ann"), ("ann:bob", "key-of-bob")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    found = Cluster(tmp_path_factory.mktemp("trace") / "cluster", nodes=1, replicas=1, proxy_workers=2).init()
    set_owner_key(found.directory, KeyPair.chosen(ROOT[0], OWNER, ROOT[1]), "test")
    found.add_user(*ANN, ".admin")
    found.add_user(*BOB)
    with found:
        yield found
        found.assert_no_traceback()


@contextmanager
def tracing(address, keys, folder, *options):
    """Runs `mc admin trace --json`. Provides the process, and a function that returns what it has printed."""
    alias = {"url": "http://{}:{}".format(*address), "accessKey": keys[0], "secretKey": keys[1], "api": "s3v4"}
    (folder / "config.json").write_text(json.dumps({"version": "10", "aliases": {"s": alias}}))
    words = [tools.from_conda_forge("mc", MC), "--config-dir", folder, "admin", "trace", "--json", *options, "s"]
    with (folder / "printed").open("w") as output:
        environ = {"HOME": str(folder), "MC_UPDATE": "off", "PATH": os.defpath}
        process = subprocess.Popen(words, env=environ, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        yield process, lambda: list(map(json.loads, (folder / "printed").read_text().rpartition("\n")[0].splitlines()))
    finally:
        process.kill()
        process.wait()


def wait_for_trace(client, printed, path):
    """Sends failing requests until one is traced."""
    until(lambda: client.get(path) and path in str(printed()), f"the trace shows {path}", poll_s=0.3)


def traced(address, folder, count, *options):
    def shown():
        own = (each for each in printed() if each["path"] in ("/traced", "/traced/k", "/traced/absent"))
        calls = ((each["api"], each["path"], each["query"], each["statusCode"], each["type"]) for each in own)
        return sorted(each for each in calls if each[0] != "s3.CreateBucket")

    client = Client(address, Signer(*ROOT))
    client.put("/traced")
    with tracing(address, ROOT, folder, *options) as (_, printed):
        wait_for_trace(client, printed, "/traced/first")
        client.put("/traced/k", b"12345")
        client.get("/traced/k")
        client.get("/traced?list-type=2")
        client.head("/traced/absent")
        client.delete("/traced/k")
        wait_for_trace(client, printed, "/traced/last")
        until(lambda: len(shown()) >= count, "the records of the other worker arrive too")
    return shown()


def test_mc_shows_the_same_calls_for_both_stores(cluster, tmp_path):
    (tmp_path / "minio").mkdir()
    with running_minio(str(tools.from_conda_forge("minio", MINIO)), tmp_path / "minio", ROOT, "localhost") as minio:
        for options, count in (
            ((), 5),
            (("--errors",), 1),
            (("--status-code", "404", "--response-duration", "1us"), 1),
        ):
            theirs, ours = (traced(address, tmp_path, count, *options) for address in (minio, cluster.address))
            assert ours == theirs and len(ours) == count


def test_only_administrators_trace_and_only_while_they_are(cluster, tmp_path):
    # mc does not show the reason for which a trace is refused.
    assert Client(cluster.address, Signer(*BOB)).get("/minio/admin/v3/trace?s3=true").status == 403
    assert Client(cluster.address, None).get("/minio/admin/v3/trace?s3=true").status == 403
    with tracing(cluster.address, ROOT, tmp_path, "--call", "storage") as (process, printed):
        assert process.wait(60) == 1
    with tracing(cluster.address, ANN, tmp_path) as (process, printed):
        own = Client(cluster.address, Signer(*ANN))
        wait_for_trace(own, printed, "/absent/first")
        Client(cluster.address, Signer(*ROOT)).put("/of-another-account")
        until(
            lambda: "of-another-account" in cluster.objstore("trace", cluster.directory.root, "--last", 99)[1], "kept"
        )
        wait_for_trace(own, printed, "/absent/last")
        assert "of-another-account" not in str(printed())
        assert cluster.objstore("user", "remove", cluster.directory.root, ANN[0])[0] == 0
        process.wait(60)
