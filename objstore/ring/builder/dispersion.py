"""Metrics for operators: how well replicas are kept apart, and how well the load follows the weights. Pure.

Builders store the dispersion graph. It maps each tier to a list whose entry n counts the partitions with n replicas in
that tier. A tier's name is (region,), (region, zone), (region, zone, ip) or (region, zone, ip, device id).
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain

from objstore.ring.builder.plan import DEVICE_LEVEL, ROOT, TierPlan
from objstore.ring.lookup import placements
from objstore.ring.model import Row

Tier = tuple[Hashable, ...]
Graph = dict[Tier, list[int]]

WORST_BALANCE = 999.99  # The balance of a drive that holds partitions but should hold none.


@dataclass(frozen=True, slots=True)
class TierDispersion:
    """The dispersion of one tier.

    most: The number of replicas of a partition that an even distribution puts in this tier.
    histogram: Entry n counts the partitions with n replicas in this tier.
    """

    tier: Tier
    part_count: int
    at_risk_percent: float
    most: int
    histogram: tuple[int, ...]


def dispersion_graph(rows: Sequence[Row[int]], plan: TierPlan) -> Graph:
    """Computes the dispersion graph, without the replicas that are not assigned to a drive."""
    partition_count = len(rows[0])
    histograms = [[0] * (len(rows) + 1) for _ in plan.parents]
    for device, count in Counter(chain(*rows)).items():
        for number in plan.paths.get(device, ()):
            histograms[number][1] += count
    # Every replica is counted as alone in its tiers so far. Those that share a tier are corrected level by level.
    for level in range(DEVICE_LEVEL):
        tiers = defaultdict(lambda: ROOT, {device: path[level] for device, path in plan.paths.items()})
        shared = Counter(each for each in placements(rows, tiers) if len(set(each)) < len(each))
        if not shared:
            break
        for placement, partitions in shared.items():
            for number in set(placement) - {ROOT}:
                count = placement.count(number)
                histograms[number][1] -= count * partitions
                histograms[number][count] += partitions
    for histogram in histograms:
        histogram[0] = partition_count - sum(histogram)
    return {
        plan.names[number]: histogram
        for number, histogram in enumerate(histograms)
        if plan.names[number] and histogram[0] < partition_count
    }


def tier_dispersions(graph: Graph, plan: TierPlan) -> Iterator[TierDispersion]:
    """Yields the dispersion of every tier that holds partitions, each followed by the tiers inside it."""
    for number in sorted(range(len(plan.names)), key=plan.names.__getitem__):
        tier = plan.names[number]
        if tier in graph:
            most, histogram = plan.spread[number], graph[tier]
            part_count = sum(count * partitions for count, partitions in enumerate(histogram))
            risk = 100 * _excess(histogram, most) / part_count if part_count else 0.0
            yield TierDispersion(tier, part_count, risk, most, tuple(histogram))


def dispersion_percent(graph: Graph, plan: TierPlan) -> float:
    """Returns the percentage of replicas that needlessly share a tier with another replica of their partition.

    The result is that of the worst of the four levels (regions, zones, hosts, drives). 0 is best.
    """
    excess, slots = [0] * (DEVICE_LEVEL + 1), [0] * (DEVICE_LEVEL + 1)
    for number, tier in enumerate(plan.names):
        histogram = graph.get(tier)
        if histogram is not None:
            excess[len(tier)] += _excess(histogram, plan.spread[number])
            slots[len(tier)] += sum(count * partitions for count, partitions in enumerate(histogram))
    return 100 * max((bad / all_ for bad, all_ in zip(excess, slots, strict=True) if all_), default=0.0)


def device_balance(part_count: int, weight: float, parts_per_weight: float) -> float:
    """Returns the percentage by which a drive is above its weighted share. It is negative for a drive below it."""
    wanted = weight * parts_per_weight
    if wanted <= 0:
        return WORST_BALANCE if part_count else 0.0
    return 100 * part_count / wanted - 100


def _excess(histogram: Sequence[int], most: int) -> int:
    return sum((count - most) * partitions for count, partitions in enumerate(histogram) if count > most)
