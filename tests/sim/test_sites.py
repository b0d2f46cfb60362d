"""The simulator's mix `sites` (sites.py) passes, and detects replication that loses, revives or repeats changes."""

import pytest

from tests.sim.test_sim import assert_noticed, seeds_pass

MUTATIONS = ("deletions dropped", "failures skipped", "echoes written")


@pytest.mark.long
@pytest.mark.parametrize("options", ["", "--scheme 2+2", "--store unbatched"])
def test_two_sites_converge(options):
    seeds_pass(1, 4, "--mix", "sites", *options.split())


@pytest.mark.long
@pytest.mark.parametrize("mutation", MUTATIONS)
def test_mutations_of_replication_are_noticed(mutation):
    assert_noticed(mutation, "sites", "2..30")
