import pytest

from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), stored_format=5) as running:
        yield running
