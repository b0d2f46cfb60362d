"""backend/peers/batch_client.py against loopback peers that send scripted raw bytes."""

import re
from contextlib import ExitStack

import pytest

from objstore.backend.peers.batch_client import BatchClient, ObjectQuery
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.core.wire.batch import REQUESTS_AT_MOST, BatchItemResponse, encode_response
from objstore.http.client.pool import ConnectionPool
from tests.support.clock import SimClock
from tests.support.identities import OPEN
from tests.support.raw_peers import raw_peer

pytestmark = pytest.mark.usefixtures("idle_time")


def said(status, body=b""):
    return b"HTTP/1.1 %d Said\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body)


def three(first=200):
    return said(
        200,
        encode_response(
            [BatchItemResponse(first, {"x-a": "1"}), BatchItemResponse(404, {}), BatchItemResponse(204, {})]
        ),
    )


@pytest.fixture
def peers():
    """Starts peers: peer(*pieces) -> (node, received bytes)."""
    with ExitStack() as stack:
        numbers = iter(range(1, 99))
        yield lambda *pieces: stack.enter_context(raw_peer(pieces, next(numbers)))


@pytest.fixture
def clock():
    return SimClock(1000.0)


@pytest.fixture
def client():
    return BatchClient(NodeClient("tester", Timeouts(20.0, 20.0), ConnectionPool(OPEN)))


def questions(*nodes, count=3, method="HEAD"):
    return [
        ObjectQuery(node, method, f"/7/a/c/o{number}", [("X-Number", str(number))])
        for number in range(count)
        for node in nodes
    ]


def methods(heard):
    return re.findall(rb"([A-Z]+) /sdb1/7\S* HTTP/1.1\r\n", bytes(heard))


def test_the_requests_to_a_node_share_one_batch_and_return_in_order(peers, client):
    (first, heard), (second, other) = peers(three()), peers(three(503))
    answers = client.query(questions(first, second))
    assert [(each.node.id, each.status) for each in answers] == [
        (first.id, 200), (second.id, 503), (first.id, 404), (second.id, 404), (first.id, 204), (second.id, 204),
    ]  # fmt: skip
    assert answers[0].headers == {"x-a": "1"}
    assert methods(heard) == methods(other) == [b"BATCH"]
    assert b"BATCH /sdb1/7 HTTP/1.1" in heard
    assert b'["HEAD","/sdb1/7/a/c/o1",{"x-number":"1"}]' in heard


def test_a_single_request_is_not_batched(peers, client):
    node, heard = peers(said(204))
    assert [each.status for each in client.query(questions(node, count=1, method="DELETE"))] == [204]
    assert methods(heard) == [b"DELETE"]


def test_more_than_one_request_takes_are_several(peers, client):
    node, heard = peers(said(503))
    assert {each.status for each in client.query(questions(node, count=REQUESTS_AT_MOST + 2))} == {503}
    assert methods(heard) == [b"BATCH"] * 2


def test_what_a_node_says_of_all_is_the_answer_to_each(peers, client):
    node, heard = peers(said(503, b"busy"))
    assert [(each.status, each.body) for each in client.query(questions(node))] == [(503, b"busy")] * 3
    assert methods(heard) == [b"BATCH"]


@pytest.mark.parametrize(
    "piece", [None, said(200, b"[]"), said(200, b"[[200, {}]]"), said(200, b"what?"), b"no HTTP\r\n\r\n"]
)
def test_a_node_that_breaks_off_or_lies_has_answered_nothing(peers, client, piece):
    (broken, _), (fine, _) = peers(piece), peers(three())
    answers = client.query(questions(broken, fine))
    assert all(isinstance(each, NodeFailure) for each in answers[::2])
    assert [each.status for each in answers[1::2]] == [200, 404, 204]


def test_an_empty_batch_sends_nothing(client):
    assert client.query([]) == []
