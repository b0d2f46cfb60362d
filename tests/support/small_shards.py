"""The option --shard-size, with which every Cluster of a run splits its buckets at a few names.

The run fails unless a bucket was really split, and states how many were.
"""

import pytest

INTERVAL_S = 1
size: int | None = None
"""The value of the option."""
_split: set[str] = set()


def configure(cluster, shard_size: int) -> None:
    """Makes a cluster split its buckets as soon as they exceed this number of names. Call it before start()."""
    cluster.configure("container-sharder", "shard_size", shard_size, kind="container")
    cluster.configure("container-sharder", "interval", INTERVAL_S, kind="container")


def note_splits(cluster) -> None:
    """Records the containers that have been split. Their databases have an epoch, which outlasts their deletion."""
    _split.update(path.name for path in cluster.directory.root.glob("**/containers/*/*/*/*_*.db"))


def pytest_addoption(parser):
    parser.addoption("--shard-size", type=int, metavar="N", help="split the buckets of all clusters at N names")


def pytest_configure(config):
    global size
    size = config.getoption("--shard-size")


def pytest_sessionfinish(session):
    if size is not None and not _split and session.exitstatus == pytest.ExitCode.OK:
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(terminalreporter):
    if size is not None:
        terminalreporter.write_line(f"--shard-size {size}: {len(_split)} containers were split", red=not _split)
