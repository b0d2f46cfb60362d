"""surface.py describes earlier releases, whose modules have other paths, as well as this checkout."""

import subprocess

import pytest

from tests.promises import kept, releases, surface


@pytest.mark.long
def test_the_script_runs_against_an_earlier_release(tmp_path):
    commit, checkout = "85a1b8db", tmp_path / "release"
    if not releases.is_in_history(commit):
        pytest.skip(f"this clone does not have {commit}")
    releases.installed(commit, checkout)
    command = [checkout / ".venv/bin/python", surface.__file__]
    found = subprocess.run(command, cwd=checkout, capture_output=True, text=True)
    assert found.returncode == 0, found.stderr
    names = {line.partition(" =")[0] for line in found.stdout.splitlines()}
    assert {"route agent POST /v1/join", "route proxy GET /healthcheck", "command objstore up"} <= names
    assert "setting [DEFAULT] drive_timeout" not in names, "this setting is newer than the release"
    removed = {f"route agent PUT /v1/{name}" for name in ("access-keys", "token-key", "users")}
    assert names - removed <= {line.partition(" =")[0] for line in kept.read()}
