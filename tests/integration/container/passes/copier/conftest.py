import pytest

from tests.support.copier import CopierWorld
from tests.support.replicas import FORMAT_PAIRS, nodes_by_format, site_with_own_secrets
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="package")
def own_nodes(tmp_path_factory):
    """A daemon works on all flows of its cluster, so these tests share their servers with no others."""
    with StorageNodes(tmp_path_factory.mktemp("copier"), nodes=3) as nodes:
        yield nodes


@pytest.fixture(scope="package")
def sources(tmp_path_factory):
    """The same for each value of stored_format."""
    with nodes_by_format(tmp_path_factory, nodes=3) as found:
        yield found


@pytest.fixture(scope="package")
def sites(tmp_path_factory):
    """Destinations, by the value of stored_format."""
    with nodes_by_format(tmp_path_factory, nodes=3) as found:
        yield {each: site_with_own_secrets(nodes.proxy(), min_segment_size="1") for each, nodes in found.items()}


@pytest.fixture(params=FORMAT_PAIRS)
def formats(request):
    return request.param


@pytest.fixture
def world(own_nodes):
    yield CopierWorld(own_nodes)
    own_nodes.refuses = lambda kind, node, environ: False


@pytest.fixture
def versioned(own_nodes):
    yield CopierWorld(own_nodes, "Enabled")
    own_nodes.refuses = lambda kind, node, environ: False
