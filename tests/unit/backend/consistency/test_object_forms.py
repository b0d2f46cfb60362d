"""Which form of a name is current while it is in two policies, and the steps of its conversion."""

import pytest

from objstore.backend.consistency.object_forms import (
    ConversionStep,
    conversion_step,
    copy_timestamp,
    follow_up_above_copies,
    form_rank,
    is_retired,
    original_timestamp,
    retiring_timestamp,
)
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import NOTHING, ReplicaTimes


def at(ticks, generation=0, offset=0):
    return Timestamp(ticks, (generation << 32) + offset)


def live(written, posted=None):
    return ReplicaTimes(written, posted or written, True)


def gone(deleted):
    return ReplicaTimes(deleted, deleted, False)


ORIGINAL, POSTED, COPY = live(at(5)), live(at(5), at(7)), live(at(5, 2))


@pytest.mark.parametrize(
    ("lower", "higher"),
    [
        (NOTHING, gone(at(1))),
        (ORIGINAL, COPY),
        (COPY, POSTED),
        (POSTED, live(at(5, 2), at(7))),
        (gone(at(5, 1)), COPY),
        (gone(at(5, 3)), live(at(5, 4))),
        (live(at(5, 2), at(9)), live(at(6))),
        (live(at(5, 2), at(9)), gone(at(5, 0, 1))),
        (gone(at(6)), gone(at(6, 2))),
    ],
)
def test_the_current_form_is_the_latest_write_and_then_the_latest_complete_copy(lower, higher):
    assert form_rank(lower) < form_rank(higher)


@pytest.mark.parametrize(
    ("source", "target", "verified", "step"),
    [
        (NOTHING, NOTHING, None, "NONE"),
        (ORIGINAL, NOTHING, None, "COPY_BODY"),
        (ORIGINAL, live(at(4)), None, "COPY_BODY"),
        (ORIGINAL, COPY, None, "COPY_BODY"),
        (ORIGINAL, live(at(5, 4)), at(5, 2), "COPY_BODY"),
        (ORIGINAL, ORIGINAL, at(5), "COPY_BODY"),
        (ORIGINAL, COPY, at(5, 2), "RETIRE"),
        (POSTED, COPY, at(5, 2), "COPY_METADATA"),
        (POSTED, live(at(5, 2), at(8)), None, "COPY_BODY"),
        (POSTED, live(at(5, 2), at(8)), at(5, 2), "RETIRE"),
        (ORIGINAL, live(at(6)), None, "RETIRE"),
        (ORIGINAL, gone(at(6)), None, "RETIRE"),
        (live(at(5, 2)), gone(at(5, 1)), None, "COPY_BODY"),
        (gone(at(5, 1)), COPY, None, "NONE"),
        (gone(at(5, 1)), NOTHING, None, "NONE"),
        (gone(at(6)), COPY, None, "COPY_TOMBSTONE"),
        (gone(at(6)), NOTHING, None, "COPY_TOMBSTONE"),
        (gone(at(6)), gone(at(6, 2)), None, "NONE"),
    ],
)
def test_an_object_is_retired_only_behind_a_verified_copy_or_a_later_write(source, target, verified, step):
    assert conversion_step(source, target, verified) is ConversionStep[step]


def test_an_object_keeps_its_time_through_any_number_of_moves():
    here, there = live(at(5, 0, 1)), NOTHING
    for _ in range(50):
        copy, retired = live(copy_timestamp(here.data, (here, there))), gone(retiring_timestamp(here))
        assert copy.data > there.data and copy.data > retired.data > here.data
        assert is_retired(retired) and original_timestamp(copy.data) == at(5, 0, 1)
        here, there = copy, retired


@pytest.mark.parametrize("forms", [(ORIGINAL, NOTHING), (ORIGINAL, COPY), (gone(at(5, 1)), COPY)])
def test_a_follow_up_supersedes_a_copy_that_is_in_flight(forms):
    stamp = follow_up_above_copies(at(5, 0, 1), forms)
    assert stamp > copy_timestamp(at(5), forms) and not is_retired(gone(stamp))
    assert follow_up_above_copies(at(6), forms) == at(6)
