import pytest

from objstore.core.policy import ErasureScheme
from tests.support.storage_classes import CLASSES, ClassWorld
from tests.support.storage_nodes import StorageNodes

_HOMES = {"copies": {}, "coded": {"scheme": ErasureScheme(2, 2, segment_size=4096)}}


@pytest.fixture(scope="module", params=["copies", pytest.param("coded", marks=pytest.mark.long)])
def nodes(request, tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("classes"), classes=CLASSES, **_HOMES[request.param]) as running:
        yield running


@pytest.fixture
def world(nodes):
    yield ClassWorld(nodes)
    nodes.refuses = lambda kind, node, environ: False
