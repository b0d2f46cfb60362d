"""A container that OpenStack Swift's sharder has split, or has begun to split, is served after the upgrade."""

import json
import shutil
from contextlib import closing, contextmanager
from urllib.parse import quote, urlencode

import pytest

from objstore.runtime.config.cluster import load_cluster
from tests.clients.s3 import ADMIN, Aws
from tests.clients.swift_programs import SwiftPrograms
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, until
from tests.support.packages import programs
from tests.support.rounds import Part, Rounds

pytestmark = [pytest.mark.cluster, pytest.mark.long]

ROOT = "AUTH_admin/big"
NAMES = ["a", "b c", "d/", "d/1", "d/2", "d/e/3", "f+g", "h/1", "h/2", "i", "j/ü", "k"]
"""Three to a shard: one bound is a pseudo-directory, and another lies within one."""
QUERIES = [
    {},
    {"reverse": "true"},
    {"limit": 4, "marker": "b c"},
    {"marker": "d/", "end_marker": "i"},
    {"reverse": "true", "marker": "i", "end_marker": "a", "limit": 5},
    {"prefix": "d/"},
    {"delimiter": "/"},
    {"delimiter": "/", "reverse": "true"},
    {"delimiter": "/", "marker": "d/", "limit": 2},
    {"delimiter": "/", "prefix": "d/"},
    {"path": "d"},
]


class Site:
    """The container `big` is sharded. The container `plain` gets the same writes and is not."""

    def __init__(self, cluster, rounds):
        self.cluster, self.rounds, self.names = cluster, rounds, set(NAMES)
        self.s3 = Client(cluster.address, Signer(ADMIN, cluster.key(ADMIN)))
        self.aws = Aws(cluster, cluster.directory.root)

    def put(self, *names):
        for name in names:
            assert self.s3.put(f"/big/{quote(name)}", b"xy").status == 200
            assert self.cluster.request("PUT", f"/plain/{name}", b"xy")[0] == 201
        self.names |= set(names)

    def delete(self, *names):
        for name in names:
            assert [self.cluster.request("DELETE", f"/{each}/{name}")[0] for each in ("big", "plain")] == [204, 204]
        self.names -= set(names)

    def listed(self, container, query):
        status, _, body = self.cluster.request("GET", f"/{container}", query=f"?{urlencode(query, quote_via=quote)}")
        assert status in (200, 204), (query, status)
        return body.decode().splitlines()

    def listed_by_s3(self, bucket, **parameters):
        found = []
        while True:
            page = self.s3.get(f"/{bucket}", list_type=2, max_keys=3, **parameters)
            assert page.status == 200, page
            found += page.texts("Contents/Key") + page.texts("CommonPrefixes/Prefix")
            if not page.texts("NextContinuationToken"):
                return found
            (parameters["continuation_token"],) = page.texts("NextContinuationToken")

    def check(self):
        assert self.listed("big", {}) == self.listed_by_s3("big") == sorted(self.names)
        assert self.listed_by_s3("big", delimiter="/") == self.listed_by_s3("plain", delimiter="/")
        for query in QUERIES:
            assert self.listed("big", query) == self.listed("plain", query), query
        assert self.cluster.request("DELETE", "/big")[0] == 409

    def check_counts(self):
        def counts():
            rows = json.loads(self.cluster.request("GET", query="?format=json")[2])
            headers = self.cluster.request("HEAD", "/big")[1]
            own = int(headers["x-container-object-count"]), int(headers["x-container-bytes-used"])
            return {own, *((row["count"], row["bytes"]) for row in rows)}

        for _ in ("shards to the root", "the root to the account"):
            self.rounds.run(["container-updater"])
        assert counts() == {(len(self.names), 2 * len(self.names))}


def files_of_root(cluster):
    digest = load_cluster(cluster.directory.etc).secrets.hash_path(*ROOT.split("/"))
    return sorted(cluster.directory.nodes.glob(f"*/*/containers/*/*/{digest}/*.db"))


@contextmanager
def taken_over(folder, pass_count):
    """Provides the Site after Swift's sharder has made so many passes, each of which moves the rows of two shards."""
    programs({"rsync": "rsync"})
    cluster = Cluster(folder / "ours", nodes=3, part_power=3).init()
    cluster.wait_for_slow_nodes()
    cluster.configure("app:container-server", "report_interval", 0, kind="container")
    with closing(cluster), closing(SwiftPrograms(folder / "swift", cluster)) as swift:
        with swift.serving():
            for container in ("big", "plain"):
                assert swift.request("PUT", f"/{container}")[0] == 201
                assert {swift.request("PUT", f"/{container}/{name}", b"xy")[0] for name in NAMES} == {201}
            options = "find_and_replace", 3, "--minimum-shard-size", 1, "--enable", "--force"
            swift.run("swift-manage-shard-ranges", files_of_root(cluster)[-1], *options)
            swift.run_daemon("container-replicator")
            for _ in range(pass_count):
                swift.run_daemon("container-sharder")
        assert len(files_of_root(cluster)) == 3 * (2 if pass_count == 1 else 1)
        swift.hand_over()
        with Rounds([Part(cluster.directory.root)]) as rounds:
            yield Site(cluster, rounds)


@pytest.mark.parametrize("pass_count", [0, 1, 2], ids=["enabled", "half", "complete"])
def test_a_container_is_served_at_every_step_of_the_sharder(tmp_path, pass_count):
    with taken_over(tmp_path, pass_count) as site:
        site.check()
        site.put("a2", "d/11", "z1")
        site.delete("a", "d/", "k")
        site.check()
        for _ in range(3):
            site.rounds.run()
        site.check()
        site.check_counts()

        assert site.aws.names("big") == sorted(site.names)
        site.aws.remove("big")
        site.rounds.run()
        assert site.cluster.request("GET", "/big")[0] == 404


def test_a_sharded_container_survives_the_loss_of_a_node(tmp_path):
    with taken_over(tmp_path, 2) as site:
        cluster = site.cluster
        with cluster.killed("n3"):
            site.put("d/late", "z")
            site.delete("a")
            site.check()
        site.rounds.run(["object-updater", "container-replicator"])
        assert not list(cluster.directory.nodes.glob("*/*/async_pending*/*/*"))
        with cluster.killed("n1"):
            shutil.rmtree(cluster.device_path("n1") / "containers")

        def is_healed():
            site.rounds.run(["container-replicator"])
            return not list(cluster.device_path("n1").glob("damaged/containers/*/*/*"))

        site.rounds.run(["container-replicator"])
        until(is_healed, "no listing of n1 lacks rows", poll_s=2)
        assert [file.name for file in files_of_root(cluster)] == [files_of_root(cluster)[0].name] * 3
        site.rounds.run()
        with cluster.killed("n2"):
            site.check()
        site.check_counts()
