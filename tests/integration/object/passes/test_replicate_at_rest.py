"""The object replicator in an idle cluster: the requests that it skips, and the changes that it still detects."""

import os
import shutil
from array import array

import pytest

from objstore.backend.daemon.pass_ import PassReport
from objstore.backend.peers.failure import NodeFailure
from objstore.core.wire.replication import summaries
from objstore.core.wire.replication.change_tokens import CONTENT_TYPE
from objstore.object.passes.local_rings import ObjectRings
from objstore.replication.objects import digest_exchange
from objstore.ring.formats.ring_file import save
from objstore.ring.model import Ring
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk import change_tokens
from tests.support.clock import SimClock
from tests.support.replication import RECENT, make_replicator, run_pass

NAME = "/AUTH_r/c/o"
NAMES = [f"/AUTH_r/c/{number}" for number in range(40)]


@pytest.fixture(autouse=True)
def settled(monkeypatch):
    """Each test would have to wait for a second after every change."""
    monkeypatch.setattr(change_tokens, "STABLE_AFTER_S", 0.0)


@pytest.fixture
def in_files(copies):
    """Makes the objects files, which a test can remove. It must come before `replicators`."""
    copies.writes_files = True


@pytest.fixture
def replicators(nodes, copies):
    """Of all nodes, long-lived, with every object on all of its primaries, and everything found equal."""
    for name in (NAME, *NAMES):
        for node in copies.primaries(name):
            copies.put(node, name)
    replicators = [make_replicator(nodes, node) for node in range(4)]
    for _ in range(3):
        for replicator in replicators:
            run_pass(replicator)
    nodes.seen.clear()
    return replicators


def questions(nodes):
    """(about one partition, about whether many are alike, about whether many have changed)."""
    kinds = [environ.get("CONTENT_TYPE") or None for environ in nodes.asked("object", "REPLICATE")]
    return tuple(map(kinds.count, (None, summaries.PACKED_CONTENT_TYPE, CONTENT_TYPE)))


@pytest.mark.long
def test_each_peer_gets_one_request_for_all_shared_partitions(nodes, replicators):
    counts = run_pass(replicators[0])
    assert questions(nodes) == (0, 0, 3)
    assert counts["attempted"] == counts["success"] > 10
    assert counts["hashmatch"] == 2 * counts["attempted"]


@pytest.mark.long
def test_only_what_has_changed_is_compared(nodes, copies, replicators):
    first, *others = copies.primaries(NAME)
    copies.put(first, NAME, b"newer", RECENT + 5)
    run_pass(replicators[first])
    assert all(copies.read(node, NAME)[0] == b"newer" for node in others)
    assert {environ["PATH_INFO"].split("/")[2] for environ in nodes.asked("object", "SSYNC")} == {
        str(copies.partition(NAME))
    }


def put_everywhere(copies):
    for name in NAMES:
        for node in copies.primaries(name):
            copies.put(node, name, b"newer", RECENT + 5)


@pytest.mark.long
def test_a_change_on_all_replicas_costs_one_request_to_each_node(monkeypatch, nodes, copies, replicators):
    monkeypatch.setattr(
        digest_exchange, "TIME_BUDGET_S", 60.0
    )  # On a busy machine the last partitions would be asked about alone.
    put_everywhere(copies)
    for expected in ((0, 3, 0), (0, 0, 3)):
        nodes.seen.clear()
        counts = run_pass(replicators[0])
        assert questions(nodes) == expected
        assert counts["hashmatch"] == 2 * counts["attempted"] == 2 * counts["success"] > 20


@pytest.mark.long
@pytest.mark.parametrize("patience_s", [60.0, -1.0], ids=["in time", "slow disks"])
def test_of_many_changed_partitions_the_one_that_differs_is_repaired(
    monkeypatch, nodes, copies, replicators, patience_s
):
    monkeypatch.setattr(digest_exchange, "TIME_BUDGET_S", patience_s)
    put_everywhere(copies)
    first, *others = copies.primaries(NAME)
    copies.put(first, NAME, b"newer", RECENT + 5)
    counts = run_pass(replicators[first])
    assert all(copies.read(node, NAME)[0] == b"newer" for node in others)
    assert counts["attempted"] == counts["success"] > 10
    assert questions(nodes)[0] == 0


LOSSES = {
    "its file": lambda directory: os.unlink(directory / f"{RECENT:.5f}.data"),
    "its directory": shutil.rmtree,
    "its suffix": lambda directory: shutil.rmtree(directory.parent),
    "its partition": lambda directory: shutil.rmtree(directory.parents[1]),
    "all objects": lambda directory: shutil.rmtree(directory.parents[2]),
}


@pytest.mark.long
@pytest.mark.parametrize("lose", LOSSES.values(), ids=LOSSES)
def test_what_vanished_from_a_disk_is_back_after_one_pass_of_every_node(in_files, copies, replicators, lose):
    loser, *others = copies.primaries(NAME)
    lose(copies.directory(loser, NAME))
    for node in (loser, *others):
        run_pass(replicators[node])
    assert copies.names(loser, NAME) == [f"{RECENT:.5f}.data"]


class OneIsAway:
    """ReplicateCalls of which one node does not answer."""

    def __init__(self, calls, gone):
        self._calls = calls
        self._gone = gone

    def __getattr__(self, name):
        return getattr(self._calls, name)

    def stamps(self, node, *question):
        return NodeFailure("away") if node.id == self._gone else self._calls.stamps(node, *question)


def test_a_node_that_is_away_costs_one_failure_and_is_asked_again(in_files, nodes, copies, replicators):
    gone, asker, _ = copies.primaries(NAME)
    calls = replicators[asker].calls
    replicators[asker].calls = OneIsAway(calls, gone)
    assert run_pass(replicators[asker])["failures"] == 1
    assert questions(nodes) == (0, 0, 2)
    shutil.rmtree(copies.directory(gone, NAME).parents[2])
    replicators[asker].calls = calls
    run_pass(replicators[asker])
    assert copies.names(gone, NAME)


@pytest.mark.long
def test_a_disk_that_is_away_is_stood_in_for(nodes, copies, replicators):
    away, asker, _ = copies.primaries(NAME)
    nodes.unplug(away)
    run_pass(replicators[asker])
    assert copies.read(copies.handoff(NAME), NAME) is not None


@pytest.mark.long
def test_another_ring_ends_all_agreements(nodes, copies, replicators):
    ring = copies.ring
    save(Ring(ring.header._replace(version=77), ring.rows, ring.devices), nodes.directory / "object.ring.gz")
    replicators[0].rings = ObjectRings(nodes.directory, copies.cluster.policies)
    run_pass(replicators[0])
    assert questions(nodes) == (0, 3, 0)


def test_after_a_restart_nothing_is_compared_anew(nodes, copies, replicators, tmp_path):
    first = make_replicator(nodes, 0)
    first.memory = tmp_path
    run_pass(first)
    nodes.seen.clear()
    first.finished(PassReport(0.0, 0.0, 1))
    again = make_replicator(nodes, 0)
    again.memory = tmp_path
    run_pass(again)
    assert questions(nodes) == (0, 0, 3)


@pytest.mark.long
def test_what_belongs_elsewhere_by_another_ring_goes_there_however_equal_it_was(nodes, copies, replicators, tmp_path):
    """As on a drive that is drained: the other copies stay where they are."""
    leaver, taker, partition = copies.primaries(NAME)[0], copies.handoff(NAME), copies.partition(NAME)
    replicators[leaver].memory = tmp_path
    replicators[leaver].finished(PassReport(0.0, 0.0, 1))
    ring = copies.ring
    rows = [array("H", row) for row in ring.rows]
    for row in rows:
        row[partition] = taker if row[partition] == leaver else row[partition]
    save(Ring(ring.header, rows, ring.devices), nodes.directory / "object.ring.gz")
    replicators[leaver].rings = ObjectRings(nodes.directory, copies.cluster.policies)
    run_pass(replicators[leaver])
    assert (copies.names(leaver, NAME), copies.names(taker, NAME)) == ([], [f"{RECENT:.5f}.data"])


@pytest.mark.long
def test_an_agreement_ends_after_a_day(nodes, copies):
    for node in copies.primaries(NAME):
        copies.put(node, NAME)
    clock = SimClock(SystemClock().now().seconds)
    replicator = make_replicator(nodes, copies.primaries(NAME)[0], clock=clock)
    for _ in range(3):
        run_pass(replicator)
    nodes.seen.clear()
    run_pass(replicator)
    assert questions(nodes) == (0, 0, 2)
    clock.advance(86_400)
    run_pass(replicator)
    assert questions(nodes) == (0, 2, 2)
