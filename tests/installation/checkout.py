"""Copies of this checkout, whose files and environments a test may change."""

import os
import shutil
import subprocess
from collections.abc import Mapping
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
