"""The destination of a moving replica gets its fragment, even if it was the handoff for another index."""

import pytest

from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import Fragment, FragmentVersions
from objstore.core.wire.replication.fragments import Holding
from objstore.replication.fragments.plan import ObjectState, repairs
from objstore.ring.model import ReplicaLocation
from tests.support.rings import make_device

DESTINATION, SOURCE = 1, 4
MEMBERS = [ReplicaLocation(make_device(n), n, shares=DESTINATION if n == SOURCE else None) for n in range(5)]


def holding(index):
    return Holding(FragmentVersions((Fragment(Timestamp(1), index),)))


@pytest.mark.parametrize(
    ("at_destination", "senders"),
    [(holding(DESTINATION), []), (Holding(), [SOURCE]), (holding(2), [DESTINATION, SOURCE])],
    ids=["its own fragment", "nothing", "another index, which the source's digests do not reveal"],
)
def test_who_brings_the_fragment_to_the_destination(at_destination, senders):
    state = ObjectState("", MEMBERS, dict(enumerate([holding(0), at_destination, holding(2), holding(3), holding(1)])))
    planned = [(own.id, each.target.id) for own in MEMBERS for each in repairs(ErasureScheme(2, 2), state, own, 0)]
    assert planned == [(sender, DESTINATION) for sender in senders]
