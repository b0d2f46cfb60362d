"""Under generated policies, each spelling of an operation takes effect exactly if the reference evaluator allows it."""

import json
from random import Random

import pytest

from tests.authorization import policies, reference
from tests.authorization.spellings import OPERATIONS
from tests.authorization.world import World


def run(site, scratch, operation, seeds):
    """Returns the reference's decision for each seed."""
    worlds = [World(site, scratch, has_versions=flag) for flag in (False, True)]
    decisions = []
    for seed in seeds:
        random = Random(f"{operation.__name__} {seed}")
        world = worlds[seed % 2]
        steps = operation(world, random.choice(("pub/", "secret/")), random)
        needs = next(steps, None)
        if needs is None:
            continue
        world.user, site.address = random.choice(policies.USERS), random.choice(policies.ADDRESSES)
        policy = policies.policy_for(random, world.bucket, world.user, needs)
        world.set_policy(policy)
        expected = reference.is_allowed(policy, world.user, site.address, needs)
        observed = dict(steps)
        wrong = [name for name, had_effect in observed.items() if had_effect != expected]
        assert observed and not wrong, (
            f"seed {seed}: the reference {'allows' if expected else 'denies'} {needs} to {world.user} at "
            f"{site.address}, but these spellings differ: {wrong}\n{json.dumps(policy, indent=1)}"
        )
        decisions.append(expected)
    return decisions


@pytest.mark.sampled
@pytest.mark.parametrize("operation", OPERATIONS, ids=lambda each: each.__name__)
@pytest.mark.parametrize("seeds", [range(8), pytest.param(range(8, 40), marks=pytest.mark.long)], ids=str)
def test_effects_agree_with_the_reference(site, scratch, operation, seeds):
    assert set(run(site, scratch, operation, seeds)) == {True, False}
