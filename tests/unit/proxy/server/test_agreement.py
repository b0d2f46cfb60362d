"""The read quorum returns the majority's state, whichever primaries are queried."""

from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from objstore.backend.consistency.read_quorum import ReadQuorum, RepairPush
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import NOTHING, ReplicaTimes


def there(data, touched=None):
    return ReplicaTimes(Timestamp(data), Timestamp(touched or data), True)


def gone(data):
    return ReplicaTimes(Timestamp(data), Timestamp(data), False)


def heard(count, *answers, voteless=()):
    agreement = ReadQuorum(count)
    for primary, times in enumerate(answers):
        if times is not None:
            agreement.record(primary, times, set(range(primary + 1)) - set(voteless))
    return agreement


@pytest.mark.parametrize(
    ("count", "answers", "holders", "spread"),
    [
        (1, [there(5)], (0,), None),
        (2, [there(5), there(5)], (0, 1), None),
        (2, [there(6), there(5)], (1,), None),
        (3, [there(5)], (), None),
        (3, [there(5), there(5)], (0, 1), None),
        (3, [there(5), there(6)], (), RepairPush(1, (0,))),
        (3, [there(5), there(6), there(6)], (1, 2), None),
        (3, [there(5), there(6), there(5)], (0, 2), None),
        (3, [there(5), there(6), there(7)], (1,), None),
        (3, [gone(7), there(5), gone(7)], (0, 2), None),
        (3, [gone(7), there(5)], (), RepairPush(0, (1,))),
        (3, [gone(7), gone(7)], (0, 1), None),
        (3, [there(5), NOTHING, NOTHING], (), RepairPush(0, (1, 2))),
        (3, [there(5), NOTHING, there(5)], (0, 2), None),
        (3, [NOTHING, NOTHING, NOTHING], (), None),
        # A POST at 8 and a PUT at 6, each on a majority: both count.
        (3, [there(5, 8), there(6), there(6, 8)], (2,), None),
        (3, [there(5, 8), there(6)], (), RepairPush(1, (0,))),
        # It was deleted at 7 where a POST at 8 is of the object before.
        (3, [there(5, 8), gone(7), gone(7)], (1, 2), None),
        # It has expired: a GET says no more than when it was last changed.
        (3, [gone(8), there(5, 8)], (0, 1), None),
        # One POST on two bodies does not make them the same.
        (4, [gone(2), there(1, 4), there(3, 4)], (), RepairPush(2, (0, 1))),
        (4, [there(5), there(5)], (), None),
        (4, [there(5), there(5), there(5)], (0, 1, 2), None),
        (4, [there(5), there(6), there(6), there(5)], (0, 3), None),
        # The PUT of 6 may be on its way to the first, and would then show below the POST that was read on 5.
        (3, [there(5), there(5, 7), there(6, 7)], (), RepairPush(2, (0, 1))),
        (3, [there(5, 7), there(5, 7), there(6, 7)], (0, 1), None),
        (3, [there(5), there(5, 7), there(8)], (1,), None),
    ],
)
def test_who_has_what_a_majority_has(count, answers, holders, spread):
    agreement = heard(count, *answers)
    assert agreement.holders() == holders
    if not holders:
        assert agreement.spread() == spread


@pytest.mark.parametrize(
    ("count", "answers", "voteless", "holders", "spread"),
    [
        # It may have had 6, together with the unresponsive replica.
        (3, [NOTHING, there(5)], (0,), (), None),
        (3, [there(5), there(5)], (0,), (), None),
        (3, [there(5), there(5), there(5)], (0,), (0, 1, 2), None),
        (3, [there(5), there(6), there(5)], (0,), (), RepairPush(1, (2,))),
        (3, [there(5), NOTHING, NOTHING], (0,), (), None),
        (3, [there(5), gone(7), gone(7)], (0,), (1, 2), None),
        # Whatever is left of the name is known now, and the newest of it may have been acknowledged.
        (3, [there(5), there(6), there(5)], (0, 2), (), RepairPush(1, (0, 2))),
        (3, [NOTHING, there(5), NOTHING], (0, 1, 2), (), RepairPush(1, (0, 2))),
        (2, [NOTHING, there(5)], (0,), (), RepairPush(1, (0,))),
        (5, [there(5), there(5), there(5), NOTHING], (3,), (0, 1, 2), None),
        (5, [there(5), there(5), there(5), NOTHING], (2,), (), RepairPush(0, (3,))),
    ],
)
def test_who_may_have_lost_what_he_acknowledged_makes_no_majority(count, answers, voteless, holders, spread):
    agreement = heard(count, *answers, voteless=voteless)
    assert agreement.holders() == holders
    if not holders:
        assert agreement.spread() == spread


def test_a_name_that_only_a_stale_replica_knows_does_not_exist():
    assert heard(3, there(5), NOTHING, NOTHING, voteless=(0,)).knows_nothing
    assert not heard(3, there(5), NOTHING, NOTHING, voteless=(0, 1)).knows_nothing


def levelled(agreement):
    """Performs read repairs until the quorum has a result, as a read does."""
    for _ in range(20):
        if holders := agreement.holders():
            return holders
        spread = agreement.spread()
        if spread is None:
            return ()
        for primary in spread.lacking:
            repaired = agreement.copy_of(primary).joined(agreement.copy_of(spread.holder))
            agreement.record(primary, repaired, agreement._in_sync)
    raise AssertionError("it does not end")


WRITES = st.lists(st.tuples(st.sampled_from(["put", "delete", "post"]), st.sets(st.integers(0, 4))), max_size=6)


@given(st.integers(1, 5), WRITES)
def test_no_majority_misses_what_another_one_has_acknowledged(count, writes):
    copies = [NOTHING] * count
    bodies, posts = [0], [0]
    for moment, (kind, reached) in enumerate(writes, 1):
        reached = {each for each in reached if each < count}
        if kind == "post":
            reached = {each for each in reached if copies[each].is_there}
        is_acknowledged = len(reached) > count // 2
        for each in reached:
            copies[each] = {
                "put": there(moment),
                "delete": gone(moment),
                "post": copies[each]._replace(touched=Timestamp(moment)),
            }[kind]
        if is_acknowledged:
            (posts if kind == "post" else bodies).append(moment)
    for asked in combinations(range(count), count // 2 + 1):
        agreement = ReadQuorum(count)
        for each in asked:
            agreement.record(each, copies[each], set(range(count)))
        holders = levelled(agreement)
        if bodies[-1]:
            answer = agreement._copies[holders[0]]
            assert answer.data >= Timestamp(bodies[-1])
            assert answer.touched >= Timestamp(posts[-1]) or answer.data > Timestamp(posts[-1]) or not answer.is_there
