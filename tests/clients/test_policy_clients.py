"""The commands in doc/operations/erasure-coding.md create buckets in a policy, on one machine with four drives."""

import os
import subprocess

import pytest

from tests.clients.tools import python_with
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_each_client_selects_the_policy_and_reads_with_two_drives_gone(tmp_path, tools):
    drives = [tmp_path / name for name in "abcd"]
    for drive in drives:
        drive.mkdir()
    options = ("--drives", *drives)
    with Cluster(tmp_path / "cluster", nodes=1, policies=("gold:3", "cold:2+2"), options=options) as cluster:
        root, key = cluster.directory.root, cluster.key()
        environ = {"HOME": str(tmp_path), "AWS_EC2_METADATA_DISABLED": "true", "AWS_DEFAULT_REGION": "us-east-2"}
        environ |= {"AWS_ACCESS_KEY_ID": "admin:admin", "AWS_SECRET_ACCESS_KEY": key}
        environ |= {"ST_AUTH": f"{cluster.endpoint}/auth/v1.0", "ST_USER": "admin:admin", "ST_KEY": key}
        remote = {"PROVIDER": "Other", "ENDPOINT": cluster.endpoint, "ACCESS_KEY_ID": "admin:admin"}
        environ |= {f"RCLONE_S3_{name}": value for name, value in (remote | {"SECRET_ACCESS_KEY": key}).items()}
        aws = python_with("s3").with_name("aws"), "--endpoint-url", cluster.endpoint

        def run(*words):
            done = subprocess.run(words, env=environ, capture_output=True, text=True, timeout=3 * PATIENCE_S)
            return done.stderr if done.returncode else ""

        def create(bucket, location, *options):
            configuration = "--create-bucket-configuration", f"LocationConstraint={location}"
            return run(*aws, *options, "s3api", "create-bucket", "--bucket", bucket, *configuration)

        assert create("by-aws", ":cold") == create("with-region", "us-east-2:cold") == ""
        assert run(tools.rclone, "mkdir", ":s3:by-rclone", "--s3-location-constraint", ":cold") == ""
        assert run(tools.swift, "post", "by-swift", "-H", "X-Storage-Policy: cold") == ""
        assert "\npolicy      cold\n" in objstore("bucket", "create", "own", "--policy", "cold", "--cluster", root)[1]
        for bucket in ("by-aws", "with-region", "by-rclone", "by-swift"):
            assert cluster.request("HEAD", f"/{bucket}")[1]["x-storage-policy"] == "cold"
        assert "InvalidLocationConstraint" in create("unknown", ":warm")
        assert "use the location :POLICY" in create("no-colon", "cold")
        assert "has the storage policy cold.</Detail>" in create("by-aws", ":gold", "--debug")

        film, copy = tmp_path / "film", tmp_path / "copy"
        film.write_bytes(os.urandom(12 << 20))
        assert run(*aws, "s3", "cp", film, "s3://by-aws/") == ""
        # The parts of the multipart upload are fragments too: each drive has half of the size.
        stored = sum(path.stat().st_size for path in (drives[0] / "objstore-data" / "objects-1").rglob("*.data"))
        assert stored == pytest.approx(film.stat().st_size / 2, rel=0.01)
        for drive in drives[:2]:
            drive.rename(drive.with_suffix(".gone"))
        until(lambda: "Drives:   2 of 4 available" in objstore("status", root)[1], "status notices")
        cluster.reload()  # New processes have nothing cached.
        assert run(*aws, "s3", "cp", "s3://by-aws/film", copy) == "" and copy.read_bytes() == film.read_bytes()
