import pytest
from hypothesis import given
from hypothesis import strategies as st

from objstore.backend.consistency.write_quorum import WriteQuorum
from objstore.proxy.server.write.states import TABLE, SlotEvent, SlotState, WriteProgress, progress_of

FINAL = (201, 204, 404, 412, 503, 507)


def after(events, state=SlotState.VACANT):
    for event in events:
        state = TABLE[state].get(event, state)
    return state


@pytest.mark.parametrize(
    ("events", "state"),
    [
        ("", SlotState.VACANT),
        ("reached", SlotState.ASKED),
        ("reached stored", SlotState.STORED),
        ("reached declined", SlotState.DECLINED),
        ("reached failed", SlotState.VACANT),
        ("reached failed reached stored", SlotState.STORED),
        ("reached given_up", SlotState.ASKED),
        ("reached reached", SlotState.SHARED),
        ("reached reached stored failed", SlotState.STORED),
        ("reached reached declined stored", SlotState.STORED),
        ("reached reached failed stored", SlotState.STORED),
        ("reached declined reached", SlotState.ASKED),
        ("reached continued", SlotState.READY),
        ("reached reached continued failed", SlotState.READY),
        ("reached reached declined continued", SlotState.READY),
        ("reached continued body", SlotState.PINNED),
        ("reached continued body stored", SlotState.STORED),
        ("reached continued body declined", SlotState.DECLINED),
        ("reached continued body failed", SlotState.LOST),
        ("reached continued body given_up", SlotState.LOST),
        ("reached body", SlotState.LOST),
        ("body", SlotState.LOST),
    ],
)
def test_what_becomes_of_a_replica(events, state):
    assert after(SlotEvent[name.upper()] for name in events.split()) is state


some_events = st.lists(st.sampled_from(SlotEvent), max_size=12)


@given(some_events)
def test_a_replica_that_was_stored_stays_so(events):
    assert after(events, SlotState.STORED) is SlotState.STORED


@given(some_events, some_events)
def test_nobody_takes_the_place_of_a_node_once_the_body_has_begun(before, more):
    later = [event for event in more if event not in (SlotEvent.REACHED, SlotEvent.CONTINUED)]
    assert after([*before, SlotEvent.BODY, *later]) in (
        SlotState.PINNED,
        SlotState.STORED,
        SlotState.DECLINED,
        SlotState.LOST,
    )


@pytest.mark.parametrize(
    ("statuses", "awaited", "found"),
    [
        ((0, 0, 0), (0, 1, 2), WriteProgress.OPEN),
        ((201, 0, 0), (1, 2), WriteProgress.OPEN),
        ((201, 201, 0), (2,), WriteProgress.DONE),
        ((201, 404, 0), (2,), WriteProgress.OPEN),
        ((404, 404, 0), (2,), WriteProgress.REFUSED),
        ((404, 404, 0), (1, 2), WriteProgress.OPEN),
        ((201, 503, 503), (), WriteProgress.OPEN),
    ],
)
def test_how_a_write_stands(statuses, awaited, found):
    quorum = WriteQuorum(3)
    for slot, status in enumerate(statuses):
        quorum.record(slot, status)
    assert progress_of(quorum, awaited) is found


@given(st.lists(st.sampled_from(FINAL), min_size=1, max_size=5), st.booleans(), st.booleans())
def test_those_who_answer_later_do_not_change_what_is_decided(statuses, is_strong, counts_404_as_deleted):
    quorum = WriteQuorum(len(statuses), is_strong=is_strong, counts_404_as_deleted=counts_404_as_deleted)
    found = WriteProgress.OPEN
    for slot, status in enumerate(statuses):
        quorum.record(slot, status)
        before, found = found, progress_of(quorum, range(slot + 1, len(statuses)))
        # A DELETE that most know nothing of is done when one replica had the object.
        assert before in (found, WriteProgress.OPEN) or (counts_404_as_deleted and before is WriteProgress.REFUSED)
    assert (quorum.final() < 300) == (found is WriteProgress.DONE)
