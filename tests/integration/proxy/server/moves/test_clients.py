"""Requests of clients in every phase of a move, and between the steps of an object's conversion."""

import json

import pytest

from objstore.core.bucket_move import MovePhase
from objstore.core.timestamp import Timestamp
from objstore.core.wire.object_change import expiration
from objstore.http.wsgi.moves import ConversionResult
from objstore.object.updates.container_updates import ContainerUpdates
from objstore.proxy.server.consistency import row_quorum
from objstore.proxy.server.mover import conversion, stored_name
from objstore.proxy.server.mover.stored_name import ConversionFailed
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.runtime.clock import SystemClock
from tests.support.moves import ACCOUNT

pytestmark = pytest.mark.usefixtures("low_threshold")

LARGE = b"L" * 70_000
ONLY_NEW = {"if-none-match": "*"}


class Bucket:
    """A container in gold with the object `o`."""

    def __init__(self, world, body=b"old"):
        self.world, self.proxy = world, world.proxy
        self.root = self.proxy.new_container()
        self.name, self.path = self.root.rpartition("/")[2], f"{self.root}/o"
        self.etag = self.proxy.put(self.path, {"x-object-meta-m": "old"}, body=body).headers["etag"]

    def moving(self):
        self.world.start(self.name, "silver")
        self.world.advance(self.name)
        return self

    def state(self):
        """Returns the body and the metadata of `o`, or None, after checking that the listing agrees."""
        answer, listed = self.proxy.get(self.path), self.proxy.get(self.root, query="format=json")
        rows = [(row["hash"], row["bytes"]) for row in json.loads(listed.body) if row["name"] == "o"]
        assert rows == ([(answer.headers["etag"], len(answer.body))] if answer.status == 200 else [])
        assert answer.status in (200, 404)
        return (answer.body, answer.headers.get("x-object-meta-m")) if answer.status == 200 else None

    def ends_as(self, expected, policy="silver"):
        assert self.state() == expected
        self.world.finish(self.name)
        assert self.state() == expected
        assert self.world.holders(self.name, "o") == ([] if expected is None else [policy])


WRITES = {
    "put": (lambda b: b.proxy.put(b.path, body=b"new"), 201, (b"new", None)),
    "stream": (lambda b: b.proxy.put(b.path, body=LARGE), 201, (LARGE, None)),
    "post": (lambda b: b.proxy.post(b.path, {"x-object-meta-m": "new"}), 202, (b"old", "new")),
    "delete": (lambda b: b.proxy.delete(b.path), 204, None),
    "create": (lambda b: b.proxy.put(b.path, ONLY_NEW, body=b"new"), 412, (b"old", "old")),
    "swap": (lambda b: b.proxy.put(b.path, {"if-match": b.etag}, body=b"new"), 201, (b"new", None)),
    "wrong swap": (lambda b: b.proxy.put(b.path, {"if-match": "0" * 32}, body=LARGE), 412, (b"old", "old")),
}


@pytest.mark.long_except(
    "2+2-put-moving", "2+2-post-moving", "2+2-delete-moving", "2+2-create-moving", "2+2-swap-converted"
)
@pytest.mark.parametrize("when", ["announced", "moving", "converted", "closing", "reversed"])
@pytest.mark.parametrize("write", WRITES)
def test_a_write_has_its_usual_effect_in_every_phase(world, write, when):
    bucket, (send, status, expected) = Bucket(world), WRITES[write]
    world.start(bucket.name, "silver")
    world.advance(bucket.name, {"announced": 0, "closing": 2}.get(when, 1))
    if when in ("converted", "reversed"):
        world.convert(bucket.name, "o")
    if when == "reversed":
        world.start(bucket.name, "gold")
    assert send(bucket).status == status
    bucket.ends_as(expected, "gold" if when == "reversed" else "silver")


@pytest.mark.long
@pytest.mark.parametrize("before", ["_copy", "_verify", "retire"])
@pytest.mark.parametrize("write", WRITES)
def test_a_write_between_two_steps_of_the_conversion_is_kept(world, monkeypatch, write, before):
    bucket, (send, status, expected), statuses = Bucket(world).moving(), WRITES[write], []
    owner = conversion if before == "retire" else conversion._NameConversion
    step = getattr(owner, before)

    def after_write(*arguments):
        if not statuses:
            statuses.append(send(bucket).status)
        return step(*arguments)

    monkeypatch.setattr(owner, before, after_write)
    world.convert(bucket.name, "o")
    assert statuses == [status]
    bucket.ends_as(expected)


@pytest.mark.long_except("2+2-True-None")
@pytest.mark.parametrize("condition", [None, "holds", "fails"])
@pytest.mark.parametrize("outlasts", [False, True])
def test_an_upload_that_began_before_the_move_is_not_lost(world, outlasts, condition):
    bucket = Bucket(world)

    def chunks():
        yield LARGE
        bucket.moving()
        if condition == "fails":
            assert bucket.proxy.put(bucket.path, body=b"between").status == 201
        if outlasts:
            world.finish(bucket.name)
        yield b"end"

    answer = bucket.proxy.put(bucket.path, {"if-match": bucket.etag} if condition else {}, chunks=chunks())
    assert answer.status == (412 if condition == "fails" else 201)
    assert world.record(bucket.name).phase is MovePhase.MOVING
    bucket.ends_as((b"between", None) if condition == "fails" else (LARGE + b"end", None))


@pytest.mark.long
def test_a_read_that_a_whole_move_overtakes_finds_the_object(world, monkeypatch):
    bucket, services = Bucket(world), world.proxy.app.infos.services
    locate = services.object_place

    def after_move(*names):
        monkeypatch.undo()
        world.move(bucket.name, "silver")
        return locate(*names)

    monkeypatch.setattr(services, "object_place", after_move)
    assert bucket.proxy.get(bucket.path).body == b"old"
    assert world.holders(bucket.name, "o") == ["silver"]


@pytest.mark.long
def test_a_write_follows_a_deletion_from_a_clock_that_was_ahead(world):
    bucket = Bucket(world)
    ahead = Timestamp.from_seconds(SystemClock().now().seconds + 100)
    assert bucket.proxy.delete(bucket.path, {"x-timestamp": ahead.internal}).status == 204
    world.move(bucket.name, "silver")
    assert bucket.proxy.put(bucket.path, ONLY_NEW, body=b"new").status == 201
    assert bucket.state() == (b"new", None)


def test_a_follow_up_to_the_original_supersedes_its_copy(world):
    bucket = Bucket(world).moving()
    written = Timestamp.parse(bucket.proxy.head(bucket.path).headers["x-backend-timestamp"])
    world.convert(bucket.name, "o")
    assert bucket.proxy.put(bucket.path, {"x-timestamp": written.internal}, body=b"same time").status == 202
    follow_up = {"x-timestamp": Timestamp(written.ticks, 1).internal}
    assert bucket.proxy.put(bucket.path, follow_up, body=b"new").status == 201
    bucket.ends_as((b"new", None))


@pytest.mark.long
def test_the_original_stays_while_its_copy_cannot_be_read_back(world):
    bucket = Bucket(world, LARGE).moving()
    world.nodes.refuses = lambda kind, node, environ: (
        (kind, environ["REQUEST_METHOD"], environ.get("HTTP_X_BACKEND_STORAGE_POLICY_INDEX")) == ("object", "GET", "2")
    )
    with pytest.raises(ConversionFailed, match="cannot return it"):
        world.convert(bucket.name, "o")
    assert world.holders(bucket.name, "o") == ["gold", "silver"]
    world.nodes.refuses = lambda kind, node, environ: False
    assert world.convert(bucket.name, "o") == (ConversionResult.CONVERTED, 0)
    bucket.ends_as((LARGE, "old"))


def test_the_original_stays_if_its_copy_reads_back_wrong(world, monkeypatch):
    bucket, pieces = Bucket(world).moving(), stored_name.pieces_of
    is_copy = lambda found: "_" in found.headers["x-backend-data-timestamp"]  # noqa: E731
    monkeypatch.setattr(stored_name, "pieces_of", lambda found: [b"bad"] if is_copy(found) else pieces(found))
    with pytest.raises(ConversionFailed, match="not the original's ETag"):
        world.convert(bucket.name, "o")
    assert "gold" in world.holders(bucket.name, "o")
    monkeypatch.undo()
    bucket.ends_as((b"old", "old"))


@pytest.mark.parametrize("is_converted", [False, pytest.param(True, marks=pytest.mark.long)])
def test_the_expirer_removes_an_object_from_either_policy(world, is_converted):
    bucket, due_s = Bucket(world), int(SystemClock().now().seconds) + 500
    assert bucket.proxy.post(bucket.path, {"x-delete-at": str(due_s)}).status == 202
    bucket.moving()
    if is_converted:
        world.convert(bucket.name, "o")
    assert bucket.proxy.delete(bucket.path, expiration(Timestamp.from_seconds(due_s - 1))).status == 412
    assert bucket.proxy.delete(bucket.path, expiration(Timestamp.from_seconds(due_s))).status == 204
    bucket.ends_as(None)


@pytest.mark.long
def test_a_moved_bucket_costs_the_requests_of_any_other(world, monkeypatch):
    monkeypatch.setattr(BatchedWrite, "channels", lambda *_: [])  # The nodes list only HTTP requests.
    moved, other = Bucket(world), world.proxy.new_container({"x-storage-policy": "silver"})
    world.move(moved.name, "silver")

    def requests(root):
        world.proxy.put(f"{root}/warm", body=b"x")
        world.nodes.seen.clear()
        for method, name in (("PUT", "n"), ("GET", "n"), ("POST", "n"), ("DELETE", "n"), ("GET", "n")):
            world.proxy.request(method, f"{root}/{name}")
        return sorted(method for kind, _, method, *_ in world.nodes.seen if kind == "object" and method != "TIMES")

    assert requests(moved.root) == requests(other)


def test_a_bucket_can_be_deleted_and_created_again_during_its_move(world):
    bucket = Bucket(world).moving()
    assert bucket.proxy.delete(bucket.path).status == bucket.proxy.delete(bucket.root).status == 204
    assert bucket.proxy.put(bucket.root).status == 201
    assert world.record(bucket.name) is None and bucket.state() is None
    assert bucket.proxy.put(bucket.path, body=b"new").status == 201
    world.start(bucket.name, "silver")
    bucket.ends_as((b"new", None))


@pytest.mark.long
def test_a_late_daemon_cannot_undo_a_reversal(world):
    bucket = Bucket(world).moving()
    stale = world.service.read(world.environ, ACCOUNT, bucket.name)
    world.start(bucket.name, "gold")
    world.service.store(world.environ, ACCOUNT, bucket.name, stale, stale.info.move.advanced())
    bucket.ends_as((b"old", "old"), "gold")


def test_an_outdated_put_is_accepted_only_when_the_later_write_is_listed(world, monkeypatch):
    bucket = Bucket(world)
    outdated = {"x-timestamp": SystemClock().now().internal}
    with monkeypatch.context() as patch:
        patch.setattr(BatchedWrite, "row_channels", lambda _: {})
        patch.setattr(row_quorum, "_PAUSES_S", ())
        patch.setattr(ContainerUpdates, "_deliver", lambda *_: False)
        assert bucket.proxy.put(bucket.path, body=b"later").status == 503
    bucket.moving()
    assert bucket.proxy.put(bucket.path, outdated, body=b"outdated").status == 202
    assert bucket.state() == (b"later", None)
