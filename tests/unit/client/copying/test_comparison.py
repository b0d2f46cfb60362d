import pytest

from objstore.client.copying.comparison import missing_from
from objstore.client.copying.stores import TargetFacts
from objstore.client.copying.version import MARKER, ListedObject

PEER, VERSIONED, PLAIN = TargetFacts(True, keeps_ids=True), TargetFacts(True), TargetFacts(False)


def listed(text):
    """Parses ID:ETAG[:TICKS] for each version, newest first. The ETag `-` is a delete marker."""
    rows = [(*each.split(":"), 0) for each in text.split()]
    return [
        ListedObject("k", row[0], MARKER if row[1] == "-" else row[1], int(row[1] != "-"), int(row[2])) for row in rows
    ]


@pytest.mark.parametrize(
    ("facts", "held", "wanted", "missing"),
    [
        (PEER, "1:a", "3:- 2:a 1:a", "3 2"),
        (PEER, "null:a:100000", "null:a:199999", ""),
        (PEER, "null:a:100000", "null:b:199999", "null"),
        (PEER, "null:a:100000", "null:a:200000", "null"),
        (PEER, "null:a:200000", "null:b:199999", ""),
        (PEER, "", "null:a", "null"),
        (VERSIONED, "x:a", "3:- 2:a 1:a", "3 2"),
        (VERSIONED, "z:theirs y:- x:a", "2:- 1:a", ""),
        (VERSIONED, "x:other-parts", "1:a-2", ""),
        (VERSIONED, "", "1:-", ""),
        (PLAIN, "null:b", "2:b 1:a", ""),
        (PLAIN, "null:a", "2:b 1:a", "2"),
        (PLAIN, "null:a", "2:- 1:a", "2"),
        (PLAIN, "", "2:- 1:a", ""),
    ],
)
def test_missing_versions(facts, held, wanted, missing):
    assert [each.id for each in missing_from(listed(held), listed(wanted), facts)] == missing.split()
