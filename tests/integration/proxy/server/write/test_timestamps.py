"""A write's timestamp depends on the stored versions, not only on clocks."""

import itertools
import json
import os
from types import SimpleNamespace

import pytest

from objstore.backend.consistency.sync_state import mark_stale
from objstore.backend.consistency.write_quorum import WriteQuorum
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import primaries_header
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import plain
from objstore.object.consistency import aborted_writes
from objstore.object.context import ObjectContext
from objstore.proxy.server.handlers import object_write
from objstore.proxy.server.policy_types import overwrite_check
from objstore.proxy.server.write import timestamps
from objstore.proxy.server.write.replicated_write import WriteReply
from objstore.proxy.server.write.timestamps import timestamp_after_conflict, write_with_retries
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.disk.fs import Fs
from tests.support.packed import write_only_files
from tests.support.pipeline import make_environ
from tests.support.storage_nodes import Away, StorageNodes, eventually

pytestmark = pytest.mark.usefixtures("low_threshold")

OWN, NOW = Timestamp(500), Timestamp(510)
BEHIND_S = 10.0


@pytest.fixture(autouse=True)
def objects_are_files(monkeypatch):
    """Some of these tests look at the data files, or damage them."""
    write_only_files(monkeypatch)


class Behind(SystemClock):
    def now(self):
        return Timestamp(super().now().ticks - int(BEHIND_S * 100_000))


def refused(ticks):
    return 409, {"x-backend-timestamp": Timestamp(ticks).internal}


def overruled(ticks):
    return 204, {"x-objstore-later": Timestamp(ticks).internal}


TAKEN = 201, {"x-backend-timestamp": OWN.internal}
FULL = 409, {}


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        ([TAKEN, TAKEN, TAKEN], None),
        ([refused(600), refused(600), refused(600)], 601),
        ([refused(505), refused(507), refused(505)], NOW.ticks),
        ([refused(500), refused(500), refused(500)], NOW.ticks),
        ([TAKEN, TAKEN, refused(505)], None),
        ([TAKEN, TAKEN, refused(600)], 601),
        ([TAKEN, TAKEN, refused(500)], NOW.ticks),
        ([TAKEN, refused(505)], NOW.ticks),
        ([overruled(600), TAKEN, TAKEN], 601),
        ([overruled(505), overruled(505), TAKEN], NOW.ticks),
        ([FULL, FULL, FULL], None),
        ([refused(499), refused(499), TAKEN], None),
        ([], None),
    ],
)
def test_what_met_something_later_is_dated_after_it(monkeypatch, answers, expected):
    monkeypatch.setattr(timestamps, "randrange", lambda first, _: first)
    replies = [WriteReply(slot, status, headers, b"") for slot, (status, headers) in enumerate(answers)]
    found = timestamp_after_conflict(OWN, replies, NOW)
    assert found == (None if expected is None else Timestamp(expected))


def test_handoffs_do_not_say_that_a_write_came_before_what_a_primary_has():
    """Else a PUT shows below the tag of a POST that others have already seen on what was there before."""
    primaries = [WriteReply(0, 201, {}, b""), WriteReply(1, *overruled(505), b"")]
    handoffs = [WriteReply(slot, 201, {}, b"", is_primary=False) for slot in (1, 2)]
    assert timestamp_after_conflict(OWN, [*primaries, *handoffs], NOW) == NOW


def test_writes_that_met_the_same_have_dates_of_their_own():
    replies = [WriteReply(slot, *refused(600), b"") for slot in range(3)]
    found = {timestamp_after_conflict(OWN, replies, NOW) for _ in range(20)}
    assert len(found) > 10 and min(found) > Timestamp(600)


def test_a_write_that_meets_something_later_every_time_has_the_date_of_the_last_try():
    tried = []

    def write(stamp):
        tried.append(stamp)
        replies = [WriteReply(0, *refused(stamp.ticks + 600), b"")]
        return SimpleNamespace(replies=replies, quorum=WriteQuorum(1))

    request = Request(make_environ("PUT", "/v1/a/c/o"))
    assert write_with_retries(request, SimpleNamespace(now=lambda: NOW), OWN, write)[0] == tried[-1]
    assert len(tried) == timestamps.ATTEMPTS


@pytest.mark.parametrize(("slot_count", "expected"), [(3, OWN), (4, NOW), (5, NOW)])
def test_a_contested_write_stands_only_with_a_majority_of_all_slots(slot_count, expected):
    def write(stamp):
        responses = [TAKEN, TAKEN, refused(505) if stamp == OWN else TAKEN]
        replies = [WriteReply(slot, *response, b"") for slot, response in enumerate(responses)]
        return SimpleNamespace(replies=replies, counted_replies=replies, quorum=WriteQuorum(slot_count, is_strong=True))

    request = Request(make_environ("PUT", "/v1/a/c"))
    assert write_with_retries(request, SimpleNamespace(now=lambda: NOW), OWN, write)[0] == expected


def test_what_an_internal_client_dictates_stays():
    request = Request(make_environ("PUT", "/v1/a/c/o", headers={"X-Timestamp": OWN.internal}))
    refusal = SimpleNamespace(replies=[WriteReply(0, *refused(600), b"")], quorum=WriteQuorum(1))
    assert write_with_retries(request, SimpleNamespace(now=lambda: NOW), OWN, lambda _: refusal) == (OWN, refusal)


@pytest.fixture(scope="module")
def slow(nodes):
    """A proxy whose clock is behind those of the others."""
    proxy = nodes.proxy()
    proxy.app._services.clock = Behind()
    return proxy


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), consistency="available").decline_write_channels() as running:
        yield running


@pytest.fixture(scope="module")
def proxy(nodes):
    return nodes.proxy()


@pytest.mark.long
def test_of_many_bodies_at_once_all_replicas_keep_the_same(monkeypatch, nodes, proxy, slow):
    # Chance would have two of them agree once in a while.
    numbers = itertools.count(1)
    monkeypatch.setattr(timestamps, "randrange", lambda *_: next(numbers))
    path = f"{proxy.new_container()}/many at once"
    proxy.put(path, body=b"before")
    bounded_map(30, lambda number: slow.put(path, body=b"%d" % number), range(30))
    newest = max(name.name for name in nodes.directory.glob("node*/sd*/objects/*/*/*/*.data") if is_of(name, path))
    kept = {file.read_bytes() for file in nodes.directory.glob(f"node*/sd*/objects/*/*/*/{newest}")}
    assert len(kept) == 1


def is_of(file, path):
    return path.removeprefix("/v1").encode() in os.getxattr(file, "user.swift.metadata")


@pytest.mark.long
@pytest.mark.parametrize("size", [3, 100_000])
def test_a_write_by_a_slow_clock_counts(proxy, slow, size):
    container = proxy.new_container()
    path = f"{container}/o"
    assert proxy.put(path, body=b"a" * size).status == 201
    assert slow.put(path, body=b"b" * size).status == 201
    assert proxy.get(path).body == b"b" * size
    assert slow.post(path, {"X-Object-Meta-Colour": "blue"}).status == 202
    assert proxy.head(path).headers["x-object-meta-colour"] == "blue"
    assert slow.delete(path).status == 204
    assert proxy.get(path).status == 404
    assert slow.put(path, body=b"c" * size).status == 201
    found = proxy.get(path)
    assert found.body == b"c" * size and "x-object-meta-colour" not in found.headers
    assert proxy.post(path, {"X-Object-Meta-Colour": "blue"}).status == 202
    assert slow.put(path, body=b"d" * size).status == 201
    found = proxy.get(path)
    assert found.body == b"d" * size and "x-object-meta-colour" not in found.headers


def test_a_container_changed_by_a_slow_clock_has_changed(proxy, slow):
    container = proxy.new_container()
    colour = "x-container-meta-colour"
    assert proxy.post(container, {colour: "blue"}).status == 204
    assert slow.post(container, {colour: "red"}).status == 204
    assert proxy.head(container).headers[colour] == "red"
    assert slow.put(container, {colour: "green"}).status == 202
    assert proxy.head(container).headers[colour] == "green"
    assert slow.delete(container).status == 204
    assert proxy.head(container).status == 404
    assert slow.put(container).status == 201
    assert proxy.head(container).status == 204


def test_an_account_changed_by_a_slow_clock_has_changed(proxy, slow):
    account = proxy.new_container().rpartition("/")[0]
    colour = "x-account-meta-colour"
    assert proxy.post(account, {colour: "blue"}).status == 204
    assert slow.post(account, {colour: "red"}).status == 204
    assert proxy.head(account).headers[colour] == "red"


# Where consistency is strong no write comes twice

PATH = "/v1/AUTH_a/c/o"


class Strong:
    """Three primaries of PATH, to whom things happen just before they get a request."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.proxy, self.slow = nodes.proxy(), nodes.proxy()
        self.slow.app._services.clock = Behind()
        self.proxy.put("/v1/AUTH_a/c")
        self.primaries = [node.id for node in self.proxy.app._services.object_place(0, "AUTH_a", "c", "o").primaries]

    def dates(self, method):
        """Of what the object servers were sent from now on."""
        self.nodes.seen.clear()
        return lambda: {environ["HTTP_X_TIMESTAMP"] for environ in self.nodes.asked("object", method)}

    def hold(self, is_held, refuses=lambda node, method: False):
        """Requests to object servers wait until the future is set; (the future, the nodes where one waits)."""
        go_on, waiting = green.Future(), []
        self.proxy = self.nodes.proxy()  # Questions on a connection that is open already would not be refused.

        def waits(kind, node, environ):
            if kind == "object" and is_held(environ):
                waiting.append(node)
                go_on.wait()
            return kind == "object" and refuses(node, environ["REQUEST_METHOD"])

        self.nodes.refuses = waits
        return go_on, waiting

    def found(self):
        answer = self.proxy.get(PATH)
        return answer.status == 200 and (answer.body, answer.headers.get("x-object-meta-colour"))


@pytest.fixture
def strong(tmp_path):
    with StorageNodes(tmp_path, nodes=4, consistency="strong").decline_write_channels() as nodes:
        yield Strong(nodes)


@pytest.mark.long
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_nobody_finds_a_write_below_the_post_that_it_is_to_follow(strong, method):
    strong.proxy.put(PATH, body=b"old")
    strong.proxy.post(PATH, {"X-Object-Meta-Colour": "blue"})
    # Between the two, as a clock that is a little behind dates it.
    posted = Timestamp.parse(strong.proxy.head(PATH).headers["x-timestamp"])
    strong.slow.app._services.clock.now = lambda: Timestamp(posted.ticks - 1)
    dates, between = strong.dates(method), []

    def looks(kind, node, environ):
        if (kind, environ["REQUEST_METHOD"], len(dates())) == ("object", method, 2):
            between.append(strong.found())
        return False

    strong.nodes.refuses = looks
    assert strong.slow.request(method, PATH, body=b"new" * (method == "PUT")).status in (201, 204)
    assert between[0] == (b"old", "blue")
    assert strong.found() == (method == "PUT" and (b"new", None))


@pytest.mark.long
@pytest.mark.parametrize("method", ["PUT", "POST", "DELETE"])
def test_a_write_that_was_read_and_replaced_while_it_was_under_way_does_not_come_back(strong, method):
    strong.proxy.put(PATH, body=b"old")
    late, go_on = [], green.Future()

    def waits(kind, node, environ):
        is_late = kind == "object" and node != strong.primaries[0] and environ["REQUEST_METHOD"] == method
        if is_late and len(late) < 2:
            late.append(node)
            go_on.wait()
        return False

    strong.nodes.refuses = waits
    asked = method, PATH, {"X-Object-Meta-Colour": "blue"}, b"new" * (method == "PUT")
    writing = green.spawn(strong.proxy.request, *asked)
    eventually(lambda: len(late) == 2, "two requests are late")
    # A refusal first repairs all replicas.
    expected = {"PUT": (b"new", "blue"), "POST": (b"old", "blue"), "DELETE": False}[method]
    eventually(lambda: strong.proxy.put(PATH, {"If-Match": "0"}) and strong.found() == expected, "it is read")
    assert strong.proxy.put(PATH, body=b"newer").status == 201
    go_on.set()
    assert writing.join().status in (201, 202, 204)
    assert strong.found() == (b"newer", None)


@pytest.mark.long
@pytest.mark.parametrize(("size", "attempts"), [(3, 5), (100_000, 5), (100_000, 1)])
def test_a_put_is_not_lost_to_a_later_write_that_has_failed(strong, monkeypatch, size, attempts):
    monkeypatch.setattr(timestamps, "ATTEMPTS", attempts)
    monkeypatch.setattr(overwrite_check, "_PAUSES_S", (0.0,))
    strong.proxy.put(PATH, body=b"old")
    began = strong.proxy.app._services.clock.now()
    with Away(strong.nodes, strong.primaries[0]), Away(strong.nodes, strong.primaries[1]):
        strong.proxy.put(PATH, body=b"on one replica")
    monkeypatch.setattr(object_write, "timestamp_of", lambda *_: began)
    status = strong.proxy.put(PATH, body=b"n" * size).status
    assert status == 201 or attempts == 1
    strong.hold(lambda _: False, lambda node, _: node == strong.primaries[2])
    assert status == 503 or strong.found() in ((b"n" * size, None), (b"on one replica", None))


@pytest.mark.long
def test_the_tombstone_of_a_stale_replica_does_not_count_for_a_delete(strong):
    nodes, (lagging, stale, current) = strong.nodes, strong.primaries
    strong.proxy.delete(PATH)
    with Away(nodes, lagging), Away(nodes, stale):
        strong.proxy.put(PATH, body=b"acknowledged")
    mark_stale(Fs(), nodes.device_root(stale) / f"sd{stale}")
    strong.hold(lambda _: False, lambda node, _: node == current)
    assert strong.slow.delete(PATH).status == 503


@pytest.fixture
def below_a_post(strong):
    """The slow proxy's next write is stored by the first primary alone: the others have a later POST."""
    strong.proxy.put(PATH, body=b"old")
    with Away(strong.nodes, strong.primaries[0]):
        strong.proxy.post(PATH, {"X-Object-Meta-Colour": "blue"})
    stamp = Timestamp(Timestamp.parse(strong.proxy.head(PATH).headers["x-timestamp"]).ticks - 1)
    strong.slow.app._services.clock.now = lambda: stamp
    return stamp


READS = ("GET", "HEAD", "TIMES")


def is_withdrawal(environ):
    return "HTTP_X_OBJSTORE_WITHDRAWN" in environ


@pytest.mark.long
@pytest.mark.parametrize("says", ["who was brought it", "who has given it"])
def test_a_write_that_a_read_has_brought_to_who_refused_it_is_not_dated_again(strong, below_a_post, says):
    holder, brought, third = strong.primaries
    mute = holder if says == "who was brought it" else brought
    go_on, waiting = strong.hold(
        is_withdrawal, lambda node, method: (node == third and method in READS) or (node, method) == (mute, "PROMISE")
    )
    writing = green.spawn(strong.slow.put, PATH, body=b"new")
    eventually(lambda: len(waiting) == 3, "it is withdrawn")
    assert strong.found() == (b"new", "blue")
    assert strong.proxy.put(PATH, body=b"newer").status == 201
    go_on.set()
    assert (writing.join().status, strong.found()) == (503, (b"newer", None))


def test_a_write_that_a_read_has_repaired_is_not_repeated_however_old_its_timestamp_is(tmp_path):
    """A proxy's clock may be wrong."""
    with StorageNodes(tmp_path, nodes=4).decline_write_channels() as nodes:
        strong, past = Strong(nodes), SystemClock().now().ticks - 3600 * 100_000
        holder, _, third = strong.primaries
        strong.proxy.put(PATH, {"x-timestamp": Timestamp(past - 1).internal}, body=b"old")
        strong.hold(lambda _: False, lambda node, _: node == holder)
        strong.proxy.post(PATH, {"X-Object-Meta-Colour": "blue"})
        strong.slow.app._services.clock.now = lambda: Timestamp(past)
        go_on, waiting = strong.hold(is_withdrawal, lambda node, method: node == third and method in READS)
        writing = green.spawn(strong.slow.put, PATH, body=b"new")
        eventually(lambda: len(waiting) == 3, "the write is being aborted")
        assert strong.found() == (b"new", "blue")
        assert strong.proxy.put(PATH, body=b"newer").status == 201
        go_on.set()
        writing.join()
        assert strong.found() == (b"newer", None)


@pytest.mark.long
@pytest.mark.parametrize(("is_primary", "status"), [(False, 201), (True, 503)])
def test_a_write_is_not_dated_again_where_the_handoff_that_has_it_is_a_primary_by_a_newer_ring(
    strong, below_a_post, monkeypatch, is_primary, status
):
    first, second, third = strong.primaries
    handoff = ({0, 1, 2, 3} - {first, second, third}).pop()
    if is_primary:
        monkeypatch.setattr(ObjectContext, "primaries", lambda *_: primaries_header([first, second, handoff]))
    strong.nodes.replace(third, "object", plain(507))  # A drive that is in service could have shown the write.
    assert strong.slow.put(PATH, body=b"new").status == status


@pytest.mark.long
def test_a_read_waits_for_the_new_date_of_a_write_that_is_withdrawn(strong, below_a_post, monkeypatch):
    monkeypatch.setattr(aborted_writes, "ABORTED_S", 600.0)
    go_on, waiting = strong.hold(
        lambda environ: environ["REQUEST_METHOD"] == "PUT" and environ["HTTP_X_TIMESTAMP"] != below_a_post.internal,
        lambda node, method: node == strong.primaries[2] and method in READS,
    )
    writing = green.spawn(strong.slow.put, PATH, body=b"new")
    eventually(lambda: len(waiting) == 3, "it is dated again")
    may_give, said = aborted_writes.AbortedWrites.may_give, []
    monkeypatch.setattr(
        aborted_writes.AbortedWrites, "may_give", lambda *args: said.append(may_give(*args)) or said[-1]
    )
    reading = green.spawn(strong.found)
    eventually(lambda: said, "the read has it brought")
    is_given = any(said)
    go_on.set()
    assert (is_given, writing.join().status, reading.join()) == (False, 201, (b"new", None))


def test_a_write_that_is_withdrawn_is_not_taken_from_who_has_not_heard_of_that(strong, below_a_post, monkeypatch):
    monkeypatch.setattr(aborted_writes, "ABORTED_S", 600.0)
    holder, _, third = strong.primaries
    go_on, waiting = strong.hold(
        lambda environ: environ["REQUEST_METHOD"] == "PUT" and environ["HTTP_X_TIMESTAMP"] != below_a_post.internal,
        lambda node, method: (node == third and method in READS) or (node, method) == (holder, "PROMISE"),
    )
    writing = green.spawn(strong.slow.put, PATH, body=b"new")
    eventually(lambda: len(waiting) == 3, "it is dated again")
    meanwhile = strong.proxy.get(PATH).status, len(list(strong.nodes.directory.rglob(f"{below_a_post.internal}.data")))
    go_on.set()
    assert meanwhile == (503, 1)
    assert (writing.join().status, strong.found()) == (201, (b"new", None))


@pytest.mark.long
def test_a_post_that_was_read_is_not_answered_with_404(strong):
    """Two replicas lacked the object when the POST arrived. A read repaired both, and then the object was deleted."""
    _, second, third = strong.primaries
    with Away(strong.nodes, second), Away(strong.nodes, third):
        strong.proxy.put(PATH, body=b"old")
    go_on, waiting = strong.hold(
        lambda environ: environ["REQUEST_METHOD"] == "HEAD", lambda node, method: node == third and method in READS
    )
    writing = green.spawn(strong.proxy.post, PATH, {"X-Object-Meta-Colour": "blue"})
    eventually(lambda: waiting, "its proxy looks whether the object is gone")
    assert strong.found() == (b"old", "blue")
    assert strong.proxy.delete(PATH).status == 204
    go_on.set()
    assert writing.join().status == 503


@pytest.mark.long
def test_a_write_is_not_dated_again_while_a_silent_copy_may_make_its_majority(strong):
    behind, silent, _ = strong.primaries
    with Away(strong.nodes, behind):
        strong.proxy.put(PATH, body=b"old")
    strong.nodes.stop(silent, ("object",))
    slow = strong.nodes.proxy(lend_timeout="0.2", post_quorum_timeout="0.1")
    slow.app._services.clock = Behind()
    dates = strong.dates("PUT")
    assert (slow.put(PATH, body=b"new").status, len(dates())) == (503, 1)
    # The next is not sent to it.
    assert slow.put(PATH, body=b"newer").status == 201
    assert slow.get(PATH).body == b"newer"


@pytest.mark.long
def test_a_write_by_a_slow_clock_rules_out_what_one_copy_alone_has(strong):
    first, second, _ = strong.primaries
    with Away(strong.nodes, first), Away(strong.nodes, second):
        strong.proxy.put(PATH, body=b"never acknowledged")
    assert strong.slow.put(PATH, body=b"new").status == 201
    strong.nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", first)
    assert strong.found() == (b"new", None)


def test_a_post_that_found_nothing_does_not_show_on_what_a_slow_clock_puts_there(strong):
    behind, other, _ = strong.primaries
    strong.slow.put(PATH, body=b"old")
    with Away(strong.nodes, behind):
        strong.slow.delete(PATH)
    assert strong.proxy.post(PATH, {"X-Object-Meta-Colour": "blue"}).status == 404
    strong.nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", behind)
    assert strong.slow.put(PATH, body=b"new").status == 201
    strong.nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", other)
    assert strong.found() == (b"new", None)


@pytest.mark.long
def test_a_change_of_a_container_that_was_replaced_while_it_was_under_way_does_not_come_back(strong):
    container, colour = "/v1/AUTH_a/d", "x-container-meta-colour"
    strong.slow.put(container)
    last = strong.proxy.app._services.container_place("AUTH_a", "d").primaries[-1].id
    late, go_on = [], green.Future()

    def waits(kind, node, environ):
        if (kind, node, environ["REQUEST_METHOD"]) == ("container", last, "POST") and not late:
            late.append(node)
            go_on.wait()
        return False

    strong.nodes.refuses = waits
    writing = green.spawn(strong.slow.post, container, {colour: "blue"})
    eventually(lambda: late and strong.proxy.head(container).headers.get(colour) == "blue", "it is read")
    assert strong.proxy.post(container, {colour: "red"}).status == 204
    go_on.set()
    assert (writing.join().status, strong.proxy.head(container).headers[colour]) == (204, "red")


@pytest.mark.long
@pytest.mark.parametrize("method", ["PUT", "POST"])
def test_a_long_upload_follows_what_was_written_meanwhile(strong, method):
    etag = strong.proxy.put(PATH, body=b"old").headers["etag"]
    begun, go_on = green.Future(), green.Future()

    def body():
        yield b"a"
        begun.set()
        go_on.wait()
        yield b"b"

    uploading = green.spawn(strong.proxy.put, PATH, chunks=body())
    begun.wait(20)
    assert strong.proxy.request(method, PATH, {"If-Match": etag, "X-Object-Meta-Colour": "blue"}).status in (201, 202)
    go_on.set()
    assert uploading.join().status == 201
    assert strong.found() == (b"ab", None)
    assert [row["bytes"] for row in json.loads(strong.proxy.get("/v1/AUTH_a/c").body)] == [2]


@pytest.mark.long
@pytest.mark.parametrize("was_deleted", [False, True])
def test_a_post_that_found_nothing_deletes_no_body_that_is_later(strong, was_deleted):
    """As one that was stored while consistency was not strong, and that replication has yet to bring."""
    first, second, holder = strong.primaries
    if was_deleted:
        strong.proxy.delete(PATH)
    with Away(strong.nodes, first), Away(strong.nodes, second):
        strong.proxy.put(PATH, body=b"only copy")
    mark_stale(Fs(), strong.nodes.device_root(holder) / f"sd{holder}")
    deletions = strong.dates("DELETE")
    assert (strong.proxy.post(PATH).status, deletions()) == (404, set())
