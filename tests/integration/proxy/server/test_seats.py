"""Joint quorums: the rule itself, and a proxy over real storage servers while every replica on C moves to D."""

import json
import shutil
from array import array
from contextlib import closing
from itertools import combinations

import pytest

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.joint_quorum import ReplicaSlots, replica_slots_of
from objstore.backend.consistency.sync_state import mark_stale
from objstore.core.part_power import HASH_BITS
from objstore.core.wire.consistency.times import STALE_HEADERS, primaries_header
from objstore.proxy.server.app import app_factory
from objstore.proxy.server.filter_services.bucket_names import ClaimedNames
from objstore.ring import reload
from objstore.ring.formats.ring_file import load, save
from objstore.ring.model import Move, ReplicaLocation, Ring, RingHeader
from objstore.runtime.disk.fs import Fs
from tests.support.database_replicas import Replicas
from tests.support.rings import make_device
from tests.support.sharding import Sharding
from tests.support.storage_nodes import KINDS, PART_POWER, ProxyClient, StorageNodes

pytestmark = pytest.mark.usefixtures("low_threshold")

ACCOUNT, CONTAINER, PATH = "/v1/AUTH_a", "/v1/AUTH_a/c", "/v1/AUTH_a/c/o"
A, B, C, D = range(4)
BEFORE, AFTER = (A, B, C), (A, B, D)
MEMBERS = {
    A: ReplicaLocation(make_device(A), index=0),
    B: ReplicaLocation(make_device(B), index=1),
    D: ReplicaLocation(make_device(D), index=2),
    C: ReplicaLocation(make_device(C), index=3, shares=2),
}


@pytest.mark.parametrize("count", range(1, 7))
def test_a_quorum_is_exactly_a_majority_of_the_old_placement_and_of_the_new_one(count):
    seats, members = ReplicaSlots(count, shared=0), range(count + 1)
    old, new = set(members) - {0}, set(members) - {count}
    for size in range(count + 2):
        for some in map(set, combinations(members, size)):
            assert seats.is_majority(some) == (2 * len(some & old) > count and 2 * len(some & new) > count)


@pytest.mark.parametrize(
    ("responses", "voting"),
    [
        ({B: {}, C: {}, D: STALE_HEADERS}, {B, C}),
        ({B: {}, C: STALE_HEADERS, D: {}}, {B, D}),
        ({B: {}, C: {}, D: {}}, {B, C, D}),
        ({B: {}, C: STALE_HEADERS, D: STALE_HEADERS}, {B}),
        ({B: {}, C: {}}, {B}),
        ({B: {}, D: {}}, {B}),
        ({B: primaries_header(BEFORE), C: primaries_header(AFTER), D: STALE_HEADERS}, {B, C}),
        ({B: primaries_header((A, B, 9)), C: {}, D: {}}, {B}),
    ],
    ids=str,
)
@pytest.mark.parametrize("order", [1, -1])
def test_the_shared_seat_counts_when_both_members_respond_and_one_is_in_sync(responses, voting, order):
    voters = InSyncReplicas(replica_slots_of(MEMBERS.values()))
    for device, headers in list(responses.items())[::order]:
        voters.record(MEMBERS[device], headers)
    assert voters.indexes == {MEMBERS[device].index for device in voting}


def assign(directory, primaries, move=None):
    for kind in KINDS:
        rows = [array("H", [device] * (1 << PART_POWER)) for device in primaries]
        path = directory / f"{kind}.ring.gz"
        moves = dict.fromkeys(range(1 << PART_POWER), move) if move else {}
        save(Ring(RingHeader(HASH_BITS - PART_POWER), rows, load(path).devices, moves), path)


def restart(nodes):
    for number in (A, B, C, D):
        nodes.stop(number)
        nodes.start(number)


def lose(nodes, *numbers):
    nodes.refuses = lambda kind, node, environ: node in numbers


def proxy_with(nodes, primaries):
    """A proxy with an earlier or a later ring than the servers have."""
    own = nodes.directory / f"rings-{primaries[-1]}"
    own.mkdir()
    for path in (nodes.directory / "swift.conf", *nodes.directory.glob("*.ring.gz")):
        shutil.copy(path, own)
    assign(own, primaries)
    return ProxyClient(app_factory({"swift_dir": str(own)}, **nodes.proxy_settings))


def begin_move(nodes, *, is_in_sync):
    drive = nodes.device_root(D) / f"sd{D}"
    if is_in_sync:
        shutil.copytree(nodes.device_root(C) / f"sd{C}", drive, dirs_exist_ok=True)
    else:
        mark_stale(Fs(), drive)
    assign(nodes.directory, AFTER, Move(C, D))
    restart(nodes)


@pytest.fixture
def nodes(tmp_path, request):
    consistency = getattr(request, "param", "strong")
    with StorageNodes(tmp_path, nodes=4, consistency=consistency, error_suppression_limit="1000") as running:
        assign(running.directory, BEFORE)
        restart(running)
        running.proxy().put(CONTAINER)
        running.proxy().put(PATH, body=b"old")
        yield running


def names(response):
    return [row["name"] for row in json.loads(response.body)]


@pytest.mark.sampled
@pytest.mark.parametrize("nodes", ["strong", "available"], indirect=True)
@pytest.mark.parametrize("is_in_sync", [False, True], ids=["D is empty", "D is in sync"])
@pytest.mark.parametrize("lost", [(A,), (C,), (D,), (C, D)], ids=["A", "C", "D", "the node of C and D"])
def test_every_request_succeeds_with_one_drive_or_node_lost(nodes, is_in_sync, lost):
    begin_move(nodes, is_in_sync=is_in_sync)
    lose(nodes, *lost)
    proxy = nodes.proxy()
    assert proxy.get(PATH).body == b"old"
    assert proxy.post(PATH, {"X-Object-Meta-A": "1"}).status == 202
    assert proxy.put(PATH, {"If-None-Match": "*"}, body=b"refused").status == 412
    assert proxy.put(PATH, {"If-Match": proxy.head(PATH).headers["etag"]}, body=b"new").status == 201
    assert proxy.put(f"{PATH}-large", body=b"a" * 100_000).status == 201
    assert proxy.get(PATH).body == b"new"
    assert proxy.delete(PATH).status == 204
    assert names(proxy.get(CONTAINER, query="format=json")) == ["o-large"]
    assert proxy.post(CONTAINER, {"X-Container-Meta-A": "1"}).status == 204
    assert proxy.post(ACCOUNT, {"X-Account-Meta-A": "1"}).status == 204
    assert proxy.put(f"{CONTAINER}2").status == 201
    assert proxy.delete(f"{PATH}-large").status == 204
    assert proxy.delete(CONTAINER).status == 204
    assert proxy.get(ACCOUNT).status == 200


@pytest.mark.sampled
@pytest.mark.parametrize("is_in_sync", [False, True], ids=["D is empty", "D is in sync"])
@pytest.mark.parametrize("lost", [(A,), (C, D)], ids=["A", "the node of C and D"])
def test_a_sharded_container_is_served_with_one_drive_or_node_lost(nodes, is_in_sync, lost):
    with closing(Replicas(nodes, "container")) as databases:
        Sharding(databases, "AUTH_a/c", ["m"]).begin().finish()
    begin_move(nodes, is_in_sync=is_in_sync)
    lose(nodes, *lost)
    proxy = nodes.proxy()
    assert proxy.put(f"{CONTAINER}/a", body=b"new").status == 201
    assert names(proxy.get(CONTAINER, query="format=json")) == ["a", "o"]
    assert proxy.delete(CONTAINER).status == 409
    assert proxy.delete(f"{CONTAINER}/a").status == proxy.delete(PATH).status == 204
    assert proxy.delete(CONTAINER).status == 204


WRITES = {
    "small": ("PUT", {}, b"a"),
    "large": ("PUT", {}, b"a" * 100_000),
    "conditional": ("PUT", {"If-Match": "*"}, b"a"),
    "POST": ("POST", {}, b""),
    "DELETE": ("DELETE", {}, b""),
}


@pytest.mark.sampled
@pytest.mark.parametrize("lost", [(A, C), (A, D), (A, B)], ids=["A and C", "A and D", "A and B"])
def test_a_majority_of_only_one_placement_is_no_quorum(nodes, lost):
    begin_move(nodes, is_in_sync=True)
    proxy = nodes.proxy()
    nodes.refuses = lambda kind, node, environ: node in lost and kind == "object"
    assert proxy.get(PATH).status == 503
    assert {name: proxy.request(write[0], PATH, *write[1:]).status for name, write in WRITES.items()} == dict.fromkeys(
        WRITES, 503
    )
    lose(nodes, *lost)
    assert proxy.get(CONTAINER).status == 503


@pytest.mark.long
@pytest.mark.parametrize("refusing", [C, D], ids="CD")
def test_a_row_needs_both_members_of_the_shared_seat_once_both_are_in_sync(nodes, refusing, monkeypatch):
    monkeypatch.setattr("objstore.proxy.server.consistency.row_quorum._PAUSES_S", (0.0,))
    begin_move(nodes, is_in_sync=True)
    nodes.refuses = lambda kind, node, environ: (
        kind == "container" and node in (A, refusing) and environ["REQUEST_METHOD"] in ("PUT", "UPDATE")
    )
    assert nodes.proxy().put(PATH, body=b"new").status == 503


def bucket_names(proxy):
    return ClaimedNames(proxy.app._services, proxy.app.infos)


@pytest.mark.long
def test_a_bucket_name_that_is_released_during_a_move_is_free_at_once(nodes):
    assert bucket_names(nodes.proxy()).claim({}, "photos", "AUTH_a") == "AUTH_a"
    begin_move(nodes, is_in_sync=True)
    claims = bucket_names(nodes.proxy())
    claims.release("photos", "AUTH_a")
    assert claims.claim({}, "photos", "AUTH_b") == "AUTH_b"


@pytest.mark.long
@pytest.mark.parametrize("lost", [(A,), (C, D)], ids=["A", "the node of C and D"])
def test_a_bucket_name_that_is_claimed_during_a_move_is_taken_for_the_previous_ring(nodes, lost):
    begin_move(nodes, is_in_sync=False)
    lose(nodes, *lost)
    assert bucket_names(nodes.proxy()).claim({}, "photos", "AUTH_a") == "AUTH_a"
    lose(nodes, B)
    assert bucket_names(proxy_with(nodes, BEFORE)).claim({}, "photos", "AUTH_b") == "AUTH_a"


@pytest.mark.sampled
@pytest.mark.parametrize(("other", "is_in_sync"), [(BEFORE, False), (BEFORE, True), (AFTER, True)], ids=str)
@pytest.mark.parametrize("lost_for_read", [(), (A,)], ids=["all respond", "A is lost"])
def test_proxies_with_the_previous_or_next_ring_share_every_write(nodes, other, is_in_sync, lost_for_read):
    begin_move(nodes, is_in_sync=is_in_sync)
    proxies = [proxy_with(nodes, other), nodes.proxy()]
    for number, (writer, reader) in enumerate([proxies, proxies[::-1]]):
        lose(nodes, B)
        assert writer.put(PATH, body=b"a" * (number + 1)).status == 201
        lose(nodes, *lost_for_read)
        assert {reader.get(PATH).body for _ in range(4)} == {b"a" * (number + 1)}
        assert json.loads(reader.get(CONTAINER, query="format=json").body)[0]["bytes"] == number + 1


def test_after_the_grace_period_a_proxy_with_the_previous_ring_has_no_quorum_with_the_source(nodes, monkeypatch):
    monkeypatch.setattr(reload, "GRACE_INTERVALS", 0)
    begin_move(nodes, is_in_sync=False)
    lose(nodes, B)
    assert proxy_with(nodes, BEFORE).put(PATH, body=b"late").status == 503
    assert nodes.proxy().put(PATH, body=b"new").status == 201
