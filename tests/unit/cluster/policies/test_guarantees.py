"""The recommended schemes, and that a real ring keeps exactly what objstore states about it."""

from dataclasses import replace
from itertools import combinations

import pytest

from objstore.backend.consistency.fault_tolerance import database_replicas_for, fewest_available
from objstore.backend.consistency.quorum import fragment_write_quorum, majority, quorum_size
from objstore.cluster.policies.advice import recommended_scheme, refusal_with_advice, uniform_devices
from objstore.cluster.policies.definition import PolicyDefinition, parse_scheme
from objstore.cluster.policies.guarantees import predicted_guarantees, scheme_text
from objstore.cluster.policies.layout import measured_layout
from objstore.cluster.setup.new_rings import RingPlan, first_builder
from objstore.ring.model import Move

TB = 10**12


def devices_of(nodes, drives, weights=()):
    found = [replace(each, ip="10.0.0.1", port=6200 + each.zone) for each in uniform_devices(nodes, drives)]
    found = [replace(each, replication_ip=each.ip, replication_port=each.port) for each in found]
    return [replace(each, weight=weight) for each, weight in zip(found, weights or [1.0] * len(found), strict=True)]


def ring_of(devices, replicas):
    return first_builder("object", RingPlan(replicas, 6), devices).to_ring()


@pytest.mark.parametrize(
    ("nodes", "drives", "expected"),
    [
        (1, 1, "1"),
        (1, 3, "3"),
        (1, 4, "2+2"),
        (1, 12, "6+2"),
        (2, 2, "2+2"),
        (2, 6, "2+2"),
        (3, 1, "3"),
        (3, 2, "3+3"),
        (4, 1, "2+2"),
        (4, 2, "5+3"),
        (6, 1, "4+2"),
        (20, 4, "6+2"),
    ],
)
def test_the_recommended_scheme(nodes, drives, expected):
    assert scheme_text(recommended_scheme(uniform_devices(nodes, drives))) == expected


@pytest.mark.parametrize(
    ("scheme", "nodes", "drives", "said"),
    [
        ("4+2", 1, 4, "needs 6 drives, one for each fragment, but the cluster has 4; the recommendation for"),
        ("4+2", 2, 3, "would put 3 fragments of an object on one node"),
        ("8+2", 4, 3, "is erasure coding 5+3"),
        ("2+3", 5, 1, "more parity fragments than data fragments"),
    ],
)
def test_an_unsafe_placement_is_refused_with_advice(scheme, nodes, drives, said):
    assert said in refusal_with_advice(parse_scheme(scheme), uniform_devices(nodes, drives))


def test_a_zone_with_one_node_does_not_get_half_of_the_fragments():
    devices = [replace(each, zone=1, ip=f"10.0.0.{each.id}") for each in devices_of(6, 1)]
    devices += [replace(devices[0], id=6 + n, zone=2, ip="10.0.1.1", device=f"x{n}", weight=0.25) for n in range(4)]
    assert measured_layout(ring_of(devices, 6)).slots_per_node == 1


@pytest.mark.parametrize(
    ("text", "nodes", "drives", "weights"),
    [
        ("2+2", 1, 4, ()),
        ("2+2", 2, 2, ()),
        ("2+1", 3, 1, ()),
        ("3+3", 3, 2, ()),
        ("4+2", 3, 2, ()),
        ("4+2", 6, 1, (1, 1, 2, 2, 4, 8)),
        ("5+3", 4, 3, (1, 1, 1, 1, 2, 2, 2, 2, 2, 4, 4, 4)),
    ],
    ids=str,
)
def test_the_stated_failures_are_exactly_those_that_leave_every_quorum(text, nodes, drives, weights):
    scheme, devices = parse_scheme(text), devices_of(nodes, drives, weights)
    stated = predicted_guarantees(scheme, devices, {each.id: each.weight * TB for each in devices})
    replicas = max(3, database_replicas_for([scheme]))
    objects, databases = ring_of(devices, scheme.fragment_count), ring_of(devices, replicas)
    needs = {
        "data": (scheme.data_fragments, 1),
        "reads": (scheme.data_fragments, quorum_size(replicas)),
        "writes": (fragment_write_quorum(scheme), majority(replicas)),
    }

    def tolerates(groups, count, purpose):
        failures = (sum(failed, []) for failed in combinations(groups, count))
        return all(
            len({row[partition] for row in ring.rows}.difference(gone)) >= needed
            for gone in failures
            for ring, needed in zip((objects, databases), needs[purpose], strict=True)
            for partition in range(ring.partition_count)
        )

    by_node = [[each.id for each in devices if each.zone == zone] for zone in range(nodes)]
    for groups, counts in ([[each.id] for each in devices], stated.drives), (by_node, stated.nodes):
        for purpose, count in counts._asdict().items():
            assert tolerates(groups, count, purpose) and not tolerates(groups, count + 1, purpose), (purpose, count)
    usable = measured_layout(objects).usable_bytes(
        {each.id: each.weight * TB for each in devices}, scheme.data_fragments
    )
    assert usable == pytest.approx(stated.usable_bytes, rel=0.03)


def test_the_smallest_drive_limits_the_capacity_when_every_drive_has_every_partition():
    devices = devices_of(1, 4, (1, 4, 4, 4))
    stated = predicted_guarantees(parse_scheme("2+2"), devices, {each.id: each.weight * TB for each in devices})
    assert (stated.usable_bytes, stated.raw_bytes) == (2 * TB, 13 * TB)


def test_a_moving_slot_is_lost_with_its_source():
    ring = ring_of(devices_of(8, 1), 4)
    primaries = [node.id for node in ring.primaries(0)]
    spare = replace(ring.devices[0], id=8, device="old")
    moving = type(ring)(ring.header, ring.rows, [*ring.devices, spare], {0: Move(8, primaries[0])})
    assert [fewest_available(moving, gone) for gone in ((), {8}, {8, primaries[0]}, {8, primaries[1]})] == [4, 3, 3, 2]


@pytest.mark.parametrize("text", ["a:", "a:x", "a:4+", "a:0+2", "a:30+3", "a:4+2:tape", "a:4+2+1"])
def test_an_invalid_definition_is_refused(text):
    with pytest.raises(ValueError, match=r"^a:"):
        PolicyDefinition.parse(text)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("4+2", "expected a name before the scheme, as in cold:4+2"),
        ("a:4 + 2", "without spaces"),
        ("a:4000+2", "has 4002 fragments; the limit is 32"),
    ],
)
def test_a_typing_mistake_in_a_definition_is_named(text, said):
    with pytest.raises(ValueError) as raised:
        PolicyDefinition.parse(text)
    assert said in str(raised.value)
