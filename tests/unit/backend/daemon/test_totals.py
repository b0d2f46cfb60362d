"""backend/daemon/totals.py: a daemon's totals in daemons.recon never decrease."""

import pytest

from objstore.backend.daemon.totals import Totals


def test_counts_are_added_to_what_the_file_says():
    totals = Totals()
    totals.add({"success": 2})
    totals.add({"success": 1, "failures": 1})
    entry = {"totals": totals.onto(None)}
    assert entry == {"totals": {"jobs": 2, "success": 3, "failures": 1}}
    assert totals.onto(entry) == entry["totals"]


def test_an_old_process_that_ends_beside_its_successor_takes_nothing_back():
    old, new = Totals(), Totals()
    old.add({"success": 5})
    entry = {"totals": old.onto({})}
    new.add({"success": 1})
    entry = {"totals": new.onto(entry)}
    old.add({"success": 1})
    assert old.onto(entry)["success"] == 7


@pytest.mark.parametrize("entry", [None, 5, {}, {"totals": "x"}, {"totals": {"success": "x", "jobs": None}}])
def test_what_is_no_count_is_left_out(entry):
    totals = Totals()
    totals.add({})
    assert totals.onto(entry) == {"jobs": 1}
