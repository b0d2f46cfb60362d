"""A PUT counts as overwritten only if listings include the later write, which may itself be unacknowledged."""

import json

import pytest

from objstore.core.policy import ErasureScheme
from objstore.core.wire.update_targets import AGAIN
from objstore.object.handlers.commit import VersionCommits
from objstore.proxy.server.consistency import row_quorum
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.usefixtures("low_threshold")


@pytest.fixture(scope="module", params=[None, ErasureScheme(2, 2)], ids=["copies", "2+2"])
def nodes(request, tmp_path_factory):
    settings = {"consistency": "strong", "error_suppression_limit": "1000"}
    with StorageNodes(
        tmp_path_factory.mktemp("rows"), scheme=request.param, **settings
    ).decline_write_channels() as running:
        yield running


def is_row(kind, node, environ):
    return kind == "container" and environ["REQUEST_METHOD"] in ("PUT", "DELETE", "UPDATE")


@pytest.mark.long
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


@pytest.mark.long
@pytest.mark.parametrize("lagging", range(4))
def test_a_lagging_replica_does_not_leave_an_older_version_listed(nodes, monkeypatch, lagging):
    monkeypatch.setattr(row_quorum, "_PAUSES_S", (0.0,))
    proxy = nodes.proxy()
    container = proxy.new_container()
    path = f"{container}/o"
    proxy.put(path, body=b"1")
    earlier = {"X-Timestamp": proxy.app._services.clock.now().internal}
    with monkeypatch.context() as outage:
        outage.setattr(nodes, "refuses", lambda *request: is_row(*request) or request[:2] == ("object", lagging))
        assert proxy.put(path, body=b"333").status == 503

    assert proxy.put(path, earlier, body=b"22").status == 202

    # The last write is unacknowledged, so the listing may show the acknowledged one instead.
    assert [row["bytes"] for row in json.loads(proxy.get(container).body)] in ([2], [3])
    assert proxy.get(path).body == b"333"


@pytest.mark.sampled
@pytest.mark.parametrize("override", [{}, {"X-Backend-Container-Update-Override-Size": "7"}], ids=["plain", "override"])
def test_a_put_with_the_same_timestamp_lists_the_stored_object(nodes, monkeypatch, override):
    monkeypatch.setattr(row_quorum, "_PAUSES_S", (0.0,))
    proxy = nodes.proxy()
    container = proxy.new_container()
    path, same = f"{container}/o", {"X-Timestamp": proxy.app._services.clock.now().internal}
    with monkeypatch.context() as outage:
        outage.setattr(nodes, "refuses", is_row)
        assert proxy.put(path, same, body=b"1").status == 503

    assert proxy.put(path, same | override, body=b"22").status == 202

    assert [row["bytes"] for row in json.loads(proxy.get(container).body)] == [1]
    assert proxy.get(path).body == b"1"


@pytest.mark.parametrize("nodes", [ErasureScheme(2, 2)], ids=["2+2"], indirect=True)
def test_a_refused_commit_does_not_count_as_a_delivered_row(nodes, monkeypatch):
    monkeypatch.setattr(row_quorum, "_PAUSES_S", (0.0,))
    proxy = nodes.proxy()
    path = f"{proxy.new_container()}/o"
    monkeypatch.setattr(nodes, "refuses", is_row)
    monkeypatch.setattr(VersionCommits, "_is_of_another_write", lambda _, request, *rest: bool(request.header(AGAIN)))

    assert proxy.put(path, body=b"1").status == 503
