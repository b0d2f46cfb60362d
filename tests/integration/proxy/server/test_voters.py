"""Which replicas count towards a quorum, and a proxy with outdated rings, over real storage servers."""

import shutil
from array import array
from contextlib import closing

import pytest

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.sync_state import NONE, SyncStateStore
from objstore.core.part_power import HASH_BITS
from objstore.core.wire.consistency.times import STALE_HEADERS, primaries_header
from objstore.proxy.server.app import app_factory
from objstore.ring.formats.ring_file import load, save
from objstore.ring.model import ReplicaLocation, Ring, RingHeader
from objstore.runtime.config.cluster import load_cluster
from tests.support.database_replicas import Replicas
from tests.support.rings import make_device
from tests.support.sharding import Sharding
from tests.support.storage_nodes import KINDS, PART_POWER, ProxyClient, StorageNodes

pytestmark = pytest.mark.usefixtures("low_threshold")

CONTAINER, PATH = "/v1/AUTH_a/c", "/v1/AUTH_a/c/o"
A, B, C, D = range(4)
BEFORE, AFTER = (A, B, C), (A, B, D)


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        ({A: {}, C: {}}, {A, C}),
        ({A: primaries_header(BEFORE), C: primaries_header(BEFORE)}, {A, C}),
        ({A: STALE_HEADERS, C: {}}, {C}),
        ({A: primaries_header(AFTER), C: primaries_header(BEFORE)}, {A}),
        ({A: primaries_header(BEFORE), C: primaries_header(AFTER)}, {A}),
        ({A: primaries_header(AFTER) | STALE_HEADERS, B: {}, C: {}}, {B}),
    ],
    ids=["no rings", "one ring", "lost", "left out by another", "by itself", "by one without a vote"],
)
@pytest.mark.parametrize("order", [1, -1])
def test_which_replicas_count_towards_a_quorum(answers, expected, order):
    voters = InSyncReplicas()
    for number, headers in list(answers.items())[::order]:
        voters.record(ReplicaLocation(make_device(number), index=number), headers)
    assert voters.indexes == expected


def assign(directory, primaries):
    for kind in KINDS:
        rows = [array("H", [device] * (1 << PART_POWER)) for device in primaries]
        path = directory / f"{kind}.ring.gz"
        save(Ring(RingHeader(HASH_BITS - PART_POWER), rows, load(path).devices), path)


def restart(nodes, numbers):
    for number in numbers:
        nodes.stop(number)
        nodes.start(number)


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path, nodes=4, consistency="strong", error_suppression_limit="1000") as running:
        yield running


@pytest.mark.long
@pytest.mark.parametrize("has_stale", [False, True], ids=["two limited", "one limited, one stale"])
@pytest.mark.parametrize("request_of", ["small", "streamed", "delete"])
def test_a_primary_that_has_returned_is_used_at_once_if_the_quorum_needs_it(
    tmp_path, monkeypatch, request_of, has_stale
):
    with StorageNodes(tmp_path, nodes=6, consistency="strong") as nodes:
        proxy = nodes.proxy()
        assert (proxy.put(CONTAINER).status, proxy.put(PATH, body=b"old").status) == (201, 201)
        ring, errors = load(nodes.directory / "object.ring.gz"), proxy.app._services.errors
        digest = load_cluster(nodes.directory).secrets.digest("AUTH_a", "c", "o")
        limited = list(ring.primaries(ring.partition(digest))[:2])
        if has_stale:
            states = {(limited.pop().name, "objects"): NONE}
            monkeypatch.setattr(SyncStateStore, "ballot", lambda self, drive: states.get((drive, self._datadir)))
        for node in limited:
            errors.suppress(node)
        if request_of == "delete":
            assert proxy.delete(PATH).status == 204
        else:
            assert proxy.put(PATH, body=bytes(5 << 20 if request_of == "streamed" else 5)).status == 201
        assert not any(map(errors.is_limited, limited))


@pytest.fixture
def late(nodes):
    """A proxy that does not know yet that D has replaced C. C does not know it either."""
    own = nodes.directory / "late"
    assign(nodes.directory, BEFORE)
    shutil.copytree(nodes.directory, own, ignore=shutil.ignore_patterns("node*"))
    restart(nodes, BEFORE)
    nodes.proxy().put(CONTAINER)
    nodes.proxy().put(PATH, body=b"old")
    assign(nodes.directory, AFTER)
    shutil.copytree(nodes.device_root(C) / f"sd{C}", nodes.device_root(D) / f"sd{D}", dirs_exist_ok=True)
    restart(nodes, AFTER)
    return ProxyClient(app_factory({"swift_dir": str(own)}, **nodes.proxy_settings))


def away(nodes, number, kinds=("object", "container")):
    nodes.refuses = lambda kind, node, environ: node == number and kind in kinds


@pytest.mark.long
def test_it_misses_nothing_that_others_write(nodes, late):
    away(nodes, B)
    assert nodes.proxy().put(PATH, body=b"newer").status == 201
    away(nodes, A, ["object"])
    assert late.get(PATH).status == 503
    away(nodes, A, ["container"])
    assert late.get(CONTAINER).status == 503
    away(nodes, None)
    assert {late.get(PATH).body for _ in range(6)} == {b"newer"}
    assert {late.get(CONTAINER).headers["x-container-bytes-used"] for _ in range(6)} == {"5"}


@pytest.mark.long
@pytest.mark.parametrize(
    ("method", "headers", "body"),
    [
        ("PUT", {}, b"a"),
        ("PUT", {}, b"a" * 100_000),
        ("PUT", {"If-Match": "*"}, b"a"),
        ("POST", {}, b""),
        ("DELETE", {}, b""),
    ],
    ids=["small", "large", "conditional", "POST", "DELETE"],
)
@pytest.mark.parametrize(("gone", "hundreds"), [(B, 5), (C, 2)], ids=["one who stays", "who has left"])
def test_it_acknowledges_what_others_will_find(nodes, late, method, headers, body, gone, hundreds):
    away(nodes, gone, ["object"])
    assert late.request(method, PATH, headers, body).status // 100 == hundreds


@pytest.mark.sampled
@pytest.mark.parametrize(("gone", "status"), [(B, 503), (C, 201)], ids=["one who stays", "who has left"])
def test_it_acknowledges_rows_that_others_will_list(nodes, late, gone, status):
    nodes.refuses = lambda kind, node, environ: (
        (kind, node) == ("container", gone) and environ["REQUEST_METHOD"] in ("PUT", "UPDATE")
    )
    assert late.put(PATH, body=b"a").status == status


@pytest.mark.long
@pytest.mark.parametrize(("gone", "status"), [(B, 503), (C, 201)], ids=["one who stays", "who has left"])
def test_it_acknowledges_rows_of_a_shard_that_others_will_list(nodes, late, gone, status):
    with closing(Replicas(nodes, "container")) as databases:

        def partition(path):
            return databases.order(names=tuple(path.split("/")))[1]

        # In the root's partition, the shard would share what the proxy learns from the root's lease.
        plans = (Sharding(databases, "AUTH_a/c", ["m"]) for _ in range(100))
        next(each for each in plans if partition(each.shards[1].name) != partition(each.path)).begin().finish()
    nodes.merge_pending_rows()
    left = nodes.device_root(C) / f"sd{C}" / "containers"
    nodes.stop(C)
    shutil.rmtree(left)
    shutil.copytree(nodes.device_root(D) / f"sd{D}" / "containers", left)
    nodes.start(C)
    nodes.refuses = lambda kind, node, environ: (
        (kind, node) == ("container", gone) and environ["REQUEST_METHOD"] in ("PUT", "UPDATE")
    )
    assert late.put(PATH, body=b"a").status == status


@pytest.mark.long
@pytest.mark.parametrize(("consistency", "headers"), [("strong", {}), ("available", {"If-None-Match": "*"})])
@pytest.mark.parametrize("size", [1, 100_000])
def test_write_affinity_keeps_no_write_from_the_primaries(tmp_path, consistency, headers, size):
    with StorageNodes(tmp_path, nodes=6, consistency=consistency) as nodes:
        assign(nodes.directory, BEFORE)
        restart(nodes, range(6))
        nodes.proxy().put(CONTAINER)
        assert nodes.proxy(write_affinity="r1z4, r1z5, r1z6").put(PATH, headers, body=b"a" * size).status == 201
