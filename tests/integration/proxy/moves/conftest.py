import pytest

from objstore.core.policy import ErasureScheme
from tests.support.moves import MoveWorld
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module", params=["2+2", pytest.param("copies", marks=pytest.mark.long)])
def nodes(request, tmp_path_factory, stored_format):
    """The policy gold is packed, and has fragments or three replicas. The policy silver has two replicas in files."""
    gold = {"engine": "egg:objstore#packed", "scheme": ErasureScheme(2, 2) if request.param == "2+2" else None}
    with StorageNodes(
        tmp_path_factory.mktemp("moves"), consistency="strong", stored_format=stored_format, **gold
    ) as running:
        yield running


@pytest.fixture
def world(nodes):
    made = MoveWorld(nodes)
    yield made
    nodes.refuses = lambda kind, node, environ: False
    made.close()
