"""The container-sharder of `objstore up`, whose processes are killed while a bucket splits."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from objstore.cli.tools.database_info import info_main
from tests.support import small_shards
from tests.support.cluster import Cluster, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]
NAMES = [f"{number * 37 % 120:03}" for number in range(120)]


def test_a_bucket_splits_and_merges_although_the_cluster_is_killed(tmp_path, capsys):
    cluster = Cluster(tmp_path / "cluster", part_power=4, combines_daemons=True)
    small_shards.configure(cluster, 10)

    def send(method, names):
        with ThreadPoolExecutor(4) as pool:
            return set(pool.map(lambda name: cluster.request(method, f"/b/{name}")[0], names))

    def listed():
        status, _, body = cluster.request("GET", "/b", query="?format=json")
        assert status == 200
        return [row["name"] for row in json.loads(body)]

    def info():
        """Returns the output of objstore-container-info for a replica of the root, once that is retired."""
        for path in cluster.directory.root.glob("**/containers/*/*/*/*_*.db"):
            info_main("container")([str(path), "-v"])
            if (output := capsys.readouterr().out).startswith("Path: /AUTH_admin/b\n"):
                return output
        return ""

    def has_settled(name_count):
        output = info()
        sizes = [int(line.split()[0]) for line in output.split("active (40)\n")[1:]]
        is_idle = "Shard Generation" in output and "found (10)" not in output
        return is_idle and sum(sizes) == name_count and max(sizes) <= 10 and len(sizes)

    with cluster:
        assert cluster.request("PUT", "/b")[0] == 201
        assert send("PUT", NAMES[:80]) == {201}
        until(lambda: "found (10)" in info() or has_settled(80), "shards are being split", 120)
        cluster.crash()
        cluster.start()
        assert listed() == sorted(NAMES[:80])
        assert send("PUT", NAMES[80:]) == {201}
        assert listed() == sorted(NAMES)
        assert until(lambda: has_settled(120), "no shard is too large", 120, 0.5) >= 12
        assert send("DELETE", NAMES[2:]) == {204}
        until(lambda: has_settled(2) == 1, "the shards have merged", 120, 0.5)
        assert listed() == sorted(NAMES[:2])
        assert cluster.request("HEAD", "/b")[1]["x-container-object-count"] == "2"
        assert [row["name"] for row in json.loads(cluster.request("GET", query="?format=json")[2])] == ["b"]
    cluster.assert_no_traceback()
