"""core/wire/fragments.py: every value survives its encoding, and malformed input is refused."""

import pytest

from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import (
    Fragment,
    FragmentVersions,
    Preference,
    join_digest,
    preferences_header,
    preferences_in,
    split_digest,
)
from objstore.core.wire.replication import replicate_objects
from objstore.core.wire.replication.ssync import BadLine, Offer

T1, T2, T3 = Timestamp(100_000), Timestamp(200_000, 1 << 32), Timestamp(300_000)
A, B = "a" * 32, "b" * 32


@pytest.mark.parametrize(
    ("versions", "committed", "latest"),
    [
        (FragmentVersions(), None, Timestamp(0)),
        (FragmentVersions((Fragment(T2, 0, False),), deleted=T1), None, T2),
        (FragmentVersions((Fragment(T2, 1, False), Fragment(T1, 11), Fragment(T1, 2)), posted=T3), T1, T3),
    ],
)
def test_versions_survive_their_header(versions, committed, latest):
    assert FragmentVersions.of(404, versions.headers()) == versions
    assert (versions.committed, versions.latest, versions.times.is_there) == (committed, latest, committed is not None)


def test_a_404_without_versions_reports_a_tombstone():
    assert FragmentVersions.of(404, {"x-backend-timestamp": T1.internal}) == FragmentVersions(deleted=T1)


@pytest.mark.parametrize(
    "headers",
    [
        {"x-backend-data-timestamp": T1.internal},
        *({"x-objstore-versions": text} for text in ("", "1", "x#1", "1#x")),
    ],
)
def test_an_invalid_list_of_versions_is_never_taken_for_an_empty_one(headers):
    with pytest.raises(ValueError):
        FragmentVersions.of(200, headers)


def test_preferences_survive_their_header():
    preferences = [Preference(T2, {0, 3}), Preference(T1, set())]
    assert preferences_in(lambda name: preferences_header(preferences)[1]) == preferences


@pytest.mark.parametrize("digests", [{None: A}, {2: A}, {None: A, 0: B, 10: A}])
def test_hashes_by_index_survive_their_response(digests):
    body = replicate_objects.encode({"abc": join_digest(digests)})
    assert split_digest(replicate_objects.decode(body)["abc"]) == digests


@pytest.mark.parametrize("digests", [{"0": A}, f"x:{A}", "0:a,b", "0:", ""])
def test_invalid_hashes_by_index_are_refused(digests):
    with pytest.raises(ValueError):
        replicate_objects.decode(replicate_objects.encode({"abc": digests}))


def test_an_offer_has_its_commit_state_and_index():
    for offer in (Offer(A, T1, is_committed=False), Offer(A, T1, T3, T2, False, 7), Offer(A, T1, index=0)):
        assert Offer.parse(offer.line()) == offer
    assert Offer(A, T1, is_committed=False).line().endswith(" durable:False")
    with pytest.raises(BadLine):
        Offer.parse(f"{A} {T1.internal} i:x")
