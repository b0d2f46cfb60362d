"""The conventions of the command line on a running cluster: JSON, and the words of S3."""

import json
import re
import shlex
import subprocess
import sys

import pytest

from tests.support.cluster import Cluster, objstore

pytestmark = pytest.mark.cluster
INTERNAL = re.compile(r"AUTH_|(?i:container|partition)|objstore:\w|-(replicator|updater|auditor|server)")
EVERYDAY = """
    bucket add {bucket} --versioning
    cp {file} s3://{bucket}/a
    ls -l s3://{bucket}
    stat
    stat s3://{bucket}
    stat s3://{bucket}/a
    tag s3://{bucket}/a kind=cat
    expire s3://{bucket}/a 7d
    versions s3://{bucket}/a
    user create {bucket}:bob --key secret-of-bob
    user key {bucket}:bob
    share create s3://{bucket} --to {bucket}:bob
    ls s3://{bucket} --account admin --user {bucket}:bob
    access s3://{bucket} {bucket}:bob
    share delete s3://{bucket} --all
    user delete {bucket}:bob
    snapshot add s3://{bucket} first
    snapshot remove s3://{bucket} first
    rm s3://{bucket}/a
    trash list s3://{bucket}
    bucket list
    bucket delete s3://{bucket} --force --yes
    ready
    status
    usage
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("commands") / "c", nodes=1, replicas=1, part_power=2) as running:
        yield running


def outputs(cluster, lines, *options, **values):
    for line in lines.format(**values).strip().splitlines():
        code, output, error = objstore(*shlex.split(line), "--cluster", cluster.directory.root, *options)
        assert code == 0, f"{line}: {output}{error}"
        yield line.strip(), output, error


def documents(output):
    """Returns one JSON document, or those of all lines."""
    try:
        return [json.loads(output)]
    except ValueError:
        return [json.loads(line) for line in output.splitlines()]


@pytest.mark.long
def test_everyday_commands_use_only_the_words_of_s3(cluster):
    for line, output, error in outputs(cluster, EVERYDAY, bucket="words", file=__file__):
        assert not INTERNAL.search(output + error), line
    for line in (
        "ls s3://none",
        "stat s3://none",
        "rm s3://none/a",
        "share list none",
        "cp s3://a/b s3://",
        "rm s3://",
    ):
        code, _, error = objstore(*line.split(), "--cluster", cluster.directory.root)
        assert code != 0 and "bucket" in error and not INTERNAL.search(error), line


@pytest.mark.long
def test_json_prints_nothing_but_json(cluster, tmp_path):
    lines = f"""{EVERYDAY.rstrip()}
        env
        metrics
        recovery-key
        service install --unit-dir {tmp_path}
        config check
        config samples
        ring pause
        ring resume
        events add hook http://127.0.0.1:9/ --account photos
        events list
        events delete hook
    """
    found = {
        line: documents(output) for line, output, _ in outputs(cluster, lines, "--json", bucket="json", file=__file__)
    }
    assert all(each and all(isinstance(one, dict | list) for one in each) for each in found.values())
    assert found["user key json:bob"][0]["key"] == "secret-of-bob"
    assert found["env"][0]["endpoint"] == cluster.endpoint and found["ready"][0]["is_ready"]
    assert found["events list"][0][0]["accounts"] == ["AUTH_photos"]
    assert found["stat s3://json/a"][0]["place"] == "objstore:json/a", "programs still get the released form"


@pytest.mark.long
def test_up_reports_its_endpoint_as_json_without_a_secret(tmp_path):
    command = [sys.executable, "-m", "objstore.cli.main", "up", "--cluster", tmp_path / "c", "--dev", "--port", "0"]
    with subprocess.Popen([*command, "--no-daemons", "--json"], stdout=subprocess.PIPE, text=True) as process:
        try:
            report = json.loads(process.stdout.readline())
            settings = json.loads(objstore("env", "--cluster", tmp_path / "c", "--json")[1])
            assert (report["endpoint"], report["access_key"]) == (settings["endpoint"], settings["access_key"])
            assert settings["secret_key"] not in json.dumps(report)
            assert json.loads(objstore("down", tmp_path / "c", "--json")[1])["directory"] == report["directory"]
            assert all(isinstance(json.loads(line), dict) for line in process.stdout)
        finally:
            process.terminate()
