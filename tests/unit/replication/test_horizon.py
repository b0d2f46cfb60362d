"""The reclaim horizon (replication/horizon.py), for four nodes that read each other's real recon reports."""

import json
import shutil
from dataclasses import replace

import pytest

from objstore.backend.daemon.pass_ import DEFERRED, PassReport
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.proxy.middleware.monitoring.recon import ReconReports, ReconSettings
from objstore.replication.horizon import HorizonTracker, ReclaimHorizon
from objstore.ring.model import Ring
from objstore.storage.reclaim import RECLAIM_AGE_S, retention_s
from tests.support.clock import SimClock
from tests.support.horizons import Horizons
from tests.support.large_cluster import build_ring
from tests.support.rings import make_ring

HOUR_S, DAY_S = 3600, 86_400
_RING = make_ring(part_power=2)
RING = Ring(_RING.header, _RING.rows, [replace(each, replication_port=6000 + each.id) for each in _RING.devices])
NODES = range(4)


class Nodes:
    """responses: What some nodes respond instead of their reports: a status and a body, or None for nothing."""

    def __init__(self, root):
        self.root, self.clock, self.responses = root, SimClock(), {}
        self.trackers = [self.tracker(node) for node in NODES]

    def tracker(self, node, age_s=RECLAIM_AGE_S):
        device, horizon = RING.devices[node], ReclaimHorizon(self.root / str(node), "object", self.clock)
        return HorizonTracker(horizon, age_s, self, {device.replication_ip}, device.replication_port, self.clock)

    def request(self, node, method, path):
        settings = ReconSettings.from_pairs({"recon_cache_path": str(self.root / str(node.id))})[0]
        report = ReconReports(settings, self.root, self.clock).by_path[path.removeprefix("/")]
        response = self.responses.get(node.id, (200, json.dumps(report()).encode()))
        return NodeFailure("down") if response is None else Reply(node, response[0], {}, response[1])

    def run_pass(self, node, *, is_covered=True, **changes):
        if is_covered:
            self.trackers[node].covered.add(("objects", RING.devices[node].device))
        self.trackers[node].finished(PassReport(self.clock.now().seconds, 0.0, 1, **changes), {"objects": RING})

    def run(self, hours, nodes=NODES, last=None):
        """Runs a pass every half hour. last: The options of the passes of node 3, if it is not among `nodes`."""
        for _ in range(2 * hours):
            self.clock.advance(HOUR_S / 2)
            for node in nodes:
                self.run_pass(node)
            if last is not None:
                self.run_pass(3, **last)

    def reclaims_before(self, node=0):
        """Returns the time before which a node reclaims deletions."""
        tracker, now = self.trackers[node], self.clock.now()
        return now.seconds - retention_s(tracker.reclaim_age_s, now, tracker.horizon())

    @property
    def reclaims_by_age(self):
        return all(self.reclaims_before(node) == self.clock.now().seconds - RECLAIM_AGE_S for node in NODES)


@pytest.fixture
def nodes(tmp_path):
    nodes = Nodes(tmp_path)
    assert nodes.reclaims_before() <= 0
    nodes.run(3)
    return nodes


def test_in_a_healthy_cluster_the_age_alone_decides(nodes):
    for _ in range(6):
        assert nodes.reclaims_by_age
        nodes.run(1)


def test_after_a_shutdown_or_a_jump_of_the_clock_two_passes_of_every_node_come_first(nodes):
    stopped_s = nodes.clock.now().seconds
    nodes.clock.advance(30 * DAY_S)
    assert nodes.reclaims_before() < stopped_s - 6 * DAY_S
    nodes.run(1)
    assert max(map(nodes.reclaims_before, NODES)) < stopped_s - 6 * DAY_S
    nodes.run(2)
    assert nodes.reclaims_by_age


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("last", "response"),
    [
        (None, ()),
        ({"is_complete": False}, ()),
        ({"counts": {DEFERRED: 1}}, ()),
        ({"is_covered": False}, ()),
        ({}, None),
        ({}, (500, b"")),
        ({}, (200, b"<html>")),
        ({}, (200, b'{"replicated_until": {"objects": {"sd3": ["soon", null]}}}')),
    ],
    ids=["no daemon", "failures", "deferred work", "unmounted", "down", "error", "no JSON", "no times"],
)
def test_one_drive_without_evidence_stops_the_ageing_everywhere(nodes, last, response):
    began_s = nodes.clock.now().seconds
    nodes.responses = {} if response == () else {3: response}
    for _ in range(3):
        nodes.clock.advance(5 * DAY_S)
        nodes.run(2, range(3), last)
    assert max(map(nodes.reclaims_before, range(3))) < began_s - 6 * DAY_S
    nodes.responses = {}
    nodes.run(3)
    assert nodes.reclaims_by_age


@pytest.mark.parametrize("age_s", [0, 60, DAY_S, 2 * DAY_S])
def test_a_node_with_a_lower_age_also_waits(nodes, age_s):
    nodes.trackers[0], began_s = nodes.tracker(0, age_s), nodes.clock.now().seconds
    nodes.clock.advance(10 * DAY_S)
    nodes.run(3, range(3))
    backdated_s = DAY_S if age_s > DAY_S else 0
    assert 0 < nodes.reclaims_before() <= began_s - backdated_s


def test_a_server_without_the_recon_filter_is_not_waited_for(nodes):
    nodes.responses = {3: (404, b"")}
    nodes.clock.advance(10 * DAY_S)
    nodes.run(3, range(3))
    assert nodes.reclaims_before() == nodes.clock.now().seconds - RECLAIM_AGE_S


def test_a_horizon_from_a_clock_that_was_ahead_does_not_count_later(tmp_path):
    ahead = Nodes(tmp_path)
    ahead.clock.advance(20 * DAY_S)
    ahead.run(3)
    nodes = Nodes(tmp_path)
    assert nodes.reclaims_before() <= 0
    nodes.run(1)
    nodes.clock.advance(21 * DAY_S)
    assert nodes.reclaims_before() <= 0


def settled(root, count):
    nodes = Horizons(root, build_ring(count + 1, 4).to_ring())
    for seconds in (HOUR_S + 1, HOUR_S + 1, 301, 301, 301):
        nodes.run(seconds)
    return nodes


@pytest.mark.sampled
@pytest.mark.parametrize("count", [12, pytest.param(48, marks=pytest.mark.long)])
@pytest.mark.parametrize("down", [set(), {"127.0.0.12"}])
def test_a_node_needs_a_few_requests_in_a_cluster_of_any_size(tmp_path, count, down):
    nodes = settled(tmp_path, count)
    nodes.down, nodes.request_count, began_s = down, 0, nodes.clock.now().seconds
    for _ in range(4):
        nodes.run(301)
    assert nodes.request_count < 4 * count * 4
    for _ in range(4):
        nodes.run(HOUR_S + 1)
    assert {tracker.horizon() > began_s for tracker in nodes.trackers.values()} == {not down}


@pytest.mark.parametrize(
    ("change", "is_reused"),
    [
        (lambda drives, at_s, oldest_s: [drives, at_s, oldest_s + DAY_S], True),
        (lambda drives, at_s, oldest_s: ["other drives", at_s, oldest_s], False),
        (lambda drives, at_s, oldest_s: [drives, at_s - HOUR_S, oldest_s], False),
        (lambda drives, at_s, oldest_s: [drives, at_s + DAY_S, oldest_s], False),
        (lambda drives, at_s, oldest_s: {"drives": drives}, False),
    ],
    ids=["later than the own records", "other rings", "old", "from the future", "malformed"],
)
def test_only_a_recent_survey_of_the_same_drives_is_reused(nodes, change, is_reused):
    """Nodes 2 and 3 are down, so node 0 gets a result only from node 1's survey."""
    report = json.loads((nodes.root / "1" / "object.recon").read_text())
    report["horizon_survey"] = change(*report["horizon_survey"])
    nodes.responses = {1: (200, json.dumps(report).encode()), 2: None, 3: None}
    nodes.clock.advance(400)
    nodes.run_pass(0)
    own = json.loads((nodes.root / "0" / "object.recon").read_text())
    assert own["horizon_survey"][2] == (own["replicated_until"]["objects"]["sd0"][0] if is_reused else 0)


def test_the_loss_of_a_recon_cache_only_delays_reclaiming(nodes):
    shutil.rmtree(nodes.root / "0")
    nodes.clock.advance(60)
    assert nodes.reclaims_before() <= 0
    nodes.run(3)
    assert nodes.reclaims_by_age
