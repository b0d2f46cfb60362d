"""Single and concurrent conditional writes (proxy/server/consistency/conditional_write.py) over real object servers."""

import hashlib
from collections import Counter

import pytest

from objstore.core.wire.consistency.promise import PROMISE
from objstore.http.wsgi.environ import CONDITION
from objstore.http.wsgi.response import Response, page
from objstore.proxy.server.consistency import conditional_write
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.usefixtures("low_threshold")

FAST = {"post_quorum_timeout": "0.05", "lend_timeout": "0.1", "concurrency_timeout": "0.05", "conn_timeout": "0.2"}
FAST |= {"recoverable_node_timeout": "0.2", "node_timeout": "2"}
LARGE = bytes(range(250)) * 400
OLD = b"old"
ETAG = hashlib.md5(OLD).hexdigest()
PAST, FUTURE = "Mon, 01 Jan 1990 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT"


@pytest.fixture(scope="module", params=["strong", "available"])
def nodes(request, tmp_path_factory):
    directory = tmp_path_factory.mktemp("compare")
    with StorageNodes(directory, nodes=4, consistency=request.param) as running:
        yield running


@pytest.fixture
def proxy(nodes):
    return nodes.proxy()


@pytest.fixture
def container(proxy):
    return proxy.new_container()


def write(proxy, path, how, **headers):
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    if how in ("POST", "DELETE"):
        return proxy.request(how, path, headers).status
    return proxy.put(path, headers, body=b"new" if how == "small" else LARGE).status


HOW = ["small", "large", "POST", "DELETE"]
DONE = {"small": 201, "large": 201, "POST": 202, "DELETE": 204}
OF_WHAT_IS_THERE = {
    "its ETag": ({"if_match": f'"{ETAG}"'}, True),
    "one of several": ({"if_match": f'"{"0" * 32}", {ETAG}'}, True),
    "any": ({"if_match": "*"}, True),
    "another ETag": ({"if_match": "0" * 32}, False),
    "none": ({"if_none_match": "*"}, False),
    "not its ETag": ({"if_none_match": f'W/"{ETAG}"'}, False),
    "not another ETag": ({"if_none_match": "0" * 32}, True),
    "not changed": ({"if_unmodified_since": FUTURE}, True),
    "changed": ({"if_unmodified_since": PAST}, False),
    "a date that only reads ask for": ({"if_modified_since": FUTURE}, True),
}


@pytest.mark.long
@pytest.mark.parametrize("how", HOW)
@pytest.mark.parametrize(("condition", "holds"), OF_WHAT_IS_THERE.values(), ids=OF_WHAT_IS_THERE)
def test_a_condition_about_what_is_there(proxy, container, how, condition, holds):
    proxy.put(f"{container}/o", body=OLD)
    assert write(proxy, f"{container}/o", how, **condition) == (DONE[how] if holds else 412)
    found = proxy.get(f"{container}/o")
    if holds and how == "DELETE":
        assert found.status == 404
    else:
        assert found.body == ({"small": b"new", "large": LARGE}.get(how, OLD) if holds else OLD)


@pytest.mark.long
@pytest.mark.parametrize(
    ("condition", "status"),
    [
        ({"if_match": "*"}, 412),
        ({"if_match": ETAG}, 412),
        ({"if_none_match": "*"}, 201),
        ({"if_none_match": ETAG}, 201),
    ],
    ids=["any", "an ETag", "none", "not an ETag"],
)
@pytest.mark.parametrize("how", ["small", "large"])
@pytest.mark.parametrize("before", ["never there", "deleted"])
def test_a_condition_about_nothing(proxy, container, how, condition, status, before):
    if before == "deleted":
        proxy.put(f"{container}/o", body=OLD)
        proxy.request("DELETE", f"{container}/o")
    assert write(proxy, f"{container}/o", how, **condition) == status


@pytest.mark.sampled
@pytest.mark.parametrize("how", HOW)
def test_a_filter_has_a_condition(proxy, container, how):
    asked = []

    def ask(answer):
        asked.append(proxy.get(f"{container}/o").body)
        return answer

    proxy.put(f"{container}/o", body=OLD)
    body = {"small": b"new", "large": LARGE}.get(how, b"")
    method = how if how in ("POST", "DELETE") else "PUT"
    for answer, status in ((page(412), 412), (None, DONE[how])):
        environ = {CONDITION: lambda answer=answer: ask(answer)}
        assert proxy.request(method, f"{container}/o", {}, body=body, environ=environ).status == status
    assert set(asked) == {OLD}


def at_once(count, function):
    return Counter(bounded_map(count, function, range(count)))


@pytest.mark.long
@pytest.mark.parametrize("how", ["small", "large"])
@pytest.mark.parametrize("name", "abcd")
def test_of_many_who_create_a_name_one_does(proxy, nodes, container, how, name):
    proxies = [proxy, nodes.proxy()]
    answers = at_once(8, lambda each: write(proxies[each % 2], f"{container}/{name}", how, if_none_match="*"))
    assert answers[201] == 1, answers
    assert set(answers) <= {201, 412, 409}


@pytest.mark.long
def test_a_counter_misses_no_step(proxy, nodes, container):
    """Each client reads the number and writes the next one, on condition that no other client has changed it."""
    proxies = [proxy, nodes.proxy()]
    proxy.put(f"{container}/n", body=b"0")

    def count(client):
        done = 0
        while done < 5:
            own = proxies[client % 2]
            found = own.get(f"{container}/n")
            put = own.put(f"{container}/n", {"If-Match": found.headers["etag"]}, body=b"%d" % (int(found.body) + 1))
            assert put.status in (201, 412)
            done += put.status == 201
        return done

    assert at_once(4, count) == {5: 4}
    assert proxy.get(f"{container}/n").body == b"20"


@pytest.mark.sampled
@pytest.mark.parametrize("name", "abcdefgh")
def test_a_plain_write_is_never_lost_to_one_with_a_condition(proxy, nodes, container, name):
    """A conditional write that found the old object must be ordered before the plain write."""
    path = f"{container}/{name}"
    proxy.put(path, body=OLD)
    requests = [(nodes.proxy(), {"If-Match": ETAG}, b"compared"), (proxy, {}, b"plain")]
    answers = bounded_map(2, lambda request: request[0].put(path, request[1], body=request[2]).status, requests)
    assert set(answers) <= {201, 412}
    assert proxy.get(path).body == b"plain"


def test_it_goes_on_without_one_node_and_stops_without_a_majority(tmp_path):
    with StorageNodes(tmp_path, nodes=3, **FAST) as nodes:
        proxy = nodes.proxy()
        container = proxy.new_container()
        nodes.stop(0, ("object",))
        assert write(proxy, f"{container}/a", "small", if_none_match="*") == 201
        assert write(proxy, f"{container}/a", "small", if_none_match="*") == 412
        nodes.stop(1, ("object",))
        assert write(proxy, f"{container}/b", "small", if_none_match="*") == 503


@pytest.mark.long
def test_who_is_gone_before_it_writes_holds_others_up_for_a_while(proxy, container, monkeypatch):
    """The dead writer's promises remain, and no proxy releases them."""
    monkeypatch.setattr("objstore.storage.promises.HELD_S", 0.5)
    with monkeypatch.context() as patch:
        patch.setattr(conditional_write.ConditionalWrite, "execute", lambda self, write: self.admit() and page(503))
        assert write(proxy, f"{container}/o", "small", if_none_match="*") == 503
    assert write(proxy, f"{container}/o", "small", if_none_match="*") == 201


@pytest.mark.sampled
@pytest.mark.parametrize("third", ["silent", "507 Insufficient Storage"])
@pytest.mark.parametrize("how", ["small", "large", "DELETE"])
def test_a_write_that_one_server_may_have_is_not_refused(tmp_path, how, third):
    """Two have lost their promise. The third stores it; then its answer is late, or its drive fails."""
    with StorageNodes(tmp_path, nodes=3, consistency="strong", **FAST) as nodes:
        nodes.decline_write_channels()
        proxy, over = nodes.proxy(), green.Future()
        path = f"{proxy.new_container()}/o"
        proxy.put(path, body=OLD)

        def meddling(node, app):
            def serve(environ, start_response):
                method = environ["REQUEST_METHOD"]
                is_third = not node and method in ("PUT", "DELETE")
                if is_third and third != "silent":
                    list(app(environ, lambda *_: None))
                    start_response(third, [("Content-Length", "0")])
                    return []
                if node and method == PROMISE:
                    return Response(204)(environ, start_response)
                answer = app(environ, start_response)
                if is_third:
                    over.wait()
                return answer

            return serve

        for node in range(3):
            server = nodes.server(node, "object")
            server.app = meddling(node, server.app)
        try:
            assert write(proxy, path, how, if_match=ETAG) == 503
        finally:
            over.set()
