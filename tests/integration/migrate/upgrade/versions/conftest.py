import pytest

from tests.support.encryption import encrypting
from tests.support.linked_buckets import Faults
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes")) as running:
        yield running


@pytest.fixture
def faults():
    return Faults()


@pytest.fixture
def s3(nodes, faults):
    return S3Site(nodes.proxy(), inside=lambda app: faults(encrypting(app)))
