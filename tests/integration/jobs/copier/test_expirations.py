"""A repair leaves out what the destination's own lifecycle rules remove."""

import pytest

from objstore.client.copying.version import MARKER, ListedObject
from objstore.core.lifecycle.rules import DAY_S
from objstore.jobs.copier.expirations import RemoteExpiration, expirations_in, may_have_expired
from tests.support.both_apis import Site
from tests.support.copier import ACCOUNT
from tests.support.lifecycle import configuration, expire, prefix, rule
from tests.support.replicas import ReplicaBucket

RULE = RemoteExpiration("logs/", 10 * DAY_S, 5 * DAY_S)
OBJECT = ListedObject("logs/k", "1", "etag", 1, 0)
NONCURRENT, HIDING = OBJECT._replace(is_latest=False), OBJECT._replace(etag=MARKER)


@pytest.mark.parametrize(
    ("version", "held", "is_versioned", "from_day"),
    [
        (OBJECT, [], False, 10),
        (OBJECT, [], True, 15),
        (NONCURRENT, [OBJECT], True, 5),
        (HIDING, [], True, 10),
        (HIDING, [OBJECT], True, None),
        (OBJECT._replace(key="other"), [], False, None),
    ],
)
def test_the_age_from_which_a_version_may_have_expired(version, held, is_versioned, from_day):
    days = (day for day in range(30) if may_have_expired(version, held, [RULE], day * DAY_S, is_versioned=is_versioned))
    assert next(days, None) == from_day


def test_the_rules_of_a_destination_are_read_if_the_credentials_allow_it(nodes):
    bucket = ReplicaBucket(Site(nodes.proxy()))
    assert expirations_in(bucket.client(), bucket.name) == []
    noncurrent = "<NoncurrentVersionExpiration><NoncurrentDays>5</NoncurrentDays></NoncurrentVersionExpiration>"
    bucket.done("PUT", "lifecycle", configuration(rule(expire(10) + noncurrent, prefix("logs/"))), key="")
    assert expirations_in(bucket.client(), bucket.name) == [RULE]
    assert expirations_in(bucket.client("alt:owner"), bucket.name) == []


@pytest.mark.long
def test_only_a_resync_restores_what_the_destination_has_expired(world):
    world.replicate(world.rule())
    world.write("logs/old", "lost")
    world.copy()
    world.target.held.clear()
    world.target.expirations = [RULE]
    assert world.copy(after_s=16 * DAY_S) == [("lost", "object")]
    world.replication.verify(ACCOUNT, world.name, world.rules.destinations[0])
    world.copy()
    assert (world.status().verification.missing_count, world.status().verification.expired_count) == (0, 1)
    world.replication.resync(ACCOUNT, world.name, world.rules.destinations[0])
    assert world.copy() == [("logs/old", "object")]
