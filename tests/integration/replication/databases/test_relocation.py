"""replication/databases/relocation.py: databases move with the partition power, and are found in either place."""

import contextlib
import json
import os
from pathlib import Path

import pytest

from objstore.backend.daemon.pass_ import DEFERRED, FAILURES
from objstore.replication.databases.relocation import relocate
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import save
from objstore.runtime import green
from objstore.runtime.disk.drive_layout import read_layout
from objstore.storage.db import on_disk
from objstore.storage.db.container import sync_links
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.database import Database
from objstore.storage.db.pending.journal import pending_bytes
from tests.support.database_replicas import ACCOUNT, Replicas, at, rows, run_pass
from tests.support.databases import NOW
from tests.support.sharder import ShardWorld
from tests.support.storage_nodes import PART_POWER, StorageNodes


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path, nodes=3) as nodes:
        yield nodes


@pytest.fixture
def containers(nodes):
    with contextlib.closing(Replicas(nodes, "container")) as replicas:
        yield replicas


def advance(replicas, steps):
    """Advances the ring of the replicators and of new proxies. The servers keep the first one."""
    builder = RingBuilder.from_ring(replicas.ring, 0)
    for _ in range(steps):
        builder.advance_part_power(builder.power_state.name)
    replicas.ring = builder.to_ring()
    save(replicas.ring, replicas.nodes.directory / f"{replicas.kind}.ring.gz")


def places(location):
    """Returns the partitions in which a drive has a directory of this database."""
    return {path.parts[-3] for path in Path(location.device_path, location.datadir).glob(f"*/*/{location.hash}")}


@pytest.mark.long
@pytest.mark.parametrize("kind", ["account", "container"])
@pytest.mark.parametrize("steps", [2, 8], ids=["in step", "after an absence"])
def test_a_drive_moves_its_databases_and_reports_the_state(nodes, kind, steps):
    with contextlib.closing(Replicas(nodes, kind)) as replicas:
        old = replicas.make_all()[0].database.location
        inode = os.stat(old.new_path).st_ino
        advance(replicas, 1), replicas.replicate(0), advance(replicas, steps - 1)
        counts, new = replicas.replicate(0), old.under(replicas.ring.part_power)
        assert counts["relocated"] == counts[DEFERRED] == 1 and not counts[FAILURES]
        assert places(old) == {new.partition} and os.stat(new.new_path).st_ino == inode
        assert read_layout(old.device_path, old.datadir) == replicas.ring.power_state


def test_a_drive_without_a_record_moves_databases_that_equal_those_of_its_peers(containers):
    old = containers.make_all()[0].database.location
    advance(containers, 3)
    assert containers.replicate(0)["relocated"] == 1 and read_layout(old.device_path, old.datadir) is None


def test_proxies_with_either_ring_see_one_container_while_only_some_drives_have_moved_it(nodes, containers):
    earlier = nodes.proxy()
    path = earlier.new_container()
    advance(containers, 2)
    later, names = nodes.proxy(), []
    for node in range(3):
        for here, there in (earlier, later), (later, earlier):
            names.append(f"o{len(names)}")
            assert here.put(path).status == 202 and here.put(f"{path}/{names[-1]}").status == 201
            assert [row["name"] for row in json.loads(there.get(path).body)] == names
        assert run_pass(containers.replicator(node))["relocated"] == 1
    assert len(list(nodes.directory.glob("node*/*/containers/*/*/*"))) == 3


@pytest.mark.long
@pytest.mark.parametrize("steps", range(5))
def test_a_split_continues_when_its_databases_move_after_any_step(nodes, containers, steps):
    earlier = nodes.proxy()
    path, names = earlier.new_container(), ["a", "g", "p"]
    root = path.removeprefix("/v1/")
    assert {earlier.put(f"{path}/{name}").status for name in names} == {201}
    with contextlib.closing(ShardWorld(nodes, proxies=[earlier])) as world:
        world.begin(root, ["f", "m"])
        for _ in range(steps):
            world.step(root)
        advance(containers, 2)
        assert all(run_pass(containers.replicator(node))["relocated"] for node in range(3))
        assert earlier.put(f"{path}/z").status == 201
        world.finish(root)
        assert len(world.map(root).listed) == 3
    for proxy in earlier, nodes.proxy():
        assert [row["name"] for row in json.loads(proxy.get(path).body)] == [*names, "z"]


@pytest.mark.long
def test_no_write_or_read_fails_or_is_lost_while_the_database_moves(containers):
    location = containers.make(0).database.location

    def client(prefix):
        for number in range(30):
            broker, name = containers.broker(0), f"{prefix}{number:02}"
            broker.add_many(rows(name))
            assert broker.exists and broker.info().container == "c"

    clients = [green.spawn(client, prefix) for prefix in "abc"]
    for power in range(PART_POWER + 1, PART_POWER + 9):
        location = relocate(Database(containers.databases, location), power, NOW.seconds).location
        green.sleep(0)
    for each in clients:
        each.join()
    assert len(containers.names_in(0)) == 90 and places(location) == {location.partition}


def test_two_copies_on_one_drive_are_merged(containers):
    old = containers.make_all()[0]
    old.add_many(rows("old"))
    advance(containers, 2)
    new = ContainerBroker(Database(containers.databases, old.database.location.under(PART_POWER + 1)))
    assert new.create(ACCOUNT, "c", NOW, NOW, 0)
    new.add_many(rows("new"))
    containers.replicate(0), containers.replicate(0)
    assert places(old.database.location) == {new.database.location.partition}
    assert containers.names_in(0) == ["new", "old"]


def test_the_leftovers_of_a_creation_do_not_block_the_move(containers):
    old = containers.make_all()[0].database.location
    new = old.under(PART_POWER + 1)
    os.makedirs(new.directory)
    for name in (".lock", "x.db.tmp"):
        Path(new.directory, name).touch()
        os.utime(Path(new.directory, name), (0, 0))
    advance(containers, 2)
    assert containers.replicate(0)["relocated"] == 1 and new.files()


def test_a_flush_finds_the_pending_rows_and_no_temporary_file_moves_along(containers):
    broker = containers.make(0)
    old = broker.database.location
    broker.add_many(rows("a"))
    Path(old.directory, "snapshot.tmp").touch()
    new = relocate(Database(containers.databases, old), PART_POWER + 1, NOW.seconds).location
    assert pending_bytes(new) and not list(Path(new.directory).glob("*.tmp"))
    broker.database.flush()
    assert not pending_bytes(new)


def test_the_link_of_a_synced_container_moves_with_it(containers):
    broker = containers.make_all()[0]
    old = broker.database.location
    broker.post(None, {f"X-Container-Sync-{name}": ["x", at(5).internal] for name in ("To", "Key")}, lambda _: None)
    broker.update_sync_link()
    advance(containers, 2)
    containers.replicate(0)
    assert list(sync_links.linked(old.device_path)) == [old.under(PART_POWER + 1)]


@pytest.mark.long
@pytest.mark.parametrize("power", [PART_POWER - 1, PART_POWER, PART_POWER + 3])
def test_backfill_finds_exactly_the_databases_of_a_partition_before_they_have_moved(containers, power):
    made = [containers.make(0, f"c{number}").database.location for number in range(12)]
    drive = made[0].device_path
    for partition in range(2**power):
        found = on_disk.locations_under_any_power(drive, "containers", partition, power)
        wanted = {each for each in made if each.device_path == drive and each.under(power).partition == str(partition)}
        assert {each for each in found if each.under(power).partition == str(partition)} == wanted
