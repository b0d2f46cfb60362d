"""./bin/runtests --quick with other packages than those of this checkout's .venv."""

import os
import re
import sys
import tomllib

import pytest

from tests.installation.checkout import copy_to, run

pytestmark = pytest.mark.long
LOCK_S = 600.0
TESTS_S = 3600.0


def quick_tests_pass(checkout):
    """The checkout finds this interpreter as python3."""
    found = checkout / "found"
    found.mkdir()
    (found / "python3").write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    (found / "python3").chmod(0o755)
    environ = {"PATH": f"{found}:{os.environ['PATH']}"}
    output = run("./bin/runtests", "--quick", cwd=checkout, timeout_s=TESTS_S, environ=environ)
    assert " passed" in output.splitlines()[-1]


def test_the_newest_packages_that_pyproject_allows_pass(tmp_path):
    checkout = copy_to(tmp_path / "checkout")
    run("./bin/lock", cwd=checkout, timeout_s=LOCK_S)
    quick_tests_pass(checkout)


def test_the_lowest_packages_that_pyproject_allows_pass(tmp_path):
    checkout = copy_to(tmp_path / "checkout")
    run("./bin/lock", "--upgrade", "--resolution", "lowest-direct", cwd=checkout, timeout_s=LOCK_S)
    pyproject = tomllib.loads((checkout / "pyproject.toml").read_text())
    lock = (checkout / "requirements/run.txt").read_text()
    for name, lowest in re.findall(r"([\w-]+)>=([\d.]+)", " ".join(pyproject["project"]["dependencies"])):
        assert re.search(rf"^{name}=={re.escape(lowest)}(\.0)* ", lock, re.MULTILINE), f"{name}: not {lowest}"
    quick_tests_pass(checkout)
