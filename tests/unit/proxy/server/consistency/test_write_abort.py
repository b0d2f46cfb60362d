"""Which of the primaries 1, 2 and 3 may have an aborted write. test_timestamps.py tests this with servers."""

import pytest

from objstore.core.wire.consistency.promise import WritePropagation
from objstore.proxy.server.consistency.write_abort import possible_replicas

KEPT, BROUGHT = WritePropagation(), WritePropagation(was_brought=True)


def given(*devices):
    return WritePropagation(given=frozenset(devices))


@pytest.mark.parametrize(
    ("holders", "answers", "expected"),
    [
        ({1}, {}, {1, 2, 3}),
        ({1}, {1: KEPT, 2: KEPT}, {1}),
        ({1}, {2: KEPT, 3: KEPT}, {1}),
        ({1}, {2: KEPT}, {1, 3}),
        ({1}, {2: BROUGHT, 3: KEPT}, {1, 2}),
        ({1}, {1: given(3), 2: KEPT}, {1, 3}),
        # Who was given it and has not taken it had something newer.
        ({1}, {1: given(2), 2: KEPT}, {1}),
        # From a handoff.
        (set(), {1: KEPT, 2: KEPT}, set()),
        (set(), {1: BROUGHT, 2: KEPT}, {1, 3}),
        (set(), {1: BROUGHT, 2: KEPT, 3: KEPT}, {1}),
    ],
)
def test_who_may_have_a_write(holders, answers, expected):
    assert possible_replicas({1, 2, 3}, holders, answers) == expected


@pytest.mark.parametrize("passage", [KEPT, BROUGHT, given(0, 17)])
def test_a_passage_is_read_as_it_was_written(passage):
    assert WritePropagation.of(passage.headers()) == passage
