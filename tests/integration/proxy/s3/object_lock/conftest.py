import pytest

from tests.support.object_lock import LockedBucket, NodesWithClocks
from tests.support.s3_site import S3Site
from tests.support.sync_world import write_realms


@pytest.fixture(scope="module")
def running_nodes(tmp_path_factory):
    directory = tmp_path_factory.mktemp("lock")
    write_realms(directory)
    with NodesWithClocks(directory) as running:
        yield running


@pytest.fixture
def nodes(running_nodes):
    yield running_nodes
    running_nodes.ahead_days = {}
    running_nodes.refuses = lambda *_: False


@pytest.fixture
def s3(nodes):
    return S3Site(nodes.proxy(), min_segment_size="1")


@pytest.fixture
def locked(s3):
    return LockedBucket(s3)
