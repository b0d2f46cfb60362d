"""The choice of the node that reaps a container."""

import pytest

from objstore.jobs.reap.account_plan import SHARED_FOR_S, is_reaped_locally, targets_for_replica

NAMES = [f"c{number}" for number in range(50)]


@pytest.mark.parametrize("count", [1, 2, 3])
def test_every_container_is_exactly_one_nodes(count):
    for name in NAMES:
        assert sum(is_reaped_locally(name, index, count, 0) for index in range(count)) == 1


def test_after_a_while_every_node_takes_everything():
    assert all(is_reaped_locally(name, index, 3, SHARED_FOR_S) for name in NAMES for index in range(3))


@pytest.mark.parametrize(
    ("targets", "place_count", "expected"),
    [
        ("abc", 3, ["a", "b", "c"]),
        ("abc", 2, ["ac", "b"]),
        ("ab", 3, ["a", "b", "a"]),
        ("abc", 1, ["abc"]),
    ],
)
def test_together_all_are_told(targets, place_count, expected):
    assert ["".join(targets_for_replica(targets, place, place_count)) for place in range(place_count)] == expected
