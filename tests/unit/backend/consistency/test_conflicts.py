"""backend/consistency/conflicts.py: the table of outcomes, and the loops that it names."""

import re
from itertools import product
from pathlib import Path

import pytest

from objstore.backend.consistency import conflicts
from objstore.backend.consistency.conflicts import ConflictOutcome, WriteAttempts

FINDINGS = ("stands", "is_superseded", "may_be_read")


@pytest.mark.parametrize("holds", list(product([False, True], repeat=5)))
def test_the_first_row_that_applies_decides_and_no_later_finding_is_evaluated(holds):
    asked = []
    findings = {name: lambda index=index: asked.append(index) or holds[index] for index, name in enumerate(FINDINGS)}
    outcome = WriteAttempts(1 if holds[4] else 2).decide(**findings, has_fixed_time=holds[3])
    row = (*holds, True).index(True)
    assert (outcome, asked) == (list(ConflictOutcome)[row], [0, 1, 2][: row + 1])
    assert re.findall(r"^    [a-z_ ]+?  +([A-Z_]+)  +[A-Z]", conflicts.__doc__, re.MULTILINE)[row] == outcome.name


def test_a_write_gives_up_after_its_timeout():
    now_s = [100.0]
    attempts = WriteAttempts(timeout_s=20, monotonic=lambda: now_s[0])
    assert {attempts.decide() for _ in range(100)} == {ConflictOutcome.RETRIED}
    now_s[0] = 120.5
    assert (attempts.decide(), attempts.count) == (ConflictOutcome.GIVEN_UP, 101)


def test_the_table_names_exactly_the_loops_that_use_it():
    root = Path(conflicts.__file__).parents[2]
    users = {str(path.relative_to(root)) for path in root.rglob("*.py") if "WriteAttempts(" in path.read_text()}
    assert users == set(re.findall(r"\S+\.py$", conflicts.__doc__, re.MULTILINE))
