"""A record of a difference from MinIO holds only while the test fails in the recorded way."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

RECORDED = """
import pytest
from tests.s3.differences import minio_differs

@pytest.mark.parametrize("status", [200, 400, 500, 501])
@minio_differs("200 == 400", "MinIO accepts it.", cases="00$")
def test_refusal(status):
    assert status == 400
"""


def outcomes(tmp_path, *options):
    (tmp_path / "test_recorded.py").write_text(RECORDED)
    command = [sys.executable, "-m", "pytest", "-v", "-p", "tests.s3.conftest", "-p", "no:cacheprovider", *options]
    done = subprocess.run([*command, tmp_path], cwd=Path(__file__).parents[2], capture_output=True, text=True)
    return dict(re.findall(r"test_refusal\[(\d+)\] ([A-Z]+)", done.stdout))


@pytest.mark.long
def test_against_minio_only_the_recorded_failure_is_expected(tmp_path):
    assert outcomes(tmp_path, "--s3-peer=minio") == {"200": "XFAIL", "400": "FAILED", "500": "FAILED", "501": "FAILED"}


@pytest.mark.long
def test_against_other_stores_a_record_excuses_nothing(tmp_path):
    assert outcomes(tmp_path) == {"200": "FAILED", "400": "PASSED", "500": "FAILED", "501": "FAILED"}
