import pytest

from objstore.core.policy import ErasureScheme
from tests.support.moves import MoveWorld
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module", params=["2+2", pytest.param("copies", marks=pytest.mark.long)])
def nodes(request, tmp_path_factory):
    """The policy gold has fragments or three replicas. The policy silver has two replicas."""
    scheme = ErasureScheme(2, 2) if request.param == "2+2" else None
    with StorageNodes(tmp_path_factory.mktemp("moves"), consistency="strong", scheme=scheme) as running:
        yield running


@pytest.fixture
def world(nodes):
    made = MoveWorld(nodes)
    yield made
    nodes.refuses = lambda kind, node, environ: False
    made.close()
