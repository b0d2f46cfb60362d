"""The container servers' side of automatic sharding, driven step by step through its client."""

import contextlib
import os
from collections import Counter
from itertools import pairwise
from pathlib import Path

import pytest

from objstore.backend.daemon.pass_ import DEFERRED, FAILURES, PassScope
from objstore.backend.peers.account_rows import AccountRows
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.shards import ShardingFailed
from objstore.container import shard_copy
from objstore.container.batch_reports import BatchReports
from objstore.container.passes.replicate import ContainerReplicationHooks
from objstore.container.passes.update.daemon import ContainerUpdater, ReportContainers
from objstore.container.report_state import IN_DOUBT, needs_report
from objstore.container.shard_upkeep import ShardUpkeep
from objstore.core.listing import Selection
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.core.wire import container_info, shard_range, sharding
from objstore.core.wire.consistency import backfill
from objstore.core.wire.consistency.times import DIGEST, TIMES
from objstore.core.wire.shard_range import ShardRange, ShardState
from objstore.http.client.pool import ConnectionPool
from objstore.ring.formats.ring_file import load
from objstore.runtime import green
from objstore.runtime.disk.devices import Devices
from objstore.storage.db import file_copy, live_copy
from objstore.storage.db.connection import connect
from objstore.storage.db.container import retired, survey
from objstore.storage.db.location import CONTAINERS
from objstore.storage.db.maintenance.audit import DatabaseAuditResult, audit
from tests.support.damaged_nodes import damage_database
from tests.support.database_replicas import Replicas, run_pass
from tests.support.identities import KEYED
from tests.support.live_databases import when_unlocked
from tests.support.sharding import Sharding
from tests.support.storage_nodes import StorageNodes, eventually

ROOT, ALL = "AUTH_v/c", (0, 1, 2)
NAMES = ["\x00versions", *"abcdefgh", "é"]
EVERYTHING = Selection(10_000, allow_reserved=True)


class Site:
    """A root whose map is changed as the container-sharder changes it."""

    def __init__(self, nodes, databases):
        self.nodes, self.databases, self.proxy = nodes, databases, nodes.proxy()
        self.calls = NodeClient("test", Timeouts(5, 20), ConnectionPool(KEYED))
        self.upkeep = ShardUpkeep(self.calls, lambda: databases.ring, databases.cluster.secrets, databases.clock)
        self.peers, self.generation = self.upkeep.peers, ""
        assert self.proxy.put(f"/v1/{ROOT}", {"X-Container-Meta-Color": "red"}).status == 201
        self.table = {ROOT: self.range(ROOT, "", "", ShardState.ACTIVE)}

    def now(self):
        self.last = max(self.databases.clock.now(), Timestamp(getattr(self, "last", Timestamp(0)).ticks + 1))
        return self.last.normal

    def range(self, name, lower, upper, state, stamp=None):
        stamp = stamp or self.now()
        return ShardRange(name, stamp, lower, upper, 0, 0, stamp, 0, state, stamp, None, 0, -1)

    def brokers(self, path, replicas=ALL):
        return [self.databases.broker(position, names=tuple(path.split("/"))) for position in replicas]

    def node(self, path, position):
        return self.databases.order(names=tuple(path.split("/")))[0][position].id

    def row(self, name, deleted=0, policy=0):
        return ObjectRow(name, self.now(), 0 if deleted else 3, "text/plain", "etag", deleted, policy)

    def add(self, path, rows, replicas=ALL):
        for broker in self.brokers(path, replicas):
            broker.add_many(rows)

    def send(self, path, rows, replicas=ALL):
        nodes = [self.peers.place(path)[1][position] for position in replicas]
        body = sharding.encode(*(row._asdict() for row in rows))
        replies = self.peers.request(path, "UPDATE", [("X-Timestamp", self.now())], body, nodes=nodes)
        assert {each.status for each in replies} == {202}

    def live(self, path, position=0):
        return [row.name for row in self.brokers(path)[position].rows(EVERYTHING, None) if not row.deleted]

    def is_empty(self, path, replicas=ALL):
        return not any(broker.rows(EVERYTHING, None) for broker in self.brokers(path, replicas))

    def counts(self):
        return {(info.object_count, info.bytes_used) for info in (each.info() for each in self.brokers(ROOT))}

    def await_counts(self, *counts):
        """A shard's periodic report from before a copy can arrive after the copy's report. The next one corrects it."""
        eventually(lambda: self.counts() == {counts}, f"the root has the counts {counts}")

    def publish(self, generation=None):
        self.generation = generation or self.now()
        self.peers.publish(ROOT, self.generation, list(self.table.values()))

    def begin(self, sources, bounds):
        stamp, edges = self.now(), [self.table[sources[0]].lower, *bounds, self.table[sources[-1]].upper]
        found = [
            self.range(f".shards_{ROOT}-{stamp}-{index}", *span, ShardState.FOUND, stamp)
            for index, span in enumerate(pairwise(edges))
        ]
        if sources == [ROOT]:
            self.table[ROOT] = self.table[ROOT]._replace(state=ShardState.SHARDING, epoch=stamp)
        for each in found:
            self.peers.create(each, ROOT, 0)
            self.table[each.name] = each
        self.publish(stamp)
        return found

    def copy(self, source, destinations):
        while (status := self.peers.copy(source, destinations)).state == sharding.RUNNING:
            green.sleep(0.01)
        return status

    def activate(self, sources, destinations, *, retires=True):
        self.table |= {each.name: each._replace(state=ShardState.ACTIVE) for each in destinations}
        self.table |= {name: self.table[name]._replace(state=ShardState.SHARDED) for name in sources}
        self.publish()
        for name in set(sources) - {ROOT}:
            gone = self.table.pop(name)
            if retires:
                self.peers.retire(gone, self.generation)
            self.publish()

    def change(self, sources, bounds):
        found = self.begin(sources, bounds)
        for source in sources:
            assert self.copy(source, found).state == sharding.DONE
        self.activate(sources, found)
        return [each.name for each in found]

    @contextlib.contextmanager
    def down(self, *nodes):
        self.nodes.refuses = lambda kind, node, environ: kind == "container" and node in nodes
        yield
        self.nodes.refuses = lambda kind, node, environ: False

    def replicate(self, node, **options):
        replicator = self.databases.replicator(node, **options)
        replicator.kindred = ContainerReplicationHooks(
            self.upkeep.secrets, self.upkeep.ring, self.databases.clock, self.upkeep
        )
        return run_pass(replicator)

    def replicate_all(self, **options):
        return [self.replicate(node, **options) for node in range(self.nodes.node_count)]


@pytest.fixture
def site(tmp_path):
    with StorageNodes(tmp_path) as nodes, contextlib.closing(Replicas(nodes, "container")) as databases:
        made = Site(nodes, databases)
        made.add(ROOT, [made.row(name) for name in NAMES])
        with contextlib.closing(made.calls):
            yield made


@pytest.mark.long
def test_a_split_copies_what_a_quorum_has_and_leaves_a_root_as_swift_does(site):
    site.add(ROOT, [site.row("b", deleted=1), site.row("cold", policy=2)], replicas=(1, 2))
    site.brokers(ROOT)[0].database.write(lambda connection: connection.execute("CREATE TABLE other AS SELECT 7"))
    ids = [broker.info().id for broker in site.brokers(ROOT)]
    left, right = found = site.begin([ROOT], ["d"])
    site.send(right.name, [site.row("h", deleted=1), site.row("new")])
    assert site.copy(ROOT, found).counts == {left.name: [5, 15], right.name: [5, 15]}
    site.activate([ROOT], found)
    site.await_counts(10, 30)
    for position in ALL:
        assert site.live(left.name, position) == ["\x00versions", "a", "c", "cold", "d"]
        assert site.live(right.name, position) == ["e", "f", "g", "new", "é"]
    assert [row.name for row in site.brokers(left.name)[0].rows(EVERYTHING, None) if row.deleted] == ["b"]
    ending = f"_{site.table[ROOT].epoch}.db"
    files = lambda: [[path.endswith(ending) for path in each.database.files()] for each in site.brokers(ROOT)]  # noqa: E731
    eventually(lambda: files() == [[True]] * 3, "each replica has only the file of the epoch")
    assert site.is_empty(ROOT) and [broker.info().id for broker in site.brokers(ROOT)] == ids
    assert site.brokers(ROOT)[0].database.read(lambda each: each.execute("SELECT * FROM other").fetchall()) == [(7,)]
    assert not [each for each in site.nodes.asked("container", "UPDATE") if each["PATH_INFO"].endswith("-0")]
    assert site.proxy.head(f"/v1/{ROOT}").headers["x-container-meta-color"] == "red"
    eventually(lambda: site.proxy.head("/v1/AUTH_v").headers["x-account-object-count"] == "10", "the account has it")
    eventually(lambda: not list(site.nodes.directory.glob("node*/*/tmp/*")), "the copy has left no files")


@pytest.mark.sampled
@pytest.mark.parametrize("large_bytes", [0, live_copy.LARGE_BYTES], ids=["child process", "thread"])
def test_the_files_of_new_shards_pass_the_audit(site, monkeypatch, large_bytes):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", large_bytes)
    monkeypatch.setattr(file_copy, "PACED_BYTES", large_bytes)
    monkeypatch.setattr(shard_copy, "PACED_BYTES", large_bytes)
    site.add(ROOT, [site.row("b", deleted=1), site.row("cold", policy=2)])
    shards = site.change([ROOT], ["\x00versions", "c"])
    assert [site.live(name) for name in shards] == [["\x00versions"], ["a", "c"], ["cold", *"defgh", "é"]]
    eventually(lambda: site.is_empty(ROOT), "the root is empty")
    for broker in (broker for name in (ROOT, *shards) for broker in site.brokers(name)):
        assert audit(broker.database.current(), CONTAINERS) == DatabaseAuditResult()


@pytest.mark.long
def test_a_root_with_only_found_ranges_is_unsharded_and_exchanges_rows(site):
    site.begin([ROOT], ["d"])
    site.add(ROOT, [site.row("late")], replicas=(0,))
    site.replicate(site.node(ROOT, 0))
    assert all("late" in site.live(ROOT, position) for position in ALL)
    headers = site.proxy.head(f"/v1/{ROOT}").headers
    assert not container_info.may_be_sharded(headers)
    assert container_info.decode(204, headers).shard_generation == site.generation


@pytest.mark.long
def test_a_generation_is_monotone_and_a_quorum_read_repairs_it(site):
    found = site.begin([ROOT], ["d"])
    site.copy(ROOT, found)
    earlier = site.generation, list(site.table.values())
    with site.down(site.node(ROOT, 0)):
        site.activate([ROOT], found)
    site.peers.publish(ROOT, *earlier)
    digests = [each.headers[DIGEST].partition("-")[0] for each in site.peers.request(ROOT, TIMES)]
    assert digests[0] != digests[1] == digests[2]
    with site.down(site.node(ROOT, 2)):
        assert site.proxy.head(f"/v1/{ROOT}").headers[container_info.SHARD_GENERATION] == site.generation
    for broker in site.brokers(ROOT):
        ranges, own, generation = broker.shard_table()
        assert [each.state for each in (own, *ranges)] == [ShardState.SHARDED, ShardState.ACTIVE, ShardState.ACTIVE]
        assert generation == site.generation


@pytest.mark.long
def test_a_generation_survives_deletion_and_recreation(site):
    site.add(ROOT, [site.row(name, deleted=1) for name in NAMES])
    site.change([ROOT], ["d"])
    for broker in site.brokers(ROOT):
        assert broker.delete(Timestamp.parse(site.now())).is_deleted
    assert {
        (each.status, each.headers[container_info.SHARD_GENERATION]) for each in site.peers.request(ROOT, "HEAD")
    } == {(404, site.generation)}
    assert len(site.peers.table(ROOT).ranges) == 3
    for deleted, status in ((1, 503), (0, 201)):
        site.table[ROOT] = site.table[ROOT]._replace(deleted=deleted)
        site.publish()
        assert {each.status for each in site.peers.request(ROOT, "PUT", [("X-Timestamp", site.now())])} == {status}
    assert {broker.state().generation for broker in site.brokers(ROOT)} == {site.generation}


@pytest.mark.long
def test_the_ranges_of_swift_are_no_generation_and_are_not_replaced(site):
    Sharding(site.databases, ROOT, ["d"]).begin().finish()
    assert site.peers.table(ROOT).generation == ""
    with pytest.raises(ShardingFailed, match="Swift's sharder"):
        site.begin([ROOT], ["f"])


@pytest.mark.long
def test_a_map_that_swift_has_changed_is_no_longer_a_generation(site):
    left, _ = site.change([ROOT], ["d"])
    root = site.brokers(ROOT)[0]
    eventually(lambda: site.is_empty(ROOT), "the root is empty")
    root.merge_shard_ranges([root.shard_ranges()[0][0]._replace(state=ShardState.SHARDING, state_timestamp=site.now())])
    assert (root.state().generation, root.state().sharding) == ("", "sharded")


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("step", "points"), [(1, NAMES[:-1]), (3, ["b", "e", "h"]), (5, ["d"]), (10, []), (11, [])], ids=str
)
def test_a_survey_finds_every_nth_name_in_short_reads(site, monkeypatch, step, points):
    monkeypatch.setattr(survey, "READ_ROWS", 2)
    site.add(ROOT, [site.row(f"gone{number}", deleted=1) for number in range(5)] + [site.row("new", deleted=1)])
    found = site.peers.survey(ROOT, step)
    assert found[:3] == (10, 6, points) and found.newest == NAMES[::-1]


def test_no_copy_is_made_without_a_quorum_of_the_source_or_of_a_destination(site):
    found = site.begin([ROOT], ["d"])
    site.nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "SPREAD"
    with pytest.raises(ShardingFailed, match="too few replicas have pushed"):
        site.copy(ROOT, found)
    others = {site.node(found[1].name, position) for position in (1, 2)}
    hash_hex = site.brokers(found[1].name)[0].database.location.hash
    site.nodes.refuses = lambda kind, node, environ: node in others and environ["PATH_INFO"].endswith(hash_hex)
    with pytest.raises(ShardingFailed, match="no quorum for delivering"):
        site.copy(ROOT, found)
    with site.down(site.node(ROOT, 0)):
        assert site.copy(ROOT, found).counts == {found[0].name: [5, 15], found[1].name: [5, 15]}


@pytest.mark.long
@pytest.mark.parametrize("large_bytes", [0, live_copy.LARGE_BYTES], ids=["child process", "thread"])
def test_a_replica_with_a_damaged_index_is_not_copied(site, monkeypatch, large_bytes):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", large_bytes)
    assert site.proxy.get(f"/v1/{ROOT}").status == 200
    path = site.brokers(ROOT)[0].database.current()
    with contextlib.closing(when_unlocked(connect, path)) as connection:
        query = "SELECT rootpage FROM sqlite_master WHERE name LIKE 'ix_object%'"
        (page,) = when_unlocked(connection.execute, query).fetchone()
    left, right = found = site.begin([ROOT], ["d"])
    site.brokers(ROOT)[0].database.flush()
    with open(path, "r+b") as file:
        file.seek((page - 1) * 4096 + 3)
        file.write((2).to_bytes(2))  # The page's number of entries.
    for _ in range(2):
        with pytest.raises(ShardingFailed, match="this replica is damaged|a page has a wrong checksum"):
            site.copy(ROOT, found)
    assert site.copy(ROOT, found).counts == {left.name: [5, 15], right.name: [5, 15]}


@pytest.mark.long
def test_a_copy_resumes_at_the_destination_that_has_failed_and_forwards_what_it_has_missed(site):
    left, right = found = site.begin([ROOT], ["d"])
    hashes = [site.brokers(each.name)[0].database.location.hash for each in found]
    site.nodes.refuses = lambda kind, node, environ: environ["PATH_INFO"].endswith(hashes[1])
    with pytest.raises(ShardingFailed):
        site.copy(ROOT, found)
    site.nodes.refuses = lambda kind, node, environ: environ["PATH_INFO"].endswith(hashes[0])
    site.add(ROOT, [site.row("a-late")])
    assert site.copy(ROOT, found).counts == {left.name: [5, 15], right.name: [5, 15]}
    site.activate([ROOT], found)
    eventually(lambda: "a-late" in site.live(left.name), "the row has been forwarded")


@pytest.mark.long
def test_two_copies_at_once_and_a_late_one_change_nothing(site):
    found = site.begin([ROOT], ["d"])
    members = site.peers.place(ROOT)[1]

    def copy_on(node):
        body = sharding.encode("copy", [each._asdict() for each in found], node.id)
        eventually(
            lambda: b"done" in site.peers.request(ROOT, sharding.SHARD, (), body, nodes=[node])[0].body, "it is done"
        )

    for task in [green.spawn(copy_on, node) for node in members[:2]]:
        task.join()
    with site.down(members[2].id):
        site.activate([ROOT], found)
    site.send(found[0].name, [site.row("a", deleted=1)])
    assert site.copy(ROOT, found).state in (sharding.RETIRED, sharding.DONE)
    site.nodes.refuses = lambda kind, node, environ: False
    site.peers.request(
        ROOT,
        sharding.SHARD,
        (),
        sharding.encode("copy", [each._asdict() for each in found], members[2].id),
        nodes=members[2:],
    )
    assert [site.live(found[0].name, position) for position in ALL] == [["\x00versions", *"bcd"]] * 3


@pytest.mark.long
def test_late_rows_reach_their_shard_through_a_root_and_a_shard_that_are_retired(site):
    _, right = site.change([ROOT], ["d"])
    middle, last = site.change([right], ["f"])
    assert {each.status for each in site.peers.request(right, "GET")} == {404}
    site.send(ROOT, [site.row("z")], replicas=(1,))
    site.send(right, [site.row("e", deleted=1), site.row("y", policy=2)], replicas=(2,))
    eventually(lambda: (site.live(middle), site.live(last)) == (["f"], [*"ghyz", "é"]), "the rows have arrived")
    eventually(lambda: site.is_empty(ROOT) and site.is_empty(right), "the sources are empty")
    eventually(lambda: site.counts() == {(11, 33)}, "the counts are exact")


@pytest.mark.long
def test_a_merge_joins_the_rows_of_its_sources(site):
    (merged,) = site.change(site.change([ROOT], ["b", "f"]), [])
    assert [site.live(merged, position) for position in ALL] == [NAMES] * 3
    site.await_counts(10, 30)


@pytest.mark.long
def test_a_row_outside_the_bounds_of_a_source_is_forwarded_when_it_retires(site):
    left, right = site.change([ROOT], ["d"])
    site.add(left, [site.row("x")])
    site.change([left], ["b"])
    eventually(lambda: "x" in site.live(right), "the row has arrived")


@pytest.mark.parametrize("is_root", [True, pytest.param(False, marks=pytest.mark.long)], ids=["root", "shard"])
def test_a_replica_that_was_away_brings_no_name_back(site, is_root):
    source = ROOT if is_root else site.change([ROOT], ["d"])[1]
    away = site.node(source, 0)
    site.add(source, [site.row("unacknowledged")], replicas=(0,))
    with site.down(away):
        first, second = site.change([source], ["f"])
        eventually(lambda: site.is_empty(source, (1, 2)), "the others are empty")
        reachable = [position for position in ALL if site.node(first, position) != away]
        site.send(first, [site.row("e", deleted=1)], reachable)
    site.nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "UPDATE"
    assert site.replicate(away)[DEFERRED]
    assert site.is_empty(source, (1, 2)) and not site.is_empty(source, (0,))
    site.nodes.refuses = lambda kind, node, environ: False
    site.replicate_all()
    assert not any(counts[DEFERRED] + counts[FAILURES] for counts in site.replicate_all())
    assert site.is_empty(source)
    assert all("e" not in site.live(first, each) and "unacknowledged" in site.live(second, each) for each in ALL)


@pytest.mark.long
def test_a_retired_root_with_rows_is_restored_without_them(site, monkeypatch):
    monkeypatch.setattr(retired, "drop_rows", lambda database: None)
    site.change([ROOT], ["d"])
    lost = site.brokers(ROOT)[1]
    lost.database.locked(lambda: os.unlink(lost.database.location.current()))
    site.replicate(site.node(ROOT, 0))
    assert site.is_empty(ROOT, (1,)) and not site.is_empty(ROOT, (0,))
    assert (lost.state().generation, lost.info().object_count) == (site.generation, 10)


@pytest.mark.long
@pytest.mark.parametrize("drops_rows", [True, False])
def test_a_new_drive_is_backfilled_with_a_retired_root_and_a_handoff_is_removed(site, monkeypatch, drops_rows):
    if not drops_rows:
        monkeypatch.setattr(retired, "drop_rows", lambda database: None)
    site.change([ROOT], ["d"])
    eventually(lambda: site.is_empty(ROOT) == drops_rows, "the root has settled")
    eventually(lambda: not any(needs_report(each.info()) for each in site.brokers(ROOT)), "it has been reported")
    partition, (first, lost, _) = site.peers.place(ROOT)
    directories = [each.database.location.directory for each in site.brokers(ROOT, (1, 3))]
    os.makedirs(os.path.dirname(directories[1]), exist_ok=True)
    os.rename(*directories)
    headers, body = backfill.headers_of(lost.id), backfill.encode([partition])
    reply = site.calls.request(first, "REPLICATE", f"/{partition}", headers, body)
    assert reply.body == body
    assert site.brokers(ROOT)[1].state().generation == site.generation
    root = site.brokers(ROOT)[0]
    root.merge_shard_counts([root.shard_ranges()[0][0]._replace(object_count=9, meta_timestamp=site.now())])
    site.replicate(site.node(ROOT, 3))
    assert site.brokers(ROOT, (3,))[0].exists != drops_rows


@pytest.mark.long
def test_a_retired_shard_is_reclaimed_and_a_late_creation_leaves_no_orphan(site):
    _, right = site.change([ROOT], ["d"])
    created = site.table[right]
    site.change([right], ["f"])
    site.peers.create(created, ROOT, 0)
    reports = lambda: [(info.is_deleted, needs_report(info)) for info in (each.info() for each in site.brokers(right))]  # noqa: E731
    eventually(lambda: reports() == [(True, False)] * 3, "its account knows of its deletion")

    def is_removed():
        site.replicate_all(reclaim_age_s=0)
        return not any(broker.exists for broker in site.brokers(right))

    eventually(is_removed, "the shard is removed")
    assert {broker.state().generation for broker in site.brokers(ROOT)} == {site.generation}
    assert {len(broker.shard_ranges(with_deleted=True)[0]) for broker in site.brokers(ROOT)} == {4}
    site.peers.create(created, ROOT, 0)
    eventually(lambda: all(broker.state().is_retired for broker in site.brokers(right)), "it has retired itself")


def test_a_shard_is_not_retired_because_one_replica_of_its_root_lacks_it(site):
    _, right = site.change([ROOT], ["d"])
    damage_database(site.nodes, ROOT, "UPDATE shard_range SET name = name || 'x' WHERE name = ?", (right,), count=1)
    shard = site.brokers(right)[0]
    site.upkeep.report_counts(shard, shard.info())
    assert not shard.state().is_retired


@pytest.mark.long
def test_counts_become_exact_after_a_wrong_clock_a_lost_report_and_a_lagging_replica(site):
    left, _ = site.change([ROOT], ["d"])
    future = site.table[left]._replace(object_count=99, meta_timestamp="9000000000.00000")
    headers = [shard_range.OF_RANGES, shard_range.COUNTS_ONLY, ("X-Timestamp", site.now())]
    site.peers.request(ROOT, "PUT", headers, shard_range.encode([future]))
    site.send(left, [site.row("a1")])
    eventually(lambda: site.counts() == {(11, 33)}, "a later report has replaced the one from the future")
    with site.down(site.node(ROOT, 0)):
        site.add(left, [site.row("a2")], replicas=(0, 1))
        shard = site.brokers(left)[0]
        assert not site.upkeep.report_counts(shard, shard.info())
    assert site.upkeep.report_counts(site.brokers(left)[2], site.brokers(left)[2].info())
    site.replicate(site.node(left, 0))
    eventually(lambda: site.counts() == {(12, 36)}, "the replica that has caught up has reported again")


@pytest.mark.long
@pytest.mark.parametrize("are_new", [False, True])
def test_the_updater_reports_the_shards_of_a_drive_in_one_request_to_each_replica_of_the_root(site, are_new):
    names = site.change([ROOT], ["b", "d", "f", "g"])
    brokers = [broker for name in names for broker in site.brokers(name)]
    eventually(lambda: not any(needs_report(each.info()) for each in brokers), "the servers have reported")
    for name, row in zip(names, ("a1", "c1", "e1", "f1", "z1"), strict=True):
        site.add(name, [site.row(row)])  # No server notes these rows.
    drive, count = Counter(each.database.location.device_path for each in brokers).most_common(1)[0]
    rows, secrets = AccountRows(site.calls), site.databases.cluster.secrets
    ring = load(site.nodes.directory / "account.ring.gz")
    shared, batches = brokers[0].database.shared, BatchReports(rows, lambda: ring, secrets)
    devices, clock = Devices(Path(drive).parent, False), site.databases.clock
    updater = ContainerUpdater(devices, shared, secrets, lambda: ring, rows, clock, shards=site.upkeep, batches=batches)
    jobs = [each for batch in updater.jobs(PassScope()) for each in batch.each]
    of_shards = tuple(job for job in jobs if job.location in {each.database.location for each in brokers})
    job = ReportContainers("shards", os.path.basename(drive), of_shards)

    def requests():
        seen = site.nodes.asked("container", "PUT")
        return sum(each.get("HTTP_USER_AGENT", "").startswith("test ") for each in seen)

    with site.down(site.node(ROOT, 0)):
        assert updater.run(job) == {"asked": count, FAILURES: count}
    for broker in brokers if are_new else ():
        broker.reported(*IN_DOUBT)
    before = requests()
    assert updater.run(job) == {"asked": count, "success": count}
    assert requests() - before == 3 and site.counts() == {(10 + count, 30 + 3 * count)}


@pytest.mark.long
def test_replication_writes_nothing_to_an_idle_sharded_container(site):
    names = [ROOT, *site.change([ROOT], ["d"])]
    eventually(lambda: site.is_empty(ROOT), "the root is empty")

    def is_unchanged_by_a_pass():
        times = lambda: [os.stat(each.database.current()).st_mtime_ns for name in names for each in site.brokers(name)]  # noqa: E731
        before, start = times(), len(site.nodes.seen)
        site.replicate_all()
        return times() == before and {seen[2] for seen in site.nodes.seen[start:]} == {"REPLICATE"}

    eventually(is_unchanged_by_a_pass, "a pass changes nothing")


def test_invalid_requests_change_nothing(site):
    own, stamp = site.table[ROOT]._asdict(), site.now()
    shard = site.range(".shards_AUTH_v/s", "", "m", ShardState.ACTIVE)._asdict()
    calls = [
        [],
        ["shrink"],
        ["survey", 0],
        ["survey", 1 << 70],
        ["publish", "soon", [own]],
        ["publish", stamp, []],
        ["publish", stamp, [own, shard]],
        ["publish", stamp, [own, {**shard, "upper": "", "name": "AUTH_other/c"}]],
        ["create", shard, 0, ROOT],
        ["copy", [], 0],
        ["copy", [own], 0],
        ["copy", [{**shard, "name": ".shards_AUTH_other/s"}], 0],
        ["copy", [{**shard, "lower": "z"}], 0],
    ]
    for call in calls:
        assert {each.status for each in site.peers.request(ROOT, sharding.SHARD, (), sharding.encode(*call))} == {400}
    assert site.brokers(ROOT)[0].shard_table(with_deleted=True) == ([], None, "")
