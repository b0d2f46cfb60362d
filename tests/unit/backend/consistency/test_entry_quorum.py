"""The table by which three drives that disagree decide the latest entry of a key."""

import pytest

from objstore.backend.consistency.entry_quorum import EntryQuorum, Position
from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.core.wire.entries import ABOVE_ALL, EntryPage, EntryState, KeyHead

STATES = {"c": EntryState.COMMITTED, "r": EntryState.REMOVED, "o": EntryState.RECLAIMABLE}


def verdict(*drives):
    """Each drive is None if it is silent, or has one letter of STATES, or `-`, for the ids 1, 2 and so on."""
    pages = {
        member: EntryPage(KeyHead(), {at: STATES[each] for at, each in enumerate(text, 1) if each != "-"}, 0, {}, 0)
        for member, text in enumerate(drives)
        if text is not None
    }
    found = EntryQuorum(ReplicaSlots(3), 2, pages, set(pages), set(pages)).decide(ABOVE_ALL.ticks)
    return found.candidate, [(each.position.ticks, each.lacking) for each in found.repairs]


@pytest.mark.parametrize(
    ("drives", "candidate", "repairs"),
    [
        pytest.param(("cc", "cc", "c-"), 2, [], id="a majority has it"),
        pytest.param(("cc", "c-", "c-"), 1, [], id="it was never acknowledged"),
        pytest.param(("cc", "c-", None), 2, [], id="the silent drive may have it"),
        pytest.param(("cr", "cr", "cr"), 1, [], id="all have its tombstone"),
        pytest.param(("cc", "cr", None), 1, [(2, (0,))], id="one lacks its tombstone"),
        pytest.param(("co", "c-", None), 1, [], id="the other has reclaimed its tombstone"),
        pytest.param(("c-", "r-", None), 0, [(1, (0,))], id="a merge would be empty"),
    ],
)
def test_the_first_row_that_applies_decides(drives, candidate, repairs):
    assert verdict(*drives) == (Position(candidate, candidate > 0), repairs)


@pytest.mark.parametrize(
    ("positions", "in_sync", "shared"),
    [
        pytest.param((5, 5, 0), {0, 1, 2}, 5, id="two in-sync drives agree"),
        pytest.param((5, 0, 0), {0}, None, id="two replaced drives agree"),
        pytest.param((5, 5, 7), {0}, None, id="only one of the two is in sync"),
        pytest.param((0, 0, 0), {0}, 0, id="all drives agree"),
    ],
)
def test_stale_drives_share_a_head_only_with_all_others(positions, in_sync, shared):
    pages = {member: EntryPage(KeyHead(at), {}, 0, {}, at) for member, at in enumerate(positions)}
    head = EntryQuorum(ReplicaSlots(3), 2, pages, in_sync, set(pages)).shared_head(2)
    assert head == (None if shared is None else KeyHead(shared))
