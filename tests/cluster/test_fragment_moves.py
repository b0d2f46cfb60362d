"""Changes of one drive of an erasure-coded policy, with the real commands: which fragments move, and how."""

import json
import random
import time
from collections import Counter
from itertools import chain

import pytest

from objstore.ring.reload import CHECK_INTERVAL_S
from objstore.storage.resolve import resolve
from tests.cluster.test_drives import RINGS, change
from tests.support.cluster import Cluster, objstore, until
from tests.support.healing import OneDirectory

pytestmark = [pytest.mark.cluster, pytest.mark.long]

PATIENCE_S = 360.0
FRAGMENTS = 4
SIZES = (50, 300_000) * 25 + (2_200_000,) * 10
"""The fragments of the largest objects are files, and the others are packed."""
OBJECTS = {f"/c/o{number}": random.Random(number).randbytes(size) for number, size in enumerate(SIZES)}


@pytest.fixture
def cluster(tmp_path):
    """Five nodes with 2+2, which hold OBJECTS."""
    made = Cluster(tmp_path / "cluster", nodes=5, part_power=5, policies=("cold:2+2",)).init()
    for kind in RINGS:
        made.configure(f"{kind}-replicator", "interval", 5, kind=kind)
    made.configure("object-reconstructor", "interval", 5, kind="object")
    made.wait_for_slow_nodes()
    with made:
        assert made.request("PUT", "/c")[0] == 201
        assert {made.request("PUT", path, body)[0] for path, body in OBJECTS.items()} == {201}
        until(lambda: is_at_home(made) and len(list(made.directory.nodes.glob("*/d1/votes/objects"))) == 5, "at rest")
        yield made


def objects(cluster):
    return OneDirectory(cluster).disks().objects(reads_bodies=False)


def is_at_home(cluster) -> bool:
    return all(each.is_at_home for each in objects(cluster))


def placement(cluster) -> dict[tuple[str, int], str]:
    """Returns the drive of each fragment, by the object's hash and the fragment's index."""
    return {(each.hash, index): str(home) for each in objects(cluster) for index, home in enumerate(each.homes)}


def fewest_fragments(cluster) -> int:
    """Returns the number of different fragments of the object that has the fewest, on any drives."""
    return min(len(resolve(set(chain(*each.names.values()))).fragments) for each in objects(cluster))


def totals(cluster, node=None) -> Counter:
    daemons = json.loads(objstore("status", cluster.directory.root, "--json")[1])["daemons"]
    daemons = [each for each in daemons if node in (None, each["node"])]
    return sum((Counter(each["totals"]) for each in daemons if each["daemon"] == "object-reconstructor"), Counter())


def has_ended(cluster) -> bool:
    manifest = json.loads((cluster.directory.etc / "rings.json").read_text())
    return not manifest.get("has_more") and not manifest.get("is_moving") and is_at_home(cluster)


def assert_readable(cluster) -> None:
    for path, body in OBJECTS.items():
        assert cluster.request("GET", path)[::2] == (200, body), path


@pytest.mark.parametrize(
    ("words", "source", "destination"),
    [
        (("add", "n1", "d2"), None, "n1/d2"),
        (("drain", "n1", "d1"), "n1/d1", None),
        (("replace", "n1", "d1", "d2"), "n1/d1", "n1/d2"),
    ],
    ids=["add", "drain", "replace"],
)
def test_only_the_share_of_the_drive_moves_and_it_is_copied(cluster, words, source, destination):
    before, counted = placement(cluster), {node: totals(cluster, node) for node in cluster.nodes}
    change(cluster, "drive", *words)
    # The drives are read one after another, so a fragment that is moving could be missed. The next look finds it.
    fewest = set()
    until(
        lambda: fewest.add(max(fewest_fragments(cluster) for _ in range(2))) or has_ended(cluster),
        "the change has ended",
        PATIENCE_S,
        poll_s=2,
    )
    moves = [(before[key], drive) for key, drive in placement(cluster).items() if drive != before[key]]
    assert moves and all(source in (None, old) and destination in (None, new) for old, new in moves)
    assert source is None or len(moves) == list(before.values()).count(source)
    assert fewest == {FRAGMENTS}
    for node in cluster.nodes:
        assert_copied_its_share(cluster, node, counted[node], moves)
    assert_readable(cluster)


def assert_copied_its_share(cluster, node, counted, moves):
    """A destination that is late to load the last ring may also copy a fragment back to its source on another node."""
    between_nodes = [(old.partition("/")[0], new.partition("/")[0]) for old, new in moves]
    sent = sum(old == node for old, _ in between_nodes)
    received = sum(old != node == new for old, new in between_nodes)
    until(lambda: (totals(cluster, node) - counted)["copied"] >= sent, "the last pass is reported")
    done = totals(cluster, node) - counted
    print(f"{node} copied {done['copied']} fragments; {sent} moved from it, and {received} to it")
    assert done["copied"] <= sent + received and not done["rebuilt"]


def test_two_nodes_may_fail_before_any_fragment_has_reached_the_new_drive(cluster):
    stopped = cluster.freeze_daemons()
    try:
        change(cluster, "drive", "replace", "n1", "d1", "d2")
        end_s = time.monotonic() + 3 * CHECK_INTERVAL_S
        until(lambda: time.monotonic() > end_s, "every process has the new rings", poll_s=1)
        assert not is_at_home(cluster)
        with cluster.killed("n2"):
            assert {cluster.request("PUT", f"/c/new{number}", b"x")[0] for number in range(20)} == {201}
            with cluster.killed("n3"):
                assert_readable(cluster)
    finally:
        cluster.thaw([pid for pid in stopped if pid in cluster.pids()])


def test_only_the_share_of_a_dead_drive_is_rebuilt(cluster, tmp_path):
    before, counted = placement(cluster), totals(cluster)
    cluster.device_path("n1").rename(tmp_path / "dead")
    change(cluster, "drive", "remove", "n1", "d1", "--lost")
    until(lambda: has_ended(cluster), "the change has ended", PATIENCE_S, poll_s=2)
    moved = [before[key] for key, drive in placement(cluster).items() if drive != before[key]]
    assert moved == ["n1/d1"] * list(before.values()).count("n1/d1")
    until(lambda: (totals(cluster) - counted)["rebuilt"] >= len(moved), "the last pass is reported")
    assert (totals(cluster) - counted)["rebuilt"] == len(moved)
    assert_readable(cluster)
