"""The record of a move: its transitions, and which of two records a database keeps."""

from itertools import product

import pytest

from objstore.core.bucket_move import (
    BucketMove,
    MoveInProgress,
    MovePhase,
    move_towards,
    only_announces,
    parse_move,
)
from objstore.core.timestamp import ZERO, Timestamp
from objstore.storage.db import metadata

ANNOUNCED, MOVING, CLOSING, DONE = MovePhase.ANNOUNCED, MovePhase.MOVING, MovePhase.CLOSING, MovePhase.DONE


def record(phase, source=0, target=1, step=5):
    return BucketMove(phase, source, target, step)


def successors(move):
    """Returns every record that a daemon, a command or a late upload can write after reading `move`."""
    found = [move.advanced()] if move.is_running else []
    found += [move_towards(move, move.policy, move.source)]
    return found if move.admits(move.source) else [*found, move.reopened(move.source)]


@pytest.mark.parametrize(
    ("phase", "policy", "policies", "admits_source"),
    [(ANNOUNCED, 0, (0, 1), True), (MOVING, 1, (0, 1), True), (CLOSING, 1, (0, 1), False), (DONE, 1, (1,), False)],
)
def test_a_phase_decides_where_objects_are_read_and_stored(phase, policy, policies, admits_source):
    move = record(phase)
    assert (move.policy, move.policies, move.admits(0), move.admits(1), move.admits(2)) == (
        policy, policies, admits_source, True, False,
    )  # fmt: skip
    assert parse_move(move.dump()) == move


@pytest.mark.parametrize(
    ("current", "wanted", "expected"),
    [
        (None, 0, None),
        (None, 1, record(ANNOUNCED, step=1)),
        (record(MOVING), 1, None),
        (record(ANNOUNCED), 0, record(MOVING, 1, 0, 6)),
        (record(MOVING), 0, record(ANNOUNCED, 1, 0, 6)),
        (record(CLOSING), 0, record(ANNOUNCED, 1, 0, 6)),
        (record(DONE), 1, None),
        (record(DONE), 2, record(ANNOUNCED, 1, 2, 6)),
    ],
)
def test_a_command_starts_or_reverses_a_move_and_leaves_new_objects_where_they_go(current, wanted, expected):
    policy = 0 if current is None else current.policy
    assert move_towards(current, policy, wanted) == expected
    assert expected is None or expected.policy == policy


@pytest.mark.parametrize("phase", [ANNOUNCED, MOVING, CLOSING])
def test_a_third_policy_has_to_wait(phase):
    with pytest.raises(MoveInProgress):
        move_towards(record(phase), 0, 2)
    with pytest.raises(MoveInProgress):
        record(phase).reopened(2)


def kept(*moves):
    stored = {}
    for move in moves:
        stored = metadata.merged(stored, metadata.with_timestamp([("move", move.dump())], move.timestamp(ZERO)))
    return parse_move(stored["move"][0])


@pytest.mark.parametrize("phase", MovePhase)
def test_a_late_writer_never_hides_a_policy_or_undoes_two_steps(phase):
    for early, late in product(successors(record(phase)), repeat=2):
        assert kept(early, late) == kept(late, early)
        assert set(kept(early, late).policies) >= set(early.policies)
        assert not early.admits(0) or kept(early, late).admits(0)
        assert all(kept(following, late) == following for following in successors(early))


def test_a_record_follows_the_deletion_of_an_earlier_container():
    deleted_at = Timestamp.parse("1700000000.00000")
    assert record(ANNOUNCED, step=1).timestamp(deleted_at) > deleted_at


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (None, None, True),
        (None, record(ANNOUNCED, step=1), True),
        (None, record(MOVING, step=2), False),
        (None, record(ANNOUNCED, 1, 0, step=3), False),
        (record(DONE), record(DONE), True),
        (record(DONE), record(ANNOUNCED, 1, 0, 6), True),
        (record(DONE), record(DONE, step=13), False),
    ],
)
def test_a_write_in_one_policy_stands_only_until_the_move_is_announced(before, after, expected):
    assert only_announces(before, after) is expected


@pytest.mark.parametrize("text", [None, "", "3 moving 0 1", "3 flying 0 1 2", "3 moving a 1 2"])
def test_other_text_is_no_record(text):
    assert parse_move(text) is None
