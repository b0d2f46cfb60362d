"""Fixtures shared by the tests of the object passes."""

import pytest

from tests.support.clock import SimClock
from tests.support.objects import make_disk_engine
from tests.support.replication import Copies
from tests.support.storage_nodes import StorageNodes


@pytest.fixture
def clock():
    return SimClock()


@pytest.fixture
def engine(tmp_path, clock):
    return make_disk_engine(tmp_path, clock)


@pytest.fixture
def nodes(tmp_path):
    """Storage servers for one test, which may do to them what it likes."""
    with StorageNodes(tmp_path) as running:
        yield running


@pytest.fixture
def copies(nodes):
    return Copies(nodes)
