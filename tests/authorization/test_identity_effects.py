"""As test_effects.py, for users who also have generated identity policies and permissions boundaries."""

import json
from random import Random

import pytest

from tests.authorization import policies, reference
from tests.authorization.spellings import OPERATIONS
from tests.authorization.world import World
from tests.support.both_apis import USERS, Site
from tests.support.iam import Iam, allow, policy
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.long
CONFIGURED = ("main:member", "main:second", "alt:guest")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as nodes:
        found = Site(nodes.proxy(), USERS | {"user_main_second": "secret .admin"})
        for user in reference.IAM_USERS:
            found.iam_keys[user] = iam_of(found, user).user(name=user.partition(":")[2])[1]
        for user in CONFIGURED:
            iam_of(found, user)("CreateUser", UserName=user.partition(":")[2])
        yield found


@pytest.fixture(scope="module")
def scratch(site):
    return World.open_bucket(site)


def iam_of(site, user):
    return Iam(site, f"{user.partition(':')[0]}:owner")


def set_policies(world, identity, boundary):
    """Gives the world's user these statements. Both kinds also allow everything in the scratch bucket."""
    iam, named = iam_of(world.site, world.user), {"UserName": world.user.partition(":")[2]}
    in_scratch = allow("s3:*", [f"arn:aws:s3:::{world.scratch}", f"arn:aws:s3:::{world.scratch}/*"])
    iam("PutUserPolicy", **named, PolicyName="own", PolicyDocument=policy(in_scratch, *identity))
    if boundary is None:
        iam("DeleteUserPermissionsBoundary", **named)
    else:
        iam("PutUserPermissionsBoundary", **named, PermissionsBoundary=iam.managed(in_scratch, *boundary))


def run(site, scratch, operation, seeds):
    """Returns the reference's decision for each seed."""
    worlds = [World(site, scratch, has_versions=flag) for flag in (False, True)]
    decisions = []
    for seed in seeds:
        random = Random(f"identity {operation.__name__} {seed}")
        world = worlds[seed % 2]
        steps = operation(world, random.choice(("pub/", "secret/")), random)
        needs = next(steps, None)
        if needs is None:
            continue
        user = world.user = random.choice((*reference.IAM_USERS, *reference.IAM_USERS, *CONFIGURED))
        site.address = random.choice(policies.ADDRESSES)
        of_bucket = policies.policy_for(random, world.bucket, user, needs)
        identity, boundary = (policies.identity_statements(random, world.bucket, user, needs) for _ in range(2))
        identity, boundary = identity if random.random() < 0.8 else [], boundary if random.random() < 0.2 else None
        world.set_policy(of_bucket)
        set_policies(world, identity, boundary)
        expected = reference.is_allowed(of_bucket, user, site.address, needs, identity, boundary)
        observed = dict(steps)
        wrong = [name for name, had_effect in observed.items() if had_effect != expected]
        assert observed and not wrong, (
            f"seed {seed}: the reference {'allows' if expected else 'denies'} {needs} to {user} at {site.address}, but "
            f"these spellings differ: {wrong}\n{json.dumps([of_bucket, identity, boundary])}"
        )
        decisions.append(expected)
    return decisions


@pytest.mark.parametrize("operation", OPERATIONS, ids=lambda each: each.__name__)
def test_effects_agree_with_the_reference(site, scratch, operation):
    assert set(run(site, scratch, operation, range(20))) == {True, False}
