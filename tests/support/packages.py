"""Programs that tests need but the machine may lack. They are installed with apt if possible, or reported as
missing."""

import fcntl
import functools
import os
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from tests.support import records

INSTALL_S = 600.0


class ToolsMissing(pytest.skip.Exception):
    """A program is missing and cannot be installed, for the given reason.

    A test that does not catch this is skipped, so that all other tests can run without root or apt-get.
    """


def programs(packages: Mapping[str, str]) -> dict[str, Path]:
    """Returns the path of each program. packages maps each program to its Debian package. Raises ToolsMissing."""
    path = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
    missing = [name for name in packages if shutil.which(name, path=path) is None]
    if missing:
        apt_install([packages[name] for name in missing])
    found = {name: shutil.which(name, path=path) for name in packages}
    if absent := [name for name, where in found.items() if where is None]:
        raise ToolsMissing(f"{', '.join(absent)}: apt-get said it installed them, but they are not in PATH")
    for name, package in packages.items():
        records.note("program", f"{name} {_debian_version(package)}".strip())
    return {name: Path(where) for name, where in found.items() if where is not None}


@functools.cache
def _debian_version(package: str) -> str:
    """Returns the upstream version of an installed Debian package, or ""."""
    if shutil.which("dpkg-query") is None:
        return ""
    command = ["dpkg-query", "--show", "--showformat=${source:Upstream-Version}", package]
    return subprocess.run(command, capture_output=True, text=True).stdout


def apt_install(names: Sequence[str]) -> None:
    """Raises ToolsMissing."""
    program = shutil.which("apt-get")
    if program is None or os.geteuid() != 0:
        raise ToolsMissing(f"{', '.join(names)} not installed, and only root may apt-get install them")
    environ = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    # Groups of tests run concurrently, and apt-get fails while another instance is running.
    with open(program, "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        run(["apt-get", "update", "-qq"], environ)
        run(["apt-get", "install", "-y", "-qq", "--no-install-recommends", *names], environ)


def run(command: Sequence[str], environ: Mapping[str, str] | None = None) -> str:
    """Runs an installer to completion, and returns its output. Raises ToolsMissing."""
    try:
        done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=INSTALL_S)
    except subprocess.TimeoutExpired as error:
        raise ToolsMissing(f"{' '.join(command)}: not done within {INSTALL_S:.0f} s") from error
    if done.returncode != 0:
        raise ToolsMissing(f"{' '.join(command)}: exit {done.returncode}: {done.stderr.strip()[-500:]}")
    return done.stdout
