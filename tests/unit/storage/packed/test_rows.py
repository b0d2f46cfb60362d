"""The shortcuts for usual rows agree with the general rules."""

from itertools import permutations

from objstore.storage.packed.records import ADDED
from objstore.storage.packed.rows import Entry, applied, awaits_marker, committed_index, fingerprint, names_of
from objstore.storage.resolve import resolve

OLD, NEW = "1700000000.00000", "1700000001.00000"
ENDINGS = ("#0.data", "#12.data", "#0#d.data", ".durable", ".meta", ".ts")
NAMES = [stem + ending for stem in (OLD, NEW, f"{NEW}_0000000000000001") for ending in ENDINGS]


def row_of(*names):
    return b"".join(Entry(ord("\n"), 100, 0, 1, name).encode() for name in names)


def test_a_second_record_leaves_the_live_ones():
    for first, second in permutations(NAMES, 2):
        assert set(names_of(applied(row_of(first), ADDED, row_of(second)))) == set(resolve([first, second]).names)


def test_only_a_fragment_with_its_own_marker_counts_as_committed():
    rows = [names for count in (1, 2, 3) for names in permutations(NAMES, count)]
    assert {names: index for names in rows if (index := committed_index(row_of(*names))) is not None} == {
        (f"{stem}#{index}.data", f"{stem}.durable"): index for stem in (OLD, NEW) for index in (0, 12)
    }


def test_the_fingerprint_is_the_one_that_existing_indexes_store():
    for names in ((f"{OLD}#0.data", f"{OLD}.durable"), (f"{OLD}.durable", f"{OLD}#12.data")):
        assert fingerprint(bytes(16), row_of(*names)) == 5075286766281293245


def test_a_row_has_the_names_of_its_entries():
    for names in permutations(NAMES, 2):
        assert names_of(row_of(*names)) == names


def test_a_fragment_and_a_marker_resolve_alike_in_either_order():
    for fragment, marker in permutations(NAMES, 2):
        if "#" in fragment and marker.endswith(".durable"):
            assert resolve([fragment, marker]) == resolve([marker, fragment])


def test_only_a_lone_prepared_fragment_awaits_its_marker():
    rows = [names for count in (0, 1, 2) for names in permutations(NAMES, count)]
    waiting = [names for names in rows if awaits_marker(row_of(*names), f"{NEW}.durable".encode())]
    assert waiting == [(f"{NEW}#0.data",), (f"{NEW}#12.data",)]
