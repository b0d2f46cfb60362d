"""mc, boto3, the AWS CLI and `objstore replicate` set up and watch the replication of buckets to a real MinIO."""

import json
import os
import shlex
import subprocess

import pytest

from objstore.admin.users.owner import OWNER, set_owner_key
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from tests.clients import s3, tools
from tests.clients.drivers import Command
from tests.clients.machine import MC
from tests.clients.test_first_pages import MINIO
from tests.s3.minio import running_minio
from tests.support.cluster import Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]
ROOT, REMOTE = ("minioadmin", "secret-of-root"), ("remote", "secret-of-the-remote")
VARIABLES = {"OBJSTORE_TARGET_ACCESS_KEY": REMOTE[0], "OBJSTORE_TARGET_SECRET_KEY": REMOTE[1]}
SCRIPT = """
replicate ls s/src
replicate add s/src --remote-bucket {remote}/{store} --id one --priority 1 --bandwidth 1G
replicate add s/src --remote-bucket {remote}/{store} --id two --priority 2 --tags a=b
replicate add s/src --remote-bucket {remote}/{store} --id two --priority 2 --tags a=b&c=d --replicate existing-objects
replicate add s/src/pre --remote-bucket {remote}/{store} --id three --priority 3 --storage-class STANDARD
replicate add s/src --remote-bucket {remote}/absent --priority 4
replicate add s/src --remote-bucket {remote}/plain --priority 4
replicate add s/locked --remote-bucket {remote}/{store} --priority 1
version suspend s/src
replicate update s/src --id one --state disable
replicate update s/src --id one --remote-bucket {remote}/{store} --bandwidth 2G --state enable
replicate update s/src --id one --replicate delete,existing-objects
replicate ls s/src
replicate export s/src
replicate rm s/src --id three
replicate rm s/src --id two
replicate backlog s/src
replicate export s/src
replicate rm s/src --all --force
replicate ls  s/src
"""
"""Both stores must accept the same lines, and print the same rules. Their error codes differ on purpose: ours are
those of Amazon S3, and the admin API's general one."""
DIFFERENCES = {f"replicate rm s/src --id {name}": (True, False) for name in ("two", "three")}
"""MinIO removes the rule, but reports an error because another rule still uses its target."""
WITH_BOTO3 = """
import boto3
s3 = boto3.client("s3")
on, off = {"Status": "Enabled"}, {"Status": "Disabled"}
to = {"Bucket": "arn:aws:s3:::by-aws"}
tag = {"Key": "k", "Value": "v"}
rules = [
    {"ID": "a", "Priority": 1, "Filter": {"Prefix": "a/"}, **on, "DeleteMarkerReplication": on, "Destination": to},
    {"ID": "b", "Priority": 2, "Filter": {"And": {"Prefix": "b/", "Tags": [tag]}}, **on, "DeleteMarkerReplication": off,
     "ExistingObjectReplication": on, "SourceSelectionCriteria": {"ReplicaModifications": on},
     "Destination": {**to, "StorageClass": "REDUCED_REDUNDANCY", "Metrics": on}},
]
configuration = {"Role": "arn:aws:iam::123456789012:role/shared", "Rules": rules}
s3.put_bucket_replication(Bucket="by-aws", ReplicationConfiguration=configuration)
assert s3.get_bucket_replication(Bucket="by-aws")["ReplicationConfiguration"] == configuration
for key, tags in (("a/1", ""), ("b/tagged", "k=v"), ("b/plain", "")):
    s3.put_object(Bucket="by-aws", Key=key, Body=b"x", Tagging=tags)
assert "ReplicationStatus" not in s3.head_object(Bucket="by-aws", Key="b/plain")
assert s3.get_object(Bucket="by-aws", Key="b/tagged")["ReplicationStatus"] in ("PENDING", "COMPLETED")
"""


@pytest.fixture(scope="module")
def remote(tmp_path_factory):
    """The address of the MinIO that receives the copies."""
    program = tools.from_conda_forge("minio", MINIO)
    with running_minio(str(program), tmp_path_factory.mktemp("remote"), REMOTE, "localhost") as address:
        yield "{}:{}".format(*address)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, remote):
    found = Cluster(tmp_path_factory.mktemp("new") / "cluster", nodes=3, proxy_workers=2).init()
    set_owner_key(found.directory, KeyPair.chosen(ROOT[0], OWNER, ROOT[1]), "test")
    with found:
        assert replicate(found, f"target add shared http://{remote}")[0] == 0
        yield found
        found.assert_no_traceback()
        assert REMOTE[1] not in found.logs()


@pytest.fixture
def mc(cluster, remote, tmp_path):
    """Runs mc, with the aliases s for the source and r for the remote store. Returns the objects that it prints."""
    (tmp_path / "file").write_text("content")
    own = "{}:{}".format(*cluster.address)

    def run(line, source=own, stdin=""):
        hosts = {
            "MC_HOST_s": "http://{}:{}@{}".format(*ROOT, source),
            "MC_HOST_r": "http://{}:{}@{}".format(*REMOTE, remote),
        }
        environ = {**hosts, "MC_UPDATE": "off", "HOME": str(tmp_path), "PATH": os.defpath}
        command = [tools.from_conda_forge("mc", MC), "--json", *shlex.split(line)]
        done = subprocess.run(
            command, env=environ, cwd=tmp_path, input=stdin, capture_output=True, text=True, timeout=120
        )
        return [json.loads(each) for each in done.stdout.splitlines() if each.startswith("{")]

    return run


def replicate(cluster, line):
    code, output, errors = objstore(
        "replicate", *shlex.split(line), "--cluster", cluster.directory.root, environ=VARIABLES
    )
    return code, output + errors


def keys(mc, bucket):
    return [each["key"] for each in mc(f"ls -r r/{bucket}")]


def rules_in(printed):
    """Returns the rules that `ls` or `export` has printed without their ARNs, or whether another command has failed."""
    rules = [rule for each in printed for rule in each.get("config", {}).get("Rules") or [each.get("rule")] if rule]
    for rule in rules:
        rule["Destination"]["Bucket"] = ""
    return rules or any(each.get("status") == "error" for each in printed)


def test_mc_gets_the_same_results_from_both_stores(cluster, remote, mc, tmp_path):
    results = {}
    mc("mb r/plain")
    with running_minio(str(tools.from_conda_forge("minio", MINIO)), tmp_path, ROOT, "localhost") as minio:
        for store, address in {"theirs": minio, "ours": cluster.address}.items():
            source = "{}:{}".format(*address)
            mc(f"mb --with-versioning s/src r/{store}", source)
            mc("mb --with-lock s/locked", source)
            lines = SCRIPT.format(store=store, remote="http://{}:{}@{}".format(*REMOTE, remote)).strip().splitlines()
            results[store] = [rules_in(mc(line, source)) for line in lines]
    compared = zip(SCRIPT.strip().splitlines(), *results.values(), strict=True)
    assert {line: (theirs, ours) for line, theirs, ours in compared if theirs != ours} == DIFFERENCES
    assert [len(each) for each in results["ours"] if isinstance(each, list)] == [3, 3, 1]


def test_mc_shows_the_status_and_resyncs_and_imports_rules(cluster, mc, tmp_path):
    mc("mb --with-versioning s/watched r/watched")
    mc("cp file s/watched/old")
    assert rules_in(mc("replicate add s/watched --remote-bucket r/watched --priority 1")) is False
    until(lambda: mc("stat s/watched/old")[0].get("replicationStatus") == "COMPLETED", "the object is copied")
    configuration = mc("replicate export s/watched")[0]["config"]
    arn = configuration["Rules"][0]["Destination"]["Bucket"]
    (status,) = mc("replicate status s/watched")
    assert list(status["replicationstats"]["currStats"]["Stats"]) == [arn] and status["remoteTargets"][0]["isOnline"]

    mc("rm -r --force --versions r/watched")
    assert rules_in(mc(f"replicate resync start s/watched --remote-bucket {arn}")) is False

    def resync():
        return mc(f"replicate resync status s/watched --remote-bucket {arn}")[0]["resyncInfo"]["target"][0]

    until(lambda: resync()["resyncStatus"] == "Completed", "the resync ends")
    assert keys(mc, "watched") == ["old"] and resync()["replicationCount"] == 1

    assert [each["status"] for each in mc("replicate rm s/watched --all --force")] == ["success"]
    assert rules_in(mc("replicate ls s/watched")) is True
    assert rules_in(mc("replicate import s/watched", stdin=json.dumps(configuration))) is False
    assert mc("replicate export s/watched")[0]["config"] == configuration


def test_boto3_and_the_aws_cli_set_rules_with_the_arns_of_aws(cluster, mc):
    mc("mb --with-versioning s/by-aws r/by-aws")
    environ = s3.environ(cluster)
    Command(tools.python_with("s3"), environ).output(["-c", WITH_BOTO3])

    def aws(*words):
        return Command(tools.python_with("s3").parent / "aws", environ).output(["s3api", *words, "--bucket", "by-aws"])

    until(lambda: "COMPLETED" in aws("head-object", "--key", "b/tagged"), "the object is copied")
    until(lambda: keys(mc, "by-aws") == ["a/1", "b/tagged"], "the filters decide")
    assert mc("stat r/by-aws/b/tagged")[0]["metadata"]["X-Amz-Storage-Class"] == "REDUCED_REDUNDANCY"
    assert "b: prefix 'b/', tag k=v to shared/by-aws" in replicate(cluster, "list by-aws")[1]
    stored = json.dumps(json.loads(aws("get-bucket-replication"))["ReplicationConfiguration"])
    aws("delete-bucket-replication")
    assert "no replication rules" in replicate(cluster, "list by-aws")[1]
    aws("put-bucket-replication", "--replication-configuration", stored)


def test_one_command_replicates_a_bucket_and_verify_finds_what_is_lost(cluster, remote, mc):
    mc("mb s/simple r/simple")
    mc("cp file s/simple/old")
    for _ in range(2):
        code, printed = replicate(cluster, f"add simple http://{remote}/simple --deletions --bandwidth 10M")
        assert code == 0 and printed.startswith("rule-1: all objects to ") and printed.count("\n") == 1
    assert "only from simple to simple\n  at most 10 MiB/s" in replicate(cluster, "target list")[1]
    with cluster.killed(cluster.nodes[0]):
        assert replicate(cluster, "target set shared --bandwidth 100M")[0] == 0
        mc("cp file s/simple/new")
    until(lambda: keys(mc, "simple") == ["new", "old"], "both objects are copied")
    until(
        lambda: "everything acknowledged before" in replicate(cluster, "status simple")[1], "there is a recovery point"
    )
    assert replicate(cluster, "verify simple")[0] == 0

    mc("rm r/simple/old")
    code, printed = replicate(cluster, "verify simple")
    assert code == 1 and "versions compared: 2; missing: 1 (7 B)" in printed and "\n  old\n" in printed
    assert replicate(cluster, "resync simple")[0] == 0 and keys(mc, "simple") == ["new", "old"]
    assert json.loads(replicate(cluster, "verify simple --json")[1])[0]["verification"]["missing_count"] == 0


def test_the_status_names_an_object_that_fails(cluster, mc):
    mc("mb s/failing r/failing")
    assert replicate(cluster, "add failing shared")[0] == 0
    for key in ("a//b", "good"):  # The first name cannot be copied to an S3 store.
        cluster.request("PUT", f"/failing/{key}", b"x")
    until(lambda: replicate(cluster, "status failing")[0] == 1 and keys(mc, "failing") == ["good"], "one object fails")
    assert (
        "failed, and being retried: 1" in (printed := replicate(cluster, "status failing")[1]) and "a//b: " in printed
    )
    assert "a//b" in json.dumps(mc("replicate backlog s/failing"))


def test_an_import_reports_the_rules_of_its_source(cluster, mc):
    mc("mb s/exported r/exported")
    assert replicate(cluster, "add exported shared")[0] == 0
    environ = {"OBJSTORE_SOURCE_ACCESS_KEY": ROOT[0], "OBJSTORE_SOURCE_SECRET_KEY": ROOT[1]}
    root = cluster.directory.root
    _, output, errors = objstore("import", cluster.endpoint, "exported=imported", "--cluster", root, environ=environ)
    assert "use: objstore replicate add" in output + errors
    assert "no replication rules" in replicate(cluster, "list imported")[1]


def test_the_command_works_remotely_and_only_an_operator_names_an_address(cluster, remote, mc):
    mc("mb s/afar r/afar")
    for user, expected in (("admin:admin", 1), ("cluster:admin", 0)):
        environ = VARIABLES | {"ST_AUTH": cluster.auth_url, "ST_USER": user, "ST_KEY": cluster.key(user)}
        code, _, errors = objstore(
            "replicate", "add", "afar", f"http://{remote}/afar", "--account", "AUTH_admin", environ=environ
        )
        assert code == expected and ("Only an operator" in errors) == bool(expected)
