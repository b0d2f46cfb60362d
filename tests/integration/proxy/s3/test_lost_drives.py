"""The successors of more lost drives than a partition tolerates deny nothing until the loss is accepted."""

import shutil
from array import array
from collections import Counter
from contextlib import ExitStack, closing
from unittest.mock import patch

import pytest

from objstore.backend.consistency.sync_state import STALE_PARTITIONS, SyncStateStore, mark_stale
from objstore.core.policy import ErasureScheme
from objstore.object.passes.replicate.factory import factory
from objstore.object.passes.replicate.settings import ObjectReplicatorSettings
from objstore.replication import backfill
from objstore.replication.databases import healing
from objstore.replication.losses.inheritance import LossInheritance
from objstore.ring.formats.ring_file import load, save
from objstore.ring.heirs import as_heir
from objstore.ring.model import Move, Ring, RingHeader
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH, DamageMarkers
from objstore.runtime.disk.fs import Fs
from tests.integration.proxy.s3.test_lost_objects import DAMAGED, outcome
from tests.integration.proxy.s3.test_snapshots import Bucket
from tests.support import storage_nodes
from tests.support.both_apis import Site
from tests.support.database_replicas import Replicas
from tests.support.reconstruction import CodedDrives, daemon_context
from tests.support.replication import run_pass
from tests.support.rings import make_device
from tests.support.storage_nodes import StorageNodes
from tests.support.store_check import accept_all_losses, check_store


class World:
    """A bucket with the key `a`, on nodes whose replicators run on request."""

    def __init__(self, stack, nodes):
        self.nodes, self.replicators = nodes, []
        self.bucket = Bucket(Site(nodes.proxy()), is_versioned=False)
        self.bucket.put("a", b"a")
        self.coded = stack.enter_context(closing(CodedDrives(nodes))) if nodes.scheme else None
        self.replicas = [stack.enter_context(closing(Replicas(nodes, kind))) for kind in ("account", "container")]
        for node in range(nodes.node_count):
            context = daemon_context(nodes, node, "object-replicator", ObjectReplicatorSettings, sync_method="ssync")
            self.replicators.append(replicator := factory(context))
            stack.callback(replicator.threads.close)
            stack.callback(replicator.calls.client.close)
            self.replicators += [self._database_replicator(each, node) for each in self.replicas]

    def _database_replicator(self, replicas, node):
        replicator, cache = replicas.replicator(node), self.nodes.directory / f"cache{node}"
        states = SyncStateStore(self.nodes.device_root(node), cache, replicas.databases.kind.datadir, replicas.clock)
        peers = replicator.sender.peers
        inheritance = LossInheritance(states, Fs(), peers.losses)
        replicator.catching_up = backfill.Backfill(
            states, Fs(), replicas.clock, peers.catch_up, inheritance=inheritance
        )
        return replicator

    def drive(self, node):
        return self.nodes.device_root(node) / f"sd{node}"

    def replace_drives(self, some):
        self.nodes.merge_pending_rows()
        for node in some:
            self.nodes.stop(node)
            self.drive(node).rename(self.nodes.directory / f"lost{node}")
            self.drive(node).mkdir()
            mark_stale(Fs(), self.drive(node))
            self.nodes.start(node)
        self.restart_proxy()

    def restart_proxy(self):
        self.bucket.site = Site(self.nodes.proxy())

    def stale_after_passes(self, rounds=2):
        for _ in range(rounds):
            counts = self.coded.run() if self.coded else Counter()
            for replicator in self.replicators:
                counts.update(run_pass(replicator))
        return counts[STALE_PARTITIONS]

    def marked(self):
        return sorted({each.parts[-4] for each in self.nodes.directory.glob("node*/*/damaged/*/*/*/unidentified")})

    def outcomes(self):
        self.restart_proxy()
        replies = self.bucket("GET", "/a"), self.bucket("PUT", "/a", b"b", if_none_match="*"), self.bucket("PUT")
        return [outcome(each) for each in replies]


@pytest.fixture
def make(tmp_path, monkeypatch):
    """The rings are as after `drive replace --lost`, because these servers keep no records of their drives."""
    monkeypatch.setattr(backfill, "RING_KNOWN_S", 0.0)
    monkeypatch.setattr(healing, "IN_FLIGHT_S", 0.0)
    monkeypatch.setattr(storage_nodes, "make_device", lambda *args, **more: as_heir(make_device(*args, **more)))
    with ExitStack() as stack:
        yield lambda **layout: World(stack, stack.enter_context(StorageNodes(tmp_path, **layout)))


def test_one_replaced_drive_is_no_loss(make):
    world = make(nodes=3)
    world.replace_drives([0])
    assert world.outcomes()[:2] == [b"a", 412]
    assert (world.stale_after_passes(), world.marked()) == (0, [])


@pytest.mark.long_except("1-1")
@pytest.mark.parametrize(("count", "lost"), [(1, 1), (3, 2), (3, 3)])
def test_requests_get_503_from_the_first_moment_until_the_loss_is_accepted(make, count, lost):
    world = make(nodes=count)
    world.replace_drives(range(lost))
    assert world.outcomes() == [DAMAGED] * 3
    assert world.stale_after_passes() and {"accounts", "containers", "objects"} <= set(world.marked())
    assert check_store(world.nodes.directory, repairs=True)["verdict"] != "ok"
    assert world.stale_after_passes() and world.outcomes() == [DAMAGED] * 3
    accept_all_losses(world.nodes.directory)
    assert (world.stale_after_passes(), world.marked()) == (0, [])
    assert check_store(world.nodes.directory, repairs=True)["verdict"] == "ok"
    assert world.outcomes()[:2] == ([b"a", 412] if lost < count else [404, 404])


@pytest.mark.long
@pytest.mark.parametrize(
    ("layout", "lost"),
    [
        ({"nodes": 3}, 3),
        ({"nodes": 4, "scheme": ErasureScheme(2, 2)}, 4),
        ({"nodes": 6, "scheme": ErasureScheme(4, 2)}, 3),
    ],
    ids=["replicas", "2+2", "4+2"],
)
def test_a_listed_object_gets_503_after_the_backfill_of_its_drives(make, layout, lost):
    world = make(**layout)
    world.stale_after_passes(1)
    for node in range(lost):
        for each in (world.drive(node) / "objects", *world.drive(node).glob("votes/objects*")):
            shutil.rmtree(each) if each.is_dir() else each.unlink()
        (world.drive(node) / "votes/new").touch()
    for _ in range(2):
        world.stale_after_passes(3)
        assert world.outcomes()[:2] in ([DAMAGED, DAMAGED], [DAMAGED, 412], [503, 412])
        check_store(world.nodes.directory)
    for _ in range(2):  # If the key's drives stay stale until the first acceptance, only the second covers it.
        accept_all_losses(world.nodes.directory)
        stale_count = world.stale_after_passes(3)
    assert (stale_count, world.outcomes()[:2]) == (0, [404, 200])


def test_the_destination_of_a_lost_source_denies_nothing_before_it_has_the_ring_of_the_removal(make):
    world = make(nodes=2, replicas=1)
    nodes, path = world.nodes, world.nodes.directory / "container.ring.gz"
    container = nodes.proxy().new_container()
    world.stale_after_passes(1)
    ring, secrets = load(path), load_cluster(nodes.directory).secrets
    partition = ring.partition(secrets.digest(*container.split("/")[2:]))
    source = ring.rows[0][partition]
    header, rows = RingHeader(ring.part_shift), [array("H", ring.rows[0])]
    rows[0][partition] = destination = 1 - source
    save(Ring(header, rows, ring.devices, {partition: Move(source, destination)}), path)
    nodes.stop(destination)
    nodes.start(destination)
    nodes.refuses = lambda kind, node, environ: (kind, node) == ("container", source)
    assert nodes.proxy().head(container).status == 503
    save(Ring(header, rows, ring.devices), path)
    assert nodes.proxy().head(container).status == 503


def test_two_added_replicas_are_no_loss(make, monkeypatch):
    monkeypatch.setattr(storage_nodes, "make_device", make_device)
    world = make(nodes=3)
    world.replace_drives([1, 2])
    assert (world.stale_after_passes(), world.marked(), world.outcomes()[:2]) == (0, [], [b"a", 412])


def copy_drives(world):
    """Gives every sync state a new inode, as a copy of the store does."""
    world.stale_after_passes(1)
    world.nodes.merge_pending_rows()
    for path in world.nodes.directory.glob("node*/*/votes/*s"):
        Fs().replace_file(str(path), path.read_bytes())
    with patch.object(backfill, "RING_KNOWN_S", 1e6):
        assert world.stale_after_passes(1)


@pytest.mark.long_except("containers")
@pytest.mark.parametrize("datadir", ["containers", "accounts"])
def test_two_stale_replicas_of_a_database_repair_the_third(make, datadir):
    world = make(nodes=3)
    copy_drives(world)
    for path in world.drive(0).glob(f"{datadir}/*/*/*/*.db"):
        Fs().replace_file(str(path), bytes(512) + path.read_bytes()[512:])
    with patch.object(healing, "IN_FLIGHT_S", 1e6):
        assert world.stale_after_passes(3) == 0
    assert [(world.drive(node) / "damaged").exists() for node in range(3)] == [True, False, False]
    assert world.outcomes()[:2] == [b"a", 412] and world.bucket("GET", "?list-type=2").texts("Key") == ["a"]
    world.stale_after_passes()
    assert not (world.drive(0) / "damaged").exists()


@pytest.mark.long
def test_two_stale_drives_make_up_for_the_log_of_the_third(make):
    world = make(nodes=3)
    copy_drives(world)
    DamageMarkers(Fs(), str(world.drive(0)), "objects").add(UNKNOWN_HASH, [UNIDENTIFIED])
    assert (world.stale_after_passes(3), world.marked()) == (0, [])
