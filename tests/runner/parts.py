"""The parts of the default run and of the complete run. A part is one process, and the slowest parts come first."""

import shlex
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class Part:
    """arguments: Those of pytest, or of Python if the part has no tests. on_disk: Its files must not be in memory."""

    name: str
    arguments: tuple[str, ...]
    on_disk: bool = False
    has_tests: bool = True


GROUPS = {
    "promises": "tests/promises",
    "integration": "tests/integration --ignore=tests/integration/proxy",
    "filters": "tests/integration/proxy/middleware tests/integration/proxy/s3",
    "cluster": "tests/cluster",
    "functional": "tests/functional",
    "generated": "tests/model tests/sim tests/damage tests/authorization tests/crash tests/property",
    "unit": "tests/unit",
    "s3": "tests/s3",
    "proxy": "tests/integration/proxy/server",
    "clients": "tests/clients tests/installation",
    "browser": "tests/browser",
}
"""Every test belongs to exactly one group, so that no file is collected twice."""
ON_DISK = ("cluster", "promises")
"""The groups that test a real file system. The servers of the others would only wait for their syncs."""
LARGE = ("s3", "functional", "clients", "browser")
"""The groups whose long tests store gigabytes."""
BY_FILE = ("cluster", "promises", "generated", "clients")
"""With their long tests, these groups would outlast the others by far, so each of their files becomes a part."""
SLOWEST_FILES = (
    "test_sim",
    "test_model",
    "test_environments",
    "test_damage",
    "test_opening",
    "test_upgrade",
    "test_soak",
    "test_policies",
    "test_s3_clients",
    "test_their_suites",
    "test_containers",
    "test_pip",
)
VARIANTS = {
    "apis-erasure": "tests/functional tests/s3 --erasure 2+2",
    "apis-memory": "tests/functional --memory-engine",
    "apis-shards": "tests/functional tests/s3 --shard-size 10",
}
"""The default tests of the API suites on other clusters than that of `objstore up`, for the complete run."""
CHECKS = (Part("types", ("-m", "mypy"), has_tests=False),)
_NOT_LONG = ("-m", "not long")


def default_parts():
    groups = [Part(name, (*shlex.split(words), *_NOT_LONG), name in ON_DISK) for name, words in GROUPS.items()]
    return [*groups, *CHECKS]


def all_parts():
    first, whole, last = [], [], []
    for name, words in GROUPS.items():
        on_disk = name in ON_DISK + LARGE
        if name not in BY_FILE:
            whole.append(Part(name, tuple(shlex.split(words)), on_disk))
            continue
        for file in (file for suite in words.split() for file in _test_files(suite)):
            part = Part(".".join(file.with_suffix("").parts[1:]), (str(file),), on_disk)
            (first if file.stem in SLOWEST_FILES else last).append(part)
    variants = [Part(name, (*shlex.split(words), *_NOT_LONG)) for name, words in VARIANTS.items()]
    return [*first, *whole, *variants, *last, *CHECKS]


def _test_files(suite):
    return [file.relative_to(ROOT) for file in sorted((ROOT / suite).rglob("test_*.py"))]
