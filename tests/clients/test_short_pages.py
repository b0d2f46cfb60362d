"""boto3, aws, mc and rclone continue after short and empty pages, across empty shards and across delete markers."""

import json
import logging
import socket
from contextlib import closing
from types import SimpleNamespace

import pytest

from objstore.core.snapshots import alias_of
from objstore.http.server.listener import Server
from objstore.proxy.object_layer import page_reads
from objstore.proxy.object_layer.snapshots import reads
from objstore.proxy.server.shards import listing
from objstore.runtime import green
from tests.clients import s3
from tests.clients.drivers import ADMIN, COMMAND_S, Command
from tests.clients.machine import MC
from tests.clients.tools import from_conda_forge, python_with
from tests.support.both_apis import USERS, Site
from tests.support.database_replicas import Replicas
from tests.support.long_history import ACCOUNT, LongHistory
from tests.support.sharder import ShardWorld
from tests.support.storage_nodes import StorageNodes, eventually

pytestmark = pytest.mark.long

_SECRET = "long-enough-for-mc"
_BOTO3 = """import boto3, sys
for operation in ("list_objects", "list_objects_v2", "list_object_versions"):
    for delimiter in ("", "/"):
        pages = boto3.client("s3").get_paginator(operation).paginate(Bucket=sys.argv[1], Delimiter=delimiter)
        print(*filter(None, pages.search("[Contents[].Key, Versions[].Key, CommonPrefixes[].Prefix][]")))
"""


def output(command, *arguments):
    """Returns the words that a client prints, while the servers of this process keep running."""
    with command.start(arguments) as process:
        eventually(lambda: process.poll() is not None, "the client has ended", COMMAND_S)
        out, error = process.communicate()
    assert process.returncode == 0, error
    return out.split()


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    """The history's bucket, and what the drivers of the clients need of a cluster."""
    with (
        StorageNodes(tmp_path_factory.mktemp("nodes")) as nodes,
        socket.create_server(("127.0.0.1", 0)) as listener,
    ):
        proxy = nodes.proxy()
        site = Site(proxy, USERS | {"user_admin_admin": f"{_SECRET} .admin {ACCOUNT}"})
        with closing(ShardWorld(nodes, proxies=[proxy])) as world, closing(Replicas(nodes, "container")) as databases:
            bucket = LongHistory(site, databases, 12, 1, 6)
            world.split(f"{ACCOUNT}/{bucket.name}", bucket.keys[:-1])
        server = Server(listener, site.app, logger=logging.getLogger("test"))
        task, endpoint = green.spawn(server.serve), f"http://127.0.0.1:{listener.getsockname()[1]}"
        yield bucket, SimpleNamespace(endpoint=endpoint, auth_url=f"{endpoint}/auth/v1.0", key=lambda user: _SECRET)
        server.drain(0)
        task.kill()


@pytest.mark.parametrize("of_snapshot", [False, True], ids=["empty shards", "delete markers"])
def test_every_client_lists_all_keys(store, tmp_path, monkeypatch, of_snapshot):
    monkeypatch.setattr(listing, "_SPARSE_SHARDS_MAX", 2)
    monkeypatch.setattr(page_reads, "_PAGE_COST", 1)
    monkeypatch.setattr(reads, "_PAGE_ROWS", 2)
    bucket, cluster = store
    name, keys = alias_of(bucket.name, "s") if of_snapshot else bucket.name, bucket.live
    first = bucket.s3({"delimiter": "/"}, of_snapshot=of_snapshot)
    assert (first.texts("Prefix"), first.text("IsTruncated")) == ([""], "true")

    assert output(Command(python_with("s3"), s3.environ(cluster)), "-c", _BOTO3, name) == [*keys, "old/"] * 3
    aws, rclone = s3.Aws(cluster, tmp_path).command, s3.Rclone(cluster, tmp_path).command
    assert output(aws, "s3", "ls", f"s3://{name}") == ["PRE", "old/"]
    assert output(aws, "s3", "ls", "--recursive", f"s3://{name}")[3::4] == keys
    for option in ("--s3-list-version=1", "--s3-list-version=2", "--s3-versions"):
        assert output(rclone, "lsf", option, f"here:{name}") == ["old/"]
        assert output(rclone, "lsf", option, "--recursive", "--files-only", f"here:{name}") == keys
    environ = {"MC_CONFIG_DIR": str(tmp_path / "mc"), "MC_UPDATE": "off", "NO_PROXY": "*"}
    mc = Command(from_conda_forge("mc", MC), environ)
    output(mc, "alias", "set", "store", cluster.endpoint, ADMIN, _SECRET, "--api", "S3v4")
    for options, expected in (([], ["old/"]), (["--versions"], ["old/"]), (["--recursive"], keys)):
        assert [json.loads(line)["key"] for line in output(mc, "ls", "--json", *options, f"store/{name}")] == expected
