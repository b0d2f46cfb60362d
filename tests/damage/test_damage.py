"""Runs without damage are clean, and damage causes no violation beyond those of known_limits.py.

The simulator needs a process that has not used the real clock, so each test starts one.
"""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.damage.cases import CASES
from tests.damage.layouts import LAYOUTS
from tests.support import records

ROOT = Path(__file__).parents[2]
PATIENCE_S = 3600


def passes(*arguments):
    """Returns the classes of the violations of each run, by its layout and name, and the command's output."""
    command = [sys.executable, "-m", "tests.damage", *map(str, arguments)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 0, (done.stdout + done.stderr)[-20_000:]
    runs = re.findall(r"^(\S+ [\w -]+): .* CPU-seconds\n((?:    .*\n)*)", done.stdout, re.MULTILINE)
    records.count("seeds", len(runs))
    return {name: set(re.findall(r"^    limit ([^:]+):", lines, re.MULTILINE)) for name, lines in runs}, done.stdout


def test_the_whole_store_on_one_drive_is_clean_without_damage_and_never_returns_an_older_version():
    runs, _ = passes("--layout", "single", "--controls", 2, "--seeds", 11, "--case", "older-version")

    assert runs.keys() == {"single control 2", "single seed 11", "single older-version"}
    assert runs["single control 2"] == runs["single older-version"] == set()


def test_one_bucket_on_several_drives_is_clean_without_damage_and_survives_a_damaged_account():
    options = "--layout", "replicas", "2+2", "--buckets", "trash"
    runs, _ = passes(*options, "--controls", 1, "--case", "account-deleted")

    assert runs == {"replicas control 1": set(), "2+2 control 1": set(), "replicas account-deleted": set()}


@pytest.mark.long
@pytest.mark.parametrize("layout", LAYOUTS)
def test_more_seeds_meet_only_known_limits(layout):
    runs, _ = passes("--layout", layout, "--controls", "1..4", "--seeds", "1..30")

    assert len(runs) == 34
    assert not any(found for name, found in runs.items() if "control" in name)


@pytest.mark.long
def test_the_directed_cases_meet_only_one_known_limit():
    runs, _ = passes("--case", *CASES)

    # A client deletes a key of the lost shard, so the root's counts are too high until the repair.
    expected = {name: set() for name in CASES} | {"lost-shard": {"wrong listing"}}
    assert {name.partition(" ")[2]: found for name, found in runs.items()} == expected


@pytest.mark.long
def test_a_seed_is_the_same_run_again_whatever_ran_before_it():
    options = "--layout", "replicas", "--buckets", "plain", "--trace"
    both, alone = (passes(*options, "--seeds", seeds)[1] for seeds in ("2,3", "3"))

    run = alone.rpartition("; ")[0].partition("replicas seed 3:")[0]
    assert run.count("\n") > 100
    assert run in both
