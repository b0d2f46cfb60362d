"""The daemons that work on whole objects also work on an erasure-coded policy."""

import json
from contextlib import closing

import pytest

from objstore.backend.peers.queue_rows import direct_client
from objstore.object.passes.audit.daemon import ObjectAuditor
from objstore.object.passes.audit.settings import ObjectAuditorSettings
from objstore.object.passes.dark_data import DarkData
from objstore.object.passes.watchers import WatcherContext
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import Devices
from tests.integration.jobs.reap import test_reap
from tests.integration.object.passes.test_watchers import Says
from tests.integration.proxy.server.erasure.conftest import LARGE, SMALL, body_of, running
from tests.support.auditing import UNPACED, audit
from tests.support.identities import KEYED
from tests.support.lifecycle import LifecycleWorld
from tests.support.moves import MoveWorld
from tests.support.storage_nodes import PART_POWER
from tests.support.sync_world import SyncWorld, write_realms

BODIES = {"empty": b"", "large": body_of(LARGE), "small": body_of(SMALL)}


@pytest.fixture
def nodes(tmp_path):
    write_realms(tmp_path)
    with running(tmp_path, 2, 2, has_channels=True) as started:
        yield started


def fill(client, container):
    for name, body in BODIES.items():
        assert client.put(f"{container}/{name}", {"x-object-meta-a": name}, body=body).status == 201


def listing(client, container):
    rows = json.loads(client.get(container, query="format=json").body)
    return [(row["name"], row["bytes"], row["hash"]) for row in rows]


def audit_all(nodes, watcher_of):
    """Runs the auditor of every node, with the watcher that watcher_of() returns for the node's WatcherContext."""
    cluster, clock = load_cluster(nodes.directory), SystemClock()
    settings = ObjectAuditorSettings.from_pairs(UNPACED)[0]
    for root in map(nodes.device_root, range(nodes.node_count)):
        watchers = [watcher_of(WatcherContext(nodes.directory, str(root), cluster.secrets, clock))]
        arguments = settings, Devices(root, mount_check=False), cluster.policies, cluster.secrets, clock
        audit(ObjectAuditor(*arguments, watchers=watchers, part_power=lambda _: PART_POWER))


def stored_names(nodes):
    """Returns the name of each object once for each drive that has a fragment or a replica of it."""
    watcher = Says(None)
    audit_all(nodes, lambda _: watcher)
    return sorted(each.address.name.split("/", 3)[3] for each in watcher.seen)


def remove_dark_data(nodes, action="delete"):
    with closing(direct_client(KEYED, "object-auditor")) as calls:
        audit_all(nodes, lambda context: DarkData({"grace_age": "0", "action": action}, context, calls=calls))


def remove_row(nodes, proxy, container, name):
    place = proxy.app._services.container_place(*container.split("/")[2:])
    headers = [("X-Timestamp", SystemClock().now().internal)]
    with closing(direct_client(KEYED, "test")) as calls:
        replies = calls.request_all(place.primaries, "DELETE", f"{place.path}/{name}", headers)
    assert {reply.status for reply in replies} == {204}


@pytest.mark.long
def test_container_sync_transfers_whole_objects_and_their_later_changes(nodes):
    world = SyncWorld(nodes)
    fill(world.here, world.near)
    world.passes(2)
    assert world.way.asked()["PUT"] == len(BODIES)
    for name, body in BODIES.items():
        source, copy = world.here.head(f"{world.near}/{name}"), world.there.get(f"{world.far}/{name}")
        assert copy.body == body
        assert all(copy.headers[key] == source.headers[key] for key in ("etag", "x-timestamp", "x-object-meta-a"))
    assert world.here.post(f"{world.near}/large", {"x-object-meta-a": "posted"}).status == 202
    assert world.here.delete(f"{world.near}/small").status == 204
    world.passes(2)
    assert world.there.head(f"{world.far}/large").headers["x-object-meta-a"] == "posted"
    assert world.there.head(f"{world.far}/small").status == 404
    assert listing(world.there, world.far) == listing(world.here, world.near)


def test_the_reaper_removes_every_fragment_and_every_row(nodes):
    with closing(test_reap.World(nodes)) as world:
        world.fill("c", [])
        fill(world.proxy, f"/v1/{test_reap.ACCOUNT}/c")
        assert stored_names(nodes) == sorted([*BODIES] * 4)
        world.delete_account()
        counts = world.reap()
        assert (counts["objects_deleted"], counts["containers_deleted"], counts.get("failures", 0)) == (3, 1, 0)
        assert (stored_names(nodes), world.listings("c")) == ([], [404] * 3)


@pytest.mark.parametrize("action", ["delete", pytest.param("quarantine", marks=pytest.mark.long)])
def test_the_dark_data_watcher_removes_only_the_fragments_of_unlisted_objects(nodes, action):
    proxy = nodes.proxy()
    listed, unlisted = proxy.new_container(), proxy.new_container()
    fill(proxy, listed)
    fill(proxy, unlisted)
    for name in BODIES:
        remove_row(nodes, proxy, unlisted, name)
    assert stored_names(nodes) == sorted([*BODIES] * 8)
    remove_dark_data(nodes, action)
    assert stored_names(nodes) == sorted([*BODIES] * 4)
    assert {name: proxy.get(f"{listed}/{name}").body for name in BODIES} == BODIES


@pytest.mark.long
def test_the_dark_data_watcher_keeps_the_objects_of_a_moving_bucket(nodes):
    with closing(MoveWorld(nodes)) as world:
        bucket = world.s3.bucket()
        fill(world.proxy, f"/v1/AUTH_a/{bucket}")
        world.start(bucket, "silver")
        world.advance(bucket)
        world.convert(bucket, "small")
        remove_dark_data(nodes)
        assert stored_names(nodes) == ["empty"] * 4 + ["large"] * 4 + ["small"] * 2


@pytest.mark.long
def test_the_dark_data_watcher_keeps_versions(nodes):
    world = LifecycleWorld(nodes)
    bucket = world.bucket(versioning="Enabled")
    versions = {world.put(bucket, "k", body): body for body in (b"old", b"new")}
    remove_dark_data(nodes)
    assert {each: world.s3("GET", bucket, "k", query={"versionId": each}).body for each in versions} == versions
