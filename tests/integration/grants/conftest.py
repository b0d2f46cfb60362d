import pytest

from tests.support.changing_users import OWNER, ChangingSite
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="package")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as nodes:
        yield ChangingSite(nodes.proxy(), tmp_path_factory.mktemp("directory") / "cluster")


@pytest.fixture
def bucket(site):
    """A private bucket of the account `main`, with the object `a`."""
    name = site.bucket()
    assert site.s3(OWNER, "PUT", f"/{name}/a", b"content").status == 200
    return name
