"""Table tests of what is sent to a replica, and of when a handoff may be removed."""

import pytest

from objstore.core.wire.shard_range import ShardRange, ShardState
from objstore.replication.databases.plan import (
    InSync,
    PeerStatus,
    RowState,
    SendFile,
    SendRows,
    may_reclaim,
    may_remove_handoff,
    may_send_rows,
    plan,
)

A, B = "a" * 32, "b" * 32
T = "1700000000.00000"


def planned(local=(20, A), remote=(12, B), point=-1, outgoing=-1, **limits):
    return plan(RowState(*local), RowState(*remote), point, outgoing, **{"per_diff": 5, "max_diffs": 4, **limits})


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ({"remote": (3, A)}, InSync()),
        ({"point": 20}, InSync()),
        ({"outgoing": 20}, InSync()),
        ({}, SendRows(-1, 20)),
        ({"point": 7, "outgoing": 9}, SendRows(9, 20)),
        ({"remote": (9, B)}, SendFile()),
        ({"remote": (10, B)}, SendRows(-1, 20)),
        ({"remote": (9, B), "point": 9}, SendFile()),
        ({"local": (6, A), "remote": (2, B)}, SendRows(-1, 20)),
        ({"point": 21}, SendRows(-1, 20)),
        ({"outgoing": 1 << 40, "point": 19}, SendRows(-1, 20)),
        ({"local": (-1, "0" * 32), "remote": (5, B)}, InSync()),
        ({"local": (10**7, A), "remote": (9 * 10**6, B)}, SendFile()),
        ({"local": (10**7, A), "remote": (10**7 - 200_000, B)}, SendRows(-1, 20)),
    ],
    ids=[
        "equal hashes",
        "peer has merged all",
        "all was pushed",
        "never synced",
        "from the higher point",
        "far behind",
        "half is not far behind",
        "far behind, though a point is known",
        "few rows are never far behind",
        "a point above our last row is a lie",
        "a pushed point above our last row is from another life",
        "no rows here",
        "a tenth of a large database is far behind",
        "a fiftieth is not",
    ],
)
def test_plan(arguments, expected):
    assert planned(**arguments) == expected


def own(state):
    return ShardRange("a/c", T, "", "", 0, 0, T, 0, state, T, T, 0, -1)


@pytest.mark.parametrize(
    ("own_range", "has_others", "expected"),
    [
        (None, True, True),
        (own(ShardState.ACTIVE), True, True),
        (own(ShardState.SHARDING), False, True),
        (own(ShardState.SHARDING), True, False),
        (own(ShardState.SHARDED), True, False),
        (own(ShardState.SHRINKING), True, False),
        (own(ShardState.SHRUNK), True, False),
    ],
)
def test_rows_of_a_sharding_container_stay(own_range, has_others, expected):
    assert may_send_rows(own_range, has_others) is expected


@pytest.mark.parametrize(
    ("fates", "primary_count", "handoff_delete", "expected"),
    [
        ([PeerStatus.CONFIRMED] * 3, 3, 0, True),
        ([PeerStatus.CONFIRMED] * 2 + [PeerStatus.FAILED], 3, 0, False),
        ([PeerStatus.CONFIRMED] * 2 + [PeerStatus.BEHIND], 3, 0, False),
        ([PeerStatus.CONFIRMED] * 2 + [PeerStatus.UNMOUNTED], 3, 0, False),
        ([PeerStatus.CONFIRMED] * 2 + [PeerStatus.ABSENT], 3, 0, False),
        ([PeerStatus.CONFIRMED] * 2, 3, 0, False),
        ([PeerStatus.CONFIRMED] * 2 + [PeerStatus.FAILED], 3, 2, True),
        ([PeerStatus.CONFIRMED] * 2, 2, 5, True),
        ([], 0, 0, False),
    ],
)
def test_a_handoff_goes_only_when_the_primaries_have_it(fates, primary_count, handoff_delete, expected):
    assert may_remove_handoff(fates, primary_count, handoff_delete) is expected


@pytest.mark.parametrize(
    ("fates", "expected"),
    [
        ([PeerStatus.CONFIRMED, PeerStatus.ABSENT], True),
        ([PeerStatus.CONFIRMED, PeerStatus.FAILED], False),
        ([PeerStatus.CONFIRMED, PeerStatus.UNMOUNTED], False),
        ([PeerStatus.CONFIRMED], False),
    ],
)
def test_a_long_deleted_database_goes_only_when_nobody_knows_more(fates, expected):
    assert may_reclaim(fates, 2) is expected
