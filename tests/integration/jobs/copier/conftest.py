import pytest

from tests.support.copier import CopierWorld
from tests.support.replicas import site_with_own_secrets
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="package")
def own_nodes(tmp_path_factory):
    """A daemon works on all flows of its cluster, so these tests share their servers with no others."""
    with StorageNodes(tmp_path_factory.mktemp("copier"), nodes=3) as nodes:
        yield nodes


@pytest.fixture(scope="package")
def site(tmp_path_factory):
    """A real destination."""
    with StorageNodes(tmp_path_factory.mktemp("destination"), nodes=3) as nodes:
        yield site_with_own_secrets(nodes.proxy(), min_segment_size="1")


@pytest.fixture
def world(own_nodes):
    yield CopierWorld(own_nodes)
    own_nodes.refuses = lambda kind, node, environ: False


@pytest.fixture
def versioned(own_nodes):
    yield CopierWorld(own_nodes, "Enabled")
    own_nodes.refuses = lambda kind, node, environ: False
