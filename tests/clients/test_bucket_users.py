"""objstore bucket and objstore user add --read --write, checked with boto3 and rclone."""

import json
import subprocess
from pathlib import Path

import pytest

from tests.clients.tools import python_with
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_a_bucket_user_can_use_the_named_buckets_and_nothing_else(tmp_path, tools):
    def run(*words, **environ):
        environ |= {"HOME": str(tmp_path), "AWS_EC2_METADATA_DISABLED": "true"}
        done = subprocess.run(words, env=environ, capture_output=True, text=True, timeout=3 * PATIENCE_S)
        assert done.returncode == 0, done.stderr

    with Cluster(tmp_path / "cluster", nodes=1, replicas=1) as cluster:
        root = cluster.directory.root
        for words in (["readable"], ["other"], ["writable", "--versioning"]):
            assert objstore("bucket", "create", *words, "--cluster", root)[0] == 0
        rights = ("--read", "readable,absent", "--write", "writable")
        user = json.loads(objstore("user", "add", root, "app", *rights, "--json", "--secrets")[1])
        until(lambda: objstore("ls", "readable", "--cluster", root, "--user", "admin:app")[0] == 0, "the new user")
        pair = user["access_key"], user["secret_key"]
        script = Path(__file__).with_name("with_bucket_user.py")
        run(python_with("s3"), script, cluster.endpoint, "admin:admin", cluster.key(), *pair)
        remote = {"PROVIDER": "Other", "ENDPOINT": cluster.endpoint, "ACCESS_KEY_ID": pair[0]}
        remote |= {"SECRET_ACCESS_KEY": pair[1]}
        run(tools.rclone, "copyto", script, ":s3:writable/file", **{f"RCLONE_S3_{k}": v for k, v in remote.items()})
