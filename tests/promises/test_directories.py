"""A directory of an earlier release opens completely, gives the same responses and accepts new data."""

import re
import time

import pytest

from objstore.cluster.recovery.sealed_copy import read_copy
from tests.promises import answers, directories, everything, features, releases
from tests.support import records
from tests.support.cluster import PATIENCE_S, Cluster, until

pytestmark = pytest.mark.cluster

NAMES = sorted(path.stem for path in directories.KEPT.glob("*.jsonl"))
assert NAMES, "no directories found: the test would check nothing"
CENTURY_S = 100 * 365 * 86_400


def stored_format_of(cluster):
    return re.findall(r"stored_format.*", cluster.directory.swift_conf.read_text())


@pytest.mark.long_except(releases.OLDEST, f"{list(releases.COMMITS.values())[-1]}-features")
@pytest.mark.parametrize("name", NAMES)
def test_a_directory_of_an_earlier_release_opens_whole(name, tmp_path, directory_ports):
    records.note("upgrade", f"the directory `{name}`")
    recorded = directories.recorded(name)
    cluster = Cluster(directories.unpack(name, tmp_path))
    stored_format = stored_format_of(cluster)
    # An outdated container replica can be the last to report to the account. Only a repeated report corrects that.
    cluster.configure("container-updater", "tell_again_after", 1, kind="container")
    # The directory holds deletions that one replica has missed, and it gets older every day. After reclaim_age, the
    # replicators would drop them, and the deleted objects would reappear.
    for kind in ("account", "container", "object"):
        cluster.configure("DEFAULT", "reclaim_age", CENTURY_S, kind=kind)
    # The same goes for an upload that is still open.
    cluster.configure("account-upload-reaper", "abandoned_after_days", 0, kind="account")
    if name.endswith("-features"):
        # One process runs the daemons of four nodes. With a pass every second, they delay each other's requests.
        for kind, section, key, _ in (*everything.SETTINGS, *features.SETTINGS):
            if key.endswith("interval"):
                cluster.configure(section, key, 10, kind=kind)
    with cluster:
        deadline = time.monotonic() + PATIENCE_S
        # Daemons first have to finish what the earlier release had left undone.
        while (unlike := answers.unlike(cluster, recorded)) and time.monotonic() < deadline:
            time.sleep(0.5)
        assert not unlike, answers.described(unlike)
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
    # The release that wrote the directory would refuse a later format, so only the operator may set one.
    assert stored_format_of(cluster) == stored_format
