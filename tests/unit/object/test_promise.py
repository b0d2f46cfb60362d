"""PROMISE and the conditional writes that it protects, through the object server's application."""

import pytest

from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import PROMISE, PROMISED, promise_headers, release_headers
from objstore.core.wire.consistency.times import NOTHING, ReplicaTimes
from tests.support.object_server import ObjectNode

PATH = "/sdb1/5/AUTH_a/c/o"


def at(second):
    return Timestamp.from_seconds(1_795_238_400 + second)


@pytest.fixture
def node(tmp_path):
    return ObjectNode(tmp_path)


def promise(node, second, seen=NOTHING):
    return node.call(PROMISE, PATH, dict(promise_headers(at(second), seen)))


def write(node, method, second, **headers):
    headers = {"x-timestamp": at(second).internal, **{name.replace("_", "-"): value for name, value in headers.items()}}
    if method == "PUT":
        return node.put(PATH, b"new", at(second).internal, **{name.replace("-", "_"): v for name, v in headers.items()})
    return node.call(method, PATH, headers)


SEEN = ReplicaTimes(at(1), at(1), True)


@pytest.mark.parametrize(("method", "status"), [("PUT", 201), ("POST", 202), ("DELETE", 204)])
def test_the_promised_write_comes_and_others_are_told_to_come_later(node, method, status):
    assert write(node, "PUT", 1).status == 201
    assert promise(node, 5, SEEN).status == 204
    refused = write(node, method, 3)
    assert (refused.status, refused.headers["x-backend-timestamp"]) == (409, at(5).internal)
    own = {PROMISED.replace("-", "_"): "yes"}
    assert write(node, method, 5, **own).status == status
    assert write(node, method, 6, **own).status == 412
    assert node.call("HEAD", PATH).headers["x-backend-timestamp"] == at(5).internal


def test_who_has_not_seen_what_is_there_is_refused(node):
    write(node, "PUT", 1)
    refused = promise(node, 5)
    assert (refused.status, refused.headers["x-backend-timestamp"]) == (409, at(1).internal)


def test_a_promise_is_withdrawn(node):
    promise(node, 5)
    assert write(node, "PUT", 3).status == 409
    assert node.call(PROMISE, PATH, dict(release_headers(at(5)))).status == 204
    assert write(node, "PUT", 3).status == 201
