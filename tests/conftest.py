"""Hooks and fixtures that apply to every test."""

import gc
import os

import pytest
from hypothesis import settings

from objstore.http.client.pool import ConnectionPool
from objstore.runtime import green
from tests.support import tiers
from tests.support.packages import programs

# On a busy machine any example can be slow once, which Hypothesis would report as a failure.
settings.register_profile("objstore", deadline=None)
settings.load_profile("objstore")

_NEW_FILES_BEFORE_COLLECTING = 300
_IDLE_CONNECTIONS_MAX = 200
_HERE = os.getpid()
_files_after_collecting = 0
_patch_sockets = green.patch_sockets


def _patch_sockets_of_other_processes() -> None:
    """A command that runs in the process of pytest must not make its sockets green, or the results of later tests
    would depend on the order of the tests."""
    if os.getpid() != _HERE:
        _patch_sockets()


green.patch_sockets = _patch_sockets_of_other_processes


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Runs before -m selects tests. A single case that is named on the command line keeps its own markers."""
    if not any("[" in argument for argument in config.args):
        tiers.mark_long_cases(items)


def pytest_collection_finish():
    """Modules and test items live until the end, so the garbage collector need not examine them again."""
    gc.collect()
    gc.freeze()


@pytest.fixture(autouse=True)
def _close_files_of_stopped_servers():
    """Servers that ran in this process keep their databases open until they are collected, and a process of this size
    rarely runs a full collection by itself."""
    global _files_after_collecting
    if len(os.listdir("/proc/self/fd")) > _files_after_collecting + _NEW_FILES_BEFORE_COLLECTING:
        gc.collect()
        _files_after_collecting = len(os.listdir("/proc/self/fd"))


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
