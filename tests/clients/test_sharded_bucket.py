"""boto3 uses every feature of one bucket while its listings are split and merged, and while the rings grow."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path
from urllib.parse import unquote_plus

import pytest

from objstore.core.bucket_move import hidden_containers
from objstore.core.version_names import versions_container
from objstore.core.wire.shard_range import ShardState
from tests.clients import s3, tools
from tests.clients.drivers import Command
from tests.clients.test_first_pages import MINIO
from tests.clients.test_replication_clients import REMOTE, replicate
from tests.cluster.test_power_growth import KINDS, STATES, states
from tests.s3.client import Client
from tests.s3.minio import running_minio
from tests.s3.signing import Signer
from tests.support import small_shards
from tests.support.cluster import Cluster, objstore, until
from tests.support.events import Webhook, summary

pytestmark = [pytest.mark.cluster, pytest.mark.long]

SCRIPT = Path(__file__).with_name("with_sharded_bucket.py")
VERSIONED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
PATIENCE_S = 600
_SHARDS = "SELECT container, count(*) FROM container_info, shard_range WHERE state = ? AND NOT deleted"
SETTINGS = {
    "container-mover": {"interval": 2, "grace_seconds": 2},
    "container-lifecycle": {"interval": 3, "day_seconds": 1},
    "container-notifier": {"interval": 3},
    "container-copier": {"interval": 3, "poll_interval": 3},
}


def shard_counts(cluster):
    """Returns the number of shards of each root, as one of its replicas has it."""
    found = {}
    for path in cluster.directory.root.glob("nodes/*/*/containers/*/*/*/*_*.db"):
        with closing(sqlite3.connect(f"{path.as_uri()}?mode=ro", uri=True, timeout=60)) as connection:
            found.update(connection.execute(_SHARDS, (ShardState.ACTIVE,)))
    return found


def test_a_bucket_keeps_every_feature_through_splits_and_merges(tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=3, part_power=4, policies=("hot:3", "cold:2"), combines_daemons=True)
    small_shards.configure(cluster, 10)
    cluster.wait_for_slow_nodes()
    for section, settings in SETTINGS.items():
        for name, value in settings.items():
            cluster.configure(section, name, value, kind="container")
    model, program = tmp_path / "model", str(tools.from_conda_forge("minio", MINIO))

    def boto3(step, *words):
        environ = s3.environ(cluster) | dict(zip(("COPY_ACCESS_KEY", "COPY_SECRET_KEY"), REMOTE, strict=True))
        return Command(tools.python_with("s3"), environ).output([str(SCRIPT), step, str(model), *words]).strip()

    def command(*words):
        code, output, error = objstore(*words, "--cluster", cluster.directory.root)
        assert code == 0, error
        return output

    def wait(condition, what):
        until(condition, what, PATIENCE_S, 2)

    def has_exact_counts():
        headers = cluster.request("HEAD", "/photos")[1]
        return int(headers["x-container-object-count"]) == len(
            json.loads(cluster.request("GET", "/photos", query="?format=json")[2])
        )

    with running_minio(program, tmp_path, REMOTE, "localhost") as address, Webhook() as hook, cluster:
        remote, minio = "http://{}:{}".format(*address), Client(address, Signer(*REMOTE))
        assert minio.put("/photos").status == minio.put("/photos?versioning", VERSIONED).status == 200
        boto3("create", cluster.objstore("events", "add", cluster.directory.root, "hook", hook.url)[1].strip())
        code, printed = replicate(cluster, f"add photos {remote}/photos --deletions")
        assert code == 0, printed
        boto3("grow")
        command("snapshot", "create", "photos", "monday")
        command("bucket", "move", "photos", "--to", "cold", "--yes", "--no-wait")
        boto3("change")
        split = {"photos", *hidden_containers("photos")} - {versions_container("photos")}  # Entries are in the bucket.
        wait(lambda: shard_counts(cluster).keys() == split, "all are split")
        wait(lambda: json.loads(command("bucket", "move", "photos", "--json"))["move"] is None, "the move has ended")
        boto3("read_snapshot", "photos--monday-s3alias")
        wait(lambda: boto3("read_copy", remote) == "True", "MinIO has each version once")
        keys = json.loads(model.read_text())["versions"].keys()
        wait(lambda: {unquote_plus(key) for _, key in summary(hook.records)} >= keys, "every key has an event")

        wait(lambda: shard_counts(cluster)["photos"] >= 7, "the 62 versions and markers are in shards of at most 10")
        command("snapshot", "delete", "photos", "monday")
        boto3("expire")
        boto3("shrink")
        wait(lambda: boto3("count_expiring") == "0", "the lifecycle rule has removed its versions")
        wait(lambda: shard_counts(cluster)["photos"] < 7, "shards are merged")
        wait(lambda: boto3("read_copy", remote) == "True", "MinIO has the deletions")
        wait(has_exact_counts, "the root has the counts of its shards")
        boto3("check")
        code, usage, _ = cluster.objstore("usage", cluster.directory.root, "--json")
        assert code == 0 and "photos" in usage and ".shards_" not in usage
        cluster.assert_no_traceback()


@pytest.mark.parametrize("policy", ["main:3", "main:2+2"])
def test_a_bucket_is_split_and_used_while_the_partition_power_rises(tmp_path, policy):
    cluster = Cluster(tmp_path / "cluster", part_power=3, policies=[policy], reads_drives=True, combines_daemons=True)
    small_shards.configure(cluster, 10)
    cluster.wait_for_slow_nodes()
    for kind in KINDS:
        cluster.configure(f"{kind}-replicator", "interval", 3, kind=kind)
    cluster.configure("object-reconstructor", "interval", 3, kind="object")

    def boto3(step, *words):
        Command(tools.python_with("s3"), s3.environ(cluster)).output([str(SCRIPT), step, str(tmp_path / "m"), *words])

    def ring(action, *words):
        assert objstore("ring", action, cluster.directory.root, *words)[0] == 0

    def write_until(condition, what):
        until(lambda: boto3("overwrite") or condition(), what, PATIENCE_S, 1)

    with Webhook() as hook, cluster:
        boto3("create", cluster.objstore("events", "add", cluster.directory.root, "hook", hook.url)[1].strip())
        boto3("grow")
        assert objstore("snapshot", "create", "photos", "monday", "--cluster", cluster.directory.root)[0] == 0
        ring("power", 4, "--yes")
        until(lambda: states(cluster) <= set(STATES[:-1]), "the rise has begun", PATIENCE_S)
        ring("pause")
        earlier = sum(shard_counts(cluster).values())
        boto3("change")
        write_until(lambda: sum(shard_counts(cluster).values()) > earlier, "a listing is split during the rise")
        assert states(cluster) <= set(STATES[:-1])
        ring("resume")
        write_until(lambda: states(cluster) == {STATES[-1]}, "the power is 4")
        until(lambda: "photos" in shard_counts(cluster), "the bucket is split", PATIENCE_S, 2)
        keys = json.loads((tmp_path / "m").read_text())["versions"].keys()
        until(lambda: {unquote_plus(key) for _, key in summary(hook.records)} >= keys, "every key has an event", 120, 1)
        cluster.kill_node("n1")
        boto3("read_versions")
        boto3("read_snapshot", "photos--monday-s3alias")
        cluster.assert_no_traceback()
