"""The black-box suites of both APIs pass on an erasure-coded default policy."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.tiers import campaign_only

pytestmark = [pytest.mark.cluster, pytest.mark.long]


@pytest.mark.parametrize("suite", [pytest.param("functional", marks=campaign_only()), "s3"])
def test_the_suite_passes(suite):
    command = [sys.executable, "-m", "pytest", f"tests/{suite}", "--erasure", "2+2", "-m", "not long"]
    done = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, timeout=1800)
    assert done.returncode == 0, done.stdout[-20_000:] + done.stderr[-5_000:]
