"""Conditional writes that read and promise in one round (proxy/server/consistency/promised_read.py), through S3."""

from collections import Counter
from contextlib import contextmanager

import pytest

from objstore.backend.peers.exchange import BackendRequest, wait_for_completed
from objstore.core.policy import ErasureScheme
from objstore.object.handlers.promise_records import PromiseBatch
from objstore.proxy.server.consistency import conditional_write
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.storage.packed.batch import RecordWrites
from tests.support.backend_messages import recorded_messages
from tests.support.object_lock import BYPASS, WITH_LOCK, retained, versioning
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import Away, StorageNodes, eventually

CREATE = {"if-none-match": "*"}


class World:
    """A bucket, and a proxy whose channels are open."""

    def __init__(self, nodes, recorder, kind):
        self.nodes, self.recorder, self.proxy = nodes, recorder, nodes.proxy(error_suppression_limit="1000")
        self.s3, self.kind = S3Site(self.proxy), kind
        self.s3.request("PUT", "/bucket", "", WITH_LOCK if kind == "locked" else {})
        if kind == "versioned":
            self.s3.request("PUT", "/bucket", "versioning", body=versioning("Enabled"))
        self.member_count = 4 if nodes.scheme else 3
        self.open_channels()

    def open_channels(self):
        pool = self.proxy.app._services.caller.pool
        ports = [self.nodes.port(node, kind) for node in range(4) for kind in ("object", "container")]
        eventually(lambda: all([pool.write_channel(("127.0.0.1", port), 10) for port in ports]), "the channels open")

    def put(self, headers=(), body=b"new", key="k"):
        return self.s3.request("PUT", f"/bucket/{key}", "", dict(headers), body)

    def get(self, key="k"):
        return self.s3.request("GET", f"/bucket/{key}").body

    def members(self):
        return [node.id for node in self.proxy.app._services.object_place(0, "AUTH_a", "bucket", "k").members]

    @contextmanager
    def object_messages(self):
        """Yields a Counter that has the messages to object servers by method, once the block has ended."""
        found = Counter()
        with self.recorder.messages() as received:
            yield found
        found.update(text.split()[1] for text in received if text.startswith("object"))

    def promise_files(self):
        return list(self.nodes.directory.glob("node*/sd*/tmp/promise-*"))


def make_world(tmp_path, scheme, kind, **options):
    scheme = ErasureScheme(2, 2) if scheme == "2+2" else None
    with StorageNodes(tmp_path, scheme=scheme, **options) as nodes, recorded_messages(nodes) as recorder:
        yield World(nodes, recorder, kind)


@pytest.fixture(params=["3x plain", "3x versioned", "2+2 plain", "2+2 versioned"])
def world(request, tmp_path):
    yield from make_world(tmp_path, *request.param.split())


@pytest.fixture
def locked(tmp_path):
    yield from make_world(tmp_path, "3x", "locked")


def test_a_condition_costs_one_record_for_each_member(world):
    count, rounds = world.member_count, 3 if world.nodes.scheme else 2
    with world.object_messages() as created:
        first = world.put(CREATE, b"first")
    with world.object_messages() as refused:
        second = world.put(CREATE, b"second")
    with world.object_messages() as replaced:
        third = world.put({"if-match": first.headers["etag"]}, b"third")
    assert ([first.status, second.status, third.status], world.get()) == ([200, 412, 200], b"third")
    handoffs = Counter(TIMES=4 - count if world.kind == "plain" else 0)
    assert (created, refused) == (handoffs + Counter(record=rounds * count), handoffs + Counter(record=count))
    assert (replaced["record"], replaced["HEAD"], replaced["PROMISE"]) == (rounds * count, 1, 0)
    assert world.promise_files() == []


@pytest.mark.sampled
def test_a_deleted_key_is_created_again_in_one_round(world):
    world.put()
    world.s3.request("DELETE", "/bucket/k")
    with world.object_messages() as messages:
        assert world.put(CREATE, b"again").status == 200
    assert (world.get(), set(messages) - {"record", "TIMES"}) == (b"again", set())


def test_the_removal_check_uses_the_same_round(locked):
    query = f"versionId={locked.put(retained('GOVERNANCE')).headers['x-amz-version-id']}"
    assert locked.s3.request("DELETE", "/bucket/k", query).status == 403
    with locked.object_messages() as messages:
        assert locked.s3.request("DELETE", "/bucket/k", query, BYPASS).status == 204
    assert (messages["record"], messages["HEAD"], messages["PROMISE"]) == (6, 0, 0)


@pytest.mark.sampled
def test_a_change_after_the_first_check_of_if_match_is_noticed(world, monkeypatch):
    etag = world.put(body=b"old").headers["etag"]

    admit = conditional_write.PromisedWrite.admit

    def overtaken(self):
        monkeypatch.setattr(conditional_write.PromisedWrite, "admit", admit)
        return world.put(body=b"other") and admit(self)

    monkeypatch.setattr(conditional_write.PromisedWrite, "admit", overtaken)
    assert (world.put({"if-match": etag}).status, world.get()) == (412, b"other")


@pytest.mark.sampled
def test_a_member_that_has_missed_the_object_does_not_let_it_be_created_again(world):
    world.put(key="other")
    with Away(world.nodes, world.members()[0]):
        world.put(body=b"first")
    assert (world.put(CREATE).status, world.get()) == (412, b"first")
    assert world.put({"if-match": "*"}, b"second").status == 200, "no promise has been left behind"
    assert world.get() == b"second"


@pytest.mark.sampled
def test_no_write_has_the_timestamp_of_a_promise_whose_state_is_unknown(world, monkeypatch):
    """One result is lost, so that member may have promised in any state."""
    apply, add, lost, written = PromiseBatch.apply, RecordWrites.add, [], []

    def apply_and_lose(batch, promises):
        apply(batch, promises)
        if not lost:
            record, parsed, _ = promises[0]
            record.status, record.headers = 0, {}
            lost.append(parsed.timestamp)

    def noted(writes, *arguments):
        written.append(arguments[5])
        return add(writes, *arguments)

    monkeypatch.setattr(PromiseBatch, "apply", apply_and_lose)
    monkeypatch.setattr(RecordWrites, "add", noted)
    assert world.put(CREATE).status == 200
    assert len(written) == world.member_count and lost[0] not in written


def test_an_object_that_only_a_handoff_has_is_not_created_again(tmp_path):
    for world in make_world(tmp_path, "3x", "plain"):
        services = world.proxy.app._services
        place = services.object_place(0, "AUTH_a", "bucket", "k")
        (handoff,) = place.order.lending(place.ring, place.partition).nodes
        headers = {"Host": "x", "X-Timestamp": "1700000000.00000", "Content-Type": "a/b", "Content-Length": "3"}
        put = services.caller.start(handoff, BackendRequest("PUT", place.path, [*headers.items()], b"old"))
        assert wait_for_completed([put], green.monotonic() + 20)[0].head.status == 201
        put.discard()
        assert (world.get(), world.put(CREATE).status) == (b"old", 412)


@pytest.mark.sampled
def test_a_restarted_server_still_knows_the_write_that_is_in_doubt(world, monkeypatch):
    """Only one member stores a write. While it is away, no 412 may deny that write."""
    old, add, holder = world.put(body=b"old"), RecordWrites.add, world.members()[0]

    def add_on_holder(writes, address, *arguments):
        if address.device != f"sd{holder}":
            raise OSError("the drive fails")
        return add(writes, address, *arguments)

    with monkeypatch.context() as patch:
        patch.setattr(RecordWrites, "add", add_on_holder)
        assert world.put({"if-match": old.headers["etag"]}, b"lost").status >= 500
    monkeypatch.setattr("objstore.storage.promises.HELD_S", 0.0)
    for node in range(4):
        world.nodes.cut(node, "object", restart=True)
    world.open_channels()
    assert world.put(CREATE).status == 412
    settled = world.get()
    for node in world.members():
        world.nodes.refuses = lambda kind, number, environ, node=node: (kind, number) == ("object", node)
        assert S3Site(world.nodes.proxy()).request("GET", "/bucket/k").body == settled


@pytest.mark.long
def test_writers_with_records_and_with_requests_exclude_each_other(world):
    """The second proxy has no channels, so its promises are files."""
    other = world.nodes.proxy()
    other.app._services.caller.pool.write_channel = lambda *_: None
    sites = [world.s3, S3Site(other)]
    for key in range(10):
        path = f"/bucket/{key}"
        statuses = bounded_map(
            6, lambda n, path=path: sites[n % 2].request("PUT", path, "", CREATE, b"x").status, range(6)
        )
        assert Counter(statuses) == {200: 1, 412: 5}
    world.put(body=b"0")

    def count(client):
        done = 0
        while done < 5:
            found = sites[client % 2].request("GET", "/bucket/k")
            condition, body = {"if-match": found.headers["etag"]}, b"%d" % (int(found.body) + 1)
            status = sites[client % 2].request("PUT", "/bucket/k", "", condition, body).status
            assert status in (200, 412)
            done += status == 200

    bounded_map(4, count, range(4))
    assert world.get() == b"20"
