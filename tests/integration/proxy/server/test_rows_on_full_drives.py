"""A write that is stored, but whose row does not fit on the container's drives, reports that the store is full."""

import pytest

from objstore.core.wire.probe import DriveSpace
from objstore.http.wsgi import drive_probe
from objstore.http.wsgi.free_space import lacks_space
from objstore.proxy.server.consistency import row_quorum
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(
        tmp_path_factory.mktemp("rows"), error_suppression_limit="1000"
    ).decline_write_channels() as running:
        yield running


@pytest.fixture(autouse=True)
def own_request():
    """A pipeline clears this value for each request, but these tests call the proxy without one."""
    yield
    lacks_space.set(False)


def is_row(kind, node, environ):
    return kind == "container" and environ["REQUEST_METHOD"] not in ("GET", "HEAD", "TIMES", "PROBE")


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
@pytest.mark.parametrize(("free_bytes", "status"), [(0, 507), (4096, 503)])
def test_the_status_names_the_cause_of_a_missing_row(nodes, monkeypatch, method, free_bytes, status):
    monkeypatch.setattr(row_quorum, "_PAUSES_S", (0.0,))
    proxy = nodes.proxy()
    path = f"{proxy.new_container()}/o"
    assert proxy.put(path, body=bytes(100_000)).status == 201
    monkeypatch.setattr(nodes, "refuses", is_row)
    monkeypatch.setattr(drive_probe, "drive_space", lambda *_: DriveSpace(free_bytes, "1"))

    assert (proxy.put(path, body=bytes(100_000)) if method == "PUT" else proxy.delete(path)).status == status
