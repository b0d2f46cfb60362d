"""The tiers of tests: those of every run, and the long ones.

Two markers keep some cases of a parametrized test in every run, and mark the others `long`.

@pytest.mark.long_except("rsync")    the cases with these ids always run
@pytest.mark.sampled                 the first case and about one in eight of the others always run
"""

import zlib
from collections import defaultdict

import pytest

SAMPLE_ONE_IN = 8


def is_default(config):
    """Returns whether this run leaves out the long tests."""
    return config.option.markexpr == "not long"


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
        for case, case_id in zip(cases, ids, strict=True):
            if case_id not in default:
                case.add_marker(pytest.mark.long)
