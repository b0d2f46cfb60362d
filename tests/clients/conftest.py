"""The clients, and one cluster that is shared by the tests in this directory that inject no faults."""

import pytest

from tests.clients.tools import install
from tests.support.cluster import Cluster


@pytest.fixture(scope="package")
def tools():
    return install()


@pytest.fixture(scope="package")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("clients") / "cluster", reads_drives=True) as found:
        yield found
