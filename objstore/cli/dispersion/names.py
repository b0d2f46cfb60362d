"""Names for the dispersion samples, chosen so that each sample is in a different partition. This module does no I/O.

The samples are the containers dispersion_0, dispersion_1 and so on, and objects with such names in one container per
policy. The numbers count up from a given start, and a name is skipped if its partition already has a sample. A second
populate run therefore produces the same names and creates nothing new.
"""

from collections.abc import Callable, Collection, Iterator
from itertools import count

from objstore.core.policy import Policies, Policy

PREFIX = "dispersion_"
OBJECTS = "dispersion_objects"
"""The container for objects of the default policy. For other policies, the policy's name is appended."""


def sample_count(partition_count: int, coverage_percent: float) -> int:
    """Returns the number of partitions to sample, which is at least one unless the coverage is zero."""
    return max(1, int(partition_count * coverage_percent / 100)) if coverage_percent else 0


def sample_names(
    partition_of: Callable[[str], int], wanted: int, start: int = 0, taken: Collection[int] = ()
) -> Iterator[str]:
    """Yields `wanted` names in distinct partitions that are not in `taken`, starting at the number `start`.

    Covering all n partitions of a ring takes about n log n attempts.
    """
    covered = set(taken)
    for number in count(start):
        if wanted <= 0:
            return
        name = f"{PREFIX}{number}"
        partition = partition_of(name)
        if partition not in covered:
            covered.add(partition)
            wanted -= 1
            yield name


def object_container(policy: Policy, policies: Policies) -> str:
    return OBJECTS if policy is policies.default else f"{OBJECTS}_{policy.name}"


def is_container_sample(name: str) -> bool:
    return name.startswith(PREFIX) and name.removeprefix(PREFIX).isdecimal()
