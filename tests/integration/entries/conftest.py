import pytest

from objstore.core.policy import ErasureScheme
from tests.support.storage_classes import CLASSES, ClassWorld
from tests.support.storage_nodes import PACKED, StorageNodes
from tests.support.sync_world import write_realms

_SCHEMES = {"copies": None, "coded": ErasureScheme(2, 2, segment_size=4096)}


@pytest.fixture(scope="module", params=["copies", pytest.param("coded", marks=pytest.mark.long)])
def nodes(request, tmp_path_factory):
    """Both policies are packed, and buckets keep their versions as entries."""
    directory = tmp_path_factory.mktemp("entries")
    write_realms(directory)
    options = {"scheme": _SCHEMES[request.param], "classes": CLASSES, "silver_engine": PACKED}
    with StorageNodes(directory, stored_format=5, **options) as running:
        yield running


@pytest.fixture
def world(nodes):
    yield ClassWorld(nodes)
    nodes.refuses = lambda kind, node, environ: False
