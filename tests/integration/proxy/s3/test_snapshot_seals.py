"""A row that arrives after a snapshot of a bucket never joins it, whatever happens to the databases."""

import json
import shutil
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from objstore.backend.peers.seals import DatabaseSeals
from objstore.container.passes.shard.shard_map import StepKind
from objstore.core.entries import entry_name
from objstore.core.object_row import ObjectRow
from objstore.core.version_names import DELETED_PARAMETER, DELETED_TYPE
from objstore.core.wire.consistency.times import SPREAD, TO
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.lifecycle.snapshots import SnapshotUpkeep
from objstore.proxy.object_layer.snapshots import catalog
from objstore.runtime.clock import SystemClock
from objstore.storage.db import second_copy
from objstore.storage.db.container import seals
from tests.integration.proxy.s3.test_snapshots import Bucket
from tests.support.both_apis import Site
from tests.support.database_replicas import Replicas
from tests.support.iam import OWNER
from tests.support.sharder import ShardWorld
from tests.support.storage_nodes import StorageNodes

A, B, C = ALL = range(3)
BEFORE = {"a": b"old", "z": b"old"}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=3) as running:
        yield running


class World:
    """A bucket with the keys in BEFORE. Replicas are given by their positions, and databases by one of their keys."""

    def __init__(self, nodes, databases):
        self.nodes, self.databases, self.proxy = nodes, databases, nodes.proxy(error_suppression_interval="0")
        self.bucket = Bucket(Site(self.proxy))
        self.root, self.sharder = f"AUTH_main/{self.bucket.name}", ShardWorld(nodes, proxies=[self.proxy])
        self.ids = {key: self.bucket.put(key, body) for key, body in BEFORE.items()}
        self._is_sharded = False

    def path(self, key="a"):
        listed = self.sharder.map(self.root).listed if self._is_sharded else ()
        return next((each.name for each in listed if each.covers(key)), self.root)

    def broker(self, position, path=None):
        return self.databases.broker(position, names=tuple((path or self.path()).split("/")))

    def node(self, position, path=None):
        return self.databases.order(names=tuple((path or self.path()).split("/")))[0][position]

    def add_row(self, key, positions=ALL, *, is_marker=False, path=None):
        """Delivers the row of a write that has not pinned its key."""
        at, content_type = SystemClock().now(), DELETED_TYPE + DELETED_PARAMETER if is_marker else "text/plain"
        for position in positions:
            row = ObjectRow(entry_name(key, at), at.internal, 9, content_type, "0" * 32, 0, 0)
            self.broker(position, path or self.path(key)).add(row)
        return at.normal

    def push(self, source, target):
        to = [(TO, str(self.node(target).id))]
        (reply,) = self.sharder.peers.request(self.path(), SPREAD, to, nodes=[self.node(source)])
        assert reply.headers[TO]

    @contextmanager
    def down(self, *positions, path=None):
        """Makes the container servers of some replicas refuse the requests for that database."""
        path = path or self.path()
        away, ends = (
            {self.node(each, path).id for each in positions},
            (path, self.broker(A, path).database.location.hash),
        )
        self.nodes.refuses = lambda kind, node, environ: node in away and environ["PATH_INFO"].endswith(ends)
        try:
            yield
        finally:
            self.nodes.refuses = lambda kind, node, environ: False

    def replace(self, position, original):
        """Loses a replica without a trace, as with its drive. It then gets the file of another one."""
        location = self.broker(position).database.location
        shutil.rmtree(location.directory)
        Path(location.device_path, second_copy.DIRECTORY, location.datadir, location.hash).unlink(missing_ok=True)
        self.push(original, position)

    def seals(self, key="a"):
        return [self.broker(each, self.path(key)).database.read(seals.seal_of) for each in ALL]

    def maintain(self):
        upkeep = SnapshotUpkeep(InternalClient(self.bucket.site.system.app, "test"), *self.root.split("/"))
        assert not upkeep.run(0, None, lambda: True)

    def begin_split(self, *bounds):
        self._is_sharded = True
        self.sharder.begin(self.root, bounds)

    def versions(self, at="s"):
        listing = self.bucket("GET", "?versions", at=at)
        assert listing.status == 200, listing.body
        return dict(zip(listing.texts("Key"), listing.texts("VersionId"), strict=True))

    def plan(self):
        listed = self.bucket.site.swift(
            OWNER, "GET", f"/{self.bucket.name}", query="at=now&changes&snapshot=s&format=json"
        )
        return {row["name"]: (row["action"], row["version_id"]) for row in json.loads(listed.body)}

    def check(self, at="s"):
        """Compares the snapshot with BEFORE while each replica in turn is away."""
        for position in ALL:
            with self.down(position):
                assert (self.versions(at), self.bucket.contents(at)) == (self.ids, BEFORE)


@pytest.fixture
def world(nodes):
    with closing(Replicas(nodes, "container")) as databases, closing((made := World(nodes, databases)).sharder):
        yield made


def test_a_late_version_or_marker_changes_the_bucket_and_the_next_snapshot_only(world):
    world.bucket.snapshot()
    late = {key: world.add_row(key) for key in ("a", "new")}
    world.add_row("z", is_marker=True)
    world.bucket.snapshot("next")
    assert (world.versions("next"), world.bucket("GET").texts("Key")) == (late, [*late])
    world.check()
    for key in ("a", "new", "z"):
        world.bucket.put(key, b"pinned for both")
    assert (world.versions(), world.versions("next")) == (world.ids, late)
    assert world.bucket("DELETE", f"/a?versionId={world.ids['a']}").status == 403


def test_a_row_that_only_an_absent_replica_had_never_joins(world):
    world.add_row("a", [C])
    with world.down(C):
        world.bucket.snapshot()
    world.check()
    world.push(C, A)
    world.push(A, B)
    world.check()
    world.maintain()
    assert all(world.seals())
    world.check()


def test_an_acknowledged_row_is_in_the_snapshot_although_only_one_present_replica_had_it(world):
    world.ids["new"] = world.add_row("new", [A, C])
    with world.down(C):
        world.bucket.snapshot()
    with world.down(A):
        assert world.versions() == world.ids


def test_a_row_that_arrives_between_two_fences_is_left_out_by_all(world, monkeypatch):
    advance, fenced = DatabaseSeals._advance, []

    def interrupted(self, path, replica, operation, *more, **terms):
        if operation == "fence" and len(fenced) == 1:
            world.add_row("a", [each for each in ALL if world.node(each) != fenced[0]][:1])
        fenced.append(replica.node)
        return advance(self, path, replica, operation, *more, **terms)

    monkeypatch.setattr(DatabaseSeals, "_advance", interrupted)
    world.bucket.snapshot()
    world.check()


def test_all_replicas_are_replaced_one_after_the_other(world):
    world.add_row("a", [C])
    with world.down(C):
        world.bucket.snapshot()
        assert world.bucket("HEAD").status == 200  # The proxy keeps the settings, which C has missed.
    world.replace(A, C)
    with world.down(B):  # The others have a majority, and neither knows that the row was late.
        assert world.bucket("GET", at="s").status == 503
    world.maintain()
    world.replace(B, A)
    world.replace(C, B)
    world.add_row("z")
    world.check()


@pytest.mark.long
def test_a_snapshot_remains_readable_if_every_seal_is_lost(world):
    world.bucket.snapshot()
    world.add_row("a")
    for position in ALL:
        world.broker(position).database.write(lambda connection: connection.execute(f"DROP TABLE {seals.TABLE}"))
    assert world.versions() == world.ids
    world.maintain()
    world.add_row("z")
    world.check()


def test_a_snapshot_that_could_not_be_sealed_is_completed_later(world, monkeypatch):
    monkeypatch.setattr(catalog, "_SEAL_PAUSES_S", [0.0])
    world.nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "SHARD"
    status = world.bucket("PUT", "?snapshots&name=s").status
    world.nodes.refuses = lambda kind, node, environ: False
    assert (status, world.bucket("GET", at="s").code) == (503, "NoSuchBucket")
    world.bucket.put("a", b"later")
    world.maintain()
    world.check()


def test_a_snapshot_is_listed_and_its_restore_is_planned_while_no_server_can_write(world):
    world.bucket.snapshot()
    world.add_row("a", [A, B])
    world.nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] not in ("GET", "HEAD", "TIMES")
    try:
        found = world.versions(), world.bucket.contents(), world.plan()
    finally:
        world.nodes.refuses = lambda kind, node, environ: False
    assert found == (world.ids, BEFORE, {"a": ("revert", world.ids["a"])})


def test_a_null_entry_that_is_no_longer_current_is_restored_by_its_position(world):
    bucket = world.bucket = Bucket(world.bucket.site, is_versioned=False)
    bucket.put("k", b"plain")
    bucket.set_versioning("Enabled")
    bucket.snapshot()
    assert world.plan() == {}
    bucket.put("k", b"later")
    assert bucket.swift("PUT", "k", f"version-id={world.plan()['k'][1]}&restore").status == 201
    assert (bucket("GET", "/k").body, world.plan(), world.versions()) == (b"plain", {}, {"k": "null"})


def test_a_bucket_without_snapshots_has_no_seals_and_no_marks(world):
    assert not any(world.broker(each).database.read(seals.read_ranges) for each in ALL)
    assert "@" not in str(world.broker(A).database.read(lambda db: db.execute("SELECT * FROM object").fetchall()))


@pytest.mark.parametrize("step_count", [pytest.param(n, marks=[pytest.mark.long] * (n != 2)) for n in range(5)])
def test_a_snapshot_is_created_at_any_step_of_a_split(world, step_count):
    world.begin_split("m")
    kinds = [world.sharder.step(world.root) for _ in range(step_count)]
    world.bucket.snapshot()
    for each in world.sharder.map(world.root).shards if StepKind.COPY in kinds else ():
        world.add_row("b" if each.upper else "y", path=each.name)  # A slow proxy has reached only the destination.
    world.add_row("a", path=world.root)
    assert world.versions() == world.ids
    world.sharder.finish(world.root)
    world.add_row("z")
    world.check()


@pytest.mark.long
@pytest.mark.parametrize("step_count", range(7))
def test_snapshots_outlast_a_merge_during_which_one_is_created(world, step_count):
    world.begin_split("m")
    world.sharder.finish(world.root)
    world.bucket.snapshot()
    world.sharder.begin_merge(world.root, 0, 2)
    for _ in range(step_count):
        world.sharder.step(world.root)
    world.bucket.snapshot("next")
    world.sharder.finish(world.root)
    for key in BEFORE:
        world.add_row(key)
    assert all(world.seals())
    world.check()
    world.check("next")


@pytest.mark.long
def test_a_replica_that_missed_the_snapshot_gets_its_seal_before_it_is_copied(world):
    world.add_row("a", [C])
    with world.down(C):
        world.bucket.snapshot()
    world.begin_split("m")
    world.sharder.step(world.root)
    shards = world.sharder.map(world.root).shards
    call = "copy", [each._asdict() for each in shards], world.node(C).id
    world.sharder.peers._call(world.root, *call, nodes=[world.node(C)])
    world.sharder.finish(world.root)
    assert all(world.seals())
    world.check()


@pytest.mark.long
def test_a_source_that_is_about_to_be_retired_accepts_no_snapshot(world, monkeypatch):
    monkeypatch.setattr(catalog, "_SEAL_PAUSES_S", [0.0])
    world.begin_split("m")
    while world.sharder.step(world.root) is not StepKind.ACTIVATE:
        pass
    DatabaseSeals(world.sharder.peers).close(world.root, world.sharder.map(world.root).generation.normal)
    assert world.bucket("PUT", "?snapshots&name=s").status == 503
    world.sharder.finish(world.root)
    world.maintain()
    world.check()


@pytest.mark.parametrize(
    "call", [["fence", "", 5, True], ["seal", "x", -1, True], ["seal", "x", 1 << 70, True], ["close", "x"]]
)
def test_an_invalid_call_is_refused(world, call):
    assert {each.status for each in world.sharder.peers._call(world.root, *call)} == {400}
