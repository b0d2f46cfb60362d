"""The tiers of tests: the default, the long tests (--all), and more seeds, time, data and cases (--campaign).

Two markers keep some cases of a parametrized test in the default tier, and mark the others `long`.

@pytest.mark.long_except("rsync")    the cases with these ids run by default
@pytest.mark.sampled                 the first case and about one in eight of the others run by default

A sample depends only on the ids, so every run has the same one.
"""

import os
import zlib
from collections import defaultdict

import pytest

SAMPLE_ONE_IN = 8


def is_default(config):
    """Returns whether this run leaves out the long tests."""
    return config.option.markexpr == "not long"


def sized(usual, *, campaign):
    """Returns the number of seeds, the duration or the amount of data of a long test in this run."""
    return campaign if os.environ.get("OBJSTORE_TEST_CAMPAIGN") else usual


def sample_of(cases):
    """Returns all cases in a campaign, and otherwise one in eight."""
    return list(cases)[:: sized(SAMPLE_ONE_IN, campaign=1)]


def campaign_only():
    """Returns a marker for a long test that repeats others in another configuration."""
    return pytest.mark.skipif(sized(True, campaign=False), reason="runs only with ./bin/runtests --campaign")


def mark_long_cases(items):
    """Raises UsageError if long_except names a case that does not exist, because the test would then never run by
    default."""
    tests = defaultdict(list)
    for item in items:
        if hasattr(item, "callspec"):
            tests[item.nodeid.partition("[")[0]].append(item)
    for name, cases in tests.items():
        ids = [case.callspec.id for case in cases]
        if marker := cases[0].get_closest_marker("long_except"):
            default = set(marker.args)
            if unknown := default - set(ids):
                raise pytest.UsageError(f"{name}: long_except names cases that do not exist: {sorted(unknown)}")
        elif cases[0].get_closest_marker("sampled"):
            default = {ids[0], *(each for each in ids if zlib.crc32(each.encode()) % SAMPLE_ONE_IN == 0)}
        else:
            continue
        for case in cases:
            if case.callspec.id not in default:
                case.add_marker(pytest.mark.long)
