import pytest
from hypothesis import given
from hypothesis import strategies as st

from objstore.consistency.write_quorum import WriteQuorum
from objstore.proxy.write.states import TABLE, Event, Standing, State, standing, standing_before_body

FINAL = (201, 204, 404, 412, 503, 507)


def after(events, state=State.VACANT):
    for event in events:
        state = TABLE[state].get(event, state)
    return state


@pytest.mark.parametrize(
    ("events", "state"),
    [
        ("", State.VACANT),
        ("reached", State.ASKED),
        ("reached stored", State.STORED),
        ("reached declined", State.DECLINED),
        ("reached failed", State.VACANT),
        ("reached failed reached stored", State.STORED),
        ("reached given_up", State.ASKED),
        ("reached reached", State.SHARED),
        ("reached reached stored failed", State.STORED),
        ("reached reached declined stored", State.STORED),
        ("reached reached failed stored", State.STORED),
        ("reached declined reached", State.ASKED),
        ("reached continued", State.READY),
        ("reached reached continued failed", State.READY),
        ("reached reached declined continued", State.READY),
        ("reached continued body", State.PINNED),
        ("reached continued body stored", State.STORED),
        ("reached continued body declined", State.DECLINED),
        ("reached continued body failed", State.LOST),
        ("reached continued body given_up", State.LOST),
        ("reached body", State.LOST),
        ("body", State.LOST),
    ],
)
def test_what_becomes_of_a_replica(events, state):
    assert after(Event[name.upper()] for name in events.split()) is state


some_events = st.lists(st.sampled_from(Event), max_size=12)


@given(some_events)
def test_a_replica_that_was_stored_stays_so(events):
    assert after(events, State.STORED) is State.STORED


@given(some_events, some_events)
def test_nobody_takes_the_place_of_a_node_once_the_body_has_begun(before, more):
    later = [event for event in more if event not in (Event.REACHED, Event.CONTINUED)]
    assert after([*before, Event.BODY, *later]) in (State.PINNED, State.STORED, State.DECLINED, State.LOST)


@pytest.mark.parametrize(
    ("statuses", "awaited", "found"),
    [
        ((0, 0, 0), (0, 1, 2), Standing.OPEN),
        ((201, 0, 0), (1, 2), Standing.OPEN),
        ((201, 201, 0), (2,), Standing.DONE),
        ((201, 404, 0), (2,), Standing.OPEN),
        ((404, 404, 0), (2,), Standing.REFUSED),
        ((404, 404, 0), (1, 2), Standing.OPEN),
        ((201, 503, 503), (), Standing.OPEN),
    ],
)
def test_how_a_write_stands(statuses, awaited, found):
    quorum = WriteQuorum(3)
    for slot, status in enumerate(statuses):
        quorum.vote(slot, status)
    assert standing(quorum, awaited) is found


@given(st.lists(st.sampled_from(FINAL), min_size=1, max_size=5), st.booleans(), st.booleans())
def test_those_who_answer_later_do_not_change_what_is_decided(statuses, is_strong, counts_404_as_deleted):
    quorum = WriteQuorum(len(statuses), is_strong=is_strong, counts_404_as_deleted=counts_404_as_deleted)
    found = Standing.OPEN
    for slot, status in enumerate(statuses):
        quorum.vote(slot, status)
        before, found = found, standing(quorum, range(slot + 1, len(statuses)))
        # A DELETE that most know nothing of is done when one replica had the object.
        assert before in (found, Standing.OPEN) or (counts_404_as_deleted and before is Standing.REFUSED)
    assert (quorum.final() < 300) == (found is Standing.DONE)


@pytest.mark.parametrize(
    ("ready", "statuses", "found"),
    [
        (1, (), Standing.OPEN),
        (2, (), Standing.DONE),
        (2, (404,), Standing.DONE),
        (2, (409,), Standing.OVER),
        (0, (412,), Standing.OVER),
    ],
)
def test_whether_a_body_may_begin(ready, statuses, found):
    assert standing_before_body(2, ready, statuses) is found
