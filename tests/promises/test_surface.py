"""surface.py describes earlier releases, whose modules have other paths, as well as this checkout."""

import os
import subprocess
import sys
import tomllib

import pytest

from tests.installation.checkout import ROOT
from tests.promises import kept, releases, surface


def test_the_script_runs_against_an_earlier_release(tmp_path):
    commit = "85a1b8db"
    if not releases.is_in_history(commit):
        pytest.skip(f"this clone does not have {commit}")
    archive = ["git", "archive", commit, "objstore", "bin", "etc", "pyproject.toml"]
    files = subprocess.run(archive, cwd=ROOT, check=True, capture_output=True).stdout
    subprocess.run(["tar", "-xf", "-", "-C", tmp_path], input=files, check=True)
    write_entry_points(tmp_path)
    environ = {**os.environ, "PYTHONPATH": str(tmp_path)}
    found = subprocess.run([sys.executable, surface.__file__], env=environ, capture_output=True, text=True)
    assert found.returncode == 0, found.stderr
    names = {line.partition(" =")[0] for line in found.stdout.splitlines()}
    assert {"route agent POST /v1/join", "route proxy GET /healthcheck", "command objstore up"} <= names
    assert "setting [DEFAULT] drive_timeout" not in names, "this setting is newer than the release"
    assert names <= {line.partition(" =")[0] for line in kept.read()}


def write_entry_points(checkout):
    """Writes the metadata that an installation would, so that the release can run with this environment's packages."""
    project = tomllib.loads((checkout / "pyproject.toml").read_text())["project"]
    lines = []
    for group, points in {"console_scripts": project["scripts"], **project["entry-points"]}.items():
        lines += [f"[{group}]", *(f"{name} = {target}" for name, target in points.items())]
    metadata = checkout / "objstore-0.dist-info"
    metadata.mkdir()
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: objstore\nVersion: 0\n")
    (metadata / "entry_points.txt").write_text("\n".join(lines))
