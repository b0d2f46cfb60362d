"""Writes of erasure-coded objects: both phases, interruptions, competing writers and servers that are away."""

import hashlib
from itertools import combinations

import pytest

from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.environ import CONDITION
from objstore.object.context import ObjectContext
from objstore.proxy.server.write import fragment_upload
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.runtime import green
from tests.integration.proxy.server.erasure.conftest import LARGE, SEGMENT, SMALL, Site, body_of, running
from tests.support.packed import write_only_files
from tests.support.storage_nodes import STRONG, eventually

OLD, NEW = body_of(SMALL, 1), body_of(SMALL, 2)
BOTH_SIZES = pytest.mark.parametrize("size", [SMALL, LARGE])


def row_of(body):
    return [("o", len(body), hashlib.md5(body).hexdigest())]


def concurrently(*functions):
    results = {}
    tasks = [green.spawn(lambda n=n, f=f: results.update({n: f()})) for n, f in enumerate(functions)]
    for task in tasks:
        task.join()
    return [results[number] for number in range(len(functions))]


@pytest.mark.long
@pytest.mark.parametrize("is_chunked", [False, True])
@pytest.mark.parametrize("size", [0, 1, SEGMENT + 1, 4 * SEGMENT, LARGE])
def test_an_object_is_stored_as_one_committed_archive_on_each_server(site, size, is_chunked):
    body = body_of(size)
    chunks = [body[start : start + 7001] for start in range(0, size, 7001)] if is_chunked else None
    answer = site.put(b"" if is_chunked else body, chunks=chunks)
    assert (answer.status, answer.headers["etag"]) == (201, row_of(body)[0][2])
    assert [[file.name.partition("#")[2] for file in site.files(i)] for i in range(4)] == [
        [f"{i}#d.data"] for i in range(4)
    ]
    assert (site.get().body, site.get(without=(0, 1)).body, site.listing()) == (body, body, row_of(body))


@BOTH_SIZES
def test_a_wrong_etag_stores_nothing(site, size):
    assert site.put(body_of(size), {"etag": "0" * 32}).status == 422
    assert not any(map(site.files, range(4)))


@pytest.mark.long
@BOTH_SIZES
@pytest.mark.parametrize("away", [0, 3])
def test_everything_works_with_one_server_away(site, size, away):
    body = body_of(size)
    with site.away(away):
        assert site.put(OLD, {"if-none-match": "*"}).status == 201
        assert site.put(body, {"if-none-match": "*"}).status == 412
        assert site.put(body, {"if-match": hashlib.md5(OLD).hexdigest()}).status == 201
        assert site.proxy.post(site.path, {"x-object-meta-a": "b"}).status == 202
        answer = site.get()
        assert (answer.body, answer.headers["x-object-meta-a"], site.listing()) == (body, "b", row_of(body))
        assert site.proxy.delete(site.path).status == 204
        assert (site.get().status, site.listing()) == (404, [])


@pytest.mark.long
@BOTH_SIZES
def test_a_put_with_two_servers_away_fails_and_leaves_the_old_object(site, size):
    site.put(OLD)
    with site.away(0, 2):
        assert site.put(body_of(size)).status == 503
    assert (site.get().body, site.listing()) == (OLD, row_of(OLD))


@pytest.mark.long
@BOTH_SIZES
def test_an_error_limited_server_gets_its_own_fragment_if_the_quorum_needs_it(site, size):
    proxy = site.new_proxy(error_suppression_limit="0")
    with site.away(1, 3):
        assert proxy.put(site.path, body=OLD).status == 503
    with site.away(0):
        assert proxy.put(site.path, body=body_of(size)).status == 201
    assert [site.files(index)[-1].name.partition("#")[2] for index in (1, 2, 3)] == ["1#d.data", "2#d.data", "3#d.data"]


INTERRUPTIONS = [
    ((0,), ()), ((0, 1), ()), ((2, 3), ()), ((1, 2, 3), ()), ((0, 1, 2, 3), ()), ((1, 2, 3), (3,)), ((0, 1, 2), (0, 2)),
]  # fmt: skip


@pytest.mark.long
@pytest.mark.parametrize("first_away", [None, 0, 1, 3])
@pytest.mark.parametrize("prepared, committed", INTERRUPTIONS, ids=str)
def test_an_interrupted_overwrite_leaves_one_version_and_reads_never_go_back(site, prepared, committed, first_away):
    site.put(OLD)
    site.interrupted_put(NEW, prepared=prepared, committed=committed)
    bodies = [site.get(without=(away,)).body for away in (first_away, 0, 1, 2, 3, None)]
    assert bodies == [OLD] * bodies.count(OLD) + [NEW] * bodies.count(NEW)
    assert (OLD not in bodies) or len(prepared) < 3
    assert site.listing() == row_of(bodies[-1])


@pytest.mark.long
@pytest.mark.parametrize("method", ["POST", "DELETE"])
def test_an_interrupted_post_or_delete_stays_once_it_has_been_read(site, method):
    site.put(OLD)
    with site.away(1, 2, 3):
        assert site.proxy.request(method, site.path, {"x-object-meta-a": "b"}).status == 503
    expected = (200, "b") if method == "POST" else (404, None)
    for without in [(3,), *combinations(range(4), 2)]:
        answer = site.get(without=without)
        assert (answer.status, answer.headers.get("x-object-meta-a")) == expected


@pytest.mark.long
def test_a_delete_that_was_read_with_two_servers_away_stays_when_they_return(site):
    site.put(OLD)
    with site.away(0, 1):
        assert (site.proxy.delete(site.path).status, site.get().status) == (503, 404)
    assert site.get().status == 404


def test_a_post_commits_an_object_that_is_only_prepared(site):
    site.interrupted_put(NEW, prepared=(0, 1, 2, 3), committed=(0,))
    assert site.proxy.post(site.path, {"x-object-meta-a": "b"}).status == 202
    assert site.get(without=(0,)).headers["x-object-meta-a"] == "b"


@pytest.mark.parametrize("prepared, status", [((3,), 201), ((2, 3), 412), ((1, 2, 3), 412)], ids=str)
def test_a_conditional_put_settles_an_interrupted_one_first(site, prepared, status):
    site.interrupted_put(NEW, prepared=prepared)
    assert site.put(OLD, {"if-none-match": "*"}).status == status
    assert {site.get(without=(away,)).body for away in range(4)} == {OLD if status == 201 else NEW}


@pytest.mark.sampled
@BOTH_SIZES
@pytest.mark.parametrize("committed", [(), (0,)], ids=str)
def test_a_put_follows_a_version_from_a_clock_that_is_ahead(site, size, committed):
    ahead = {"x-timestamp": Timestamp(site.proxy.app._services.clock.now().ticks + 10**7).internal}
    site.interrupted_put(NEW, prepared=(0, 1, 2), committed=committed, headers=ahead)
    assert site.put(body_of(size)).status == 201
    assert site.get().body == body_of(size)


@pytest.mark.parametrize("committed", [(), (0, 1)], ids=str)
def test_a_put_with_its_own_timestamp_can_be_repeated(site, committed):
    stamp = {"x-timestamp": site.proxy.app._services.clock.now().internal}
    site.interrupted_put(NEW, prepared=(0, 1, 2, 3), committed=committed, headers=stamp)
    assert site.put(NEW, stamp).status in (201, 202)
    assert site.put(OLD, stamp).status == 202
    assert site.get().body == NEW


@pytest.mark.long
@BOTH_SIZES
@pytest.mark.parametrize("away", [None, 1])
def test_one_of_several_creators_wins(site, size, away):
    bodies = [body_of(size, seed) for seed in range(4)]
    with site.away(away):
        answers = concurrently(*[lambda body=body: site.put(body, {"if-none-match": "*"}) for body in bodies])
    statuses = [answer.status for answer in answers]
    assert statuses.count(201) == 1 and set(statuses) <= {201, 409, 412}
    assert site.get().body == bodies[statuses.index(201)]


@pytest.mark.long
@BOTH_SIZES
def test_a_conditional_put_waits_until_it_has_the_promises_of_a_write_quorum(tmp_path, size):
    with running(tmp_path, 4, 2) as nodes:
        site, requests = Site(nodes), []
        release = site.promise_to_rival(4, 5)  # The other four are a majority, but a PUT needs five.

        def release_after_first_round(index, environ):
            if index == 0 and environ["REQUEST_METHOD"] == "PROMISE":
                requests.append(environ)
                if len(requests) == 2:
                    release()

        with site.refusing(release_after_first_round):
            assert site.put(body_of(size), {"if-none-match": "*"}).status == 201
        assert site.get().body == body_of(size)


@pytest.mark.long
def test_a_conditional_put_notices_a_commit_that_directly_follows_its_promises(site, monkeypatch):
    promised, describe = [], ObjectContext.fragment_state

    def prepare_rival():
        site.interrupted_put(NEW, prepared=(0, 2, 3))
        monkeypatch.setattr(ObjectContext, "fragment_state", describe_after_commit)

    def describe_after_commit(context, address):
        promised.append(address)
        eventually(lambda: len(promised) == 3, "all servers have promised")
        monkeypatch.undo()
        site.new_proxy().head(site.path)  # The read commits the rival's version.
        eventually(lambda: all("#d" in site.files(index)[0].name for index in (0, 2, 3)), "all have committed")
        return describe(context, address)

    with site.away(1):
        assert site.put(OLD, {"if-none-match": "*"}, environ={CONDITION: prepare_rival}).status == 412
        assert site.put(OLD, {"if-none-match": "*"}).status == 412  # No promise is left in doubt.


@pytest.mark.long
def test_a_conditional_delete_needs_only_a_majority(tmp_path):
    with running(tmp_path, 4, 2) as nodes:
        site = Site(nodes)
        site.put(OLD)
        with site.away(4, 5):
            assert site.put(NEW, {"if-match": "*"}).status == 503
            assert site.proxy.delete(site.path, {"if-match": "*"}).status == 204


@pytest.mark.long
@pytest.mark.parametrize("away", [None, 1])
def test_competing_writers_and_readers_all_succeed(site, away):
    bodies = [body_of(size, seed) for seed, size in enumerate([SMALL, SMALL, SMALL, LARGE, SMALL])]
    site.put(bodies[-1])
    writers = [lambda body=body: {site.put(body).status for _ in range(3)} for body in bodies[:-1]]
    with site.away(away):
        *statuses, read = concurrently(*writers, lambda: {site.proxy.get(site.path).body for _ in range(8)})
    assert set().union(*statuses) <= {201, 202} and read <= set(bodies)
    assert site.listing() == row_of(site.get().body)


@pytest.mark.long
@pytest.mark.parametrize("failed, status", [((1,), 201), ((1, 2), 503)], ids=str)
def test_an_upload_survives_the_loss_of_one_server_in_mid_body(tmp_path, failed, status):
    with running(tmp_path, 2, 2) as nodes:
        site, body = Site(nodes), body_of(LARGE)
        site.put(OLD)

        def chunks():
            yield body[: 3 * SEGMENT]
            for index in failed:
                nodes.cut(site.holders[index], "object", restart=True)
            yield body[3 * SEGMENT :]

        assert site.put(b"", chunks=chunks()).status == status
        expected = body if status == 201 else OLD
        assert (site.get(without=(0,)).body, site.listing()) == (expected, row_of(expected))


@pytest.mark.long
def test_requests_go_around_frozen_servers(tmp_path):
    with running(tmp_path, 2, 2) as nodes:
        site, body = Site(nodes, **STRONG), body_of(LARGE)
        site.put(body)
        nodes.stop(site.holders[0], ("object",))
        assert site.get().body == body
        assert (site.put(OLD).status, site.proxy.get(site.path).body) == (201, OLD)
        assert site.put(body).status == 201
        nodes.stop(site.holders[1], ("object",))
        assert site.proxy.get(site.path).body == body


@pytest.mark.long
def test_an_expired_object_is_gone(site):
    site.put(OLD, {"x-timestamp": "1000000000.00000", "x-delete-at": "4000000000"})
    assert site.get().status == 200
    site.proxy.post(site.path, {"x-delete-after": "1"})
    eventually(lambda: green.sleep(0.1) or site.proxy.head(site.path).status == 404, "the object has expired", 200)
    assert site.get({"x-backend-open-expired": "true"}).body == OLD
    assert site.put(NEW, {"if-none-match": "*"}).status == 201


def test_a_slow_client_does_not_change_the_archives(site, monkeypatch):
    monkeypatch.setattr(fragment_upload, "KEEP_ALIVE_S", 0.0)
    body = body_of(3 * SEGMENT)
    assert site.put(b"", chunks=[body[start : start + 200] for start in range(0, len(body), 200)]).status == 201
    assert site.get(without=(0, 1)).body == body


@BOTH_SIZES
def test_handoffs_count_only_without_strong_consistency(tmp_path, size):
    with running(tmp_path, 2, 2, spare=2) as nodes:
        site, body = Site(nodes), body_of(size)
        available = site.new_proxy(consistency="available")
        with site.away(0, 1):
            assert site.put(body).status == 503
            assert available.put(site.path, body=body).status == 201
        with site.away(1, 2, 3):
            assert available.get(site.path).body == body


@pytest.mark.long
def test_small_writes_of_a_packed_policy_need_no_request(tmp_path):
    with running(tmp_path, 2, 2, has_channels=True) as nodes:
        site = Site(nodes)

        def is_batched():
            nodes.seen.clear()
            return site.put(OLD).status == 201 and not nodes.asked("object", "PUT") + nodes.asked("container", "PUT")

        eventually(is_batched, "the channels are open")
        nodes.seen.clear()
        assert site.put(NEW).status == 201
        assert [seen for seen in nodes.seen if seen[0] == "object"] == []
        assert (site.proxy.get(site.path).body, site.listing()) == (NEW, row_of(NEW))
        assert site.get(without=(0, 1)).body == NEW


def test_a_conditional_put_waits_for_a_slow_server_that_decides_it(site):
    proxy, probes = site.new_proxy(lend_timeout="0.01", post_quorum_timeout="0.05"), []
    faults, release = proxy.app._services.faults, site.promise_to_rival(3)
    faults.is_silent, faults.silent = lambda node: bool(probes), probes.append

    def delay(index, environ):
        if index == 0 and environ["REQUEST_METHOD"] == "PUT":
            eventually(lambda: len(probes) > 5, "the proxy has waited for several timeouts")

    with site.refusing(delay):
        assert proxy.put(site.path, {"if-none-match": "*"}, body=NEW).status == 201
    release()


@pytest.mark.long
def test_a_slow_primary_gets_the_commit_although_its_handoff_responds_after_it(tmp_path, monkeypatch):
    write_only_files(monkeypatch)
    with running(tmp_path, 2, 2, spare=1) as nodes:
        site, responded, record = Site(nodes, lend_timeout="0.05"), [], ReplicatedWrite.record

        def recording(write, exchange):
            responded.append(exchange.node.index)
            record(write, exchange)

        def respond_in_order(index, environ):
            """Primaries 0 and 1 are slow, and the handoff of the first responds between them."""
            turns = {0: lambda: len(nodes.asked("object", "PUT")) == 5, None: lambda: 0 in responded}
            turns |= {1: lambda: None in responded}
            if environ["REQUEST_METHOD"] == "PUT" and index in turns:
                eventually(turns[index], "it is this server's turn")

        monkeypatch.setattr(ReplicatedWrite, "record", recording)
        with site.refusing(respond_in_order):
            assert site.put(NEW).status == 201
        assert all(site.files(index)[0].name.endswith("#d.data") for index in range(4))
