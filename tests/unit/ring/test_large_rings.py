"""The shortcuts that keep large rings fast give the results of the plain definitions, with less work."""

from array import array
from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from objstore.backend.consistency.fault_tolerance import fewest_available
from objstore.core.part_power import HASH_BITS
from objstore.ring import local
from objstore.ring.builder.dispersion import dispersion_graph
from objstore.ring.builder.new_device import NewDevice
from objstore.ring.builder.plan import TierPlan
from objstore.ring.builder.state import BuilderError, RingBuilder
from objstore.ring.builder.workspace import NO_FAULTS, Workspace
from objstore.ring.lookup import partitions_of
from objstore.ring.model import Ring, RingHeader
from tests.support.large_cluster import build_ring
from tests.support.rings import make_device

PARTITIONS = 64


def random_workspace(seed):
    """Returns a random table, with a fractional replica count, drained drives and uneven tiers."""
    random = Random(seed)
    devices = [
        replace(
            make_device(number),
            region=random.randint(1, 2),
            zone=random.randint(1, 3),
            ip=f"10.0.0.{random.randint(1, 2)}",
            weight=random.choice([0, 1, 1, 5, 30]) if number else 1,
        )
        for number in range(random.randint(2, 24))
    ]
    lengths = [PARTITIONS] * random.randint(1, 5) + random.choice([[], [PARTITIONS // 4]])
    rows = [array("H", random.choices(range(len(devices)), k=length)) for length in lengths]
    plan = TierPlan(devices, sum(lengths) / PARTITIONS, random.choice([0, 10]))
    return Workspace(rows, plan, lambda partition: False, random)


def test_faults_and_dispersion_are_those_of_each_partition():
    for seed in range(150):
        space = random_workspace(seed)
        counts = [space.counts(partition) for partition in range(PARTITIONS)]
        assert space.faulty() == [number for number, each in enumerate(counts) if space.faults(each) != NO_FAULTS], seed
        histograms = {
            name: Counter(each.get(tier, 0) for each in counts) for tier, name in enumerate(space.plan.names) if name
        }
        expected = {
            name: [found[count] for count in range(len(space.rows) + 1)]
            for name, found in histograms.items()
            if found[0] < PARTITIONS
        }
        assert dispersion_graph(space.rows, space.plan) == expected, seed


@pytest.mark.parametrize(("nodes", "power"), [(11, 8), (41, 11)])
def test_one_partition_stands_for_all_that_are_dispersed_alike(nodes, power, monkeypatch):
    builder, examined = build_ring(nodes, power), []
    space = Workspace(builder.rows, builder.plan(), lambda partition: False, Random(1))
    monkeypatch.setattr(space, "faults", lambda counts: examined.append(counts) or NO_FAULTS)
    assert (space.faulty(), len(examined)) == ([], 1)


@pytest.mark.parametrize("nodes", [5, 50])
def test_the_drives_of_a_node_are_found_without_a_scan(nodes, monkeypatch):
    ring, parsed = build_ring(nodes, 4).to_ring(), []
    first = local.local_devices(ring, {"127.0.0.2"}, 6200)
    monkeypatch.setattr(local, "_short", lambda ip: parsed.append(ip) or ip)
    assert local.local_devices(ring, {"127.0.0.2"}, 6200) == first
    assert len(first) == len(parsed) == 10


def test_a_drive_that_is_added_twice_in_one_call_is_refused():
    with pytest.raises(BuilderError, match="already"):
        RingBuilder.create(4, 1, 1).add_devices([NewDevice(1, "10.0.0.1", 6200, "d1", 1.0)] * 2)


@pytest.mark.parametrize("typecode", ["H", "I"])
def test_bytes_that_straddle_two_entries_are_no_drive(typecode):
    rows = [array(typecode, [256, 0, 1, 256, 257, 1])]
    assert [list(partitions_of(rows, each)) for each in (0, 1, 257, 1 << 40)] == [[1], [2, 5], [4], []]


def test_one_partition_on_two_failed_drives_is_found_in_a_large_ring():
    rows = [array("H", [number]) * (1 << 17) for number in range(3)]
    rows[0][1], rows[1][1] = 3, 4
    ring = Ring(RingHeader(HASH_BITS - 17), rows, [make_device(number) for number in range(5)])
    assert fewest_available(ring, {3, 4}) == 1
