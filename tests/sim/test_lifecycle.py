"""The simulator's mix `lifecycle` (lifecycle.py) passes, and detects a daemon that removes overwritten objects."""

import json
import re
from collections import Counter

import pytest

from tests.sim.test_sim import AVAILABLE, passes, simulate

pytestmark = pytest.mark.long


def test_an_object_that_is_overwritten_after_the_scan_is_never_removed():
    trace = passes("--mix", "lifecycle", "--seeds", "21..40", "--jobs", "2", "--trace")
    totals = sum((Counter(json.loads(text)) for text in re.findall(r"lifecycle totals (.*)", trace)), Counter())
    # The runs prove something only if the clients and the daemons each won some races, and faults struck.
    assert all(totals[name] for name in ("expired", "changed", "failures", "killed")), totals


def test_the_same_holds_without_strong_consistency():
    passes("--mix", "lifecycle", "--seeds", "6..10", "--jobs", "2", *AVAILABLE)


@pytest.mark.parametrize("mutation", ["lifecycle trusts the listing", "lifecycle checks only before"])
def test_a_daemon_that_removes_an_overwritten_object_is_detected(mutation):
    found = simulate("--mix", "lifecycle", "--mutation", mutation, "--seeds", "1..30", "--failures", "1")
    assert found.returncode == 1 and "removed although an overwrite was acknowledged" in found.stdout
