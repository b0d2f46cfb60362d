import pytest

from tests.authorization.world import World
from tests.support.both_apis import Site
from tests.support.inline_drives import inline_drives  # noqa: F401
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="package")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as nodes:
        yield Site(nodes.proxy())


@pytest.fixture(scope="package")
def scratch(site):
    return World.open_bucket(site)
