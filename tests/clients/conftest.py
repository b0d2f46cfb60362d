"""The clients, and one cluster that is shared by the tests in this directory that inject no faults."""

from contextlib import ExitStack

import pytest

from tests.clients.machine import Machine
from tests.clients.tools import install
from tests.support.cluster import Cluster
from tests.support.namespaces import why_not


@pytest.fixture(scope="package")
def tools():
    return install()


@pytest.fixture(scope="package")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("clients") / "cluster", reads_drives=True) as found:
        yield found


@pytest.fixture
def machine(tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    with ExitStack() as stack:
        yield Machine(tmp_path, stack)
