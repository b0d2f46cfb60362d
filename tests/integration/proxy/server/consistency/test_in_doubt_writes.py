"""Resolution of an in-doubt conditional write by the next conditional write, over real object servers."""

import hashlib

import pytest

from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.environ import RESOLVES_IN_DOUBT
from objstore.proxy.server.consistency import conditional_write
from objstore.storage import promises
from tests.support.storage_nodes import StorageNodes

PATH = "/v1/AUTH_a/c/o"
OLD, LOST, OTHER = ({"If-Match": hashlib.md5(body).hexdigest()} for body in (b"old", b"lost", b"other"))


@pytest.fixture(params=["strong", "available"])
def nodes(request, tmp_path):
    with StorageNodes(
        tmp_path, nodes=3, consistency=request.param, error_suppression_limit="1000"
    ).decline_write_channels() as running:
        yield running


@pytest.fixture
def proxy(nodes):
    proxy = nodes.proxy()
    proxy.put("/v1/AUTH_a/c")
    proxy.put(PATH, body=b"old")
    return proxy


@pytest.fixture
def unanswered(nodes, proxy, monkeypatch):
    """Makes a write that all have promised and only some nodes have stored. Its promises are over then."""

    def write(*holders, ahead_ticks=0):
        nodes.refuses = lambda kind, node, environ: (
            (kind, environ["REQUEST_METHOD"]) == ("object", "PUT") and node not in holders
        )
        with monkeypatch.context() as patch:
            patch.setattr(
                conditional_write, "timestamp_after", lambda clock, *_: Timestamp(clock.now().ticks + ahead_ticks)
            )
            assert proxy.put(PATH, OLD, body=b"lost").status == 503
        away(nodes)
        for file in nodes.directory.glob("node*/sd*/tmp/promise-*"):
            stamp, given_s, rest = file.read_text().split(" ", 2)
            file.write_text(f"{stamp} {float(given_s) - promises.HELD_S} {rest}")

    return write


def away(nodes, *numbers):
    nodes.refuses = lambda kind, node, environ: kind == "object" and node in numbers


def bodies(nodes):
    """Returns the bodies that reads find, for every pair of responding nodes."""
    found = set()
    for number in range(3):
        away(nodes, number)
        found.add(nodes.proxy(consistency="strong").get(PATH).body)
    return found


@pytest.mark.long
def test_what_one_copy_has_shows_before_a_condition_is_refused(nodes, proxy, unanswered):
    unanswered(0)
    assert proxy.put(PATH, OTHER, body=b"new").status == 412
    assert bodies(nodes) == {b"lost"}


@pytest.mark.long
def test_a_condition_holds_by_what_comes_to_light(nodes, proxy, unanswered):
    unanswered(0)
    assert proxy.put(PATH, LOST, body=b"new").status == 201
    assert bodies(nodes) == {b"new"}


@pytest.mark.long
def test_what_nobody_has_is_settled_once_and_for_all(nodes, proxy, unanswered):
    unanswered()
    assert proxy.put(PATH, OTHER, body=b"new").status == 412
    away(nodes, 0)
    assert proxy.put(PATH, OTHER, body=b"new").status == 412
    assert bodies(nodes) == {b"old"}


def test_nothing_is_refused_while_who_may_have_it_is_away(nodes, proxy, unanswered):
    unanswered(0)
    away(nodes, 0)
    assert proxy.put(PATH, LOST, body=b"new").status == 503
    assert proxy.head(PATH, environ={RESOLVES_IN_DOUBT: True}).status == 503


@pytest.mark.long
@pytest.mark.parametrize("ahead_ticks", [0, 100_000_000], ids=["one clock", "its clock was ahead"])
def test_a_write_rules_it_out_while_who_has_it_is_away(nodes, proxy, unanswered, ahead_ticks):
    unanswered(0, ahead_ticks=ahead_ticks)
    away(nodes, 0)
    assert proxy.put(PATH, OLD, body=b"new").status == 201
    assert proxy.put(PATH, OLD, body=b"newer").status == 412
    assert bodies(nodes) == {b"new"}


@pytest.mark.sampled
def test_a_post_does_not_rule_out_a_body_and_leaves_the_doubt_for_the_next(nodes, proxy, unanswered):
    unanswered(0)
    away(nodes, 0)
    assert [proxy.post(PATH, OLD).status, proxy.post(PATH, OTHER).status] == [503, 503]
    away(nodes)
    assert proxy.post(PATH, OLD).status == 412
    assert bodies(nodes) == {b"lost"}


@pytest.mark.long
def test_a_filter_has_it_settled_by_its_read(nodes, proxy, unanswered):
    unanswered(0)
    assert proxy.get(PATH, environ={RESOLVES_IN_DOUBT: True}).body == b"lost"
    assert bodies(nodes) == {b"lost"}


@pytest.mark.long
def test_a_refusal_asks_a_majority_once_where_nothing_is_open(nodes, proxy):
    assert proxy.put(PATH, OTHER, body=b"new").status == 412
    assert len(nodes.asked("object", "PROMISE")) == 2 and len(nodes.asked("object", "HEAD")) == 1
