"""The queue of events under failures: interrupted writes, lost nodes, failing targets and full backlogs."""

import json
import ssl
from dataclasses import replace
from types import SimpleNamespace

import pytest

from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.core.events.watchers import EventWatcher
from objstore.core.info import ContainerInfo
from objstore.core.limits import Limits
from objstore.core.wire.event_queue import INBOXES, watcher_row
from objstore.http.wsgi.environ import INFO
from objstore.http.wsgi.events import EVENTS
from objstore.jobs.notify import daemon, delivery
from objstore.jobs.notify.daemon import ContainerNotifier
from objstore.jobs.notify.senders.interface import EventMessage, SendFailure
from objstore.jobs.notify.senders.table import sender_for
from objstore.jobs.notify.settings import ContainerNotifierSettings
from objstore.proxy.middleware.objects.versioning.filter import VersionedWrites
from objstore.proxy.middleware.objects.versioning.settings import VersionedWritesSettings
from objstore.proxy.server.filter_services import event_queues
from objstore.runtime.clock import SystemClock
from tests.support.certificates import make_authority
from tests.support.events import EventWorld, Webhook, summary
from tests.support.storage_nodes import ProxyClient, StorageNodes

long = pytest.mark.long


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("delivery")).decline_write_channels() as running:
        yield running


@pytest.fixture
def world(nodes):
    yield EventWorld(nodes)
    nodes.refuses = lambda kind, node, environ: False


class Killed(BaseException):
    """The death of the proxy's process."""


def kill_at_confirmation(monkeypatch, request):
    """Runs a request whose process dies after the change and before the event is stored."""
    store = event_queues.EventQueues.store

    def dying(self, environ, rows):
        if not rows[0].content_type.endswith("intent"):
            raise Killed
        store(self, environ, rows)

    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(event_queues.EventQueues, "store", dying)
        request()


@pytest.mark.parametrize("versioning", [None, pytest.param("Enabled", marks=long)])
def test_a_change_whose_process_dies_before_the_acknowledgement_is_recovered(world, monkeypatch, versioning):
    bucket = world.bucket(versioning=versioning)
    kill_at_confirmation(monkeypatch, lambda: world.put(bucket, "k", b"hello"))
    assert world.deliver() == []
    (created,) = (record["s3"]["object"] for record in world.deliver(recovery_delay=0))
    head = world.s3("HEAD", bucket, "k").headers
    assert (created["size"], created["eTag"]) == (5, head["etag"].strip('"'))
    assert created.get("versionId") == head.get("x-amz-version-id")
    kill_at_confirmation(monkeypatch, lambda: world.s3("DELETE", bucket, "k"))
    (removed,) = world.deliver(recovery_delay=0)
    assert removed["eventName"] == f"ObjectRemoved:{'DeleteMarkerCreated' if versioning else 'Delete'}"
    assert removed["s3"]["object"]["sequencer"] > created["sequencer"]
    if versioning:
        kill_at_confirmation(
            monkeypatch, lambda: world.s3("DELETE", bucket, "k", query={"versionId": created["versionId"]})
        )
        assert summary(world.deliver(recovery_delay=0)) == [("ObjectRemoved:Delete", "k")]
    assert world.queued() == []


def test_an_intent_has_no_metadata_and_its_recovered_event_has_the_objects(nodes, monkeypatch):
    world = EventWorld(nodes, has_minio_format=True)
    bucket, headers = world.bucket(), {"content-type": "text/csv", "x-amz-meta-color": "planted"}
    kill_at_confirmation(monkeypatch, lambda: world.s3("PUT", bucket, "k", headers=headers))
    assert "planted" not in str(world.queued())
    (record,) = world.deliver(recovery_delay=0)
    assert record["s3"]["object"]["userMetadata"] == {"content-type": "text/csv", "X-Amz-Meta-Color": "planted"}


def test_the_intent_of_a_change_that_failed_has_no_event(world):
    bucket = world.bucket()
    world.put(bucket, "k")
    world.deliver()
    world.nodes.refuses = lambda kind, node, environ: kind == "object"
    assert [world.s3(method, bucket, "k").status for method in ("PUT", "DELETE")] == [503, 503]
    assert (world.deliver(recovery_delay=0), len(world.queued())) == ([], 2)
    world.nodes.refuses = lambda kind, node, environ: False
    assert (world.deliver(recovery_delay=0), world.queued()) == ([], [])


@pytest.mark.long
def test_nothing_is_changed_while_the_queue_is_unavailable(world):
    bucket = world.bucket()
    world.put(bucket, "old")
    world.nodes.refuses = lambda kind, node, environ: "/queue-" in environ["PATH_INFO"]
    assert (world.s3("PUT", bucket, "new").status, world.s3("DELETE", bucket, "old").status) == (503, 503)
    assert world.keys(bucket) == ["old"]


@pytest.mark.long
def test_nothing_is_changed_if_the_filter_cannot_read_the_bucket_although_the_proxy_can(world):
    bucket = world.bucket()
    proxy, unavailable = world.nodes.proxy().app, SimpleNamespace(container=lambda *_: ContainerInfo(503))
    versioning = VersionedWrites(proxy, VersionedWritesSettings(), Limits())
    assert ProxyClient(versioning).put(f"/v1/AUTH_a/{bucket}/k", environ={INFO: unavailable}).status == 503
    assert world.keys(bucket) == []


def test_a_write_is_not_acknowledged_if_its_event_cannot_be_stored(world):
    bucket = world.bucket()

    def refuses(kind, node, environ):
        is_written = any(seen[0] == "object" for seen in world.nodes.seen)
        return is_written and "/queue-" in environ["PATH_INFO"]

    world.nodes.seen.clear()
    world.nodes.refuses = refuses
    assert world.s3("PUT", bucket, "k").status == 503


@long
@pytest.mark.parametrize("lost", range(4))
def test_events_survive_the_loss_of_any_node(tmp_path, lost):
    with StorageNodes(tmp_path).decline_write_channels() as nodes:
        world = EventWorld(nodes)
        bucket = world.bucket()
        world.put(bucket, "before")
        nodes.refuses = lambda kind, node, environ: node == lost
        world.put(bucket, "after")
        assert [key for _, key in summary(world.deliver())] == ["before", "after"]


def test_events_wait_for_a_failing_target_and_a_rejected_one_holds_up_no_other(world, monkeypatch):
    monkeypatch.setattr(delivery, "PAGE", 2)
    bucket, running = world.bucket(), world.delivery()
    for key in ("bad", "a", "b", "c"):
        world.put(bucket, key)
    world.sender.fails = lambda message: SendFailure("down")
    assert [running.step() for _ in range(6)] == [1, 2, 4, 8, 10, 10]
    assert (len(world.queued()), running.error) == (4, "down")
    world.sender.fails = lambda message: SendFailure("status 400", True) if message.key.endswith("bad") else None
    assert [key for _, key in summary(world.deliver(running))] == ["a", "b", "c"]
    assert ([entry.event.key for entry in world.queued()], running.error) == (["bad"], "status 400")


def test_a_full_backlog_refuses_writes_until_it_is_delivered(nodes, monkeypatch):
    monkeypatch.setattr(event_queues, "BACKLOG_CACHED_S", 0)
    world = EventWorld(nodes, backlog_limit=2)
    bucket = world.bucket()
    assert [world.s3("PUT", bucket, key).status for key in "abc"] == [200, 200, 503]
    assert world.keys(bucket) == ["a", "b"] and len(world.deliver()) == 2
    world.put(bucket, "c")


@long
def test_a_full_backlog_can_drop_its_oldest_events_instead(nodes):
    world = EventWorld(nodes, backlog_limit=2, when_full="drop")
    bucket, running = world.bucket(), world.delivery()
    for key in "abcde":
        world.put(bucket, key)
    assert [key for _, key in summary(world.deliver(running))] == ["d", "e"]
    assert running.counts["dropped"] == 3


@long
def test_a_removed_target_gets_no_events_and_a_restored_one_gets_them_at_once(world, monkeypatch):
    monkeypatch.setattr(event_queues, "TARGETS_CACHED_S", 0)
    bucket, target = world.bucket(), world.target
    world.define(replace(target, is_removed=True))
    world.put(bucket, "a")
    world.define(target)
    world.put(bucket, "b")
    assert summary(world.deliver()) == [("ObjectCreated:Put", "b")]


@long
def test_the_next_node_takes_over_only_while_the_first_does_not_report(tmp_path, monkeypatch):
    with StorageNodes(tmp_path, consistency="strong") as nodes:
        world = EventWorld(nodes)
        settings = ContainerNotifierSettings.from_pairs({})[0]
        first, second = (
            ContainerNotifier(
                settings, world.client, f"n{rank}", lambda _, rank=rank: rank, lambda _: world.sender, SystemClock()
            )
            for rank in range(2)
        )

        def delivers(notifier):
            notifier.run(None)
            return bool(notifier.finished(None).get("event_targets"))

        assert [delivers(first), delivers(second)] == [True, False]
        with monkeypatch.context() as patch:
            patch.setattr(daemon, "TAKEOVER_S", -100)
            assert delivers(second)
        assert [delivers(second), delivers(first), delivers(second)] == [True, True, False]
        for worker in first._workers.values():
            worker.task.kill()


def test_the_first_node_removes_a_watcher_whose_lease_has_long_ended(tmp_path):
    with StorageNodes(tmp_path, nodes=1, replicas=1) as nodes:
        client, settings = EventWorld(nodes).client, ContainerNotifierSettings.from_pairs({})[0]
        environ = client.services()
        environ[EVENTS].store(environ, [watcher_row(EventWatcher("AUTH_a", "b", (), id="dead", until_s=1e9))])
        for rank, removed in ((1, 0), (0, 1)):
            notifier = ContainerNotifier(
                settings, client, "n", lambda key, rank=rank: rank + (key != INBOXES), None, SystemClock()
            )
            assert notifier.run(None)["abandoned"] == removed
        assert environ[EVENTS].watchers(environ) == []


def send(address, timeout_s=20.0):
    sender = sender_for(address, timeout_s)
    try:
        return sender.send([EventMessage("b/k", json.dumps({"a": 1}).encode())])[0]
    finally:
        sender.close()


@pytest.mark.long
def test_a_webhook_gets_the_token_and_its_redirect_is_not_followed():
    with Webhook() as hook:
        address = TargetAddress(f"{hook.url}/secret-path?secret-query", "token")
        assert send(address) is None
        hook.status = 307
        assert send(address) == SendFailure(f"POST {hook.url}: status 307")
        assert [(path, headers["authorization"]) for path, headers in hook.requests] == [
            ("/secret-path?secret-query", "Bearer token")
        ] * 2
        hook.is_open.clear()
        assert "secret" not in send(address, 0.05).reason


@long
def test_the_certificate_of_a_webhook_is_verified(tmp_path):
    authority = make_authority(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(authority.issue("127.0.0.1"))
    with Webhook(context) as hook, open(authority.ca_file) as file:
        assert "certificate" in send(TargetAddress(hook.url)).reason
        assert send(TargetAddress(hook.url, "", file.read())) is None
