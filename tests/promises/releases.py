"""Earlier releases, checked out from git and installed as their users do, with their own bin/objstore."""

import os
import subprocess
import sys
from pathlib import Path

from tests.installation.checkout import ROOT, run
from tests.support.packages import apt_install

COMMITS = {
    "0.1": "e9f9145",
    "0.2": "85a1b8db",
    "0.3": "e876efb6",
    "0.4": "99938818",
    "0.5": "6255447a",
    "0.6": "b03285a7",
}
"""The commit of each release."""
OLDEST = COMMITS["0.1"]
"""Whose nodes work together with those of today."""
_INSTALL_S = 600.0
_PACKAGES = Path(__file__).with_name("packages")
"""Exact versions for releases that have no requirements/ of their own, a file for each."""


def is_in_history(commit: str) -> bool:
    """A shallow clone has only the last commits, an archive none."""
    found = subprocess.run(["git", "cat-file", "-e", f"{commit}^{{commit}}"], cwd=ROOT, capture_output=True)
    return found.returncode == 0


def system_python() -> str:
    """Returns the interpreter on which users ran the earlier releases. Raises ToolsMissing.

    Release 0.1 also needs os.RWF_NOWAIT, which conda-forge's builds lack.
    """
    python = "/usr/bin/python3"
    if not os.path.exists(python) or subprocess.run([python, "-c", "import ensurepip"], capture_output=True).returncode:
        apt_install(["python3-venv"])
    return python


def installed(commit: str, checkout: Path, python: str = sys.executable) -> Path:
    """Returns the commit's `objstore` command, in a new directory with its own environment of this interpreter."""
    checkout.mkdir()
    files = subprocess.run(["git", "archive", commit], cwd=ROOT, check=True, capture_output=True).stdout
    subprocess.run(["tar", "-xf", "-", "-C", checkout], input=files, check=True)
    packages = _PACKAGES / f"{commit}.txt"
    environ = {"PIP_CONSTRAINT": str(packages)} if packages.exists() else {}
    # By default on the Python that runs this: a benchmark is to compare commits, not builds of Python.
    environ["PATH"] = os.pathsep.join([str(Path(python).parent), *os.get_exec_path()])
    subprocess.run([python, "-m", "venv", checkout / ".venv"], check=True)
    run("./bin/objstore", "--version", cwd=checkout, timeout_s=_INSTALL_S, environ=environ)
    return checkout / "bin" / "objstore"
