"""A write is acknowledged only when every later listing includes it, whichever container server is down then."""

import json
import time

import pytest

from objstore.core.http.headers import environ_key
from objstore.core.wire.update_targets import AGAIN
from tests.support.packed import write_only_files
from tests.support.storage_nodes import STRONG, StorageNodes

pytestmark = pytest.mark.usefixtures("low_threshold")

CONTAINER, PATH = "/v1/AUTH_a/c", "/v1/AUTH_a/c/o"
LARGE = b"x" * 100_000


@pytest.fixture(autouse=True)
def objects_are_files(monkeypatch):
    """These tests exchange or inspect the objects of a running server."""
    write_only_files(monkeypatch)


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path, nodes=4, **STRONG).decline_write_channels() as running:
        running.proxy().put(CONTAINER)
        yield running


@pytest.fixture
def proxy(nodes):
    return nodes.proxy()


@pytest.fixture
def primaries(proxy):
    """Of the container."""
    return [node.id for node in proxy.app._services.container_place("AUTH_a", "c").primaries]


def refuse_rows(nodes, numbers, times=1000):
    """These container servers take no rows, so many times."""
    left = dict.fromkeys(numbers, times)

    def refuses(kind, number, environ):
        is_row = environ["REQUEST_METHOD"] == "UPDATE" or environ["PATH_INFO"].count("/") == 5
        if kind != "container" or number not in left or not is_row or not left[number]:
            return False
        left[number] -= 1
        return True

    nodes.refuses = refuses


def put(proxy):
    return proxy.put(PATH, body=b"a").status


def put_large(proxy):
    return proxy.put(PATH, body=LARGE).status


def post(proxy):
    return proxy.post(PATH, {"Content-Type": "text/new"}).status


def delete(proxy):
    return proxy.delete(PATH).status


WRITES = {"PUT": (put, 201), "large PUT": (put_large, 201), "POST": (post, 202), "DELETE": (delete, 204)}
EACH = pytest.mark.parametrize("write, status", WRITES.values(), ids=WRITES)


def listed(proxy):
    return [(row["name"], row["content_type"]) for row in json.loads(proxy.request("GET", CONTAINER).body)]


def prepare(proxy, write):
    if write in (post, delete):
        assert put(proxy) == 201


@pytest.mark.sampled
@EACH
def test_a_row_that_a_majority_has_is_enough(nodes, proxy, primaries, write, status):
    prepare(proxy, write)
    refuse_rows(nodes, primaries[:1])
    before = len(nodes.seen)
    assert write(proxy) == status
    asked = [each for each in nodes.seen[before:] if each[0] == "object" and each[2] in ("PUT", "POST", "DELETE")]
    assert len(asked) == 3


@pytest.mark.long
@EACH
def test_what_a_listing_might_miss_is_not_acknowledged(nodes, proxy, primaries, write, status):
    prepare(proxy, write)
    refuse_rows(nodes, primaries[:2])
    assert write(proxy) == 503


def test_who_does_not_know_the_object_says_nothing_of_its_row(nodes, proxy, primaries):
    assert put(proxy) == 201
    nodes.lose_objects(proxy.app._services.object_place(0, "AUTH_a", "c", "o").primaries[0].id)
    refuse_rows(nodes, primaries[:2])
    assert post(proxy) == 503


@pytest.mark.long
@EACH
def test_rows_are_sent_again_to_who_was_slow(nodes, proxy, primaries, write, status):
    prepare(proxy, write)
    refuse_rows(nodes, primaries[:2], times=1)
    assert write(proxy) == status
    nodes.stop(primaries[2], ("container",))
    expected = {put: [("o", "application/octet-stream")], post: [("o", "text/new")], delete: []}
    assert listed(proxy) == expected.get(write, expected[put])


@pytest.mark.long
@EACH
@pytest.mark.parametrize("later", ["PUT", "DELETE"])
@pytest.mark.parametrize("takes_rows", [True, False])
def test_a_write_that_was_replaced_is_listed_by_what_replaced_it(
    nodes, proxy, primaries, write, status, later, takes_rows
):
    """Which has not been acknowledged, for its own row has not arrived either."""
    prepare(proxy, write)
    refuse_rows(nodes, primaries)
    refuses_row, replaced = nodes.refuses, []

    def refuses(kind, node, environ):
        if kind == "object" and "HTTP_X_BACKEND_OBJSTORE_AGAIN" in environ and not replaced:
            replaced.append(nodes.proxy(consistency="available").request(later, PATH, {"Content-Type": "text/later"}))
            refuse_rows(nodes, [] if takes_rows else primaries)
        return refuses_row(kind, node, environ)

    nodes.refuses = refuses
    answered = write(proxy)
    if takes_rows and (write, later) != (post, "DELETE"):
        assert (answered, listed(proxy)) == (status, [("o", "text/later")] * (later == "PUT"))
    else:
        assert answered == 503


@pytest.mark.long
def test_a_delete_that_meets_a_later_one_is_listed(nodes, proxy, primaries):
    assert put(proxy) == 201
    refuse_rows(nodes, primaries)
    nodes.proxy(consistency="available").delete(PATH, {"X-Timestamp": f"{time.time() + 60:.5f}"})
    refuse_rows(nodes, [])
    assert (delete(proxy), listed(proxy)) == (404, [])


@pytest.mark.long
@pytest.mark.parametrize("index", range(3))
def test_who_has_not_done_the_write_is_not_waited_for_again(nodes, proxy, primaries, index):
    away = proxy.app._services.object_place(0, "AUTH_a", "c", "o").primaries[index].id
    refuse_rows(nodes, primaries, times=2)
    refuses_row = nodes.refuses
    nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", away) or refuses_row(kind, node, environ)
    assert put(proxy) == 201
    resent = [node for kind, node, *_, environ in nodes.seen if kind == "object" and environ_key(AGAIN) in environ]
    assert resent and away not in resent


@pytest.mark.long
def test_where_reads_are_not_strong_it_is_left_to_the_updater(nodes, primaries):
    refuse_rows(nodes, primaries[:2])
    assert put(nodes.proxy(consistency="available")) == 201
