"""Reports the seeds and the mutations that each test has run."""

from collections import Counter

import pytest

EVIDENCE = Counter()


@pytest.fixture(autouse=True)
def _evidence(record_property):
    EVIDENCE.clear()
    yield
    for name, count in (+EVIDENCE).items():
        record_property(name, count)
