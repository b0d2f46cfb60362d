"""Listeners for events and the events of reads, through complete pipelines over real storage servers."""

import hashlib
import json
import time
from contextlib import ExitStack

import pytest

from objstore.core.events.targets import EventTarget
from objstore.core.events.watchers import WATCH_LEASE_S, WATCHED, EventWatcher
from objstore.core.timestamp import Timestamp
from objstore.core.wire.event_queue import INBOXES, target_row, watcher_row
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.events import EVENTS
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.subrequest import call
from objstore.jobs.notify.abandoned import ABANDONED_S, remove_abandoned
from objstore.proxy.s3.operations import watching
from objstore.proxy.server.filter_services import event_watches, watch_inbox
from objstore.runtime import green
from tests.s3.signing import Signer, sha256
from tests.support import storage_nodes
from tests.support.both_apis import HOST, Site
from tests.support.events import notification, queue_rule
from tests.support.iam import OWNER, Iam, allow, deny, new_name, policy
from tests.support.storage_nodes import StorageNodes, make_environ

CHANGES = "events=s3:ObjectCreated:*&events=s3:ObjectRemoved:*"
READS = "events=s3:ObjectAccessed:*"
LISTEN = "s3:ListenBucketNotification"
ETAG = hashlib.md5(b"hello").hexdigest()


def eventually(condition, what):
    """Pauses between attempts, because the clock of the timers stands still while a condition sends requests."""
    storage_nodes.eventually(lambda: condition() or green.sleep(0.02), what)


class Proxy(Site):
    """One worker of a proxy. Like the HTTP server, it calls the callbacks of a finished exchange."""

    def __init__(self, nodes):
        super().__init__(nodes.proxy())
        self.environ = InternalClient(self.app, "test").services()
        self.queues = self.environ[EVENTS]

    def request(self, method, path, headers=(), body=b"", query="", chunks=None, environ=()):
        callbacks = []
        answer = super().request(method, path, headers, body, query, chunks, {keys.FINISH: callbacks, **dict(environ)})
        for callback in callbacks:
            callback(keys.ExchangeOutcome(answer.status, 0, 0, 0.0, 0.0, True))
        return answer

    def rows(self, target=INBOXES):
        return self.queues.entries(self.environ, target, "", 1000)[0]

    def watchers(self):
        return self.queues.watchers(self.environ)


class Listener:
    """A client that listens. A green thread reads its response while `is_reading` is true."""

    def __init__(self, proxy, target, who=OWNER):
        signer = who if isinstance(who, Signer) else Signer(who, "secret")
        headers = {"host": HOST} | signer.header("GET", target, {"host": HOST}, sha256(b""), time.time())
        environ = make_environ("GET", *target.split("?"), headers, REMOTE_ADDR="127.0.0.1")
        self.is_stopping, self.is_reading, self.text = False, True, b""
        self.response = call(proxy.app, environ | {keys.IS_STOPPING: lambda: self.is_stopping})
        self.task = green.spawn(self._read)

    def _read(self):
        try:
            for piece in self.response.body:
                self.text += piece
                while not self.is_reading:
                    green.sleep(0.01)
        finally:
            self.response.close()

    def close(self):
        self.task.kill()
        self.response.close()

    @property
    def records(self):
        return [record for line in self.text.split(b"\n")[:-1] for record in json.loads(line)["Records"] or ()]

    def until(self, key):
        """Returns (event, bucket, key) of the records before the first one for this key."""

        def seen():
            return [
                (each["eventName"], each["s3"]["bucket"]["name"], each["s3"]["object"]["key"]) for each in self.records
            ]

        eventually(lambda: key in [each[2] for each in seen()], f"the event of {key} arrives")
        return seen()[: [each[2] for each in seen()].index(key)]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("watching"), nodes=1, replicas=1) as running:
        yield running


@pytest.fixture
def here(nodes):
    yield Proxy(nodes)
    nodes.refuses = lambda kind, node, environ: False


@pytest.fixture
def there(nodes):
    return Proxy(nodes)


@pytest.fixture
def listen(here, monkeypatch):
    for name, value in (("TICK_S", 0.02), ("CHECK_S", 0.0), ("IDLE_CHECK_S", 0.05)):
        monkeypatch.setattr(watching, name, value)
    monkeypatch.setattr(watch_inbox, "_PAUSE_MAX_S", 0.05)
    monkeypatch.setattr(event_watches, "PUBLISH_WAIT_S", 20.0)
    with ExitStack() as stack:

        def start(target, who=OWNER):
            listener = Listener(here, target, who)
            stack.callback(listener.close)
            return listener

        yield start
    here.queues.flush()
    eventually(lambda: not here.watchers(), "the watchers have left")
    remove_abandoned(here.environ, later())


def later():
    return Timestamp.from_seconds(time.time() + WATCH_LEASE_S + ABANDONED_S + 1)


def asks_events(nodes):
    return [seen for seen in nodes.seen if "/.events/" in seen[3]]


@pytest.mark.long
def test_a_bucket_without_watchers_or_rules_sends_nothing_for_events(nodes, here):
    bucket = here.bucket()
    nodes.seen.clear()
    for method in ("PUT", "GET", "HEAD", "DELETE"):
        assert here.s3(OWNER, method, f"/{bucket}/k").status < 300
    here.queues.flush()
    assert asks_events(nodes) == []


def test_listeners_get_the_changes_of_both_apis_through_another_proxy_in_order(here, there, listen):
    bucket, other = here.bucket(), here.bucket()
    there.s3(OWNER, "PUT", f"/{bucket}/before")
    everything = listen(f"/{bucket}?{CHANGES}&ping=1")
    some = listen(f"/{bucket}?events=s3:ObjectCreated:Put&prefix=in/&suffix=.txt")
    there.s3(OWNER, "PUT", f"/{bucket}/in/a%20b%2B%C3%A9.txt", b"hello", user_agent="tester")
    there.s3(OWNER, "PUT", f"/{other}/in/other.txt")
    there.s3(OWNER, "GET", f"/{bucket}/before")
    assert there.s3(OWNER, "PUT", f"/{bucket}/before", if_none_match="*").status == 412
    there.swift(OWNER, "DELETE", f"/{bucket}/before")
    chunked = {"x-auth-token": there._token(OWNER)}
    there.request("PUT", f"/v1/AUTH_main/{bucket}/before", chunked, chunks=[b"12", b"3"])
    here.s3(OWNER, "PUT", f"/{bucket}/in/last.txt")
    first = ("s3:ObjectCreated:Put", bucket, "in/a b+é.txt")
    assert everything.until("in/last.txt") == [
        first,
        ("s3:ObjectRemoved:Delete", bucket, "before"),
        ("s3:ObjectCreated:Put", bucket, "before"),
    ]
    assert some.until("in/last.txt") == [first]
    assert [each["s3"]["object"].get("size") for each in everything.records] == [5, None, 3, 0]
    record = some.records[0]
    assert (record["s3"]["object"]["eTag"], record["source"]["userAgent"]) == (ETAG, "tester")
    eventually(lambda: not here.rows(), "the inbox is empty")


@pytest.mark.long
def test_an_upload_that_began_before_the_listener_has_an_event(here, there, listen):
    bucket, started = here.bucket(), []

    def body():
        yield b"12"
        started.append(listen(f"/{bucket}?{CHANGES}"))
        yield b"3"

    there.request("PUT", f"/v1/AUTH_main/{bucket}/slow", {"x-auth-token": there._token(OWNER)}, chunks=body())
    assert started[0].until("slow") == [] and started[0].records[0]["s3"]["object"]["size"] == 3


def test_a_listener_on_all_buckets_gets_those_on_which_it_may_listen(here, there, listen):
    shown, hidden = new_name("shown"), here.bucket()
    rights = allow("s3:ListAllMyBuckets"), allow(LISTEN, f"arn:aws:s3:::{shown}")
    listener = listen(f"/?{CHANGES}&events=s3:BucketCreated:*&events=s3:BucketRemoved:*", Iam(here).user(*rights)[1])
    for method, path in [("PUT", shown), ("PUT", f"{hidden}/k"), ("DELETE", f"{hidden}/k"), ("DELETE", hidden)]:
        assert there.s3(OWNER, method, f"/{path}").status < 300
    there.s3("alt:owner", "PUT", f"/{new_name('foreign')}")
    there.s3(OWNER, "PUT", f"/{shown}/last")
    assert listener.until("last") == [("s3:BucketCreated:*", shown, ""), ("s3:BucketRemoved:*", hidden, "")]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("who", "query", "status"),
    [
        (None, CHANGES, 403),
        ("alt:owner", CHANGES, 403),
        ("main:member", CHANGES, 403),
        (OWNER, "events=s3:Unknown", 400),
        (OWNER, "events=s3:Replication:*", 501),
        (OWNER, f"{CHANGES}&ping=0", 400),
        (OWNER, f"{CHANGES}&prefix=a&prefix=b", 400),
        (OWNER, f"{CHANGES}&suffix={'x' * 1025}", 400),
    ],
    ids=lambda value: str(value)[-20:],
)
def test_a_refused_listener_leaves_nothing(here, who, query, status):
    bucket = here.bucket(x_amz_acl="public-read")
    assert here.s3(who, "GET", f"/{bucket}?{query}").status == status
    assert here.watchers() == []


@pytest.mark.long
@pytest.mark.parametrize("cause", ["policy", "key", "bucket", "stop"])
def test_a_listener_ends_with_its_right_its_bucket_or_its_server(here, listen, cause):
    bucket, iam = here.bucket(), Iam(here)
    name, signer = iam.user(allow(LISTEN))
    listener = listen(f"/{bucket}?{CHANGES}", signer)
    assert listener.response.status == 200 and len(here.watchers()) == 1
    if cause == "policy":
        denial = policy(deny(LISTEN, f"arn:aws:s3:::{bucket}", Principal="*"))
        assert here.s3(OWNER, "PUT", f"/{bucket}?policy", denial.encode()).status == 204
    elif cause == "key":
        iam("DeleteAccessKey", UserName=name, AccessKeyId=signer.access)
    elif cause == "bucket":
        here.s3(OWNER, "DELETE", f"/{bucket}")
    listener.is_stopping = cause == "stop"
    here.s3(OWNER, "PUT", f"/{bucket}/secret")
    eventually(lambda: listener.task.is_done and not here.watchers(), "the listener ends")
    assert listener.records == [] or cause == "stop"


def test_the_number_of_listeners_and_their_memory_are_bounded(here, listen, monkeypatch):
    monkeypatch.setattr(event_watches, "ACCOUNT_WATCHERS_MAX", 2)
    monkeypatch.setattr(watch_inbox, "HELD_EVENTS_MAX", 5)
    bucket = here.bucket()
    slow, fast, refused = (listen(f"/{bucket}?{CHANGES}") for _ in range(3))
    assert refused.response.status == 503
    slow.is_reading = False
    for number in range(8):
        here.s3(OWNER, "PUT", f"/{bucket}/{number}")
        assert len(fast.until(str(number))) == number
    eventually(lambda: len(here.watchers()) == 1, "the slow listener is dropped")
    slow.is_reading = True
    eventually(lambda: slow.task.is_done, "its response ends")


def test_leases_and_marks_are_renewed(here, there, listen, monkeypatch):
    monkeypatch.setattr(watch_inbox, "_RENEWAL_S", 0.0)
    bucket = here.bucket()
    listener = listen(f"/{bucket}?{CHANGES}")

    def mark():
        return here.system.head(f"/v1/AUTH_main/{bucket}").headers[f"x-container-sysmeta-{WATCHED}"]

    (first,), first_mark = here.watchers(), mark()
    monkeypatch.setattr(event_watches, "MARK_S", 10 * event_watches.MARK_S)
    eventually(lambda: here.watchers()[0].until_s > first.until_s and mark() != first_mark, "both are renewed")
    there.s3(OWNER, "PUT", f"/{bucket}/k")
    assert listener.until("k") == []


def test_a_dead_proxy_leaves_a_backlog_only_for_its_lease_and_no_write_fails(nodes, here, there):
    bucket = here.bucket()

    def register(until_s):
        watcher = EventWatcher("AUTH_main", bucket, ("ObjectCreated:Put",), id=str(until_s), inbox="dead")
        here.queues.store(here.environ, [watcher_row(watcher._replace(until_s=until_s))])
        here.queues.watches.keep_marked(watcher, "")

    def put():
        assert there.s3(OWNER, "PUT", f"/{bucket}/k").status == 200
        there.queues.flush()

    register(time.time() - 1)
    put()
    assert here.rows() == []
    register(time.time() + WATCH_LEASE_S)
    put()
    eventually(lambda: len(here.rows()) == 1, "the event is stored")
    nodes.refuses = lambda kind, node, environ: "/.events/" in environ["PATH_INFO"]
    put()
    nodes.refuses = lambda kind, node, environ: False
    assert remove_abandoned(here.environ, Timestamp.from_seconds(time.time())) == 0
    assert remove_abandoned(here.environ, later()) == 3
    assert (here.rows(), here.watchers()) == ([], [])


# Reads


def with_target(proxy, events=("s3:ObjectAccessed:*", "s3:ObjectRemoved:*"), headers=(), **settings):
    """Returns a bucket with the object k and a rule, and the name of the rule's target."""
    target, bucket = EventTarget(new_name("target"), "webhook", **settings), proxy.bucket(**dict(headers))
    proxy.queues.store(proxy.environ, [target_row(target, Timestamp.from_seconds(time.time()))])
    assert proxy.s3(OWNER, "PUT", f"/{bucket}?notification", notification(queue_rule(target.arn, events))).status == 200
    proxy.s3(OWNER, "PUT", f"/{bucket}/k", b"hello")
    return bucket, target.name


@pytest.mark.long
def test_each_read_of_a_client_has_one_event_and_the_steps_of_other_requests_have_none(here, listen):
    bucket, target = with_target(here, headers={"x_amz_bucket_object_lock_enabled": "true"})
    manifest = json.dumps([{"path": f"/{bucket}/k"}] * 2).encode()
    large = here.swift(OWNER, "PUT", f"/{bucket}/large", manifest, "multipart-manifest=put").headers["etag"].strip('"')
    here.s3(OWNER, "PUT", f"/{bucket}/k?legal-hold", b"<LegalHold><Status>OFF</Status></LegalHold>")
    listener = listen(f"/{bucket}?{READS}")
    statuses = [
        here.s3(OWNER, "GET", f"/{bucket}/missing"),
        here.s3("alt:owner", "GET", f"/{bucket}/k"),
        here.s3(OWNER, "GET", f"/{bucket}/k", if_none_match=f'"{ETAG}"'),
        here.s3(OWNER, "GET", f"/{bucket}/k?tagging"),
        here.s3(OWNER, "PUT", f"/{bucket}/copy", x_amz_copy_source=f"{bucket}/k"),
        here.s3(OWNER, "GET", f"/{bucket}/k", range="bytes=1-2"),
        here.s3(OWNER, "HEAD", f"/{bucket}/k"),
        here.s3(OWNER, "GET", f"/{bucket}/k?attributes", x_amz_object_attributes="ETag"),
        here.s3(OWNER, "GET", f"/{bucket}/k?legal-hold"),
        here.swift(OWNER, "GET", f"/{bucket}/large", range="bytes=7-8"),
    ]
    assert [each.status for each in statuses] == [404, 403, 304, 200, 200, 206, 200, 200, 200, 206]
    names = [f"ObjectAccessed:{name}" for name in ("Get", "Head", "Attributes", "GetLegalHold")]
    assert listener.until("large") == [(f"s3:{name}", bucket, "k") for name in names]
    expected = [*((name, "k", 5, ETAG) for name in names), (names[0], "large", 10, large)]
    eventually(lambda: len(here.rows(target)) >= len(expected), "the events are queued")
    events = sorted((row.event for row in here.rows(target)), key=lambda event: event.at)
    assert [(each.name, each.key, each.size, each.etag) for each in events] == expected


def test_reads_succeed_without_their_queue_and_leave_room_for_changes(nodes, here):
    bucket, target = with_target(here, backlog_limit=4)
    nodes.refuses = lambda kind, node, environ: "/.events/" in environ["PATH_INFO"]
    assert here.s3(OWNER, "GET", f"/{bucket}/k").body == b"hello"
    here.queues.flush()
    nodes.refuses = lambda kind, node, environ: False
    for _ in range(2):
        assert {here.s3(OWNER, "GET", f"/{bucket}/k").status for _ in range(5)} == {200}
        here.queues.flush()
    eventually(lambda: len(here.rows(target)) == 2, "half of the backlog is used")
    assert here.s3(OWNER, "DELETE", f"/{bucket}/k").status == 204
