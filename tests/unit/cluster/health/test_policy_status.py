"""The further failures that status reports for each policy, and the health of erasure-coded rings."""

from dataclasses import replace

import pytest

from objstore.backend.daemon.reconstruction_report import FragmentHealth, ReconstructionReport, combined_report
from objstore.cluster.health.diagnosis import request_impact
from objstore.cluster.health.rules import ClusterSnapshot, StaleReplicas, health_problems, overall_health
from objstore.cluster.status.collect import available_replica_counts
from objstore.cluster.status.policies import fragment_problems, policy_lines, policy_rows
from objstore.core.disks import DriveDisks
from objstore.core.policy import ErasureScheme, Policies, Policy
from objstore.ring.model import Move, Ring
from tests.support.ring_holder import PORTS, make_builder, node

POLICIES = Policies([Policy(0, "gold", is_default=True), Policy(1, "cold", erasure=ErasureScheme(4, 2))])
REPLICAS = {"account": 4, "container": 4, "object": 3, "object-1": 6}
RINGS = {name: make_builder(name, nodes=6, replicas=count).to_ring() for name, count in REPLICAS.items()}
NO_REPORT = ReconstructionReport()


def on_disks(*disks):
    """Returns the hardware of the six drives, which are all on one host. Each letter stands for a disk."""
    places = {((each.ip, each.port), each.device): each.id for ring in RINGS.values() for each in ring.devices}
    return {place: DriveDisks("host", frozenset(disks[id])) for place, id in places.items()}


APART = on_disks(*"abcdef")


def down(count):
    return {((node(number + 1).ip, port), "") for number in range(count) for port in PORTS.values()}


@pytest.mark.parametrize(
    ("failed", "report", "gold", "cold"),
    [
        (0, NO_REPORT, (2, 1, 1), (2, 2, 1)),
        (1, NO_REPORT, (1, 0, 0), (1, 1, 0)),
        (2, NO_REPORT, (0, -1, -1), (0, 0, -1)),
        (0, ReconstructionReport({1: FragmentHealth(1, 5)}), (2, 1, 1), (1, 1, 1)),
        (1, ReconstructionReport({1: FragmentHealth(2)}), (1, 0, 0), (1, 1, 0)),
    ],
)
def test_the_further_failures_of_data_reads_and_writes(failed, report, gold, cold):
    rows = policy_rows(POLICIES, RINGS, down(failed), RINGS.keys(), report, APART)
    assert [tuple(row["drive_failures"].values()) for row in rows] == [gold, cold]
    assert [tuple(row["node_failures"].values()) for row in rows] == [gold, cold]


@pytest.mark.parametrize(
    ("failed", "health", "impact"),
    [
        (1, "DEGRADED", "Requests are served"),
        (2, "DATA AT RISK", "Reads are served"),
        (3, "DATA AT RISK", "Requests are failing"),
    ],
)
def test_the_health_follows_the_quorums_of_the_scheme(failed, health, impact):
    rings = {name: ring for name, ring in RINGS.items() if name != "object"}
    copies = tuple(available_replica_counts(rings, down(failed), RINGS.keys(), POLICIES))
    problems = health_problems(ClusterSnapshot(copies=copies), 0)
    assert overall_health(problems) == health and impact in request_impact(problems, copies).text
    assert f"all of the objects of storage policy 1 have {6 - failed} of 6 fragments available" in [
        each.text for each in problems
    ]


@pytest.mark.parametrize(("partitions", "expected"), [(range(6), (1, 1, 0)), ((0, 0, 1, 2, 3, 4), (0, 0, 0))])
def test_stale_replicas_add_up_only_within_a_partition(partitions, expected):
    stale = [StaleReplicas("object-1", device, (partition,)) for device, partition in enumerate(partitions)]
    rows = policy_rows(POLICIES, RINGS, (), RINGS.keys(), NO_REPORT, APART, stale)
    assert [tuple(row["drive_failures"].values()) for row in rows] == [(2, 1, 1), expected]


@pytest.mark.parametrize(
    ("failed", "report", "gold", "cold"),
    [
        (0, NO_REPORT, (0, 0, 0), (0, 0, 0)),
        (0, ReconstructionReport({1: FragmentHealth(-1, 1, 1)}), (0, 0, 0), (-1, -1, 0)),
        (1, NO_REPORT, (-1, -2, -3), (-4, -4, -5)),
    ],
)
def test_stale_replicas_serve_requests_while_all_members_respond(failed, report, gold, cold):
    """Every replica is stale after the whole cluster was stopped for longer than reclaim_age."""
    stale = [StaleReplicas(name, device, tuple(range(32))) for name in RINGS for device in range(6)]
    rows = policy_rows(POLICIES, RINGS, down(failed), RINGS.keys(), report, APART, stale)
    assert [tuple(row["drive_failures"].values()) for row in rows] == [gold, cold]
    text = "\n".join(policy_lines({"policies": rows}))
    assert ("are failing" in text, "may be too high" in text) == (failed > 0, failed == 0)


def test_the_reports_of_the_nodes_are_combined():
    reports = [
        ReconstructionReport({1: FragmentHealth(1, 3)}, 1, 3),
        ReconstructionReport({1: FragmentHealth(0, 2)}, 1, 5),
    ]
    report = combined_report(ReconstructionReport.of(each.to_json()) for each in reports)
    [problem] = fragment_problems(POLICIES, report)
    assert (problem.severity, problem.text) == ("DATA AT RISK", "policy cold: 5 objects have missing fragments")
    rows = policy_rows(POLICIES, RINGS, (), RINGS.keys(), report, APART)
    assert list(
        policy_lines({"policies": rows[1:], "reconstruction": {"done": report.done, "total": report.total}})
    ) == [
        "Policy:   cold (4+2): data survives no further failure",
        "          writes tolerate 1 more failed drive or 1 failed node",
        "Repair:   2 of 8 fragments restored (25 %)",
    ]


def test_replicas_that_are_still_leaving_one_node_do_not_survive_its_failure():
    ring = RINGS["object"]
    first, second, _ = ring.primaries(0)
    beside = replace(first.device, id=len(ring.devices), device="other")
    moving = Ring(ring.header, ring.rows, [*ring.devices, beside], {0: Move(beside.id, second.id)})
    disks = APART | {((beside.ip, beside.port), beside.device): DriveDisks("host", frozenset("g"))}
    gold, _ = policy_rows(POLICIES, RINGS | {"object": moving}, (), RINGS.keys(), NO_REPORT, disks)
    assert tuple(gold["node_failures"].values()) == (1, 0, 0)


@pytest.mark.parametrize(
    ("disks", "failed", "gold", "cold"),
    [
        ("a a a a a a", 0, (0, 0, 0), (0, 0, 0)),
        ("a a b c d e", 0, (1, 0, 0), (1, 1, 0)),
        ("a a b c d e", 1, (1, 0, 0), (1, 1, 0)),
        ("a a a a a a", 2, (0, -1, -1), (0, 0, -1)),
        ("ab bc cd de ef f", 0, (0, 0, 0), (0, 0, 0)),
        ("a b c d e ", 0, (0, 0, 0), (0, 0, 0)),
    ],
    ids=["one disk", "one pair", "the pair's first has failed", "an outage stays one", "spanning volumes", "unknown"],
)
def test_drives_on_one_disk_count_as_one(disks, failed, gold, cold):
    rows = policy_rows(POLICIES, RINGS, down(failed), RINGS.keys(), NO_REPORT, on_disks(*disks.split(" ")))
    assert [tuple(row["drive_failures"].values()) for row in rows] == [gold, cold]
    assert [tuple(row["node_failures"].values()) for row in rows] == [gold, cold]


def test_disks_of_one_name_on_different_hosts_are_separate_and_so_are_machines_that_have_not_reported():
    for disks in {place: DriveDisks(place[0][0], frozenset("a")) for place in APART}, {}:
        gold, _ = policy_rows(POLICIES, RINGS, (), RINGS.keys(), NO_REPORT, disks)
        assert tuple(gold["drive_failures"].values()) == (2, 1, 1)
