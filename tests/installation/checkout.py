"""Copies of this checkout, whose files and environments a test may change, and the installed Python versions."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

ROOT = Path(__file__).parents[2]
_MADE_HERE = (
    ".git",
    ".venv",
    ".*_cache",
    ".tox",
    ".hypothesis",
    ".test-results",
    "__pycache__",
    "*.egg-info",
    "build",
    "dist",
)
"""What a fresh clone does not have."""


def copy_to(target: Path) -> Path:
    """The files as they are now, committed or not."""
    shutil.copytree(ROOT, target, symlinks=True, ignore=shutil.ignore_patterns(*_MADE_HERE))
    return target


def run(*command: object, cwd: Path, timeout_s: float, environ: Mapping[str, str] | None = None) -> str:
    """What a command prints, which must succeed. Nothing of the environment that runs the tests leads it elsewhere."""
    own = {
        name: value for name, value in os.environ.items() if not name.startswith(("OBJSTORE_", "PYTHON", "VIRTUAL_"))
    }
    words = [str(word) for word in command]
    done = subprocess.run(
        words, cwd=cwd, env={**own, **(environ or {})}, stdin=subprocess.DEVNULL, capture_output=True, text=True,
        timeout=timeout_s,
    )  # fmt: skip
    assert done.returncode == 0, (
        f"{' '.join(words)}: exit {done.returncode}\n{done.stdout[-5000:]}{done.stderr[-5000:]}"
    )
    return done.stdout


def pythons(versions: Sequence[str]) -> dict[str, Path]:
    """Interpreters of this machine by version ("3.12"): those in PATH, and those that pyenv keeps outside of it."""
    found = {}
    for version in versions:
        kept = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv")) / "versions"
        in_path = [Path(folder) / f"python{version}" for folder in os.get_exec_path()]
        for python in [*in_path, *sorted(kept.glob(f"{version}.*/bin/python{version}"))]:
            # pyenv's stand-ins are in PATH for versions that it will not run.
            if os.access(python, os.X_OK) and subprocess.run([python, "-c", ""], capture_output=True).returncode == 0:
                found[version] = python
                break
    return found
