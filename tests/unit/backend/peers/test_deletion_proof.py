"""The tables by which the replicas of an account or a container prove its deletion."""

import pytest

from objstore.backend.peers.deletion_proof import account_existence, container_proof
from objstore.backend.peers.node_client import Reply
from objstore.core.existence import Existence
from objstore.core.timestamp import Timestamp
from objstore.core.wire import account_info
from objstore.core.wire.consistency.times import STALE_HEADERS
from objstore.core.wire.container_info import HAS_ROWS, NO_DATABASE, ContainerTimestamps
from objstore.ring.model import ReplicaLocation
from tests.support.rings import make_device

PRESENT, DELETED, ABSENT, UNKNOWN = Existence
NOW_S = 100_000


def stored(status, put_s, deleted_s=0, **more):
    times = (Timestamp.from_seconds(each).internal for each in (put_s, put_s, deleted_s))
    return status, ContainerTimestamps(*times, policy_index=2).headers() | more


CONTAINERS = {
    "live": stored(204, 10),
    "deleted": stored(404, 10, 20),
    "recreated": stored(204, 30, 20),
    "revived": stored(204, 10, 20, **{"x-container-object-count": "1"}),
    "with_rows": stored(404, 10, 20, **{HAS_ROWS: "yes"}),
    "future": stored(404, 10, 2 * NOW_S),
    "early": stored(404, 10, 2),
    "none": (404, NO_DATABASE.headers()),
    "stale": (404, NO_DATABASE.headers() | STALE_HEADERS),
}
ACCOUNTS = {"live": (204, {}), "deleted": (404, account_info.DELETED), "none": (404, {})}


def responses(kinds, text):
    """Each word is the state of one replica, and `-` is one that does not respond."""
    members = [ReplicaLocation(make_device(index), index) for index in range(len(text.split()))]
    return [Reply(node, *kinds[word]) for node, word in zip(members, text.split(), strict=True) if word != "-"], members


@pytest.mark.parametrize(
    ("replicas", "existence"),
    [
        ("live live -", PRESENT),
        ("live none none", PRESENT),
        ("deleted deleted recreated", PRESENT),
        ("deleted", DELETED),
        ("deleted deleted -", DELETED),
        ("deleted deleted live", DELETED),
        ("none", ABSENT),
        ("none none stale", ABSENT),
        ("deleted - -", UNKNOWN),
        ("deleted stale -", UNKNOWN),
        ("deleted none none", UNKNOWN),
        ("deleted live live", UNKNOWN),
        ("deleted deleted revived", UNKNOWN),
        ("deleted deleted with_rows", UNKNOWN),
        ("future future future", UNKNOWN),
        ("early", UNKNOWN),
    ],
)
def test_a_container_is_deleted_if_a_majority_has_a_deletion_after_its_last_put(replicas, existence):
    assert container_proof(*responses(CONTAINERS, replicas), Timestamp.from_seconds(NOW_S)).existence is existence


def test_the_proof_has_the_earliest_creation_and_the_policy():
    proof = container_proof(*responses(CONTAINERS, "none recreated live"), Timestamp.from_seconds(NOW_S))
    assert (proof.created.seconds, proof.policy_index) == (10, 2)


@pytest.mark.parametrize(
    ("replicas", "existence"),
    [
        ("live live -", PRESENT),
        ("deleted", DELETED),
        ("deleted deleted live", DELETED),
        ("none none none", ABSENT),
        ("deleted live live", UNKNOWN),
        ("deleted none none", UNKNOWN),
        ("deleted -", UNKNOWN),
        ("none - -", UNKNOWN),
    ],
)
def test_an_account_is_deleted_if_a_majority_says_so(replicas, existence):
    assert account_existence(*responses(ACCOUNTS, replicas)) is existence
