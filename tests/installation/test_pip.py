"""Installs the package into an empty environment with pip, and runs a cluster from it in any directory."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.installation.checkout import copy_to, run
from tests.support.ports import PortBlock

pytestmark = pytest.mark.cluster
INSTALL_S = 600.0
COMMAND_S = 60.0


def files_in(directory):
    return {path.relative_to(directory): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def archived(source):
    return str(source)


def cloned(source):
    def git(*words):
        identity = ("-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "init.defaultBranch=main")
        subprocess.run(["git", *identity, *words], cwd=source, check=True, capture_output=True)

    git("init")
    git("add", "--all")
    git("commit", "--message", "a release")
    return f"git+file://{source}"


@pytest.mark.long
@pytest.mark.parametrize("way", [archived, cloned])
def test_an_installed_package_starts_a_cluster_from_any_directory(way, tmp_path):
    environment, elsewhere, data = tmp_path / "environment", tmp_path / "elsewhere", tmp_path / "data"
    elsewhere.mkdir()
    run(sys.executable, "-m", "venv", "--without-pip", environment, cwd=elsewhere, timeout_s=INSTALL_S)
    pip = (sys.executable, "-m", "pip", "--python", environment, "--quiet", "--disable-pip-version-check")
    run(*pip, "install", "--no-compile", way(copy_to(tmp_path / "source")), cwd=elsewhere, timeout_s=INSTALL_S)

    def objstore(*arguments):
        environ = {"OBJSTORE_CLUSTER": str(data)}
        return run(environment / "bin/objstore", *arguments, cwd=elsewhere, timeout_s=COMMAND_S, environ=environ)

    samples = Path(objstore("config", "samples").strip())
    assert samples == environment / "share/objstore"
    assert files_in(samples) == files_in(tmp_path / "source/etc")

    ports = PortBlock()
    try:
        size = ("--nodes", 1, "--replicas", 1, "--part-power", 4)
        objstore("up", data, "--detach", "--port", ports.first, "--node-port", ports.first + 1, *size)
        (elsewhere / "cat").write_text("meow")
        objstore("cp", "cat", "objstore:photos/cat")
        objstore("cp", "objstore:photos/cat", "back")
        assert (elsewhere / "back").read_text() == "meow"
    finally:
        objstore("down", data)
        ports.release()
