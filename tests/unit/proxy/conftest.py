import pytest

from objstore.runtime import generations
from tests.support.peers import ScriptedPeers
from tests.support.storage_nodes import STRONG, StorageNodes


@pytest.fixture
def peers():
    scripted = ScriptedPeers()
    yield scripted
    scripted.shut()


@pytest.fixture
def strong_nodes(tmp_path):
    """Storage servers for one test, where consistency is strong."""
    with StorageNodes(tmp_path, nodes=4, **STRONG) as running:
        yield running


@pytest.fixture
def machines(strong_nodes, monkeypatch):
    """Proxies of two machines: no memory tells one what the other has changed. There is a blue container."""
    found = []
    for _ in range(2):
        monkeypatch.setattr(generations, "_shared", None)
        found.append(strong_nodes.proxy())
    found[0].put("/v1/AUTH_a/c", {"x-container-meta-colour": "blue"})
    return found
