"""mc, boto3 and the commands use storage classes on a real cluster, whose cold policy is erasure-coded."""

import json
import random

import pytest

from tests.clients import s3
from tests.clients.drivers import ADMIN, Command
from tests.clients.machine import MC
from tests.clients.tools import from_conda_forge, python_with
from tests.support.cluster import Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]
SMALL, LARGE = random.Random(1).randbytes(200_000), random.Random(2).randbytes(9 << 20)
WITH_BOTO3 = """
import sys, boto3
s3, folder = boto3.client("s3"), sys.argv[1]
s3.upload_file(f"{folder}/large", "aging", "placed", {"StorageClass": "COLD"})
s3.upload_file(f"{folder}/large", "aging", "old/large")
s3.put_object(Bucket="aging", Key="placed-small", Body=open(f"{folder}/small", "rb"), StorageClass="COLD")
s3.download_file("aging", "placed", f"{folder}/back")
assert s3.head_object(Bucket="aging", Key="placed")["StorageClass"] == "COLD"
rules = [{"ID": "b", "Status": "Enabled", "Filter": {"Prefix": "none/"},
          "Transitions": [{"Days": 30, "StorageClass": "COLD"}], "Expiration": {"Days": 90},
          "NoncurrentVersionTransitions": [
              {"NoncurrentDays": 1, "NewerNoncurrentVersions": 2, "StorageClass": "COLD"}]}]
s3.put_bucket_lifecycle_configuration(Bucket="aging", LifecycleConfiguration={"Rules": rules})
assert s3.get_bucket_lifecycle_configuration(Bucket="aging")["Rules"] == rules
"""


def test_objects_are_placed_moved_counted_and_rescued(tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=3, policies=("hot", "cold:2+1"), reads_drives=True).init()
    root = cluster.directory.root
    cluster.configure("container-lifecycle", "interval", 1, kind="container")
    cluster.configure("container-lifecycle", "day_seconds", 1, kind="container")
    for name, body in (("small", SMALL), ("large", LARGE)):
        (tmp_path / name).write_bytes(body)
    environ = {"MC_CONFIG_DIR": str(tmp_path / "mc"), "MC_UPDATE": "off", "NO_PROXY": "*", "HOME": str(tmp_path)}

    def mc(words, *more):
        return Command(from_conda_forge("mc", MC), environ).output([*words.split(), *map(str, more)])

    def versions():
        rows = map(json.loads, mc("ls --json --versions --recursive s/aging/old").splitlines())
        return [(row["storageClass"], row["size"], row["etag"], row["versionId"], row["lastModified"]) for row in rows]

    def lifecycle(words):
        login = {"ST_AUTH": cluster.auth_url, "ST_USER": ADMIN, "ST_KEY": cluster.key(ADMIN)}
        code, output, errors = objstore("bucket", "lifecycle", *words.split(), environ=login)
        assert code == 0, errors
        return output

    def classes():
        report = json.loads(objstore("usage", root, "--by", "class", "--json")[1])
        return {row["name"]: row["stored_bytes"] for row in report["classes"]}

    with cluster:
        assert objstore("policy", "classes", root, "cold", "--class", "COLD")[0] == 0
        mc("alias set s", cluster.endpoint, ADMIN, cluster.key(ADMIN))
        mc("mb --with-versioning s/aging")
        assert "COLD" in mc("ilm tier ls s")
        Command(python_with("s3"), s3.environ(cluster)).output(["-c", WITH_BOTO3, str(tmp_path)])
        assert (tmp_path / "back").read_bytes() == LARGE
        for _ in range(2):
            mc("cp --enc-s3 s/aging", tmp_path / "small", "s/aging/old/secret")
        before = versions()
        assert "2 due" in lifecycle("set aging --transition cold:0 --dry-run")
        assert "move noncurrent versions to COLD after 0 days" in lifecycle("set aging --noncurrent-transition COLD:0")
        mc("ilm rule add --prefix old/ --transition-days 1 --transition-tier cold s/aging")
        assert "COLD" in mc("ilm rule ls s/aging")
        until(lambda: versions() == [("COLD", *rest) for _, *rest in before], "all versions are cold", 120, 1)
        for key, body in (("secret", SMALL), ("large", LARGE)):
            mc(f"cp s/aging/old/{key}", tmp_path / "back")
            assert (tmp_path / "back").read_bytes() == body
        wanted = {"COLD": 2 * len(LARGE) + 3 * len(SMALL), "STANDARD": 0}
        until(lambda: classes() == wanted, "the usage is up to date", 120, 1)
        assert "COLD      cold" in objstore("usage", root)[1]
        cluster.assert_no_traceback()
    objstore("rescue", tmp_path / "out", "--drives", *map(cluster.device_path, cluster.nodes))
    rescued = {path.name: path.read_bytes() for path in (tmp_path / "out").glob("*/aging/**/*") if path.is_file()}
    assert rescued == {"placed": LARGE, "large": LARGE, "placed-small": SMALL}
