"""The names that the proxy lists when replicas differ and cannot be repaired."""

import pytest

from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.proxy.server.read.majority_listing import Undecided, agreed_items


def agreed(*listings, count=3, limit=9, reverse=False):
    pages = {member: {name: {"name": name} for name in names} for member, names in enumerate(listings)}
    items, horizon = agreed_items(pages, ReplicaSlots(count), set(range(count)), limit, reverse=reverse)
    return "".join(item["name"] for item in items), horizon


@pytest.mark.parametrize(
    ("listings", "options", "expected"),
    [
        (("ab", "bc", "acx"), {}, ("abc", None)),
        (("ab", "ab"), {}, ("ab", None)),
        (("ab", "bc", "cd"), {"limit": 2}, ("b", "b")),
        (("dc", "cb", "ba"), {"limit": 2, "reverse": True}, ("c", "c")),
        (("ab", "a", "a"), {"count": 4}, ("a", None)),
    ],
)
def test_a_name_is_listed_if_a_majority_lists_it(listings, options, expected):
    assert agreed(*listings, **options) == expected


@pytest.mark.parametrize("listings", [("ab", "a"), ("a",), ()])
def test_a_listing_fails_if_a_silent_replica_could_decide(listings):
    with pytest.raises(Undecided):
        agreed(*listings)


def test_the_latest_item_of_a_name_is_listed():
    pages = {
        member: {"a": {"name": "a", "last_modified": year}} for member, year in enumerate(("2020", "2022", "2021"))
    }
    items, _ = agreed_items(pages, ReplicaSlots(3), {0, 1, 2}, 9, reverse=False)
    assert items == [{"name": "a", "last_modified": "2022"}]
