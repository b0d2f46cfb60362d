"""The markers of tests/support/tiers.py, as a separate run of pytest applies them."""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
CONFTEST = "from tests.conftest import pytest_collection_modifyitems"


def collected(directory, marker, *options):
    (directory / "conftest.py").write_text(CONFTEST)
    test = f"import pytest\n@pytest.mark.{marker}\n@pytest.mark.parametrize('n', range(100))\ndef test_a(n): pass"
    (directory / "test_a.py").write_text(test)
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-p", "no:hypothesispytest", directory, *options]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    return [int(number) for number in re.findall(r"::test_a\[(\d+)\]$", done.stdout, re.MULTILINE)], done


def test_named_cases_run_by_default(tmp_path):
    assert collected(tmp_path, "long_except('3', '50')", "-m", "not long")[0] == [3, 50]


def test_a_name_that_matches_no_case_is_an_error(tmp_path):
    assert "cases that do not exist: ['100']" in collected(tmp_path, "long_except('3', '100')")[1].stderr


def test_a_sample_has_the_first_case_and_about_an_eighth_of_the_others(tmp_path):
    default, _ = collected(tmp_path, "sampled", "-m", "not long")
    assert default[0] == 0 and 7 <= len(default) <= 19
