"""core/wire/container_info.py."""

import pytest

from objstore.core.wire.container_info import (
    NO_DATABASE,
    RECORD_POLICY,
    RECORD_TYPE,
    SHARDING_STATE,
    ContainerTimestamps,
    decode,
    known_policy,
    lists_objects_of,
    may_be_sharded,
    settings,
    usage,
)  # fmt: skip
from tests.support.objects import ts

MADE = ContainerTimestamps(ts(5).internal, ts(5).internal, policy_index=2)


@pytest.mark.parametrize(
    ("headers", "policy"),
    [
        (MADE.headers(), 2),
        (MADE._replace(delete_timestamp=ts(9).internal).headers(), 2),
        (NO_DATABASE.headers(), None),
        ({}, None),
        ({**MADE.headers(), "x-backend-storage-policy-index": "gold"}, None),
        ({**MADE.headers(), "x-backend-storage-policy-index": "9" * 5000}, None),
    ],
    ids=["there", "deleted", "no database", "nothing said", "a name", "too long"],
)
def test_the_policy_is_known_where_there_is_a_database(headers, policy):
    assert known_policy(headers) == policy


def test_what_an_owner_has_set_is_read_and_can_be_set_again():
    kept = {
        "x-container-read": ".r:*", "x-container-sync-to": "//realm/cluster/AUTH_a/c", "x-versions-location": "old",
        "x-container-meta-color": "red", "x-container-sysmeta-versions-enabled": "true",
    }  # fmt: skip
    info = decode(204, kept | MADE.headers() | usage(3, 4))
    assert (info.object_count, info.bytes_used, info.read_acl, info.was_deleted) == (3, 4, ".r:*", False)
    again = {name.lower(): value for name, value in settings(info)}
    assert again == kept | {"x-backend-storage-policy-index": "2"}


@pytest.mark.parametrize(("state", "may_be"), [("unsharded", False), ("", False), ("sharding", True), ("new", True)])
def test_a_state_that_nobody_knows_may_mean_shards(state, may_be):
    assert may_be_sharded({SHARDING_STATE: state}) is may_be


@pytest.mark.parametrize(
    ("headers", "is_listing"),
    [({}, True), ({RECORD_TYPE: "object", RECORD_POLICY: "2"}, True), ({RECORD_POLICY: "0"}, False),
     ({RECORD_TYPE: "shard"}, False)],
)  # fmt: skip
def test_a_listing_says_whose_rows_it_has(headers, is_listing):
    assert lists_objects_of(headers, 2) is is_listing
