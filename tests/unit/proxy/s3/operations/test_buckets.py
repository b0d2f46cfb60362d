"""objstore/proxy/s3/operations/buckets.py: the list of buckets."""

import json

import pytest

from objstore.http.wsgi.response import Response
from tests.unit.proxy.s3.world import World


def listed(count, query=""):
    rows = [{"name": f"b{number:05}", "last_modified": "2026-12-21T06:10:00.000000"} for number in range(count)]
    return World(Response(200, {}, json.dumps(rows).encode())).ask("GET", f"/{query}")


@pytest.mark.parametrize(
    ("count", "query", "token"),
    [(3, "", None), (3, "?max-buckets=3", None), (3, "?max-buckets=2", b"b00001"), (10_000, "", b"b09999")],
)
def test_a_list_that_goes_on_has_a_token(count, query, token):
    body = listed(count, query).body
    assert (f"<ContinuationToken>{token.decode()}<".encode() in body) if token else b"ContinuationToken" not in body


@pytest.mark.parametrize("most", ["0", "-1", "x", "10001", "%D9%A3"])
def test_a_number_of_buckets_that_cannot_be(most):
    reply = listed(0, f"?max-buckets={most}")
    assert reply.status == 400 and b"<Code>InvalidArgument</Code>" in reply.body


def test_what_a_new_bucket_is_asked_to_be_is_not_ignored():
    world = World(Response(201))
    body = b"<CreateBucketConfiguration><Location><Name>a</Name></Location></CreateBucketConfiguration>"
    reply = world.ask("PUT", "/placed", body)
    assert (reply.status, world.inner.seen) == (501, []) and b"directory buckets" in reply.body
