"""Clients that compute an earlier state themselves agree with the proxy, and meet a restore and the trash.

Deliberate difference: S3 listings have whole seconds, and MinIO's have milliseconds. `mc --rewind` and rclone therefore
also count the writes of the rest of that second.
"""

import json
import os
import shutil
import subprocess
import sys
import time

import pytest

from tests.clients import material, s3
from tests.clients.drivers import ADMIN, ClientFailed, Command
from tests.clients.machine import MC
from tests.clients.tools import from_conda_forge
from tests.s3.client import Client
from tests.s3.minio import running_minio
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore, until
from tests.support.importing import ok, put_parts
from tests.support.minio_start import MINIO

pytestmark = [pytest.mark.cluster, pytest.mark.long]
ROOT = ("minioadmin", "minioadmin")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("undo") / "cluster", part_power=4, policies=["cold:2+2"]) as found:
        yield found
        found.assert_no_traceback()


@pytest.fixture
def run(cluster):
    def command(*words):
        code, output, error = objstore(*words, "--cluster", cluster.directory.root)
        assert code == 0, error
        return output

    return command


@pytest.fixture
def mc(cluster, tmp_path):
    environ = {"MC_CONFIG_DIR": str(tmp_path / "mc-config"), "MC_UPDATE": "off", "NO_PROXY": "*"}
    output = Command(from_conda_forge("mc", MC), environ).output
    output(["alias", "set", "store", cluster.endpoint, ADMIN, cluster.key(ADMIN), "--api", "S3v4"])
    return lambda *words: output([*map(str, words)])


def tree(folder, sizes):
    for name, size in sizes.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(os.urandom(size))
    return folder


def quiet_second():
    """Returns a whole second in which nothing is written."""
    second = int(time.time()) + 1
    until(lambda: time.time() > second + 1, "the second has passed")
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


def test_mc_rclone_and_minio_see_the_same_earlier_state_which_a_restore_makes_current(cluster, run, mc, tmp_path):
    null = tree(tmp_path / "null", {"null": 10, "gone/before": 10})
    good = tree(tmp_path / "good", {"empty": 0, "dir/large": 17 << 20, "dir/with space é": 70_000})
    bad = tree(tmp_path / "bad", {"null": 5, "new/note": 5, "dir/with space é": 5})
    run("bucket", "create", "photos", "--policy", "cold", "--encryption")
    with running_minio(str(from_conda_forge("minio", MINIO)), tmp_path, ROOT, "localhost") as address:
        mc("alias", "set", "minio", "http://{}:{}".format(*address), *ROOT, "--api", "S3v4")
        mc("mb", "minio/photos")
        for bucket in ("store/photos", "minio/photos"):
            mc("cp", "-r", f"{null}/", bucket)
            mc("version", "enable", bucket)
            mc("cp", "-r", "--attr", "colour=red", "--tags", "a=b", f"{good}/", bucket)
            mc("rm", f"{bucket}/gone/before")
        at = quiet_second()
        listings = [run("ls", "-R", "photos", "--at", at).splitlines()]
        for bucket in ("store/photos", "minio/photos"):
            mc("cp", "-r", f"{bad}/", bucket)
            mc("rm", f"{bucket}/dir/large", f"{bucket}/empty")
            rows = map(json.loads, mc("ls", "-r", "--json", "--rewind", at, bucket).splitlines())
            listings.append([row["key"] for row in rows if not row.get("isDeleteMarker")])
    shutil.copy(null / "null", good)
    assert listings == [["dir/large", "dir/with space é", "empty", "null"]] * 3
    assert run("ls", "photos", "--at", at) == "dir/\nempty\nnull\n"

    aws, rclone = s3.Aws(cluster, tmp_path), s3.Rclone(cluster, tmp_path)
    run("cp", "-r", "--at", at, "objstore:photos", tmp_path / "own")
    mc("cp", "-r", "--rewind", at, "store/photos/", f"{tmp_path}/mc/")
    rclone.command.output(["copy", "--s3-version-at", at, "here:photos", str(tmp_path / "rclone")])
    cluster.kill_node(cluster.nodes[1])
    run("restore", "photos", "--to", at, "--into", "rescued", "-y")
    assert run("restore", "photos", "--to", at, "--into", "rescued") == "there is nothing to restore\n"
    aws.download("rescued", tmp_path / "into")
    large = json.loads(mc("stat", "--json", "store/rescued/dir/large"))
    assert (large["etag"][-2:], large["metadata"]["X-Amz-Meta-Colour"]) == ("-2", "red")
    run("cp", "--at", at, "objstore:photos/dir/large", "objstore:whole/")
    assert cluster.request("GET", "/whole/large")[2] == (good / "dir/large").read_bytes()
    run("restore", "photos", "--to", at, "-y")
    aws.download("photos", tmp_path / "restored")
    run("trash", "empty", "photos", "-y")
    mc("mirror", "store/photos", tmp_path / "emptied")
    for name in ("own", "mc", "rclone", "into", "restored", "emptied"):
        assert material.hashes(tmp_path / name) == material.hashes(good), name


def test_a_killed_restore_is_resumed_after_aws_has_failed_to_remove_the_bucket(cluster, run, mc, tmp_path):
    files, aws = tree(tmp_path / "files", {f"{number}": 100 for number in range(80)}), s3.Aws(cluster, tmp_path)
    run("bucket", "create", "papers", "--trash")
    mc("ilm", "rule", "add", "--noncurrent-expire-days", "1", "store/papers")
    mc("cp", "-r", f"{files}/", "store/papers")
    with pytest.raises(ClientFailed, match="objstore trash empty"):
        aws.remove("papers")

    words = [sys.executable, "-m", "objstore.cli.main", "trash", "restore", "papers", "-y"]
    with subprocess.Popen([*words, "--cluster", cluster.directory.root], stdout=subprocess.DEVNULL) as process:
        until(lambda: cluster.request("HEAD", "/papers/0")[0] == 200, "the restore has begun")
        process.kill()
    # A request of the killed process may end after the next plan, which then leaves its key out.
    runs = [objstore("trash", "restore", "papers", "-y", "--cluster", cluster.directory.root) for _ in range(2)]
    assert runs[-1][0] == 0, runs
    aws.download("papers", tmp_path / "restored")
    assert material.hashes(tmp_path / "restored") == material.hashes(files)
    assert json.loads(run("bucket", "show", "papers", "--json"))["trash"] == 7
    mc("rb", "--force", "store/papers")
    assert "papers" not in run("ls")


@pytest.mark.parametrize("options", [(), ("--policy", "cold", "--encryption")], ids=["plain", "encrypted"])
def test_a_restore_keeps_the_checksums(cluster, run, options):
    client, bucket = Client(cluster.address, Signer(ADMIN, cluster.key(ADMIN))), f"sums-{len(options)}"
    run("bucket", "create", bucket, "--versioning", *options)
    ok(client.put(f"/{bucket}/default", b"body"))
    ok(client.put(f"/{bucket}/empty", b"", {"x-amz-checksum-algorithm": "CRC32"}))
    ok(client.put(f"/{bucket}/sha256", b"body", {"x-amz-checksum-algorithm": "SHA256"}))
    put_parts(client, f"/{bucket}/parts", [os.urandom(5 << 20), b"end"])
    for algorithm, kind, last in (
        ("SHA1", "COMPOSITE", b"end"),
        ("CRC32", "COMPOSITE", b""),
        ("CRC32C", "FULL_OBJECT", b"e"),
    ):
        headers = {"x-amz-checksum-algorithm": algorithm, "x-amz-checksum-type": kind}
        put_parts(client, f"/{bucket}/parts-{algorithm}", [os.urandom(5 << 20), last], headers)

    def checksums(name):
        heads = {
            key: client.head(f"/{name}/{key}", {"x-amz-checksum-mode": "ENABLED"}) for key in client.keys(f"/{name}")
        }
        return {
            key: sorted(each for each in head.headers.items() if "checksum" in each[0]) for key, head in heads.items()
        }

    wanted, at = checksums(bucket), f"{time.time():.5f}"
    assert [len(each) for each in wanted.values()] == [2] * 7
    for key in wanted:
        ok(client.put(f"/{bucket}/{key}", b"later"))
    run("restore", bucket, "--to", at, "--into", f"{bucket}-copy", "-y")
    run("restore", bucket, "--to", at, "-y")
    assert checksums(f"{bucket}-copy") == checksums(bucket) == wanted
