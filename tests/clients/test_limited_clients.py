"""boto3, mc and rclone, with their default retries, complete their transfers although limits refuse requests."""

import json
import random
import subprocess
from pathlib import Path

import pytest

from tests.clients.machine import MC
from tests.clients.tools import from_conda_forge, python_with
from tests.cluster.test_limits_and_usage import refusal
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]
MIB = 1 << 20
ACCESS, SECRET, BUCKET = "limited:user", "a-secret-key", "limited"


def commands(client, endpoint, tools, source, back):
    if client == "boto3":
        script = Path(__file__).with_name("with_limits.py")
        return [[python_with("s3"), script, endpoint, ACCESS, SECRET, BUCKET, source, back]]
    if client == "mc":
        mc, remote = from_conda_forge("mc", MC), f"store/{BUCKET}/"
        alias = [mc, "alias", "set", "store", endpoint, ACCESS, SECRET, "--api", "s3v4"]
        return [alias, [mc, "cp", "-r", f"{source}/", remote], [mc, "cp", "-r", remote, f"{back}/"]]
    options = ["--s3-provider=Other", f"--s3-endpoint={endpoint}", f"--s3-access-key-id={ACCESS}"]
    options += [f"--s3-secret-access-key={SECRET}", "--s3-upload-cutoff=10M", "--multi-thread-cutoff=10M"]
    return [[tools.rclone, "copy", *options, *paths] for paths in ((source, f":s3:{BUCKET}"), (f":s3:{BUCKET}", back))]


@pytest.mark.parametrize("client", ["boto3", "mc", "rclone"])
def test_a_client_recovers_from_refusals(tmp_path, tools, client):
    source, back, chance = tmp_path / "source", tmp_path / "back", random.Random(1)
    files = {f"small{number}": chance.randbytes(2000) for number in range(25)} | {"large": chance.randbytes(40 * MIB)}
    source.mkdir()
    for name, data in files.items():
        (source / name).write_bytes(data)
    cluster = Cluster(tmp_path / "cluster", nodes=1, replicas=1, proxy_workers=2).init()
    cluster.add_user(ACCESS, SECRET, ".admin")
    with cluster:
        root = cluster.directory.root
        assert objstore("bucket", "create", BUCKET, "--cluster", root, "--user", ACCESS)[0] == 0
        assert objstore("limit", "set", root, "--user", ACCESS, "--requests", 5, "--bandwidth", "8M")[0] == 0
        environ = {"HOME": str(tmp_path), "AWS_EC2_METADATA_DISABLED": "true", "MC_UPDATE": "off"}
        for words in commands(client, cluster.endpoint, tools, source, back):
            done = subprocess.run(words, env=environ, capture_output=True, text=True, timeout=3 * PATIENCE_S)
            assert done.returncode == 0, done.stdout + done.stderr
        assert {file.name: file.read_bytes() for file in back.iterdir()} == files

        def refusals():
            return sum(row["throttled"] for row in json.loads(objstore("usage", root, "--json")[1])["users"])

        until(refusals, "the client has met refusals")


def test_a_service_account_counts_as_its_user(tmp_path):
    with Cluster(tmp_path / "cluster", nodes=1, replicas=1) as cluster:
        root, environ = cluster.directory.root, {"HOME": str(tmp_path), "MC_UPDATE": "off"}
        for words in (
            ["alias", "set", "store", cluster.endpoint, "admin:admin", cluster.key(), "--api", "s3v4"],
            ["admin", "user", "add", "store", "backup", SECRET],
            ["admin", "user", "svcacct", "add", "store", "backup", "--access-key", "nightly", "--secret-key", SECRET],
        ):
            subprocess.run([from_conda_forge("mc", MC), *words], env=environ, check=True, timeout=PATIENCE_S)
        assert objstore("limit", "set", root, "--user", "admin:backup", "--requests", 1)[0] == 0
        service = Client(cluster.address, Signer("nightly", SECRET))
        assert refusal(lambda key: service.ask("GET", f"/{BUCKET}/{key}")).code == "SlowDown"
        until(lambda: "admin:backup" in objstore("usage", root)[1], "the requests count as the user's")
