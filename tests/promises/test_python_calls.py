"""Calls as a program for release 0.3 makes them still do their work."""

import json
import random
import sqlite3
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import create_autospec

import pytest

from objstore.consistency.sync_state import SyncState, SyncStateStore
from objstore.core.listing import Selection
from objstore.core.part_power import partition_at
from objstore.db.account.broker import AccountPolicyUsage, AccountState
from objstore.http.wsgi.request import Request
from objstore.object.passes.expire.daemon import ObjectExpirer
from objstore.peers.local.drive import LocalDrive
from objstore.proxy.consistency import row_quorum
from objstore.proxy.shards import listing, page, reads, routing
from objstore.proxy.write.batched_write import BatchablePlan, BatchedWrite
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import Absent, Engine
from objstore.storage.files.stored_partition import FilePartition
from objstore.storage.packed.writer import PackedWriter
from tests.integration.object.passes.test_expire import Expiry
from tests.promises import python_promises
from tests.property.test_sharded_pages import Shards
from tests.support import objects
from tests.support.clock import SimClock
from tests.support.database_replicas import Replicas
from tests.support.fragments import fragment_metadata, prepared
from tests.support.objects import SECRETS, make_address, ts
from tests.support.pipeline import make_environ
from tests.support.replication import make_replicator, run_pass
from tests.support.sharder import ShardWorld
from tests.support.sharding import Sharding
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.filterwarnings("ignore:.* is deprecated; use :DeprecationWarning")
ROOT = "AUTH_a/c"
ADDRESS = next(
    address for name in "abcdefgh" if partition_at((address := make_address(name, partition="0")).hash_hex, 1) == 1
)
"""An object that moves from partition 0 to partition 1 when the partition power rises from 0."""
HEADERS = {"content-type": "text/plain", "etag": objects.MD5_OF_HELLO}
ON_DRIVES = pytest.mark.parametrize("make", [objects.make_disk_engine, objects.make_packed_engine])


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path) as started:
        yield started


def test_an_adapted_call_warns_its_caller_and_a_wrong_call_is_an_ordinary_error():
    with pytest.warns(DeprecationWarning, match="AccountState") as caught:
        state = AccountState(None, {0: AccountPolicyUsage(1, 2, 3), 1: AccountPolicyUsage(10, 20, 30)})
    assert (state.total, caught[0].filename) == (AccountPolicyUsage(11, 22, 33), __file__)
    with pytest.raises(TypeError, match="AccountState.__init__.. missing 2"):
        AccountState(None)


def test_a_type_error_inside_the_current_function_does_not_reach_the_adapter():
    services = SimpleNamespace(refresh_members=pytest.fail)
    replies = iter(lambda: calls.append(1) or 1 + "", None)
    calls = []
    with pytest.raises(TypeError, match="unsupported operand"):
        row_quorum.is_in_doubt(services, [], replies, None)
    assert calls == [1]


# Engines


@ON_DRIVES
def test_writes_link_their_files_into_the_next_partition(tmp_path, make):
    engine, ahead = make(tmp_path), ADDRESS._replace(partition="1")
    body = bytes(2 << 20)  # The packed engine links only the objects that it stores as files.
    with engine.create(ADDRESS, len(body)) as writer:
        writer.write(body)
        writer.commit(ts(1_700_000_000), HEADERS, next_part_power=1)
    assert objects.names_of(tmp_path, ahead) == objects.names_of(tmp_path, ADDRESS) != []


@pytest.mark.parametrize("power", [None, 1])
@pytest.mark.parametrize("make", [objects.make_disk_engine, objects.make_packed_engine, objects.make_memory_engine])
def test_every_write_takes_next_part_power(tmp_path, make, power):
    engine = make(tmp_path)
    engine.store(ADDRESS, b"hello", 0x9A71BB4C, ts(1_700_000_000), HEADERS, next_part_power=power)
    engine.post(ADDRESS, ts(1_700_000_001), {"x-object-meta-a": "b"}, None, next_part_power=power)
    with closing(engine.open(ADDRESS)) as stored:
        assert (stored.body.pread(5, 0), stored.headers["x-object-meta-a"]) == (b"hello", "b")
    engine.delete(ADDRESS, ts(1_700_000_002), next_part_power=power)
    assert engine.open(ADDRESS) == Absent(ts(1_700_000_002))


@ON_DRIVES
def test_a_committed_fragment_is_linked_into_the_next_partition(tmp_path, make):
    engine, at, body = make(tmp_path), ts(1_700_000_000), bytes(2 << 20)
    with engine.create(ADDRESS, len(body)) as writer:
        writer.write(body)
        writer.commit(at, fragment_metadata(0), next_part_power=1, fragment=prepared(at))
    assert engine.commit_version(ADDRESS, at, next_part_power=1).name == "COMMITTED"
    assert f"{at.internal}#0#d.data" in objects.names_of(tmp_path, ADDRESS._replace(partition="1"))


def test_the_parts_of_the_engines_take_their_released_arguments(tmp_path):
    files, at = objects.make_disk_engine(tmp_path / "files"), ts(1_700_000_000)
    with files.create(ADDRESS, 5) as writer:
        writer.write(b"hello")
        writer.commit(at, fragment_metadata(0), fragment=prepared(at))
    assert files.fragments(ADDRESS).commit(at, False, files._rules()).name == "COMMITTED"
    given = files.partition("sda", 0, "0")
    made = FilePartition(given.fs, SECRETS, given.clock, given.path, given.address, given.quarantine, given.lock)
    assert [each.hash_hex for each in made.inventory(ADDRESS.suffix)] == [ADDRESS.hash_hex]
    packed = objects.make_packed_engine(tmp_path / "packed")
    drive = packed.drive("sda", 0)
    assert drive.commit_files(ADDRESS, at, False, 1).name == "MISSING"
    writer = PackedWriter(packed, drive, ADDRESS, True)
    writer.write(b"hello")
    writer.commit(at, HEADERS, next_part_power=None)
    assert packed.live(ADDRESS).data.timestamp == at


def test_the_signature_of_an_engine_shows_next_part_power():
    engine = create_autospec(Engine, instance=True)
    engine.delete(ADDRESS, ts(1), next_part_power=1)
    with pytest.raises(TypeError):
        engine.delete(ADDRESS, ts(1), never_existed=1)


class ReleasedEngine:
    """Offers only the members that the protocol had in release 0.3."""

    def __init__(self, engine):
        lines = (it.line for it in python_promises.read() if it.release == "0.3" and it.line.startswith("Engine:"))
        vars(self).update({name: getattr(engine, name, None) for name in next(lines).split()[1:]})


def test_the_replicator_works_with_an_engine_that_was_written_for_release_0_3(nodes):
    proxy = nodes.proxy()
    assert proxy.put(f"/v1/{ROOT}").status == 201
    ring = proxy.app.infos.services.object_place(0, *ROOT.split("/"), "o")
    first, second = (each.id for each in ring.primaries[:2])
    nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", second)
    assert proxy.put(f"/v1/{ROOT}/o").status == 201
    nodes.refuses = lambda kind, node, environ: False
    assert make_replicator(nodes, second).engines[0].partitions(ring.primaries[1].name, 0) == []
    replicator = make_replicator(nodes, first)
    replicator.engines.update({index: ReleasedEngine(engine) for index, engine in replicator.engines.items()})
    assert not run_pass(replicator).get("failure")
    assert make_replicator(nodes, second).engines[0].partitions(ring.primaries[1].name, 0) == [str(ring.partition)]


def test_a_local_drive_is_asked_by_the_number_of_a_partition(tmp_path):
    (tmp_path / "sda").mkdir()
    states = SyncStateStore(tmp_path, tmp_path, "objects", SimClock())
    states.write(Fs(), "sda", SyncState(frozenset({"0", "5"}), count=8))
    drive = LocalDrive(Devices(tmp_path, mount_check=False), "sda", states, lambda token: True, None)
    assert [number for number in range(8) if drive.is_in_sync(str(number))] == [0, 5]
    assert not drive.is_known_in_sync(partition="4")


def test_the_expirer_works_with_batches_that_know_no_shards(nodes):
    expiry, batches = Expiry(nodes), []
    for path in (paths := expiry.paths_of_one_queue(3)):
        expiry.put(path)
    expiry.wait_for_queue(3)
    model = expiry.expirer()

    class Released:
        def expire(self, tasks, now_s):
            batches.append(len(tasks))
            return model._together.expire(tasks, now_s)

    expirer = ObjectExpirer(model._settings, model._client, model._queue, model._rank, expiry.clock, Released())
    assert (expiry.run(expirer), batches) == ({"success": 3}, [3])
    assert [expiry.object_status(path) for path in paths] == [404] * 3


# Shards and rows


@pytest.mark.parametrize("reads_objects", [False, True])
def test_a_page_is_filled_span_by_span(reads_objects):
    rng = random.Random(1)

    def name():
        return "".join(rng.choices("ab/", k=rng.randint(1, 4)))

    with closing(Shards({name() for _ in range(60)}, [])) as database:
        for _ in range(200):
            spans = [page.NameSpan(upper=name()) for _ in range(5)]
            options = {"marker": name(), "prefix": name()[:1], "delimiter": "/", "reverse": True}
            selection = Selection(rng.choice([1, 3, 100]), **dict(rng.sample(sorted(options.items()), 2)))
            filled = page.ShardedPage(selection)
            while (span := filled.next_span(spans)) is not None:
                assert filled.may_include(span) and not span.within(page.NameSpan()).is_empty
                part = filled.names_in(span, 2) if reads_objects else filled.selection_in(span, 2)
                items = database.expected(part)
                filled.add_objects(items) if reads_objects else filled.add_items(items)
                if len(items) < 2:
                    filled.finish(span)
            assert filled.items == database.expected(selection)
            assert filled.missing_count == selection.limit - len(filled.items)


@pytest.mark.parametrize("sharder", ["swift", "objstore"])
def test_a_sharded_container_is_listed_and_its_rows_are_routed(nodes, sharder):
    proxy, names = nodes.proxy(), ["a", "m", "z"]
    assert {proxy.put(f"/v1/{ROOT}{name}").status for name in ("", *(f"/{each}" for each in names))} == {201}
    if sharder == "swift":
        with closing(Replicas(nodes, "container")) as databases:
            sharding = Sharding(databases, ROOT, ["f"])
            for step in (sharding.enable, sharding.begin, sharding.cleave, sharding.finish):
                step()
    else:
        with closing(ShardWorld(nodes, proxies=[proxy])) as world:
            world.begin(ROOT, ["f"])
            world.finish(ROOT)
    services, request = proxy.app.infos.services, Request(make_environ("GET", f"/v1/{ROOT}"))
    shards = reads.ShardReads(services, request, ROOT, 0)
    assert [item["name"] for item in listing.ShardedListing(shards, Selection(10)).run()] == names
    response = listing.with_sharded_rows(services, request, ROOT, shards.head_of_root())
    assert [item["name"] for item in json.loads(response.body)] == names
    last = routing.ShardRouter(services).shard_for(request, *ROOT.split("/"), "z")
    found = shards.items(last, Selection(10))
    assert isinstance(found, reads.ShardItems) and [item["name"] for item in found.items] == ["m", "z"]
    assert routing.shard_of([SimpleNamespace(headers=[("X-Backend-Quoted-Container-Path", last)])]) == last


def test_a_batched_write_completes_the_row_of_its_one_database(nodes):
    proxy = nodes.proxy()
    assert proxy.put(f"/v1/{ROOT}").status == 201
    written = proxy.put(f"/v1/{ROOT}/o", {"content-type": "a/b"}, body=b"hello")
    services = proxy.app.infos.services
    rows, place = services.container_place(*ROOT.split("/")), services.object_place(0, *ROOT.split("/"), "o")
    headers = [("X-Timestamp", proxy.head(f"/v1/{ROOT}/o").headers["x-timestamp"]), ("Host", "localhost")]
    headers += [("Content-Type", "a/b")]
    plan = BatchablePlan(lambda servers: [], "PUT", headers, "o", 0, rows)
    assert (plan.rows, plan.databases) == (rows, {ROOT: rows})
    with_row = [rows.members[0]]
    assert not row_quorum.is_on_majority(services, rows, with_row)
    write = BatchedWrite(services, place, plan, False)
    assert write.complete_row(with_row, list(place.primaries), written.headers["etag"])
    assert row_quorum.is_on_majority(services, rows, with_row)
    assert not row_quorum.is_in_doubt(services, [], [], rows, is_shard=True)


def test_the_removed_queries_return_their_results(nodes):
    from objstore.core.events import rules
    from objstore.db.container import lifecycle_query, moved
    from objstore.object.passes import drive_jobs

    proxy = nodes.proxy()
    assert proxy.put(f"/v1/{ROOT}", {lifecycle_query.RULES_HEADER: "[]"}).status == 201
    with closing(Replicas(nodes, "container")) as databases:
        location = databases.broker(0, names=("AUTH_a", "c")).database.location
    assert lifecycle_query.names_if_has_rules(location) == ("AUTH_a", "c")
    nodes.merge_pending_rows()
    with closing(sqlite3.connect(location.current())) as connection:
        assert moved.read_move(connection) is None
    assert [drive_jobs.is_growing(SimpleNamespace(next_part_power=power)) for power in (None, 5)] == [False, True]
    assert rules.matching_rule({}, rules.PUT, "key") is None
