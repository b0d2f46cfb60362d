"""A lost write never looks absent. It is read from any intact copy and restored, and otherwise fails the read."""

import os
import shutil
from collections import Counter
from contextlib import ExitStack, closing

import pytest

from objstore.backend.consistency.sync_state import STALE_PARTITIONS, SyncState, SyncStateStore, mark_stale
from objstore.core.entries import entry_name
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.core.wire.replication.losses import LossQuery
from objstore.object.passes.replicate.factory import factory
from objstore.object.passes.replicate.settings import ObjectReplicatorSettings
from objstore.proxy.server.register import SealedRegisters
from objstore.replication import backfill
from objstore.replication.losses import sweep
from objstore.replication.losses.local import LocalLosses
from objstore.ring.formats.ring_file import load
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH, DamageMarkers
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.losses import UNREADABLE
from objstore.storage.packed.log import Rebuilding
from objstore.storage.packed.rows import entries_of
from tests.integration.proxy.s3.test_snapshots import Bucket
from tests.support.bit_rot import flip_bit
from tests.support.both_apis import Site
from tests.support.clock import SimClock
from tests.support.drive_objects import DriveObjects
from tests.support.new_drive import move_to_new_drive
from tests.support.packed import lower_threshold
from tests.support.reconstruction import CodedDrives, daemon_context
from tests.support.replication import run_pass
from tests.support.storage_nodes import StorageNodes
from tests.support.store_check import check_store

LAYOUTS = {
    "single": {"nodes": 1, "replicas": 1},
    "replicas": {},
    "2+2": {"scheme": ErasureScheme(2, 2)},
    "files": {},
}
SPARE = {"single": 0, "replicas": 2, "2+2": 2, "files": 2}
"""The number of copies that a read can do without."""
IN_VOLUMES = ("single", "replicas", "2+2")
"""The layouts whose bodies are below the packing threshold."""
OLD, NEW, NEXT, DAMAGED = b"old" * 22_000, b"new" * 22_000, b"next", "damaged"
TAGS = b"<Tagging><TagSet><Tag><Key>color</Key><Value>red</Value></Tag></TagSet></Tagging>"


class World:
    """A bucket whose key `a` has been written twice. Members are given by their positions among its primaries."""

    def __init__(self, stack, nodes, layout, is_versioned):
        self.stack, self.nodes, self.spare = stack, nodes, SPARE[layout]
        self.bucket = Bucket(Site(nodes.proxy()), is_versioned=is_versioned)
        self.ring, self.secrets = load(nodes.directory / "object.ring.gz"), load_cluster(nodes.directory).secrets
        self.replicators = [self._replicator(node) for node in range(nodes.node_count)]
        self.coded = stack.enter_context(closing(CodedDrives(nodes))) if nodes.scheme else None
        self.old_id, self.new_id = self.bucket.put("a", OLD), self.bucket.put("a", NEW)
        name = entry_name("a", Timestamp.parse(self.new_id)) if is_versioned else "a"
        self.hash = self.secrets.hash_path("AUTH_main", self.bucket.name, name)
        self.path, self.partition = (
            f"/AUTH_main/{self.bucket.name}/{name}",
            self.ring.partition(bytes.fromhex(self.hash)),
        )
        self.members = [each.id for each in self.ring.primaries(self.partition)]
        self.all = range(len(self.members))

    def _replicator(self, node):
        context = daemon_context(self.nodes, node, "object-replicator", ObjectReplicatorSettings, sync_method="ssync")
        replicator = factory(context)
        self.stack.callback(replicator.threads.close)
        self.stack.callback(replicator.calls.client.close)
        return replicator

    def drive(self, member):
        return self.nodes.device_root(self.members[member]) / f"sd{self.members[member]}"

    def engine(self, member):
        return self.replicators[self.members[member]].engines[0]

    def address(self, member):
        return ObjectAddress(self.drive(member).name, str(self.partition), 0, self.path, self.hash)

    def live(self, member):
        return self.engine(member).live(self.address(member))

    def markers(self, member):
        return DamageMarkers(Fs(), str(self.drive(member)), "objects")

    def marked(self):
        return [member for member in self.all if self.markers(member).exist()]

    def corrupt(self, members):
        for member in members:
            name = self.live(member).data.name
            file, offset = DriveObjects(self.drive(member)).body_place(self.partition, self.hash, name)
            flip_bit(file, offset + 100)

    def corrupt_post(self, members):
        for member in members:
            name = self.live(member).meta.name
            file, end = DriveObjects(self.drive(member)).body_place(self.partition, self.hash, name)
            if file.name == name:
                os.setxattr(file, "user.swift.metadata", b"damaged")
            else:
                flip_bit(file, end - 1)

    def quarantine(self, members):
        for member in members:
            assert self.engine(member).quarantine(self.address(member))

    def truncate(self, members):
        """Cuts the last write of the object, and all that follows, off the log."""
        for member in members:
            drive = DriveObjects(self.drive(member))
            name, entry = min(entries_of(drive.parts(self.partition, self.hash).row).items())
            file, body_offset = drive.body_place(self.partition, self.hash, name)
            os.truncate(file, body_offset - (entry.size - entry.body_size))
            with pytest.raises(Rebuilding):
                self.engine(member).drive(self.drive(member).name, 0).log.checked_view(at_once=True)

    def replace_drive(self, member):
        for directory in ("objects", "damaged"):
            shutil.rmtree(self.drive(member) / directory, ignore_errors=True)
        shutil.rmtree(self.drive(member) / "votes", ignore_errors=True)
        states = SyncStateStore(
            self.drive(member).parent, self.nodes.directory / "no records", "objects", SystemClock()
        )
        states.write(Fs(), self.drive(member).name, SyncState(held=frozenset(), is_successor=True))

    def repair(self, rounds=2):
        """Returns the counts of the last round."""
        for _ in range(rounds):
            counts = self.coded.run() if self.coded else Counter()
            for replicator in self.replicators:
                counts.update(run_pass(replicator))
        return counts

    def get(self, query=""):
        return outcome(self.bucket("GET", f"/a{query}"))


def outcome(reply):
    if reply.status == 503 and b"is damaged" in reply.body:
        return DAMAGED
    return reply.body if reply.status == 200 and reply.body else reply.status


@pytest.fixture
def world(tmp_path, monkeypatch):
    monkeypatch.setattr(backfill, "RING_KNOWN_S", 0.0)
    with ExitStack() as stack:

        def make(layout, *, is_versioned=False):
            if layout not in IN_VOLUMES:
                lower_threshold(monkeypatch)
            nodes = stack.enter_context(StorageNodes(tmp_path, **LAYOUTS[layout]))
            return World(stack, nodes, layout, is_versioned)

        yield make


def both_kinds(*layouts):
    cases = [(layout, is_versioned) for is_versioned in (False, True) for layout in layouts]
    return pytest.mark.parametrize(("layout", "is_versioned"), cases)


@both_kinds("replicas", "2+2", "files")
def test_one_intact_copy_serves_every_request_and_restores_the_others(world, layout, is_versioned):
    store = world(layout, is_versioned=is_versioned)
    store.quarantine(range(store.spare))
    assert [store.get() for _ in range(6)] == [NEW] * 6
    assert store.bucket("PUT", "/a", NEXT, if_none_match="*").status == 412
    store.repair()
    assert store.marked() == [] and all(store.live(member).data for member in store.all)


@both_kinds("replicas", "2+2")
def test_a_conditional_write_needs_no_repair(world, layout, is_versioned):
    store = world(layout, is_versioned=is_versioned)
    store.quarantine(range(store.spare))
    etag = store.bucket("HEAD", "/a").headers["etag"]
    assert (store.bucket("PUT", "/a", NEXT, if_match=etag).status, store.get()) == (200, NEXT)


def test_a_marker_votes_while_another_member_is_away(world):
    store = world("replicas")
    store.quarantine([0])
    store.nodes.unplug(store.members[1])
    assert [store.get() for _ in range(6)] == [NEW] * 6


@both_kinds(*LAYOUTS)
def test_a_write_without_an_intact_copy_fails_reads_until_it_is_replaced(world, layout, is_versioned):
    store = world(layout, is_versioned=is_versioned)
    store.corrupt(range(store.spare + 1))
    assert store.get() == DAMAGED
    store.repair()
    assert (store.get(), store.bucket.swift("GET", "a").status) == (DAMAGED, 503)
    assert outcome(store.bucket("PUT", "/a", NEXT, if_none_match="*")) in (DAMAGED, 412)
    store.bucket.put("a", NEXT)
    assert store.get() == NEXT
    store.repair()
    if is_versioned:
        assert [store.get(f"?versionId={each}") for each in (store.old_id, store.new_id)] == [OLD, DAMAGED]
    else:
        assert store.marked() == []


@both_kinds(*LAYOUTS)
def test_a_lost_write_can_be_deleted(world, layout, is_versioned):
    store = world(layout, is_versioned=is_versioned)
    store.quarantine(store.all)
    if is_versioned:
        assert (store.bucket("DELETE", f"/a?versionId={store.new_id}").status, store.get()) == (204, OLD)
    else:
        assert (store.bucket.swift("DELETE", "a").status, store.get()) == (204, 404)
    store.repair()
    assert store.marked() == []


@both_kinds("single", "replicas")
def test_a_write_with_a_slow_clock_follows_the_lost_one(world, layout, is_versioned):
    store = world(layout, is_versioned=is_versioned)
    later = Timestamp.from_seconds(Timestamp.parse(store.live(0).data.name[:16]).seconds + 30)
    name = entry_name("a", later) if is_versioned else "a"
    for member in store.all:
        store.markers(member).add(
            store.secrets.hash_path("AUTH_main", store.bucket.name, name), [f"{later.normal}.data"]
        )
    assert store.get() == DAMAGED
    store.bucket.put("a", NEXT)
    assert store.get() == NEXT


@pytest.mark.parametrize("layout", LAYOUTS)
def test_a_damaged_post_leaves_the_body_in_place(world, layout):
    store = world(layout)
    assert store.bucket("PUT", "/a?tagging", TAGS).status == 200
    store.corrupt_post(store.all[1:] or [0])
    store.quarantine(store.all[1:] or [0])
    assert all(store.live(member).data for member in store.all)
    if layout == "single":
        assert (store.get(), outcome(store.bucket("DELETE", "/a?tagging"))) == (DAMAGED, DAMAGED)
    else:
        assert store.get() == NEW and b"red" in store.get("?tagging")
        store.repair()
        assert store.marked() == [] and all(store.live(member).meta for member in store.all)


@pytest.mark.parametrize("layout", ["replicas", "2+2"])
@pytest.mark.parametrize("intact", [0, -1], ids=["first", "last"])
def test_the_only_intact_post_is_found_if_its_server_responds_last(world, layout, intact):
    store = world(layout)
    assert store.bucket("PUT", "/a?tagging", TAGS).status == 200
    damaged = [member for member in store.all if member != store.all[intact]]
    store.corrupt_post(damaged)
    store.quarantine(damaged)
    store.nodes.refuses = lambda kind, node, _: (kind, node) == ("object", store.members[intact]) and green.sleep(0.1)
    assert (store.bucket("HEAD", "/a").status, store.get()) == (200, NEW) and b"red" in store.get("?tagging")


@both_kinds("single", "replicas")
def test_a_lost_tombstone_still_deletes(world, layout, is_versioned):
    store = world(layout, is_versioned=is_versioned)
    assert store.bucket("DELETE", f"/a?versionId={store.new_id}" if is_versioned else "/a").status == 204
    store.quarantine(store.all)
    assert store.get() == (OLD if is_versioned else 404)


@pytest.mark.parametrize("layout", ["replicas", "2+2"])
def test_a_backfill_carries_the_markers(world, layout):
    store = world(layout, is_versioned=True)
    store.quarantine(store.all)
    for member in store.all:
        store.replace_drive(member)
        assert not store.repair()[STALE_PARTITIONS]
    assert (store.get(), store.get(f"?versionId={store.old_id}")) == (DAMAGED, OLD)


@pytest.mark.parametrize(("holders", "is_ended"), [([0], True), ([0, 1], False)])
def test_a_marker_ends_if_its_write_cannot_have_been_acknowledged(world, monkeypatch, holders, is_ended):
    store = world("replicas")
    later = Timestamp(store.live(0).data.timestamp.ticks + 1)
    for member in holders:
        store.markers(member).add(store.hash, [f"{later.normal}.data"])
    store.repair(1)
    assert store.marked() == holders  # The write may still be on its way to the others.
    monkeypatch.setattr(sweep, "SETTLED_S", -60.0)
    store.repair(1)
    assert (store.marked(), store.get()) == (([], NEW) if is_ended else (holders, DAMAGED))


@both_kinds(*IN_VOLUMES)
def test_the_listing_shows_what_truncated_logs_have_lost(world, layout, is_versioned):
    store = world(layout, is_versioned=is_versioned)
    store.bucket.put("b", OLD)
    store.new_id = store.bucket.put("a", NEXT)
    if is_versioned:
        name = entry_name("a", Timestamp.parse(store.new_id))
        store.hash = store.secrets.hash_path("AUTH_main", store.bucket.name, name)
    store.truncate(store.all)
    assert store.repair()[STALE_PARTITIONS]
    assert [store.get(), outcome(store.bucket("GET", "/b")), outcome(store.bucket("GET", "/c"))] == [DAMAGED, OLD, 404]
    store.bucket.put("a", OLD)
    assert store.get() == OLD


@both_kinds(*IN_VOLUMES)
def test_conditions_and_registers_work_while_reads_are_compared_with_the_listing(world, layout, is_versioned):
    store = world(layout, is_versioned=is_versioned)
    registers = SealedRegisters(store.nodes.proxy().app, [bytes(32)], ".iam", "directories", "test")
    registers.create_container()
    etag = registers.replace("main", b"value", "")
    store.bucket.put("b", OLD)
    store.new_id = store.bucket.put("a", NEXT)
    if is_versioned:
        name = entry_name("a", Timestamp.parse(store.new_id))
        store.hash = store.secrets.hash_path("AUTH_main", store.bucket.name, name)
    store.truncate(store.all)
    store.repair()
    conditions = {"if-none-match": "*"}, {"if-match": '"other"'}, {"range": "bytes=99999999-"}
    assert [store.bucket("GET", "/b", **each).status for each in conditions] == [304, 412, 416]
    assert [registers.read("main", known) for known in ("", etag, None)] == [(b"value", etag), None, (b"value", etag)]


def test_a_move_waits_until_the_check_has_identified_the_lost_writes_of_its_source(world, monkeypatch):
    store = world("single")
    store.truncate([0])
    store.repair()
    move_to_new_drive(store.nodes)
    monkeypatch.setattr(ReloadingRing, "file_age_s", lambda ring: 3600.0)
    store.nodes.stop(0)
    store.nodes.start(0)
    store.replicators, store.bucket.site = [store._replicator(0)], Site(store.nodes.proxy())
    assert store.repair(3)[STALE_PARTITIONS]
    assert (store.markers(0).of(UNKNOWN_HASH), store.get()) == ([UNIDENTIFIED], DAMAGED)
    check_store(store.nodes.directory)
    assert not store.repair(3)[STALE_PARTITIONS]
    assert (store.markers(0).of(UNKNOWN_HASH), store.get()) == ([], DAMAGED)


def test_a_replaced_drive_reports_that_it_is_blank_before_it_is_marked(world, tmp_path):
    store = world("single")
    states = SyncStateStore(store.drive(0).parent, tmp_path, "objects", SimClock())
    local = LocalLosses(store.engine(0), store.markers(0), store.drive(0).name, 0, store.ring.part_power)
    query = LossQuery(local.power, [store.partition])
    states.write(Fs(), local.device, SyncState())
    assert not local.report(query, states).blank
    mark_stale(Fs(), store.drive(0))
    assert local.report(query, states).blank == [store.partition]


def test_the_listing_shows_a_lost_deletion(world):
    store = world("single")
    assert store.bucket("DELETE", "/a").status == 204
    store.truncate([0])
    assert store.get() in (503, DAMAGED)  # The server refuses the request during which it notices the loss.
    assert store.get() == DAMAGED


@pytest.mark.parametrize("layout", ["replicas", "2+2"])
def test_one_truncated_log_recovers_from_the_others(world, layout):
    store = world(layout)
    store.truncate([0])
    assert (store.markers(0).of(UNKNOWN_HASH), store.get()) == ([UNIDENTIFIED], NEW)
    assert not store.repair(3)[STALE_PARTITIONS]
    assert store.marked() == [] and store.live(0).data.timestamp == store.live(1).data.timestamp


@pytest.mark.parametrize("layout", ["single", "replicas"])
def test_an_unreadable_object_is_quarantined_only_if_others_can_replace_it(world, monkeypatch, layout):
    store = world(layout)
    store.markers(0).add(store.hash, [UNREADABLE])
    with monkeypatch.context() as patch:
        patch.setattr(sweep.MarkerSweep, "_is_readable", lambda *arguments: False)
        run_pass(store.replicators[store.members[0]])
    assert (store.live(0).data is not None, store.marked()) == (layout == "single", [0])
    store.repair()
    assert (store.marked(), store.get()) == ([], NEW)
