"""Fixtures shared by the tests of the object passes."""

import pytest

from tests.support.replication import Copies
from tests.support.storage_nodes import StorageNodes
from tests.unit.object.conftest import only_files  # noqa: F401
from tests.unit.object.passes.conftest import clock, engine  # noqa: F401


@pytest.fixture
def nodes(tmp_path):
    """Storage servers for one test, which may do to them what it likes."""
    with StorageNodes(tmp_path, consistency="available") as running:
        yield running


@pytest.fixture
def copies(nodes):
    return Copies(nodes)
