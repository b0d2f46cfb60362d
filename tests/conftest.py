"""Hooks and fixtures that apply to every test."""

import gc
import os

import pytest
from hypothesis import settings

from objstore.http.client.pool import ConnectionPool
from objstore.runtime import green
from tests.support.packages import programs

# On a busy machine any example can be slow once, which Hypothesis would report as a failure.
settings.register_profile("objstore", deadline=None)
settings.load_profile("objstore")

_OPEN_FILES_BEFORE_COLLECTING = 600
_IDLE_CONNECTIONS_MAX = 200
_HERE = os.getpid()
_patch_sockets = green.patch_sockets


def _patch_sockets_of_other_processes() -> None:
    """A command that runs in the process of pytest must not make its sockets green, or the results of later tests
    would depend on the order of the tests."""
    if os.getpid() != _HERE:
        _patch_sockets()


green.patch_sockets = _patch_sockets_of_other_processes


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Applies the long_except marker, before -m selects tests."""
    is_whole = not any("[" in argument for argument in config.args)
    missing = {}
    for item in items:
        if marker := item.get_closest_marker("long_except"):
            missing.setdefault(item.nodeid.partition("[")[0], set(marker.args)).discard(item.callspec.id)
            if item.callspec.id not in marker.args:
                item.add_marker(pytest.mark.long)
    if is_whole and (unknown := {test: ids for test, ids in missing.items() if ids}):
        raise pytest.UsageError(f"long_except names cases that do not exist: {unknown}")


def pytest_collection_finish():
    """Modules and test items live until the end, so the garbage collector need not examine them again."""
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="module", autouse=True)
def _close_files_of_stopped_servers():
    """Servers that ran in this process keep their databases open until they are collected, and a process of this size
    rarely runs a full collection by itself."""
    if len(os.listdir("/proc/self/fd")) > _OPEN_FILES_BEFORE_COLLECTING:
        gc.collect()


@pytest.fixture(autouse=True)
def _close_idle_connections():
    """A proxy keeps its idle connections for 45 seconds. Tests that each create a proxy would meanwhile exhaust the
    file descriptors of the process."""
    yield
    if ConnectionPool.idle_in_all() > _IDLE_CONNECTIONS_MAX:
        for pool in list(ConnectionPool._all):
            pool.close()


@pytest.fixture(scope="session")
def rsync_program():
    """Returns the path of rsync."""
    return programs({"rsync": "rsync"})["rsync"]
