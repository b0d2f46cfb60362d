"""Prints the groups of tests that bin/runtests runs side by side: python -m tests.support.groups [--all]

Each line has a group's name, the place of its files ("memory" or "disk"), and its arguments for pytest. The slowest
groups come first.
"""

import sys
from pathlib import Path

GROUPS = {
    "apis": "tests/functional tests/s3",
    "cluster": "tests/cluster tests/promises",
    "integration": "tests/integration --ignore=tests/integration/proxy --ignore=tests/integration/middleware "
    "--ignore=tests/integration/s3",
    "proxy": "tests/integration/proxy",
    "unit": "tests/unit",
    "generated": "tests/sim tests/authorization tests/crash tests/property",
    "clients": "tests/clients tests/installation",
    "filters": "tests/integration/middleware tests/integration/s3",
    "browser": "tests/browser",
}
LARGE = ("apis", "clients", "browser")
"""The groups whose long tests store gigabytes."""
SPLIT = ("cluster", "generated", "clients")
"""With their long tests, these groups would outlast the others by far, so each of their files becomes a group."""
SLOWEST_FILES = (
    "test_sim",
    "test_environments",
    "test_upgrade",
    "test_soak",
    "test_policies",
    "test_swift_sharder",
    "test_s3_clients",
    "test_containers",
    "test_swift_erasure",
    "test_pip",
)


def rows(has_long_tests):
    """Returns the name, the place and the arguments of each group."""
    first, whole, last = [], [], []
    for name, suites in GROUPS.items():
        place = "disk" if name == "cluster" or (has_long_tests and name in LARGE) else "memory"
        if not (has_long_tests and name in SPLIT):
            whole.append((name, place, suites))
            continue
        for file in (file for suite in suites.split() for file in sorted(Path(suite).rglob("test_*.py"))):
            row = ".".join(file.with_suffix("").parts[1:]), place, str(file)
            (first if file.stem in SLOWEST_FILES else last).append(row)
    return first + whole + last


def main(arguments):
    suites = {f"tests/{file.parts[1]}" for file in Path("tests").rglob("test_*.py")}
    if forgotten := suites.difference(*map(str.split, GROUPS.values())):
        sys.exit(f"No group in tests/support/groups.py runs {', '.join(sorted(forgotten))}.")
    for row in rows("--all" in arguments):
        print(*row)


if __name__ == "__main__":
    main(sys.argv[1:])
