"""S3 clients on other SDKs than boto3's (JavaScript, Go, Rust, Java), and boto3 with signature version 2.

Each SDK encodes and signs names in its own way, so every scenario has names with spaces, `+` and non-ASCII letters.
"""

import json
import shutil
from pathlib import Path

import pytest

from tests.clients import material, s3, tools
from tests.clients.drivers import ADMIN, Command
from tests.support.cluster import Cluster

pytestmark = pytest.mark.cluster
HERE = Path(__file__).parent
FOLDER = "a b+c größe"
NAMES = ("with a space", "one+two", "日本語/ü +.txt")


@pytest.fixture
def tree(tmp_path):
    """Small files with awkward names, and one that is uploaded in parts."""
    source = tmp_path / "source"
    for name in NAMES:
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).write_text(name)
    material.large_file(source / "large ü.bin", 11)
    return source


def stored_names(cluster, bucket):
    """According to the Swift API, so that a client's mistakes in encoding and decoding cannot cancel each other."""
    status, _, body = cluster.request("GET", f"/{bucket}")
    assert status in (200, 204)
    return set(body.decode().splitlines())


def test_boto3_presigns_with_version_2_in_us_east_1(cluster):
    Command(tools.python_with("s3"), s3.environ(cluster)).output([str(HERE / "with_signature_v2.py"), "urls"])


@pytest.mark.long
def test_boto3_signs_headers_with_version_2_where_that_is_allowed(tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=1, replicas=1)
    cluster.configure("filter:s3api", "allow_signature_v2", "yes")
    with cluster:
        Command(tools.python_with("s3"), s3.environ(cluster)).output([str(HERE / "with_signature_v2.py"), "headers"])


@pytest.mark.long
def test_the_javascript_sdk(cluster, tmp_path):
    node, modules = tools.javascript_sdk()
    # Node.js looks for packages beside the script.
    (tmp_path / "node_modules").symlink_to(modules)
    script = shutil.copy(HERE / "javascript" / "scenario.js", tmp_path / "scenario.mjs")
    Command(node, s3.environ(cluster)).output([str(script)])


@pytest.mark.long
def test_deltalake_writes_compacts_and_vacuums_a_table(cluster):
    assert cluster.request("PUT", "/by-deltalake")[0] == 201
    environ = s3.environ(cluster) | {"AWS_REGION": s3.REGION}
    Command(tools.python_with("deltalake"), environ).output([str(HERE / "with_deltalake.py"), "by-deltalake"])
    names = stored_names(cluster, "by-deltalake")
    assert all(name.startswith("my tables/größe+1/") for name in names)
    assert len([name for name in names if "/city=" in name]) == 2


@pytest.fixture
def s5cmd(cluster):
    """s5cmd("cp", …) returns the command's output, as one record for each operation."""
    command = Command(tools.s5cmd(), s3.environ(cluster) | {"AWS_REGION": s3.REGION, "AWS_CA_BUNDLE": ""})

    def run(*arguments):
        output = command.output(["--endpoint-url", cluster.endpoint, "--retry-count", "0", "--json", *arguments])
        return [json.loads(line) for line in output.splitlines()]

    return run


@pytest.mark.long
def test_s5cmd_copies_moves_and_removes(cluster, s5cmd, tree, tmp_path):
    wanted = material.hashes(tree)
    s5cmd("mb", "s3://by-s5cmd")
    s5cmd("cp", "--part-size", "5", f"{tree}/", f"s3://by-s5cmd/{FOLDER}/")
    s5cmd("mv", f"s3://by-s5cmd/{FOLDER}/*", "s3://by-s5cmd/moved +ü/")
    assert stored_names(cluster, "by-s5cmd") == {f"moved +ü/{name}" for name in wanted}
    s5cmd("cp", "--part-size", "5", "s3://by-s5cmd/moved +ü/*", f"{tmp_path}/back/")
    assert material.hashes(tmp_path / "back") == wanted
    s5cmd("rm", "s3://by-s5cmd/*")
    s5cmd("rb", "s3://by-s5cmd")


@pytest.mark.long
def test_s5cmd_sync_deletes_only_what_the_source_lacks(cluster, s5cmd, tree, tmp_path):
    """s5cmd omits objects whose LastModified is later than the start of its listing, and deletes their local copies."""
    remote, back = f"s3://s5cmd-sync/{FOLDER}/", tmp_path / "back"
    s5cmd("mb", "s3://s5cmd-sync")
    s5cmd("sync", f"{tree}/", remote)
    s5cmd("sync", f"{remote}*", f"{back}/")
    for name in NAMES[:2]:
        (tree / name).unlink()
        (tree / NAMES[2]).write_text(f"changed after {name}")
        s5cmd("sync", "--delete", f"{tree}/", remote)
        s5cmd("sync", "--delete", f"{remote}*", f"{back}/")
        assert material.hashes(back) == material.hashes(tree)
    assert stored_names(cluster, "s5cmd-sync") == {f"{FOLDER}/{name}" for name in material.hashes(tree)}


@pytest.mark.long
def test_hadoop_s3a_uploads_renames_and_removes_a_directory(cluster, tree, tmp_path):
    java, classpath = tools.hadoop()
    settings = {
        "endpoint": cluster.endpoint,
        "endpoint.region": s3.REGION,
        "path.style.access": "true",
        "aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
        "access.key": ADMIN,
        "secret.key": cluster.key(ADMIN),
        "multipart.size": "5M",
        "multipart.threshold": "5M",
        "buffer.dir": tmp_path / "buffer",
        "attempts.maximum": 1,
        "retry.limit": 1,
    }
    properties = (
        f"<property><name>fs.s3a.{name}</name><value>{value}</value></property>" for name, value in settings.items()
    )
    (tmp_path / "core-site.xml").write_text(f"<configuration>{''.join(properties)}</configuration>")
    start = ["-XX:TieredStopAtLevel=1", "-cp", f"{tmp_path}:{classpath}", "org.apache.hadoop.fs.FsShell"]
    command = Command(java, s3.environ(cluster))
    wanted, first, second = material.hashes(tree), f"s3a://by-hadoop/{FOLDER}", "s3a://by-hadoop/moved +ü"

    assert cluster.request("PUT", "/by-hadoop")[0] == 201
    command.output([*start, "-put", str(tree), first])
    command.output([*start, "-mv", first, second])
    assert {name for name in stored_names(cluster, "by-hadoop") if name[-1] != "/"} == {
        f"moved +ü/{name}" for name in wanted
    }
    command.output([*start, "-get", second, str(tmp_path / "back")])
    assert material.hashes(tmp_path / "back") == wanted
    command.output([*start, "-rm", "-r", "-skipTrash", second])
    assert stored_names(cluster, "by-hadoop") == set()
