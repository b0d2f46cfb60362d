"""A PUT counts as overwritten only if listings include the later write, which may itself be unacknowledged."""

import json

import pytest

from objstore.core.policy import ErasureScheme
from objstore.proxy.consistency import row_quorum
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module", params=[None, ErasureScheme(2, 2)], ids=["copies", "2+2"])
def nodes(request, tmp_path_factory):
    settings = {"consistency": "strong", "error_suppression_limit": "1000"}
    with StorageNodes(tmp_path_factory.mktemp("rows"), scheme=request.param, **settings) as running:
        yield running


def is_row(kind, node, environ):
    return kind == "container" and environ["REQUEST_METHOD"] in ("PUT", "DELETE", "UPDATE")


@pytest.mark.parametrize("size", [0, 100_000])
@pytest.mark.parametrize(("later_method", "listing"), [("PUT", ["o"]), ("DELETE", [])])
def test_an_overwritten_put_needs_the_row_of_the_later_write(nodes, monkeypatch, size, later_method, listing):
    monkeypatch.setattr(row_quorum, "_PAUSES_S", (0.0,))
    proxy = nodes.proxy()
    container = proxy.new_container()
    path = f"{container}/o"
    if later_method == "DELETE":
        proxy.put(path, body=b"old")
    earlier = {"X-Timestamp": proxy.app._services.clock.now().internal}

    with monkeypatch.context() as outage:
        outage.setattr(nodes, "refuses", is_row)
        assert proxy.request(later_method, path).status == 503
        statuses = [proxy.put(path, earlier, body=bytes(size)).status]
    statuses.append(proxy.put(path, earlier, body=bytes(size)).status)

    assert statuses == [503, 202]
    assert [row["name"] for row in json.loads(proxy.get(container).body)] == listing
