"""Strong reads and conditional writes while a drive may have lost what it acknowledged, over real storage servers."""

import json
import shutil
from unittest.mock import patch

import pytest

from objstore.backend.consistency.sync_state import SyncStateStore, mark_stale
from objstore.backend.peers.database_replication import DatabasePeers
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.http.client.pool import ConnectionPool
from objstore.replication import backfill
from objstore.replication.backfill import Backfill
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.fs import Fs
from tests.support.identities import KEYED
from tests.support.packed import write_only_files
from tests.support.storage_nodes import Away, StorageNodes, forget_settings
from tests.support.sync_states import make_stale

pytestmark = pytest.mark.usefixtures("low_threshold")

CONTAINER, PATH = "/v1/AUTH_a/c", "/v1/AUTH_a/c/o"


@pytest.fixture(autouse=True)
def objects_are_files(monkeypatch):
    """These tests exchange or inspect the objects of a running server."""
    write_only_files(monkeypatch)


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    monkeypatch.setattr(backfill, "RING_KNOWN_S", 0.0)
    with StorageNodes(tmp_path, nodes=4, consistency="strong").decline_write_channels() as running:
        yield running


@pytest.fixture
def proxy(nodes):
    proxy = nodes.proxy()
    proxy.put(CONTAINER)
    return proxy


def places(proxy, kind):
    services = proxy.app._services
    place = (
        services.object_place(0, "AUTH_a", "c", "o") if kind == "object" else services.container_place("AUTH_a", "c")
    )
    return [node.id for node in place.primaries]


def lose(nodes, number, kind):
    """Its drive is emptied, as far as this kind goes."""
    drive = nodes.device_root(number) / f"sd{number}"
    for partition in list(drive.glob(f"{kind}s/[0-9]*")):  # A running object server keeps its empty log.
        shutil.rmtree(partition, ignore_errors=True)
    forget_settings(drive, f"{kind}s")
    mark_stale(Fs(), drive)


def catch_up(nodes, number, kind):
    """Runs a backfill as the node's replicator does. Returns the number of partitions that are still stale."""
    clock, timeouts = SystemClock(), Timeouts(5.0, 20.0)
    calls = ReplicateCalls(NodeClient("test", timeouts, ConnectionPool(KEYED)))
    peers = DatabasePeers(ConnectionPool(KEYED), conn_timeout_s=5.0, node_timeout_s=20.0)
    ask = peers.catch_up if kind == "container" else lambda node, *question: calls.catch_up(node, 0, *question)
    votes = SyncStateStore(nodes.device_root(number), nodes.directory, f"{kind}s", clock)
    replicator = Backfill(votes, Fs(), clock, ask)
    lacking = replicator.lacking(f"sd{number}", load(nodes.directory / f"{kind}.ring.gz"), number)
    return replicator.catch_up(f"sd{number}", lacking)


KINDS = pytest.mark.parametrize("kind", ["object", "container"])


@pytest.fixture
def hurt(nodes, proxy, kind):
    """Of the three primaries one has missed the last write, and one has lost it; the third has it."""
    behind, lost, holder = places(proxy, kind)
    proxy.put(f"{CONTAINER}/first", body=b"a")
    # An object server would notice that its log has been exchanged.
    refusing = patch.object(nodes, "refuses", lambda of, node, _: of == kind and node not in (lost, holder))
    with refusing if kind == "object" else Away(nodes, behind, "containers"):
        assert proxy.put(PATH, body=b"new").status == 201
    lose(nodes, lost, kind)
    return behind, lost, holder


def shown(proxy, kind):
    if kind == "object":
        return {(answer.status, answer.body) for answer in (proxy.get(PATH) for _ in range(6))}
    answers = [proxy.request("GET", CONTAINER) for _ in range(6)]
    return {
        (each.status, *(row["name"] for row in json.loads(each.body))) for each in answers if each.status == 200
    } | {(each.status,) for each in answers if each.status != 200}


WHOLE = {"object": {(200, b"new")}, "container": {(200, "first", "o")}}


@pytest.mark.long
@KINDS
def test_a_write_that_one_has_missed_and_one_has_lost_is_seen(nodes, proxy, kind, hurt):
    assert shown(proxy, kind) == WHOLE[kind]


@pytest.mark.long
@KINDS
def test_nothing_is_promised_while_the_one_who_has_it_is_away(nodes, proxy, kind, hurt):
    nodes.unplug(hurt[2])
    assert {answer[0] for answer in shown(proxy, kind)} == {503}


@KINDS
def test_a_backfilled_replica_counts_again(nodes, proxy, kind, hurt):
    assert {catch_up(nodes, hurt[1], each) for each in {kind, "container"}} == {0}  # A read needs the settings too.
    nodes.unplug(hurt[2])
    assert shown(proxy, kind) == WHOLE[kind]


@KINDS
def test_it_does_not_before_all_others_have_brought_what_they_have(nodes, proxy, kind, hurt):
    nodes.unplug(hurt[2])
    assert catch_up(nodes, hurt[1], kind) > 0
    assert {answer[0] for answer in shown(proxy, kind)} == {503}


@pytest.mark.long
@KINDS
def test_where_all_are_stale_what_is_left_counts(nodes, proxy, kind, hurt):
    for number in hurt[::2]:
        make_stale(nodes.device_root(number) / f"sd{number}")
    assert shown(proxy, kind) == WHOLE[kind]


@pytest.mark.long
@pytest.mark.parametrize("kind", ["container"])
def test_a_listing_is_not_read_from_a_replica_lost_since_the_first_query(nodes, proxy, kind):
    behind, _, away = places(proxy, kind)
    nodes.unplug(away)
    with Away(nodes, behind, "containers"):
        assert proxy.put(PATH, body=b"new").status == 201
    asked = []

    def refuses(_, number, environ):
        if environ["REQUEST_METHOD"] == "GET":
            asked.append(number)
            if asked.count(number) == 2:
                lose(nodes, number, kind)
        return False

    nodes.refuses = refuses
    assert proxy.request("GET", CONTAINER).status == 503


@pytest.mark.long
def test_a_post_that_found_no_container_does_not_show_in_the_next(nodes, proxy):
    behind, _, away = places(proxy, "container")
    with Away(nodes, behind, "containers"):
        assert proxy.delete(CONTAINER).status == 204
    assert proxy.post(CONTAINER, {"X-Container-Meta-Colour": "blue"}).status == 404
    assert proxy.put(CONTAINER).status in (201, 202)
    nodes.unplug(away)
    assert "x-container-meta-colour" not in proxy.head(CONTAINER).headers


CHANGES = {
    "PUT": (lambda proxy: proxy.put(PATH, body=b"newer").status, 201),
    "large PUT": (lambda proxy: proxy.put(PATH, body=b"x" * 100_000).status, 201),
    "POST": (lambda proxy: proxy.post(PATH, {"X-Object-Meta-Colour": "blue"}).status, 202),
    "DELETE": (lambda proxy: proxy.delete(PATH).status, 204),
}


@pytest.mark.long
@pytest.mark.parametrize("kind", ["object"])
@pytest.mark.parametrize("change, status", CHANGES.values(), ids=CHANGES)
def test_a_write_needs_a_majority_that_would_know_of_something_later(nodes, proxy, kind, hurt, change, status):
    for number in hurt[::2]:
        make_stale(nodes.device_root(number) / f"sd{number}")
    assert change(proxy) == status  # All of them together know.
    nodes.unplug(hurt[2])
    assert change(proxy) == 503


@pytest.mark.long
@pytest.mark.parametrize("kind", ["container"])
def test_a_container_is_not_deleted_by_who_may_have_lost_its_rows(nodes, proxy, kind, hurt):
    nodes.unplug(hurt[2])
    assert proxy.delete(CONTAINER).status == 503


@pytest.mark.long
@pytest.mark.parametrize("kind", ["object"])
def test_who_may_have_forgotten_a_promise_does_not_count(nodes, proxy, kind, hurt):
    etag = proxy.head(PATH).headers["etag"]
    assert proxy.put(PATH, {"If-Match": etag}, body=b"newer").status == 201
    nodes.unplug(hurt[2])
    assert proxy.put(PATH, {"If-None-Match": "*"}, body=b"mine").status == 503
