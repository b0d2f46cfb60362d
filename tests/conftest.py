"""Hooks and fixtures that apply to every test."""

import gc
import os
import sys

import pytest
from hypothesis import HealthCheck, settings

from tests.support import idle_clock, ports, records, small_shards, tiers
from tests.support.packages import programs

idle_clock.install()

from objstore.runtime import green  # noqa: E402
from tests.support import identities  # noqa: E402

identities.use_in_this_thread()

# With the default of 700 allocations between collections, the garbage collector takes a tenth of the CPU time.
gc.set_threshold(50_000)

# Hypothesis changes its defaults when the variable CI is set. This profile overrides each of them, so that every
# run has the same examples (the seed is in pytest_configure). On a busy machine any example can be slow.
settings.register_profile(
    "objstore",
    derandomize=False,
    database=None,
    deadline=None,
    print_blob=True,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.load_profile("objstore")

_HERE = os.getpid()
_patch_sockets = green.patch_sockets


def _patch_sockets_of_other_processes() -> None:
    """A command that runs in the process of pytest must not make its sockets green, or the results of later tests
    would depend on the order of the tests."""
    if os.getpid() != _HERE:
        _patch_sockets()


green.patch_sockets = _patch_sockets_of_other_processes


def pytest_addoption(parser, pluginmanager):
    parser.addoption("--memory-engine", action="store_true", help="run tests/functional on the memory engine")
    parser.addoption("--erasure", default="", metavar="K+M", help="erasure-code the policies of the API suites")
    pluginmanager.register(records)
    pluginmanager.register(small_shards)


def pytest_configure(config):
    config.addinivalue_line("markers", "drive_threads: the module's disk calls never run in the hub (inline_drives.py)")
    if config.option.hypothesis_seed is None:
        config.option.hypothesis_seed = os.environ.get("OBJSTORE_TEST_TURN") or "0"
    # Old releases of Hypothesis lack this module.
    if tiers.is_default(config) and (providers := sys.modules.get("hypothesis.internal.conjecture.providers")):
        # Hypothesis parses every imported module for constants to try as inputs, which takes seconds in each process.
        providers.is_local_module_file = lambda path: False


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Marks cases before -m selects tests. A single case that is named on the command line keeps its own markers."""
    if not any("[" in argument for argument in config.args):
        tiers.mark_long_cases(items)


def pytest_collection_finish():
    """Modules and test items live until the end, so the garbage collector need not examine them again."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Adds the processes that died to the report of a failure, because CI keeps no log of a cluster."""
    report = yield
    clusters = sys.modules.get("tests.support.cluster")
    if report.failed and clusters and (deaths := clusters.process_deaths()):
        report.sections.append(("Processes that died", "\n".join(deaths[-20:])))
    return report


@pytest.fixture
def idle_time():
    """Makes timeouts count only idle time, for tests whose peers are green threads of this process."""
    with idle_clock.running():
        yield


@pytest.fixture
def directory_ports():
    """Reserves the ports of the cluster directories in tests/vectors, which all have the same ones."""
    with ports.directory_ports():
        yield


@pytest.fixture(scope="session")
def rsync_program():
    """Returns the path of rsync."""
    return programs({"rsync": "rsync"})["rsync"]
