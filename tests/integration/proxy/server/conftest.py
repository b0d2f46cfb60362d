import pytest

from objstore.runtime.shared_memory import generations
from tests.support.storage_nodes import STRONG, StorageNodes, eventually


@pytest.fixture
def strong_nodes(tmp_path):
    """Storage servers for one test, where consistency is strong."""
    with StorageNodes(tmp_path, nodes=4, **STRONG).decline_write_channels() as running:
        yield running


@pytest.fixture
def machines(strong_nodes, monkeypatch):
    """Proxies of two machines: no memory tells one what the other has changed. There is a blue container."""
    found = []
    for _ in range(2):
        monkeypatch.setattr(generations, "_shared", None)
        found.append(strong_nodes.proxy())
    blue = {"x-container-meta-colour": "blue"}
    # On a busy machine the first databases of servers that have just started may take longer than node_timeout.
    eventually(lambda: found[0].put("/v1/AUTH_a/c", blue).status in (201, 202), "no container was made")
    strong_nodes.merge_pending_rows()  # This builds its files.
    return found
