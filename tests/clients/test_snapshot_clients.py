"""boto3, aws, mc and rclone read a snapshot of an encrypted, erasure-coded bucket while a node is down."""

import json
import os
from pathlib import Path

import pytest

from tests.clients import material, s3
from tests.clients.drivers import ADMIN, ClientFailed, Command
from tests.clients.machine import MC
from tests.clients.tools import from_conda_forge, python_with
from tests.support.cluster import Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]

SCRIPT = Path(__file__).with_name("with_snapshots.py")
ALIAS = "photos--monday-s3alias"


def test_every_client_reads_a_snapshot_and_none_changes_it(tmp_path):
    (source := tmp_path / "source").mkdir()
    for name, size in {"a-null": 3000, "empty": 0, "large": 9 << 20, "with space é": 70_000}.items():
        (source / name).write_bytes(os.urandom(size))
    cluster = Cluster(tmp_path / "cluster", part_power=4, policies=["cold:2+2"], combines_daemons=True)
    cluster.configure("filter:s3api", "storage_domain", "s3.test")
    cluster.configure("container-lifecycle", "interval", 2, kind="container")

    def boto3(step):
        Command(python_with("s3"), s3.environ(cluster)).output([str(SCRIPT), step, str(source)])

    def snapshot(action, *words):
        code, output, error = objstore("snapshot", action, "photos", *words, "--cluster", cluster.directory.root)
        assert code == 0, error
        return output

    def names():
        return [each["name"] for each in json.loads(snapshot("list", "--json"))["snapshots"] if each["is_ready"]]

    with cluster:
        boto3("fill")
        assert ALIAS in snapshot("create", "monday")
        cluster.kill_node(cluster.nodes[1])
        boto3("change")
        boto3("read")
        environ = {"MC_CONFIG_DIR": str(tmp_path / "mc-config"), "MC_UPDATE": "off", "NO_PROXY": "*"}
        mc = Command(from_conda_forge("mc", MC), environ).output
        mc(["alias", "set", "store", cluster.endpoint, ADMIN, cluster.key(ADMIN), "--api", "S3v4"])
        mc(["mirror", f"store/{ALIAS}", str(tmp_path / "mc")])
        for driver in (s3.Aws(cluster, tmp_path), s3.Rclone(cluster, tmp_path)):
            driver.download(ALIAS, tmp_path / driver.name)
        for name in ("mc", "aws", "rclone"):
            assert material.hashes(tmp_path / name) == material.hashes(source), name
        with pytest.raises(ClientFailed, match="is a snapshot"):
            s3.Aws(cluster, tmp_path).command.output(["s3", "rm", f"s3://{ALIAS}/large"])

        assert snapshot("schedule", "--every", "520w", "--keep", "3") == "schedule: every 3640d, keeping the last 3\n"
        until(lambda: len(names()) == 2, "the daemon has created a snapshot")
        snapshot("delete", "monday")
        assert [name[:5] for name in names()] == ["auto-"]
        assert snapshot("schedule", "--off") == "schedule: none\n"
        cluster.assert_no_traceback()
