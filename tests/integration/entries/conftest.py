import pytest

from objstore.core.policy import ErasureScheme
from tests.support.storage_classes import CLASSES, ClassWorld
from tests.support.storage_nodes import StorageNodes
from tests.support.sync_world import write_realms

_SCHEMES = {"copies": None, "coded": ErasureScheme(2, 2, segment_size=4096)}


@pytest.fixture(scope="module", params=["copies", pytest.param("coded", marks=pytest.mark.long)])
def nodes(request, tmp_path_factory):
    directory = tmp_path_factory.mktemp("entries")
    write_realms(directory)
    with StorageNodes(directory, scheme=_SCHEMES[request.param], classes=CLASSES) as running:
        yield running


@pytest.fixture
def world(nodes):
    yield ClassWorld(nodes)
    nodes.refuses = lambda kind, node, environ: False
