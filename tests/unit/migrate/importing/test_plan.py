"""The comparison of one key's versions with the journal."""

import pytest

from objstore.client.copying.version import MARKER, ListedObject, listed_ticks
from objstore.migrate.importing.model import ImportRecord, ObjectContent
from objstore.migrate.importing.plan import plan_key


def listing(text):
    """Parses versions as `id:etag`, oldest first, into a listing. The ETag `-` is a delete marker."""
    pairs = [word.split(":") for word in text.split()]
    rows = [ListedObject("key", name, MARKER if etag == "-" else etag, 1, 0, False) for name, etag in pairs]
    return [row._replace(is_latest=not index) for index, row in enumerate(reversed(rows))]


def records(text):
    """Parses records as `source id:etag>destination id`."""
    found = []
    for number, word in enumerate(text.split()):
        (version,), destination_id = listing(word.partition(">")[0]), word.partition(">")[2]
        content = ObjectContent(version.etag)
        found.append(ImportRecord(number, "key", version.id, version.identity, destination_id, content))
    return found


@pytest.mark.parametrize(
    ("source", "destination", "journal", "missing", "surplus", "has_foreign"),
    [
        pytest.param("a:x b:- c:y", "", "", "a b c", "", False, id="new"),
        pytest.param("a:x b:x", "1:x", "a:x>1", "b", "", False, id="equal bodies are separate versions"),
        pytest.param("a:x b:x", "1:x 2:x", "a:x>1 b:x>", "", "", False, id="acknowledgement lost"),
        pytest.param("a:x b:x", "1:x", "a:x>1 b:x>", "b", "", False, id="write lost"),
        pytest.param("b:y", "1:x 2:y", "a:x>1 b:y>2", "", "1", False, id="version deleted"),
        pytest.param("a:x b:y", "2:y 3:x", "b:y>2 a:x>3", "b", "2", False, id="out of order"),
        pytest.param("a:x", "", "a:x>1", "a", "", False, id="copy deleted"),
        pytest.param("a:x b:-", "1:x 2:-", "", "", "", False, id="journal lost"),
        pytest.param("", "1:x", "", "", "", True, id="never from the source"),
        pytest.param("null:y", "null:x", "null:x>null", "null", "null", False, id="replaced in the source"),
        pytest.param("null:y", "null:y", "null:x>null null:y>", "", "", False, id="replacement unacknowledged"),
        pytest.param("", "null:z", "null:x>null", "", "", True, id="replaced in the destination"),
        pytest.param("a:x", "1:z", "a:x>", "a", "", True, id="another client wrote during the crash"),
    ],
)
def test_the_plan_names_what_to_copy_and_what_may_be_removed(
    source, destination, journal, missing, surplus, has_foreign
):
    plan = plan_key(listing(source), listing(destination), records(journal))
    assert [version.id for version in plan.missing] == missing.split()
    assert [record.destination_id for record in plan.surplus] == surplus.split()
    assert plan.has_foreign == has_foreign


def test_delete_markers_that_are_listed_separately_are_ordered_by_time():
    rows = [("c", "y", 3, True), ("a", "x", 1, False), ("b", MARKER, 2, False)]
    source = [ListedObject("key", name, etag, 0, at_s * 100_000, is_latest) for name, etag, at_s, is_latest in rows]
    assert [version.id for version in plan_key(source, [], []).missing] == ["a", "b", "c"]


@pytest.mark.parametrize(
    ("version_id", "modified", "ticks"),
    [
        ("null", "2017-07-14T02:40:00.250Z", 150000000025000),
        ("null", "2017-07-14T02:40:00.250010", 150000000025001),
        ("1500000000.12345", "2017-07-14T02:40:00.000Z", 150000000012345),
        ("null", "1969-01-01T00:00:00Z", 0),
    ],
)
def test_listed_times_are_utc_and_exact(version_id, modified, ticks):
    assert listed_ticks(version_id, modified) == ticks
