"""The expirer over real account, container and object servers. Its clock runs ahead: no test waits for an expiry."""

import io
import itertools
import json
import time

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING, PassReport
from objstore.backend.peers.batch_client import BatchClient
from objstore.backend.peers.queue_rows import QueueRows, direct_client
from objstore.backend.peers.record_deletes import RecordDeletes
from objstore.backend.peers.shard_lookup import ShardLookup
from objstore.cli.tools import container_deleter
from objstore.core.http.headers import environ_key
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import update_request
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import Response
from objstore.jobs.expire.batch import BatchExpirer
from objstore.jobs.expire.daemon import ObjectExpirer
from objstore.jobs.expire.settings import ObjectExpirerSettings
from objstore.jobs.expire.witnesses import QueueWitnesses
from objstore.ring.formats.ring_file import load
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from tests.support.clock import SimClock
from tests.support.damaged_nodes import damage_database
from tests.support.drive_objects import DriveObjects
from tests.support.identities import KEYED
from tests.support.pipeline import RecordingApp
from tests.support.replication import Copies
from tests.support.storage_nodes import StorageNodes
from tests.support.wire import headers_sent

OBJECT = "/v1/AUTH_a/c/o"


class Expiry:
    """A small cluster, an expirer over it, and times: everything expires an hour from now."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.proxy = nodes.proxy()
        self.at = int(time.time()) + 3600
        self.clock = SimClock(self.at + 1.0)
        self.secrets = load_cluster(nodes.directory).secrets
        self.queue = ExpiryQueue(self.secrets)
        self.container_ring = load(nodes.directory / "container.ring.gz")
        assert self.proxy.put("/v1/AUTH_a/c").status == 201

    def put(self, path=OBJECT, at=None, **headers):
        lines = {"x-delete-at": str(at or self.at), **headers}
        answer = self.proxy.put(path, lines, body=b"hello")
        assert answer.status == 201, answer

    def expirer(
        self, rank=lambda container: 0, clock=None, queue=None, app=None, lead_s=lambda: 0.0, records=None, **settings
    ):
        found, problems = ObjectExpirerSettings.from_pairs({"tasks_per_second": "0"} | settings)
        assert not problems
        client = InternalClient(app or self.proxy.app, "expirer under test")
        rows = queue or QueueRows(direct_client(KEYED), lambda: self.container_ring, self.secrets)
        rings = {0: load(self.nodes.directory / "object.ring.gz"), 2: load(self.nodes.directory / "object-2.ring.gz")}
        shards = ShardLookup(direct_client(KEYED), lambda: self.container_ring, self.secrets)
        together = BatchExpirer(
            BatchClient(direct_client(KEYED)), rings.get, self.secrets, rows, 604_800.0, records, shards
        )
        refuted = QueueWitnesses(direct_client(KEYED), lambda: self.container_ring, self.secrets).refuted
        return ObjectExpirer(found, client, rows, rank, clock or self.clock, together, lead_s, refuted=refuted)

    def run(self, expirer=None, **settings):
        """One pass: the counts."""
        expirer = expirer or self.expirer(**settings)
        total = {}
        for job in expirer.jobs(EVERYTHING):
            for name, count in expirer.run(job).items():
                total[name] = total.get(name, 0) + count
        return total

    def wait_for_queue(self, count=1):
        """Until every replica of the account lists containers with so many entries in all: any of them may be asked."""
        ring = load(self.nodes.directory / "account.ring.gz")
        partition = ring.partition(self.secrets.digest(".expiring_objects"))
        path = f"/{partition}/.expiring_objects?format=json"

        def is_listed():
            replies = direct_client(KEYED).request_all(ring.primaries(partition), "GET", path)
            return all(_entry_count(reply) >= count for reply in replies)

        self.until(is_listed)

    @staticmethod
    def until(condition):
        deadline = time.monotonic() + 120
        while not condition():
            assert time.monotonic() < deadline, "not in time"
            green.sleep(0.01)

    def entries(self, container=None):
        container = container or self.queue.container(self.at, "AUTH_a", "c", "o")
        answer = self.proxy.get(f"/v1/.expiring_objects/{container}", query="format=json")
        return [row["name"] for row in json.loads(answer.body or b"[]")] if answer.status == 200 else []

    def object_status(self, path=OBJECT):
        return self.proxy.head(path, {"x-newest": "true"}).status

    def paths_of_one_queue(self, count):
        """Paths of objects whose entries stand in the container where that of OBJECT does."""
        here = self.queue.container(self.at, "AUTH_a", "c", "o")
        names = (f"o{number} %é" for number in itertools.count())
        found = (name for name in names if self.queue.container(self.at, "AUTH_a", "c", name) == here)
        return [f"/v1/AUTH_a/c/{name}".encode().decode("latin-1") for name in itertools.islice(found, count)]

    def primary_of(self, path):
        """Number of the first node that the object ring names for it."""
        parts = path.encode("latin-1").decode().split("/", 4)[2:]
        ring = load(self.nodes.directory / "object.ring.gz")
        return ring.primaries(ring.partition(self.secrets.digest(*parts)))[0].id

    def stored(self, kind=".data"):
        """Returns the node of each record or file of this kind."""
        return [
            node
            for node in range(self.nodes.node_count)
            for drive in (DriveObjects(self.nodes.device_root(node) / f"sd{node}", index) for index in (0, 2))
            for each in drive.all()
            for name in drive.names(*each)
            if name.endswith(kind)
        ]


def _entry_count(reply):
    return sum(row["count"] for row in json.loads(reply.body)) if reply.status == 200 else 0


@pytest.fixture
def over_http(nodes):
    """Writes travel as HTTP requests, whose headers the nodes record."""
    nodes.decline_write_channels()


@pytest.fixture
def expiry(nodes):
    return Expiry(nodes)


@pytest.mark.long
def test_an_expired_object_its_row_and_its_entry_go(expiry):
    expiry.put()
    expiry.wait_for_queue()
    assert len(expiry.entries()) == 1
    assert expiry.run() == {"success": 1}
    assert expiry.object_status() == 404 and expiry.stored() == []
    assert expiry.entries() == []
    expiry.until(lambda: json.loads(expiry.proxy.get("/v1/AUTH_a/c", query="format=json").body) == [])


def test_an_entry_whose_name_is_damaged_in_one_replica_deletes_nothing(expiry):
    """Unlike an expiry, an unconditional entry is confirmed by nothing that its object has."""
    nodes = expiry.nodes
    assert [expiry.proxy.put(f"/v1/AUTH_a/c/{name}").status for name in ("o1", "o3", "o4")] == [201] * 3
    now, rows = (
        Timestamp.from_seconds(time.time()),
        QueueRows(direct_client(KEYED), lambda: expiry.container_ring, expiry.secrets),
    )
    entries = [expiry.queue.deletion(now, ("AUTH_a", "c", name), now, 0) for name in ("o1", "o4")]
    assert rows.add_many(entries)
    expiry.wait_for_queue(2)
    queue = f"{entries[0].account}/{entries[0].container}"
    damage_database(nodes, queue, "UPDATE object SET name = replace(name, '/o1', '/o3')", count=1)
    ring = expiry.container_ring
    damaged = ring.primaries(ring.partition(expiry.secrets.digest(*queue.split("/"))))[0].id

    def avoids_intact_replicas(kind, node, environ):
        is_of_proxy = not environ.get("HTTP_USER_AGENT", "").startswith("direct-client")
        return (kind, environ["REQUEST_METHOD"]) == ("container", "GET") and is_of_proxy and node != damaged

    nodes.refuses = avoids_intact_replicas
    expiry.run()
    assert [expiry.object_status(f"/v1/AUTH_a/c/{name}") for name in ("o3", "o4")] == [200, 404]


@pytest.mark.long
def test_names_are_told_as_they_are(expiry):
    path = "/v1/AUTH_a/c/" + "x é%41?&-/..//end ".encode().decode("latin-1")
    expiry.put(path)
    expiry.wait_for_queue()
    assert expiry.run() == {"success": 1}
    assert expiry.object_status(path) == 404


@pytest.mark.long
def test_what_is_not_due_stays(expiry):
    expiry.put()
    expiry.put("/v1/AUTH_a/c/o2", at=expiry.at + 100)
    expiry.wait_for_queue(2)
    assert expiry.run(clock=SimClock(expiry.at - 1.0)) == {}
    assert expiry.run() == {"success": 1}
    assert expiry.object_status("/v1/AUTH_a/c/o2") == 200


@pytest.mark.long
def test_the_delete_says_when_the_object_was_to_go_and_leaves_the_queue_alone(over_http, expiry):
    expiry.put()
    expiry.wait_for_queue()
    expiry.nodes.seen.clear()
    expiry.run()
    deletes = expiry.nodes.asked("object", "DELETE")
    moment = Timestamp.from_seconds(expiry.at).normal
    assert {environ["HTTP_X_TIMESTAMP"] for environ in deletes} == {moment}
    assert {environ["HTTP_X_IF_DELETE_AT"] for environ in deletes} == {moment}
    assert {environ["HTTP_X_BACKEND_CLEAN_EXPIRING_OBJECT_QUEUE"] for environ in deletes} == {"no"}
    assert len(deletes) == 3


class TestAChangedExpiry:
    @pytest.mark.long
    def test_of_a_later_post_is_respected(self, expiry):
        expiry.put()
        expiry.wait_for_queue()
        assert expiry.proxy.post(OBJECT, {"x-delete-at": str(expiry.at + 9999)}).status == 202
        assert expiry.run() == {"missing": 1}
        assert expiry.object_status() == 200

    def test_that_one_replica_has_not_heard_of_is_respected(self, only_files, expiry):
        """That replica alone would take the delete, and its tombstone is newer than the POST everywhere."""
        expiry.put()
        expiry.wait_for_queue()
        assert expiry.proxy.post(OBJECT, {"x-delete-at": str(expiry.at + 9999)}).status == 202
        behind = expiry.nodes.device_root(expiry.stored()[0])
        for meta in behind.rglob("*.meta"):
            meta.unlink()
        assert expiry.run() == {"missing": 1}
        assert expiry.stored(".ts") == []

    @pytest.mark.long
    def test_of_a_later_put_without_one_is_respected_and_the_entry_goes(self, expiry):
        expiry.put()
        expiry.wait_for_queue()
        later = {"x-timestamp": Timestamp.from_seconds(expiry.at + 0.5).internal}
        assert expiry.proxy.put(OBJECT, later, body=b"new").status == 201
        assert expiry.run() == {"success": 1}
        assert expiry.object_status() == 200 and expiry.entries() == []


class TestWhatIsNotFound:
    def test_keeps_its_entry_until_the_reclaim_age(self, expiry):
        expiry.put()
        expiry.wait_for_queue()
        copies, name = Copies(expiry.nodes), OBJECT.removeprefix("/v1")
        for node in copies.primaries(name):
            address = copies.address(name, node)
            partition = copies.engine(node).partition(address.device, 0, address.partition)
            assert partition.remove_confirmed(address.suffix, partition.inventory(address.suffix), None) == 1
        assert expiry.run() == {"missing": 1}
        assert len(expiry.entries()) == 1
        assert expiry.run(clock=SimClock(expiry.at + 604_801.0)) == {"dropped": 1}
        assert expiry.entries() == []

    @pytest.mark.long
    def test_because_it_was_deleted_already_loses_its_entry(self, expiry):
        """A pass that was cut off between the object and its entry."""
        expiry.put()
        expiry.wait_for_queue()
        lost = LostRemovals()
        assert expiry.run(queue=lost) == {"success": 1, "failures": 1}
        assert len(expiry.entries()) == 1
        assert expiry.run() == {"success": 1}
        assert expiry.entries() == []


class LostRemovals:
    """Drops row removals, as if the daemon had died first. but_from: An account whose removals are still sent."""

    def __init__(self, but_from="", rows=None):
        self.but_from = but_from
        self.rows = rows

    def remove(self, account, *rest, **options):
        return account == self.but_from and self.rows.remove(account, *rest, **options)


class TestANodeThatIsAway:
    @pytest.mark.long
    def test_does_not_keep_the_object_alive(self, expiry):
        expiry.put()
        expiry.wait_for_queue()
        expiry.nodes.unplug(expiry.stored()[0])
        assert expiry.run() == {"success": 1}
        assert expiry.object_status() == 404 and expiry.entries() == []

    @pytest.mark.long
    def test_nothing_is_removed_while_the_object_servers_are_all_away(self, expiry):
        expiry.put()
        expiry.wait_for_queue()
        away = RecordingApp(Response(503, {"content-type": "text/plain"}, b""))

        def app(environ, start_response):
            return (away if environ["PATH_INFO"] == OBJECT else expiry.proxy.app)(environ, start_response)

        assert expiry.run(app=app) == {"failures": 1}
        assert [environ["REQUEST_METHOD"] for environ in away.seen] == ["HEAD"]
        assert len(expiry.entries()) == 1

    def test_a_queue_that_cannot_be_listed_fails_the_pass(self, expiry):
        for node in range(4):
            expiry.nodes.unplug(node)
        assert expiry.run() == {"failures": 1}

    @pytest.mark.long
    def test_its_share_is_taken_over_when_it_is_overdue(self, expiry):
        expiry.put()
        expiry.wait_for_queue()
        second = {"rank": lambda container: 1}
        assert expiry.run(clock=SimClock(expiry.at + 299.0), **second) == {}
        assert expiry.run(clock=SimClock(expiry.at + 301.0), **second) == {"success": 1}


class TestSharing:
    @pytest.mark.long
    def test_numbered_processes_do_every_entry_once_between_them(self, expiry):
        paths = [f"/v1/AUTH_a/c/o{number}" for number in range(12)]
        for path in paths:
            expiry.put(path)
        expiry.wait_for_queue(12)
        done = [expiry.run(processes="3", process=str(process)).get("success", 0) for process in range(3)]
        assert sum(done) == 12 and max(done) < 12
        assert expiry.stored() == []

    def test_one_who_is_told_to_leave_the_queue_alone_does(self, expiry):
        assert list(expiry.expirer(dequeue_from_legacy="no").jobs(EVERYTHING)) == []


@pytest.mark.long
@pytest.mark.parametrize("key", ["delay_reaping_AUTH_a", "delay_reaping_AUTH_a/c"])
def test_reaping_can_be_delayed(expiry, key):
    expiry.put()
    expiry.wait_for_queue()
    assert expiry.run(**{key: "100"}) == {}
    assert expiry.run(**{key: "100"}, clock=SimClock(expiry.at + 101.0)) == {"success": 1}


@pytest.mark.long
def test_the_delay_of_the_container_counts_before_that_of_the_account(expiry):
    expiry.put()
    expiry.wait_for_queue()
    assert expiry.run(**{"delay_reaping_AUTH_a": "100", "delay_reaping_AUTH_a/c": "0"}) == {"success": 1}


def test_a_delay_that_makes_no_sense_is_refused(expiry):
    with pytest.raises(ValueError, match="delay_reaping_AUTH_a"):
        expiry.expirer(delay_reaping_AUTH_a="soon")


@pytest.mark.long
def test_many_entries_are_removed_in_few_requests(expiry):
    for path in expiry.paths_of_one_queue(5):
        expiry.put(path)
    expiry.wait_for_queue(5)
    expiry.nodes.seen.clear()
    assert expiry.run() == {"success": 5}
    queue_requests = [
        environ["REQUEST_METHOD"]
        for kind, _, method, path, environ in expiry.nodes.seen
        if kind == "container" and ".expiring_objects" in path and method in ("UPDATE", "DELETE")
    ]
    assert queue_requests == ["UPDATE"] * 3


class TestManyOfOneContainer:
    """They go together, past the proxy, where everything is as it should be."""

    COUNT = 5

    @pytest.fixture
    def many(self, expiry):
        self.paths = expiry.paths_of_one_queue(self.COUNT)
        for path in self.paths:
            expiry.put(path)
        expiry.wait_for_queue(self.COUNT)
        return expiry

    def entries(self, expiry):
        return expiry.entries(expiry.queue.container(expiry.at, "AUTH_a", "c", "o"))

    def listed(self, expiry):
        return json.loads(expiry.proxy.get("/v1/AUTH_a/c", query="format=json").body or b"[]")

    def rows_asked(self, expiry):
        """Requests about rows of the objects' container, from whomever."""
        return [
            method
            for kind, _, method, path, _ in expiry.nodes.seen
            if kind == "container" and "/AUTH_a/c" in path and method in ("UPDATE", "DELETE")
        ]

    @pytest.mark.long
    def test_their_rows_go_in_one_request_to_each_primary(self, many):
        many.nodes.seen.clear()
        assert many.run() == {"success": self.COUNT}
        assert self.rows_asked(many) == ["UPDATE"] * 3
        assert self.listed(many) == [] == self.entries(many) == many.stored()

    @pytest.mark.long
    def test_each_server_is_asked_twice(self, many):
        """What they say of all of them, and to delete them."""
        many.nodes.seen.clear()
        assert many.run() == {"success": self.COUNT}
        asked = [(node, method) for kind, node, method, _, _ in many.nodes.seen if kind == "object"]
        assert set(asked) <= {(node, "BATCH") for node in range(4)} and len(asked) <= 8

    @pytest.mark.long
    def test_objects_of_several_containers_and_policies_go_together(self, many):
        assert many.proxy.put("/v1/AUTH_a/silver", {"x-storage-policy": "silver"}).status == 201
        here = many.queue.container(many.at, "AUTH_a", "c", "o")
        names = (f"s{number}" for number in itertools.count())
        found = (name for name in names if many.queue.container(many.at, "AUTH_a", "silver", name) == here)
        for name in itertools.islice(found, 2):
            many.put(f"/v1/AUTH_a/silver/{name}")
        many.wait_for_queue(self.COUNT + 2)
        many.nodes.seen.clear()
        assert many.run() == {"success": self.COUNT + 2}
        assert many.stored() == [] == self.entries(many) == self.listed(many)
        assert len([1 for kind, _, method, _, _ in many.nodes.seen if (kind, method) == ("object", "BATCH")]) <= 8

    @pytest.mark.long
    def test_rows_that_were_not_told_are_told_by_the_next_pass(self, many):
        """The daemon ended between the objects and their rows."""
        rows = QueueRows(direct_client(KEYED), lambda: many.container_ring, many.secrets)
        assert many.run(queue=LostRemovals(".expiring_objects", rows)) == {"failures": self.COUNT}
        assert many.stored() == [] and len(self.listed(many)) == len(self.entries(many)) == self.COUNT
        assert many.run() == {"success": self.COUNT}
        assert self.listed(many) == [] == self.entries(many)

    def test_rows_that_were_not_told_are_told_by_way_of_the_proxy_as_well(self, many):
        rows = QueueRows(direct_client(KEYED), lambda: many.container_ring, many.secrets)
        many.run(queue=LostRemovals(".expiring_objects", rows))
        many.nodes.unplug(many.primary_of(self.paths[0]))
        assert many.run() == {"success": self.COUNT}
        many.until(lambda: self.listed(many) == [])

    @pytest.mark.long
    def test_an_expiry_that_one_replica_has_not_heard_of_is_respected(self, only_files, many):
        for path in self.paths:
            assert many.proxy.post(path, {"x-delete-at": str(many.at + 9999)}).status == 202
        behind = many.nodes.device_root(many.primary_of(self.paths[0]))
        for meta in behind.rglob("*.meta"):
            meta.unlink()
        assert many.run() == {"missing": self.COUNT}
        assert many.stored(".ts") == []

    @pytest.mark.long
    def test_a_node_that_is_away_leaves_them_to_the_proxy(self, many):
        many.nodes.unplug(many.primary_of(self.paths[0]))
        assert many.run() == {"success": self.COUNT}
        assert self.entries(many) == []

    @pytest.mark.long
    def test_one_that_was_written_again_stays(self, many):
        later = {"x-timestamp": Timestamp.from_seconds(many.at + 0.5).internal}
        assert many.proxy.put(self.paths[0], later, body=b"new").status == 201
        assert many.run() == {"success": self.COUNT}
        assert many.object_status(self.paths[0]) == 200
        assert len(self.listed(many)) == 1 and self.entries(many) == []

    @pytest.mark.long
    @pytest.mark.parametrize("lie", [{"X-Backend-Sharding-State": "sharding"}, {"X-Backend-Storage-Policy-Index": "x"}])
    def test_a_container_that_may_be_sharded_is_told_by_the_object_servers(self, over_http, many, lie):
        def app(environ, start_response):
            if environ["REQUEST_METHOD"] == "HEAD" and environ["PATH_INFO"] == "/v1/AUTH_a/c":
                return Response(204, {**lie}, b"")(environ, start_response)
            return many.proxy.app(environ, start_response)

        assert many.run(app=app) == {"success": self.COUNT}
        deletes = many.nodes.asked("object", "DELETE")
        assert {environ["HTTP_X_CONTAINER_PARTITION"] for environ in deletes}


def test_an_empty_container_of_a_day_long_past_is_removed(expiry):
    expiry.put()
    expiry.wait_for_queue()
    expiry.run()
    container = expiry.queue.container(expiry.at, "AUTH_a", "c", "o")
    expiry.run(clock=SimClock(expiry.at + 86_400.0))
    assert expiry.proxy.head(f"/v1/.expiring_objects/{container}").status == 204
    expiry.run(clock=SimClock(expiry.at + 4 * 86_400.0))
    assert expiry.proxy.head(f"/v1/.expiring_objects/{container}").status == 404


@pytest.mark.sampled
@pytest.mark.parametrize(
    "body",
    [b"{", b"{}", b"[1]", b'[{"count": 1}]', b'[{"name": "../x"}, {"name": "-5"}, {"name": "99999999999"}]'],
    ids=["cut", "object", "numbers", "nameless", "strange names"],
)
def test_a_queue_listing_that_lies_harms_nothing(expiry, body):
    answers = iter([Response(200, {"content-type": "application/json"}, body)])
    app = RecordingApp(lambda environ: next(answers, Response(200, {"content-type": "application/json"}, b"[]")))
    counts = expiry.run(app=app)
    assert set(counts) <= {"failures"}
    assert {environ["REQUEST_METHOD"] for environ in app.seen} == {"GET"}


def test_what_came_of_a_pass_stands_in_recon(expiry):
    report = PassReport(1.0, 2.5, 100, {"success": 7, "missing": 1})
    assert expiry.expirer().finished(report) == {"object_expiration_pass": 2.5, "expired_last_pass": 7}


@pytest.mark.long
@pytest.mark.parametrize(
    "operation, kind, method",
    [("expirer.run#5", "object", "DELETE"), ("expirer.run#11", "container", "DELETE")],
    ids=["the object", "the entry"],
)
def test_what_is_sent_is_what_swift_sends(over_http, expiry, operation, kind, method):
    expiry.put()
    expiry.wait_for_queue()
    expiry.nodes.seen.clear()
    expiry.run()
    sent = [
        environ
        for environ in expiry.nodes.asked(kind, method)
        if kind == "object" or ".expiring_objects" in environ["PATH_INFO"]
    ]
    assert len(sent) == 3
    # The times are ours, and so is where the rows go; the rest is as recorded.
    free = {"X-Timestamp", "X-If-Delete-At", "X-Container-Partition", "X-Container-Host", "X-Container-Device"}
    for name, value in headers_sent("expirer", operation).items():
        for environ in sent:
            found = environ[environ_key(name)]
            assert name in free or found.lower() == value.lower(), name


@pytest.mark.sampled
@pytest.mark.parametrize("count", [1, 3])
def test_a_clock_that_is_ahead_of_the_others_deletes_nothing_early(expiry, count, caplog):
    for number in range(count):
        expiry.put(f"{OBJECT}{number}")
    expiry.wait_for_queue(count)
    hour_ahead = SimClock(expiry.at + 1800.0)
    assert expiry.run(expiry.expirer(clock=hour_ahead, lead_s=lambda: 3600.0)) == {}
    assert "3600 s ahead" in caplog.text
    for number in range(count):
        assert expiry.proxy.get(f"{OBJECT}{number}").status == 200
    assert expiry.run(expiry.expirer(clock=hour_ahead)) == {"success": count}


class TestContainerDeleter:
    """objstore-container-deleter, and what expirers make of what it queues."""

    def delete(self, expiry, *words):
        stdout, stderr = io.StringIO(), io.StringIO()
        arguments = [*words, "--swift-dir", str(expiry.nodes.directory)]
        code = container_deleter.main(arguments, stdout=stdout, stderr=stderr, environ={})
        return code, stdout.getvalue(), stderr.getvalue()

    def fill(self, expiry, *names):
        for name in names:
            assert expiry.proxy.put(f"/v1/AUTH_a/c/{name}", body=b"x").status == 201

    @pytest.mark.long
    def test_what_is_meant_goes_and_the_rest_stays(self, expiry):
        names = ["logs/1", "logs/2", "logs/3 %é\n".encode().decode("latin-1"), "logs/4", "other"]
        self.fill(expiry, *names)
        words = ("AUTH_a", "c", "--prefix", "logs/", "--end-marker", "logs/4")
        assert self.delete(expiry, *words) == (0, "3 objects queued for deletion\n", "")
        assert self.delete(expiry, *words, "--marker", "logs/2", "--json")[1].startswith('{"queued": 1,')
        expiry.wait_for_queue(4)
        expiry.run()
        found = {name: expiry.object_status(f"/v1/AUTH_a/c/{name}") for name in names}
        assert list(found.values()) == [404, 404, 404, 200, 200], found

    @pytest.mark.long
    def test_queued_objects_are_deleted_in_a_batch_unless_they_were_written_again(self, expiry):
        self.fill(expiry, "a", "b", "c")
        moment = Timestamp.from_seconds(time.time() + 60)
        assert expiry.proxy.put("/v1/AUTH_a/c/c", {"x-timestamp": f"{moment.seconds + 1:.5f}"}, body=b"y").status == 201
        rows = [expiry.queue.deletion(moment, ("AUTH_a", "c", name), moment, 0) for name in "abc"]
        ring = expiry.container_ring
        partition = ring.partition(expiry.secrets.digest(rows[0].account, rows[0].container))
        path = f"/{partition}/{rows[0].account}/{rows[0].container}"
        headers, body = update_request(rows)
        direct_client(KEYED).request_all(ring.primaries(partition), "UPDATE", path, list(headers.items()), body)
        expiry.wait_for_queue(3)
        paths = []

        def app(environ, start_response):
            paths.append(environ["PATH_INFO"])
            return expiry.proxy.app(environ, start_response)

        assert expiry.run(app=app) == {"success": 3}
        assert not {"/v1/AUTH_a/c/a", "/v1/AUTH_a/c/b"} & set(paths)
        assert [expiry.object_status(f"/v1/AUTH_a/c/{name}") for name in "abc"] == [404, 404, 200]
        assert [row["name"] for row in json.loads(expiry.proxy.get("/v1/AUTH_a/c", query="format=json").body)] == ["c"]

    def test_what_is_written_after_the_moment_stays(self, expiry):
        self.fill(expiry, "o")
        moment = Timestamp.from_seconds(time.time() - 60).normal
        assert self.delete(expiry, "AUTH_a", "c", "--timestamp", moment)[0] == 0
        expiry.wait_for_queue()
        assert expiry.run() == {"success": 1}
        assert expiry.object_status() == 200

    def test_what_is_not_taken_is_said_with_where_to_go_on(self, expiry):
        self.fill(expiry, "o")

        def refusing(environ, start_response):
            if environ["REQUEST_METHOD"] in ("PUT", "UPDATE"):
                return Response(507)(environ, start_response)
            return Response(200, {"content-type": "application/json"}, b'[{"name": "o"}]')(environ, start_response)

        for node in range(4):
            expiry.nodes.replace(node, "container", refusing)
        code, said, error = self.delete(expiry, "AUTH_a", "c", "--marker", "a")
        assert (code, said) == (1, "0 objects queued for deletion\n")
        assert 'resume with: --marker "a"' in error

    @pytest.mark.long
    @pytest.mark.parametrize("words", [("AUTH_a",), ("AUTH_a/x", "c"), ("AUTH_a", "c", "--timestamp", "soon")])
    def test_what_makes_no_sense_is_wrong_usage(self, expiry, words):
        with pytest.raises(SystemExit, match="2"):
            self.delete(expiry, *words)

    @pytest.mark.long
    def test_a_container_that_is_not_there(self, expiry):
        code, _, error = self.delete(expiry, "AUTH_a", "none")
        assert code == 1 and "no such container" in error


def test_the_deletes_are_records_of_write_batches(tmp_path, monkeypatch):
    with StorageNodes(tmp_path, nodes=3) as nodes:
        expiry, calls, statuses, send = Expiry(nodes), direct_client(KEYED), [], RecordDeletes.send
        monkeypatch.setattr(RecordDeletes, "send", lambda *call: statuses.extend(found := send(*call)) or found)
        paths = expiry.paths_of_one_queue(5)
        for path in paths:
            expiry.put(path)
        expiry.wait_for_queue(5)
        servers = load(nodes.directory / "object.ring.gz").primaries(0)
        expiry.until(lambda: all([calls.write_channel(node) for node in servers]))
        expiry.run(records=RecordDeletes(calls))
        assert statuses == [204] * 15
        assert [expiry.object_status(path) for path in paths] == [404] * 5
        assert (expiry.entries(), json.loads(expiry.proxy.get("/v1/AUTH_a/c").body)) == ([], [])
