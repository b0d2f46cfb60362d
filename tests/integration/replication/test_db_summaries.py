"""Database replicators compare summaries, and visit only the databases that differ or are due for upkeep."""

import contextlib
import json
import shutil
from itertools import count
from pathlib import Path

import pytest

from objstore.backend.daemon.pass_ import FAILURES, PassScope
from objstore.backend.peers import recent_timeouts
from objstore.core.wire.replication import database_summaries
from objstore.replication.databases import comparison, summaries
from objstore.runtime.clock import SystemClock
from objstore.storage.db.maintenance import reclaim
from objstore.storage.db.merge import ContainerRow
from objstore.storage.db.sync_points import sync_point
from tests.support.clock import SimClock
from tests.support.database_replicas import Replicas, at, rows, run_pass
from tests.support.passes import make_runner
from tests.support.storage_nodes import StorageNodes, eventually

NAMES = [f"c{number}" for number in range(6)]


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path) as nodes:
        yield nodes


@pytest.fixture
def containers(nodes):
    """Containers whose replicas are equal, with rows that are still pending."""
    with contextlib.closing(Replicas(nodes, "container")) as replicas:
        for name in NAMES:
            for broker in replicas.make_all(name):
                broker.add_many(rows("a"))
        yield replicas


def visited(nodes, kind="container"):
    """Returns the hashes of the databases that requests have named since the last call."""
    paths = [environ["PATH_INFO"].split("/") for environ in nodes.asked(kind, "REPLICATE")]
    nodes.seen.clear()
    return {path[3] for path in paths if len(path) > 3}


def first(containers):
    return containers.broker(0, "c0")


@pytest.mark.long
def test_equal_replicas_cost_one_request_for_each_peer(containers, nodes):
    counts = containers.replicate(0, "c0")
    assert len(nodes.asked("container", "REPLICATE")) <= 3
    assert counts["skipped"] and counts["no_change"] == 2 * counts["skipped"] and not counts[FAILURES]
    assert not visited(nodes)


@pytest.mark.long
def test_containers_that_a_proxy_has_created_need_no_visit(nodes):
    client = nodes.proxy()
    client.put(f"{client.new_container()}/o", body=b"x")
    with contextlib.closing(Replicas(nodes, "container")) as containers:
        assert sum(run_pass(containers.replicator(node))["skipped"] for node in range(4)) == 3
    assert not visited(nodes)


DIFFERENCES = {
    "a missed row": lambda containers: first(containers).add_many(rows("b")),
    "missed metadata": lambda containers: first(containers).post(
        None, {"X-Container-Meta-A": ["1", at(5).internal]}, lambda metadata: None
    ),
    "a missed PUT": lambda containers: first(containers).post(at(5), {}, lambda metadata: None),
    "a lost database": lambda containers: shutil.rmtree(containers.broker(1, "c0").database.location.directory),
}


@pytest.mark.long
@pytest.mark.parametrize("differ", DIFFERENCES.values(), ids=DIFFERENCES)
def test_only_the_database_that_differs_is_visited_and_one_pass_repairs_it(containers, nodes, differ):
    containers.replicate(0, "c0")
    differ(containers)
    containers.replicate(0, "c0")
    assert visited(nodes) == {first(containers).database.location.hash}
    states = [containers.state(position, "c0") for position in range(3)]
    assert len({(state.hash, state.metadata, state.put_timestamp) for state in states}) == 1


@pytest.mark.long
def test_a_replaced_drive_is_refilled_by_one_pass_of_the_others(containers):
    shutil.rmtree(Path(first(containers).database.location.device_path, "containers"))
    for position in (1, 2, 3):
        containers.replicate(position, "c0")
    assert all(containers.names_in(position, name) == ["a"] for name in NAMES for position in range(3))


@pytest.mark.long
def test_a_node_that_is_down_causes_no_visits_and_is_repaired_when_it_returns(containers, nodes, monkeypatch):
    monkeypatch.setattr(recent_timeouts, "SKIP_S", 0.0)
    order, _ = containers.order("c0")
    replicator = containers.replicator(order[0].id, node_timeout_s=0.3)
    nodes.stop(order[2].id)
    for position in (0, 1):
        containers.broker(position, "c0").add_many(rows("b"))
    assert (run_pass(replicator)[FAILURES], visited(nodes)) == (1, set())
    nodes.start(order[2].id)
    assert not run_pass(replicator)[FAILURES]
    assert containers.names_in(2, "c0") == ["a", "b"]


@pytest.mark.long
def test_with_peers_that_have_no_summaries_every_database_is_visited(containers, nodes, monkeypatch):
    monkeypatch.setattr(database_summaries, "is_request", lambda header: False)
    first(containers).add_many(rows("b"))
    counts = containers.replicate(0, "c0")
    assert (counts[FAILURES], counts["skipped"], containers.names_in(2, "c0")) == (0, 0, ["a", "b"])
    assert len(visited(nodes)) > 1


@pytest.mark.long
def test_partitions_that_do_not_fit_into_one_response_are_requested_again(containers, nodes, monkeypatch):
    expected = containers.replicate(0, "c0")["skipped"]
    monkeypatch.setattr(summaries, "RESPONSE_S", 0.0)
    assert containers.replicate(0, "c0")["skipped"] == expected
    monkeypatch.setattr(summaries, "RESPONSE_DATABASES", 1)
    assert containers.replicate(0, "c0")["skipped"] == expected
    assert not visited(nodes)


@pytest.mark.parametrize("sampled_rows", [200, 1], ids=["few tombstones", "many tombstones"])
def test_equal_replicas_reclaim_their_tombstones(containers, monkeypatch, sampled_rows):
    monkeypatch.setattr(reclaim, "SAMPLED_ROWS", sampled_rows)
    for position in range(3):
        containers.broker(position, "c0").add_many(rows("new", at=990, deleted=1) + rows("old", at=5, deleted=1))
    containers.clock = SimClock(at(1000).seconds)
    assert containers.replicate(0, "c0", reclaim_age_s=100)["rows_reclaimed"] == 1


@pytest.mark.long
def test_sync_points_of_equal_containers_lag_by_a_bounded_number_of_rows(containers, nodes, monkeypatch):
    monkeypatch.setattr(comparison, "PER_DIFF", 2)
    for position in range(3):
        containers.broker(position, "c0").add_many(rows("b", "c"))
    containers.replicate(0, "c0")
    assert visited(nodes) == {first(containers).database.location.hash}
    sender = containers.state(0, "c0").id
    assert containers.broker(1, "c0").database.read(lambda connection: sync_point(connection, sender)) == 3
    containers.replicate(0, "c0")
    assert not visited(nodes)


def write_during_comparisons(containers, failing=()):
    """Gives the first replica of c0 the row "b", and another row whenever a peer gets a request."""
    later = count()

    def write(kind, node, environ):
        first(containers).add_many(rows(f"later {next(later)}"))
        return node in failing

    first(containers).add_many(rows("b"))
    containers.nodes.refuses = write


@pytest.mark.long
@pytest.mark.parametrize("reason", ["a peer fails", "a replica is lost", "many rows arrive"])
def test_a_busy_container_is_visited_at_once_if_writes_cannot_explain_the_difference(containers, reason):
    order = containers.order("c0")[0]
    write_during_comparisons(containers, [order[2].id] if reason == "a peer fails" else ())
    if reason == "a replica is lost":
        shutil.rmtree(containers.broker(2, "c0").database.location.directory)
    elif reason == "many rows arrive":
        for position in range(3):
            containers.broker(position, "c0").add_many(rows(*map(str, range(comparison.PER_DIFF + 1))))
    run_pass(containers.replicator(order[0].id))
    assert "b" in containers.names_in(1, "c0")


@pytest.mark.sampled
@pytest.mark.parametrize("end", ["quiet", "overdue", "single pass"])
def test_the_visit_of_a_container_that_changes_during_the_comparison_is_postponed(containers, nodes, monkeypatch, end):
    replicator, clock = containers.replicator(containers.order("c0")[0][0].id), SystemClock()
    write_during_comparisons(containers)
    counts = run_pass(replicator)
    assert (counts["postponed"], visited(nodes)) == (1, set())
    assert counts["no_change"] == 2 * counts["skipped"]
    assert not run_pass(replicator).get("postponed") and not visited(nodes)
    first(containers).add_many(rows("busy"))
    only_busy = PassScope(partitions=frozenset({int(first(containers).database.location.partition)}))
    assert list(replicator.jobs(only_busy)), "a pass without jobs is no evidence for the step of a ring change"
    if end == "quiet":
        nodes.refuses = lambda *_: False
    elif end == "overdue":
        monkeypatch.setattr(replicator.clock, "monotonic", lambda: clock.monotonic() + comparison.BUSY_INTERVAL_S)

    def is_repaired():
        make_runner(replicator).run_once(PassScope(is_once=end == "single pass"))
        return "b" in containers.names_in(1, "c0")

    if end == "quiet":  # A change token needs a second to become stable.
        eventually(is_repaired, "the replica has the row")
    assert is_repaired()


@pytest.mark.long
def test_a_stale_account_replica_does_not_send_counts_that_all_replicas_had(nodes):
    with contextlib.closing(Replicas(nodes, "account")) as accounts:
        for broker in accounts.make_all():
            broker.report(ContainerRow("c", at(1).internal, "0", 1, 10, 0, 0))
        accounts.replicate(0)
        accounts.broker(1).report(ContainerRow("c", at(1).internal, "0", 2, 20, 0, 0))
        accounts.replicate(0)
        assert accounts.broker(1).info().bytes_used == 20


@pytest.mark.parametrize("found", [{}, [[]], [["zz", {}]], [["00", {"a": [1, 2, 3]}]], [["00", []]], [["00", {}]] * 2])
def test_an_invalid_response_has_no_summaries(found):
    headers = {"content-type": database_summaries.CONTENT_TYPE}
    assert database_summaries.parse_response([7], headers, json.dumps(found).encode()) == {}
