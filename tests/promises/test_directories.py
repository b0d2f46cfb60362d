"""A directory of an earlier release is upgraded at its start, gives the same responses and accepts new data."""

import re

import pytest

from objstore.cluster.recovery.sealed_copy import read_copy
from objstore.runtime.config.cluster import load_cluster
from tests.promises import answers, directories, features, releases, upgraded
from tests.support import records
from tests.support.cluster import until

pytestmark = pytest.mark.cluster

NAMES = sorted(path.stem for path in directories.KEPT.glob("*.jsonl"))
assert NAMES, "no directories found: the test would check nothing"


def rights_of(cluster):
    """Returns the settings that decide who may do what, and which keys are reachable."""
    found = load_cluster(cluster.directory.etc)
    return found.is_strong, found.traffic, found.minio, cluster.setting("pipeline:main", "pipeline")


@pytest.mark.long_except(releases.OLDEST, f"{list(releases.COMMITS.values())[-1]}-features")
@pytest.mark.parametrize("name", NAMES)
def test_a_directory_of_an_earlier_release_opens_whole(name, tmp_path, directory_ports):
    records.note("upgrade", f"the directory `{name}`")
    recorded, cluster = directories.recorded(name), upgraded.stored_cluster(name, tmp_path)
    rights = rights_of(cluster)
    with cluster:
        assert "upgrade: finished\n" in cluster.output() and rights_of(cluster) == rights
        upgraded.assert_same_responses(cluster, recorded)
        upgraded.assert_present_format(cluster)
        assert not re.findall(r"rows_reclaimed=[1-9]\d*", cluster.logs())
        if name.endswith("-features"):
            features.Features(cluster).continue_work()
            unchanged = [
                each for each in recorded if each[0].secret and not each[0].target.startswith(features.CONTINUED)
            ]
            assert not answers.described(answers.unlike(cluster, unchanged))
        assert cluster.request("PUT", "/new")[0] == 201
        assert cluster.request("PUT", "/new/object", b"today")[0] == 201
        # The oldest directories lack strong consistency, so a listing may come from a replica whose row is late.
        until(lambda: cluster.request("GET", "/new")[2] == b"object\n", "the new object is listed")
        assert cluster.request("GET", "/new/object")[2] == b"today"
        until(lambda: all(read_copy(cluster.device_path(node)) for node in cluster.nodes), "the drives gain copies")
        upgraded.await_checksums(cluster)
        cluster.assert_no_traceback()
