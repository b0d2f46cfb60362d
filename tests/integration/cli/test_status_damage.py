"""objstore status is never OK while a drive has a damage marker or a check has found a loss."""

import pytest

from objstore.cluster.health.backfill import NodeDriveMonitor
from objstore.cluster.health.diagnosis import cause_indexes, step_for
from objstore.cluster.health.known_losses import write_losses
from objstore.cluster.health.rules import ClusterHealth, ClusterSnapshot, OtherNodes
from objstore.cluster.state.node_state import (
    ClusterView,
    NodeState,
    ObservedNode,
    encode_cluster_view,
    node_state_of,
    parse_cluster_view,
)
from objstore.cluster.state.ring_install import RingState
from objstore.cluster.status.damage import damage_problems
from objstore.cluster.status.report import cluster_status
from objstore.cluster.strict_json import Fields
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH, DamageMarkers
from objstore.runtime.disk.fs import Fs
from tests.integration.cli.test_status_facts import directory, processes  # noqa: F401

HASH = "a" * 32


@pytest.fixture
def cluster(directory):  # noqa: F811
    return directory


def mark(cluster, node, datadir="objects"):
    DamageMarkers(Fs(), str(cluster.nodes / node / "d1"), datadir).add(HASH, ["1700000000.00000.data"])


def problems(cluster, what="damaged"):
    status = cluster_status(cluster, {"processes": processes()}, probed="none")
    return [status.reasons[index] for index in cause_indexes(status.reasons) if status.reasons[index].what == what]


def test_markers_name_the_drive_and_the_next_command_and_become_a_risk_without_a_spare_copy(cluster):
    assert problems(cluster) == []
    mark(cluster, "n2")
    mark(cluster, "n2", "containers")
    (found,) = problems(cluster)
    assert found.text == "drive n2/d1 has damaged or lost its copy of 1 bucket listing and 1 object"
    assert found.severity is ClusterHealth.DEGRADED
    assert step_for(found, "/srv/c").endswith("objstore check --cluster /srv/c --repair")
    mark(cluster, "n3")
    assert [each.severity for each in problems(cluster)] == [ClusterHealth.DATA_AT_RISK] * 2


def test_writes_that_a_drive_cannot_identify_are_not_counted_as_one_object(cluster):
    DamageMarkers(Fs(), str(cluster.nodes / "n2" / "d1"), "objects").add(UNKNOWN_HASH, [UNIDENTIFIED])
    assert problems(cluster)[0].text == "drive n2/d1 has damaged or lost its copy of an unknown number of objects"
    mark(cluster, "n2", "accounts")
    DamageMarkers(Fs(), str(cluster.nodes / "n2" / "d1"), "containers").add(UNKNOWN_HASH, [UNIDENTIFIED])
    assert problems(cluster)[0].text.endswith("1 account listing and an unknown number of listings and objects")
    DamageMarkers(Fs(), str(cluster.nodes / "n3" / "d1"), "objects").add(UNKNOWN_HASH, [UNIDENTIFIED])
    assert problems(cluster)[0].text.endswith(
        "its backfill and any move of its data wait for objstore check --accept-loss"
    )


def test_the_advice_to_clear_the_quarantine_waits_for_the_repair(cluster):
    (cluster.nodes / "n2" / "d1" / "quarantined" / "containers" / HASH).mkdir(parents=True)
    assert problems(cluster, "quarantined")
    mark(cluster, "n2", "containers")
    assert not problems(cluster, "quarantined")


def test_a_loss_without_a_marker_is_reported_until_a_check_clears_it(cluster):
    (cluster.root / "cache" / "check").mkdir(parents=True)
    write_losses(cluster, {"AUTH_admin/photos": 2})
    assert [each.text for each in problems(cluster)] == ["the last check could not read 2 items of admin/photos"]
    write_losses(cluster, {})
    assert problems(cluster) == []


def test_the_markers_of_another_machine_travel_in_the_coordinators_view(cluster):
    mark(cluster, "n2")
    count = NodeDriveMonitor(cluster, SystemClock()).damaged("n2")
    state = node_state_of(Fields(NodeState((1, 1), "h", RingState(0, {}), damaged=count).to_json(), "state"))
    sent = ClusterView("n1", 0, {}, (ObservedNode("n2", "127.0.0.1", 0.0, state.rings, damaged=state.damaged),))
    (seen,) = parse_cluster_view(encode_cluster_view(sent)).nodes
    (found,) = damage_problems(ClusterSnapshot(others=OtherNodes(damaged={seen.name: seen.damaged})), {})
    assert found.text == "node n2 knows of 1 damaged or lost item"


def test_a_drive_whose_layout_cannot_be_read_is_unavailable(cluster):
    (cluster.nodes / "n2" / "d1" / "layout" / "objects.files").mkdir(parents=True)
    (found,) = problems(cluster, "disk")
    assert found.text == "drive n2/d1 is unreadable: layout/objects.files: Is a directory"
    assert NodeDriveMonitor(cluster, SystemClock()).unavailable("n2") == ("d1",)
