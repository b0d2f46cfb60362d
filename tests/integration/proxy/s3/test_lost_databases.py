"""A lost database never looks absent or empty. It heals from its other replicas, or comes back from its second copy."""

import json
import os
import shutil
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from objstore.backend.consistency.sync_state import mark_stale
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency import backfill
from objstore.proxy.middleware.limits.account_quotas import AccountQuotas
from objstore.proxy.server.filter_services import bucket_names
from objstore.replication.databases import healing
from objstore.ring.reload import ReloadingRing
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH, DamageMarkers
from objstore.runtime.disk.fs import Fs
from objstore.storage.db import losses, second_copy
from objstore.storage.db.damage import Loss
from tests.integration.proxy.s3.test_snapshots import Bucket
from tests.support.both_apis import Site
from tests.support.database_replicas import Replicas, run_pass
from tests.support.iam import OWNER, Iam, allow, deny, policy
from tests.support.new_drive import move_to_new_drive
from tests.support.sharder import ShardWorld
from tests.support.storage_nodes import StorageNodes, eventually
from tests.support.store_check import accept_all_losses, check_store

A, B, C = ALL = range(3)
ACCOUNT = ("AUTH_main",)


def zero_header(database):
    """The file is replaced, as it would be while the servers are stopped, so that no handle has its pages."""
    path = Path(database.current())
    data = path.read_bytes()
    (new := path.with_name("new")).write_bytes(bytes(512) + data[512:])
    new.rename(path)


def quarantine(database):
    database.quarantine(database.current(), "the auditor has found damage")


def empty(database):
    (new := Path(database.location.directory, "new")).touch()
    new.rename(database.current())


def unlink(database):
    os.unlink(database.current())


def remove_directory(database):
    shutil.rmtree(database.location.directory)


class World:
    """A bucket with the key `a`, and a policy that denies reads of `secret`. Replicas are given by their positions."""

    def __init__(self, stack, nodes):
        self.stack, self.nodes = stack, nodes
        self.replicas = {kind: stack.enter_context(closing(Replicas(nodes, kind))) for kind in ("account", "container")}
        self.bucket = Bucket(Site(nodes.proxy()), is_versioned=False)
        self.names = (*ACCOUNT, self.bucket.name)
        self.bucket.put("a", b"a")
        self.bucket.put("secret", b"secret")
        self.deny("secret")

    def deny(self, key):
        statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject"}
        statements = [statement | {"Resource": f"arn:aws:s3:::{self.bucket.name}/{key}"}]
        body = json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()
        assert self.bucket("PUT", "?policy", body).status == 204

    def of(self, names):
        return self.replicas["account" if len(names) == 1 else "container"]

    def database(self, position=A, names=None):
        return self.of(names or self.names).broker(position, names=names or self.names).database

    def node(self, position, names=None):
        return self.of(names or self.names).order(names=names or self.names)[0][position]

    def copy(self, position=A):
        location = self.database(position).location
        return Path(location.device_path, second_copy.DIRECTORY, location.datadir, location.hash)

    def harm(self, harm, positions=(A,), names=None):
        """Damages some replicas, and replaces the proxy, which has cached their info."""
        for position in positions:
            self.database(position, names).flush()
            harm(self.database(position, names))
        self.restart_proxy()

    def restart_proxy(self):
        self.proxy = self.nodes.proxy()
        policies = load_cluster(self.nodes.directory).policies
        self.bucket.site = Site(self.proxy, inside=lambda app: AccountQuotas(app, policies))

    def replicate(self, positions, names=None):
        for position in positions:
            run_pass(self.of(names or self.names).replicator(self.node(position, names).id))

    def add_row(self, key, positions):
        for position in positions:
            row = ObjectRow(key, Timestamp.parse("1700000000").internal, 1, "text/plain", "0" * 32, 0, 0)
            self.replicas["container"].broker(position, names=self.names).add(row)

    def keys(self):
        reply = self.bucket("GET", "?list-type=2")
        return reply.texts("Key") if reply.status == 200 else outcome(reply)

    def get(self, key, **more):
        return outcome(self.bucket("GET", f"/{key}", **more))

    def backfill(self, source, target):
        """Returns whether the source confirms that the target has everything."""
        replicas, partition = self.replicas["container"], int(self.database().location.partition)
        headers = backfill.headers_of(self.node(target).id, replicas.ring.part_power)
        peers = replicas.replicator(0).sender.peers
        reply = peers.catch_up(self.node(source), partition, headers, backfill.encode([partition]))
        return bool(backfill.confirmed([partition], reply.headers, reply.body))

    def replace_drive(self, position):
        remove_directory(self.database(position))
        self.copy(position).unlink(missing_ok=True)
        mark_stale(Fs(), Path(self.database(position).location.device_path))


def outcome(reply):
    return "damaged" if reply.status == 503 and b"is damaged" in reply.body else reply.status


@pytest.fixture
def make(tmp_path, monkeypatch):
    monkeypatch.setattr(healing, "IN_FLIGHT_S", 0.0)
    with ExitStack() as stack:

        def make(count, replicas=3, **settings):
            nodes = StorageNodes(tmp_path, nodes=count, replicas=replicas, **settings)
            return World(stack, stack.enter_context(nodes))

        yield make


# Tolerated damage


def test_one_lost_replica_is_invisible_and_heals_only_from_both_others(make):
    world = make(3, error_suppression_limit="1")
    world.add_row("b", (A, C))
    world.harm(quarantine)
    world.nodes.refuses = lambda kind, node, environ: (kind, node) == ("container", world.node(C).id)
    world.replicate([B, A])
    assert world.database().exists and world.database().loss()
    assert world.keys() == "damaged"
    world.nodes.refuses = lambda *_: False
    world.restart_proxy()
    assert [world.keys() for _ in range(8)] == [["a", "b", "secret"]] * 8
    assert not world.proxy.app._services.errors.is_limited(world.node(A))
    assert (world.bucket.put("c", b"c"), world.get("secret")) == ("null", 403)
    world.replicate([A])
    assert world.database().loss() is Loss.NONE
    world.nodes.refuses = lambda kind, node, environ: (kind, node) == ("container", world.node(C).id)
    assert world.keys() == ["a", "b", "c", "secret"]


def test_a_marker_outlasts_the_writes_in_flight_and_a_further_loss(make, monkeypatch):
    world = make(3)
    world.harm(unlink)
    monkeypatch.setattr(healing, "IN_FLIGHT_S", 1e6)
    world.replicate([A, A])
    assert world.database().loss() is Loss.ROWS
    times = losses.marker_times(world.database())
    losses.mark(world.database(), Loss.ROWS)
    assert not losses.end_loss(world.database(), times) and world.database().loss()


def test_one_of_two_replicas_serves_the_reads(make):
    world = make(2)
    world.harm(zero_header)
    assert (world.keys(), world.bucket.put("b", b"b"), world.keys()) == (["a", "secret"], "null", ["a", "b", "secret"])


def test_a_bucket_with_one_lost_replica_can_be_deleted_and_created_again(make):
    world = make(3)
    assert [world.bucket("DELETE", f"/{key}").status for key in ("a", "secret")] == [204, 204]
    world.harm(zero_header)
    assert [world.bucket(method).status for method in ("DELETE", "HEAD", "PUT")] == [204, 404, 200]
    world.replicate([A])
    assert (world.database().loss(), world.keys()) == (Loss.NONE, [])


# Beyond tolerance


@pytest.mark.parametrize(("count", "lost"), [(1, [A]), (3, [A, B])], ids=["one drive", "two of three"])
def test_without_a_copy_every_request_names_the_damage(make, count, lost):
    world = make(count)
    for position in lost:
        world.database(position).flush()
        world.copy(position).unlink()
    world.harm(zero_header, lost)
    for _ in range(2):
        replies = [world.bucket(*each) for each in [("GET", ""), ("GET", "/a"), ("PUT", "/b"), ("PUT",), ("DELETE",)]]
        replies += [world.bucket("GET", "/a", who=None), world.bucket.swift("GET", "a")]
        replies += [world.bucket.site.swift(None, "GET", f"/{world.bucket.name}{key}") for key in ("", "/a")]
        replies += [world.bucket.site.swift(OWNER, method, f"/{world.bucket.name}") for method in ("PUT", "POST")]
        assert [outcome(each) for each in replies] == ["damaged"] * len(replies)
        world.replicate([*range(count), *lost])


@pytest.mark.parametrize("harm", [zero_header, empty, unlink, remove_directory])
def test_a_lost_bucket_comes_back_with_its_settings_but_has_no_listing(make, harm):
    world = make(1)
    world.bucket.set_versioning("Enabled")
    version = world.bucket.put("a", b"second")
    world.harm(harm)
    assert (world.get("a"), world.get("secret"), world.get(f"a?versionId={version}")) == (200, 403, 200)
    assert world.bucket.put("b", b"b") != "null"
    assert [world.bucket(*each).status for each in [("HEAD",), ("GET", "?policy"), ("DELETE", "/a")]] == [200, 200, 204]
    world.deny("b")
    assert world.get("b") == 403
    assert [world.keys(), outcome(world.bucket("GET", "?versions")), outcome(world.bucket("DELETE"))] == ["damaged"] * 3
    assert world.bucket.site.swift(OWNER, "HEAD", f"/{world.bucket.name}").status == 503
    world.replicate([A])
    assert world.database().loss() is Loss.ROWS
    assert losses.end_loss(world.database())
    assert world.keys() == ["b"]


def test_a_quota_refuses_uploads_while_the_usage_is_unknown(make):
    world = make(1)
    path = f"/{world.bucket.name}"
    assert world.bucket.site.swift(OWNER, "POST", path, x_container_meta_quota_count="2").status == 204
    world.harm(unlink)
    assert (outcome(world.bucket("PUT", "/b", b"b")), world.get("a")) == ("damaged", 200)


@pytest.mark.parametrize("scope", ["container", "account"])
def test_a_quota_refuses_only_the_uploads_that_a_lost_shard_would_hide(make, scope):
    world = make(1)
    sharder = world.stack.enter_context(closing(ShardWorld(world.nodes)))
    sharder.split(root := "/".join(world.names), ["m"])
    path = "/".join(("/v1", *(world.names if scope == "container" else ACCOUNT)))
    assert world.nodes.proxy().post(path, {f"x-{scope}-meta-quota-bytes": "1000"}).status == 204
    shard = tuple(sharder.map(root).listed[0].name.split("/"))
    world.harm(zero_header, names=shard)
    assert [outcome(world.bucket("PUT", f"/{key}", b"x")) for key in "bz"] == ["damaged", 200]
    assert losses.end_loss(world.database(names=shard))
    eventually(lambda: world.bucket("PUT", "/b", b"b").status == 200, "the repair has ended the refusals")


def test_the_quota_of_an_account_refuses_only_the_uploads_to_a_lost_listing(make):
    world = make(1)
    assert world.nodes.proxy().post(f"/v1/{ACCOUNT[0]}", {"x-account-meta-quota-bytes": "1000"}).status == 204
    world.harm(unlink)
    other = Bucket(world.bucket.site, is_versioned=False)
    assert [outcome(each("PUT", "/b", b"b")) for each in (world.bucket, other)] == ["damaged", 200]


def test_an_incomplete_replica_reports_no_counts(make):
    world = make(1)
    count = lambda: world.bucket.site.swift(OWNER, "HEAD", "").headers["x-account-object-count"]  # noqa: E731
    eventually(lambda: count() == "2", "the account has the counts")
    world.harm(unlink)
    world.bucket.put("b", b"b")
    other = Bucket(world.bucket.site, is_versioned=False)
    for key in "wxyz":
        other.put(key, b"")
    eventually(lambda: count() == "6", "the account has the counts of the other bucket")


@pytest.mark.long
def test_a_snapshot_is_neither_listed_nor_sealed_again_without_its_rows(make):
    world = make(1)
    world.bucket.set_versioning("Enabled")
    world.bucket.snapshot()
    world.harm(zero_header)
    assert world.bucket("GET", "?list-type=2", at="s").status == 503
    assert world.bucket("PUT", "?snapshots&name=later").status == 503
    assert not world.proxy.app.infos.spread_seals({"REQUEST_METHOD": "GET", "PATH_INFO": ""}, *world.names, 1)


@pytest.mark.parametrize("change", ["setting", "row"])
def test_an_older_file_is_incomplete_and_gets_the_later_settings(make, tmp_path, change):
    world = make(1)
    shutil.copy(world.database().current(), older := tmp_path / "older")
    world.deny("a") if change == "setting" else world.bucket.put("b", b"b")
    world.harm(lambda database: older.rename(database.current()))
    assert (world.keys(), world.get("a" if change == "setting" else "secret")) == ("damaged", 403)


def test_an_older_file_is_noticed_although_it_has_the_inode_size_and_time_of_the_current_one(make):
    world = make(1)
    older = (path := Path(world.database().current())).read_bytes()
    world.deny("a")
    assert world.keys() == ["a", "secret"]
    status = path.stat()
    path.write_bytes(older)
    os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))
    assert world.keys() == "damaged"


def test_new_rows_do_not_hide_an_older_file(make, tmp_path):
    world = make(1)
    shutil.copy(world.database().current(), older := tmp_path / "older")
    world.bucket.put("b", b"b")
    world.harm(lambda database: older.rename(database.current()))
    for key in "cd":
        world.add_row(key, [A])
    world.database().flush()
    assert world.keys() == "damaged"


def test_a_deleted_bucket_stays_deleted_and_its_name_becomes_free(make):
    world = make(1)
    assert [world.bucket("DELETE", target).status for target in ("/a", "/secret", "")] == [204] * 3
    remove_directory(world.database())
    world.restart_proxy()
    assert world.keys() == "damaged"
    world.replicate([A])
    assert (world.keys(), world.bucket("PUT").status, world.keys()) == (404, 200, [])


def test_a_lost_root_keeps_its_shards(make):
    world = make(1)
    sharder = world.stack.enter_context(closing(ShardWorld(world.nodes)))
    sharder.split(root := "/".join(world.names), ["m"])
    shard = tuple(sharder.map(root).listed[0].name.split("/"))
    world.harm(remove_directory)
    world.bucket.put("b", b"b")
    assert losses.end_loss(world.database())
    assert world.keys() == ["a", "b", "secret"]
    world.harm(zero_header, names=shard)
    assert (world.keys(), world.bucket.put("c", b"c")) == ("damaged", "null")
    assert losses.end_loss(world.database(names=shard))
    assert world.keys() == ["c", "secret"]


def test_a_repaired_root_has_the_current_counts_of_its_shards(make):
    world = make(1)
    sharder = world.stack.enter_context(closing(ShardWorld(world.nodes)))
    sharder.split("/".join(world.names), ["m"])

    def count():
        return world.bucket.site.swift(OWNER, "HEAD", f"/{world.bucket.name}").headers["x-container-object-count"]

    for key in "bcxy":
        world.bucket.put(key, b"")
    eventually(lambda: count() == "6", "the root has the counts")
    world.harm(unlink)
    assert world.keys() == "damaged"
    assert check_store(world.nodes.directory, repairs=True)["verdict"] == "ok"
    world.restart_proxy()
    assert count() == "6"


@pytest.mark.parametrize("creation_s", [0.0, 3600.0], ids=["old claim", "new claim"])
def test_the_account_is_the_witness_of_a_bucket_that_has_vanished_without_a_copy(make, monkeypatch, creation_s):
    monkeypatch.setattr(bucket_names, "_CREATION_S", creation_s)
    world = make(1)
    world.copy().unlink()
    world.harm(remove_directory)
    replies = [world.bucket("GET", "/a"), world.bucket("PUT"), world.bucket("PUT", who="alt:owner")]
    assert [outcome(each) for each in replies] == ["damaged"] * 3


def test_a_lost_table_of_names_neither_frees_nor_denies_a_name(make):
    world = make(1)
    world.harm(remove_directory, names=(bucket_names.ACCOUNT, bucket_names._place(world.bucket.name)))
    replies = [world.bucket("GET", "/a", who=None), world.bucket("PUT", who="alt:owner"), world.bucket("GET", "/a")]
    assert [outcome(each) for each in replies] == ["damaged", "damaged", 200]


def test_an_anonymous_request_gets_503_while_the_drives_are_refused(make):
    world = make(1)
    world.nodes.unplug(0)
    world.restart_proxy()
    assert world.get("a", who=None) == 503


# Accounts


@pytest.mark.parametrize("harm", [zero_header, remove_directory])
def test_a_lost_account_keeps_its_buckets_and_its_deny_policies(make, harm):
    world = make(1)
    document = policy(allow("*"), deny("s3:GetObject", f"arn:aws:s3:::{world.bucket.name}/a"))
    (iam := Iam(world.bucket.site))("CreateUser", UserName="owner")
    iam("PutUserPolicy", UserName="owner", PolicyName="p", PolicyDocument=document)
    world.bucket.put("b", b"b")
    world.harm(harm, names=ACCOUNT)
    assert (world.get("a"), world.get("b")) == (403, 200)
    created = world.bucket.site.s3(OWNER, "PUT", "/another")
    assert outcome(created) == 200
    world.restart_proxy()
    assert (world.get("a"), world.get("b")) == (403, 200)
    assert outcome(world.bucket.site.s3(OWNER, "GET", "/")) == "damaged"


@pytest.mark.parametrize("number", [1, 3])
def test_a_system_account_whose_first_report_is_late_is_not_lost(make, number):
    world, now = make(number), Timestamp.parse("1700000000")
    queue = world.replicas["container"].broker(A, names=(".queue", "c"))
    assert queue.create(".queue", "c", now, now, 0, {})
    findings = check_store(world.nodes.directory)["findings"]
    assert {each["kind"] for each in findings} - {"missing_copy"} == {"unlisted"}, findings
    check_store(world.nodes.directory, repairs=True)
    assert world.database(names=(".queue",)).loss() is Loss.NONE
    assert check_store(world.nodes.directory)["findings"] == []


def test_one_lost_replica_of_an_account_heals(make):
    world = make(3)
    world.harm(remove_directory, names=ACCOUNT)
    assert world.bucket.name.encode() in world.bucket.site.s3(OWNER, "GET", "/").body
    world.replicate([A], ACCOUNT)
    database = world.database(names=ACCOUNT)
    assert (database.loss(), world.of(ACCOUNT).broker(A, names=ACCOUNT).info().container_count) == (Loss.NONE, 1)


# Other drives


def test_a_backfill_passes_on_a_marker_that_has_no_source(make):
    world = make(3)
    world.add_row("b", (A, C))
    world.replace_drive(C)
    world.harm(quarantine)
    world.replicate([A])
    assert not world.database(C).exists
    assert world.backfill(B, C) and world.backfill(A, C)
    world.replicate([A, B, C, A])
    assert [bool(world.database(each).loss()) for each in ALL] == [True, False, True]


def test_a_backfill_passes_on_no_marker_that_has_a_source(make):
    world = make(4, replicas=4)
    world.replace_drive(C)
    world.harm(remove_directory)
    assert world.backfill(A, C)
    assert (world.database(C).exists, world.database(C).loss()) == (True, Loss.NONE)


def test_the_only_replica_takes_its_marker_and_its_settings_to_its_new_drive(make):
    world = make(2, replicas=1)
    old, new = world.database(B).location, world.database(A).location
    Path(old.device_path, second_copy.DIRECTORY, old.datadir).mkdir(parents=True, exist_ok=True)
    world.harm(remove_directory)
    world.copy(A).rename(world.copy(B))
    world.replicate([B, B, B])
    assert (world.keys(), world.get("a"), world.get("secret")) == ("damaged", 200, 403)
    assert (old.files(), world.database(B).loss(), world.copy(B).exists()) == ([], Loss.NONE, False)
    assert second_copy.exists(new)


# The second copy


@pytest.mark.parametrize("harm", [Path.unlink, Path.touch, "flip", "outdated"])
def test_the_replicator_rewrites_a_copy_that_is_missing_damaged_or_outdated(make, harm):
    world = make(1)
    earlier = world.copy().read_bytes()
    world.deny("a")
    world.database().flush()
    intact = world.copy().read_bytes()
    world.copy().unlink()
    if harm is not Path.unlink:
        world.copy().write_bytes(
            {"flip": intact.replace(b"Deny", b"Demy", 1) + b"x", "outdated": earlier}.get(harm, b"")
        )
    world.replicate([A])
    assert (world.copy().read_bytes(), world.database().loss()) == (intact, Loss.NONE)


def test_a_damaged_copy_is_a_witness_but_restores_nothing(make):
    world = make(1)
    world.harm(remove_directory)
    world.copy().write_bytes(world.copy().read_bytes()[:-9])
    assert (world.get("secret"), outcome(world.bucket("PUT"))) == ("damaged", "damaged")
    assert losses.end_loss(world.database()) and not world.copy().exists()


def test_a_move_waits_until_the_unknown_losses_of_its_source_are_accepted(make, monkeypatch):
    world = make(1, replicas=1)
    source, peers = world.node(A), world.replicas["container"].replicator(0).sender.peers
    DamageMarkers(Fs(), world.database().location.device_path, "containers").add(UNKNOWN_HASH, [UNIDENTIFIED])
    ring = move_to_new_drive(world.nodes, "container")
    monkeypatch.setattr(ReloadingRing, "file_age_s", lambda ring: 3600.0)
    world.nodes.stop(0)
    world.nodes.start(0)
    moving = sorted(ring.moves)

    def confirmed():
        headers = backfill.headers_of(ring.moves[0].destination, ring.part_power)
        reply = peers.catch_up(source, moving[0], headers, backfill.encode(moving))
        return sorted(backfill.confirmed(moving, reply.headers, reply.body))

    assert confirmed() == []
    accept_all_losses(world.nodes.directory)
    assert confirmed() == moving
