"""tests/sim/tally.py: passing runs, and violations by kind and fault set, with an example of each."""

from tests.sim.tally import Tally


def test_violations_are_counted_by_kind_for_each_choice_of_faults():
    tally = Tally()
    tally.add("none", 1, [], [])
    tally.add("none", 2, ["c/o: old: …"], ["old"])
    tally.add("killed", 1, ["log: …", "c/o: old: …", "c/o: back: …"], ["old", "back"])
    tally.add("killed", 2, ["c/o: old: …"], ["old"], 3)
    lines = str(tally).splitlines()
    assert "    --faults none --seed 2: c/o: old: …" in lines
    assert lines[-7].split() == ["none", "killed"]
    table = [line.rsplit(maxsplit=2) for line in lines[-6:]]
    assert [(kind[:14], *counts) for kind, *counts in table] == [
        ("runs", "2", "2"),
        ("runs that hold", "1", "."),
        ("requests witho", ".", "3"),
        ("old", "1", "2"),
        ("something else", ".", "1"),
        ("back", ".", "1"),
    ]


def test_runs_that_hold_are_no_violations():
    tally = Tally()
    tally.add("none", 1, [], [])
    assert not tally.has_violations
