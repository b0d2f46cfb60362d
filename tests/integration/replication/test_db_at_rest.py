"""Database replicators in an idle cluster: the requests that they skip, and the changes that they still detect."""

import contextlib
import os
import shutil
import time
from pathlib import Path

import pytest

from objstore.backend.daemon.pass_ import FAILURES, PassReport
from objstore.core.wire.replication.change_tokens import CONTENT_TYPE
from objstore.ring.model import Ring
from objstore.runtime.disk import change_tokens
from objstore.storage.db.connection import connect
from tests.support.database_replicas import Replicas, at, rows, run_pass
from tests.support.databases import NOW
from tests.support.live_databases import when_unlocked
from tests.support.storage_nodes import StorageNodes

NAMES = [f"c{number}" for number in range(6)]


class Nodes:
    """The long-lived replicators of all nodes."""

    def __init__(self, nodes, containers):
        self.nodes = nodes
        self.replicators = [containers.replicator(node, reclaim_age_s=604_800.0) for node in range(4)]

    def run(self, node):
        """One pass; its counts."""
        return run_pass(self.replicators[node])

    def run_all(self):
        return [self.run(node) for node in range(4)]

    def questions(self):
        """(about one database, about whether many have changed) since the last time."""
        kinds = [environ.get("CONTENT_TYPE") == CONTENT_TYPE for environ in self.nodes.asked("container", "REPLICATE")]
        self.nodes.seen.clear()
        return kinds.count(False), kinds.count(True)


@pytest.fixture
def containers(tmp_path, monkeypatch):
    # Each test would have to wait for a second after every change.
    monkeypatch.setattr(change_tokens, "STABLE_AFTER_S", 0.0)
    with StorageNodes(tmp_path) as nodes, contextlib.closing(Replicas(nodes, "container")) as replicas:
        yield replicas


@pytest.fixture
def nodes(containers):
    """With every container on all of its primaries, and everything found equal."""
    for name in NAMES:
        for broker in containers.make_all(name):
            broker.add_many(rows("a", "b"))
    nodes = Nodes(containers.nodes, containers)
    for _ in range(3):
        nodes.run_all()
    nodes.questions()
    return nodes


def directory(broker):
    return Path(broker.database.location.directory)


def place(containers, position, name="c0"):
    """The node of a position."""
    return containers.order(name)[0][position].id


@pytest.mark.long
def test_each_peer_gets_one_request_for_all_shared_partitions(nodes):
    assert all(counts["unchanged"] and not counts[FAILURES] for counts in nodes.run_all())
    about_one, about_many = nodes.questions()
    assert about_one == 0 and about_many <= 4 * 3


CHANGES = {
    "a row that waits to be merged": lambda broker: broker.add_many(rows("new")),
    "metadata": lambda broker: broker.post(at(5), {"X-Container-Meta-A": ["1", at(5).internal]}, lambda metadata: None),
    "a deletion": lambda broker: broker.add_many(rows("a", at=time.time() - NOW.seconds, deleted=1)),
}


@pytest.mark.long
@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_what_has_changed_is_brought_to_the_others_and_nothing_else_is_asked(containers, nodes, change):
    change(containers.broker(0, "c0"))
    nodes.run(place(containers, 0))
    states = [containers.state(position, "c0") for position in range(3)]
    assert len({(state.hash, state.metadata) for state in states}) == 1
    nodes.questions()
    for _ in range(3):
        nodes.run_all()
    nodes.questions()
    nodes.run_all()
    assert nodes.questions()[0] == 0


LOSSES = {
    "its file": lambda directory: os.unlink(directory / f"{directory.name}.db"),
    "its directory": shutil.rmtree,
    "its partition": lambda directory: shutil.rmtree(directory.parents[1]),
    "all containers": lambda directory: shutil.rmtree(directory.parents[2]),
}


@pytest.mark.sampled
@pytest.mark.parametrize("lose", LOSSES.values(), ids=LOSSES)
def test_a_database_that_vanished_from_a_disk_is_back_after_one_pass_of_every_node(containers, nodes, lose):
    lose(directory(containers.broker(2, "c0")))
    for position in (2, 0, 1):
        nodes.run(place(containers, position))
    assert containers.names_in(2, "c0") == ["a", "b"]


@pytest.mark.long
def test_a_change_that_nobody_noted_is_found(containers, nodes):
    """As a server of another make would leave it."""
    (path,) = containers.broker(0, "c0").database.location.files()
    with contextlib.closing(when_unlocked(connect, path)) as connection:
        when_unlocked(connection.execute, "UPDATE container_info SET put_timestamp = ?", (at(9).internal,))
    nodes.run(place(containers, 0))
    assert containers.state(1, "c0").put_timestamp == at(9).internal


@pytest.mark.long
def test_a_disk_that_is_away_is_stood_in_for(containers, nodes):
    containers.nodes.unplug(place(containers, 2))
    nodes.run(place(containers, 0))
    assert containers.names_in(3, "c0") == ["a", "b"]


def test_after_a_restart_nothing_is_compared_anew(containers, nodes, tmp_path):
    nodes.replicators[0].memory = tmp_path
    nodes.replicators[0].finished(PassReport(0.0, 0.0, 1))
    nodes.replicators[0] = containers.replicator(0, reclaim_age_s=604_800.0)
    nodes.replicators[0].memory = tmp_path
    nodes.run(0)
    assert nodes.questions()[0] == 0


@pytest.mark.long
def test_another_ring_ends_all_agreements(containers, nodes):
    ring = containers.ring
    containers.ring = Ring(ring.header, ring.rows, ring.devices)
    nodes.run(0)
    assert nodes.questions()[0] > 0
