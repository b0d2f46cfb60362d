"""Runs the object engine's test suites on a fresh mount of each supported file system. They usually run on tmpfs."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.packages import programs

pytestmark = pytest.mark.cluster

ROOT = Path(__file__).parents[2]
SUITES = (
    "tests/unit/storage",
    "tests/unit/object",
    "tests/integration/storage",
    "tests/integration/object",
    "tests/unit/test_fs.py",
)
IMAGE_BYTES = 600 << 20  # xfs refuses less than 300 MiB; ext4 has blocks of 4 KiB, as on any disk, from 512 MiB on.
MAKERS = {"ext4": ("mkfs.ext4", "e2fsprogs"), "xfs": ("mkfs.xfs", "xfsprogs")}


@pytest.fixture
def mounted(tmp_path):
    """mounted(kind) → an empty directory on a new file system of that kind."""
    points = []

    def mount(kind):
        point = tmp_path / kind
        point.mkdir()
        command = ["mount", "-o", "loop", image_of(kind, tmp_path / "image"), point]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode != 0:
            pytest.skip(f"{kind} cannot be mounted, as it can on a machine of one's own: {done.stderr.strip()}")
        points.append(point)
        return point

    yield mount
    for point in points:
        subprocess.run(["umount", "--lazy", point], check=True)


def image_of(kind, path):
    program, package = MAKERS[kind]
    maker = programs({program: package})[program]
    with open(path, "wb") as image:
        image.truncate(IMAGE_BYTES)
    subprocess.run([maker, "-q", path], check=True, capture_output=True)
    return path


@pytest.mark.long
@pytest.mark.parametrize("kind", MAKERS)
def test_the_engine_keeps_its_contract(mounted, kind):
    if os.geteuid() != 0:
        pytest.skip("only root may mount file systems: run this as root")
    directory = mounted(kind)
    options = ["-p", "no:cacheprovider", "-m", "not long", f"--basetemp={directory}/tests"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, *SUITES],
        cwd=ROOT,
        env={**os.environ, "TMPDIR": str(directory)},
        capture_output=True,
        text=True,
        timeout=1200,
    )
    assert done.returncode == 0, done.stdout[-4000:] + done.stderr[-2000:]
