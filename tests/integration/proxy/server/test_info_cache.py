"""proxy/server/info_cache.py: cached account and container info, and which caller fetches it on a miss."""

import pytest

from objstore.core.info import ContainerInfo
from objstore.proxy.server import info_cache
from objstore.runtime import green
from tests.support.storage_nodes import STRONG, StorageNodes, eventually

PATH = "/v1/AUTH_a/c/o"


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(
        tmp_path, **STRONG | {"concurrency_timeout": "10", "lend_timeout": "10"}
    ).decline_write_channels() as running:
        yield running


@pytest.fixture
def proxy(nodes):
    proxy = nodes.proxy()
    proxy.put("/v1/AUTH_a/c")
    proxy.put(PATH, body=b"a")
    return proxy


def at_once(proxy, count=8):
    proxy.app.infos._entries.clear()
    return [task.join().status for task in [green.spawn(proxy.get, PATH) for _ in range(count)]]


@pytest.mark.long
def test_requests_of_one_moment_ask_once_for_all(nodes, proxy):
    before = [len(nodes.asked(kind, "HEAD")) for kind in ("account", "container")]
    assert at_once(proxy) == [200] * 8
    assert [len(nodes.asked(kind, "HEAD")) for kind in ("account", "container")] == [each + 1 for each in before]


def test_requests_share_a_second_fetch_if_the_first_has_outlasted_its_lease(proxy, monkeypatch):
    infos, fetches = proxy.app.infos, []

    def slow_fetch(*names):
        fetches.append(number := len(fetches))
        green.sleep(0)
        return ContainerInfo(204, object_count=number)

    monkeypatch.setattr(info_cache, "LEASE_S", -1.0)
    monkeypatch.setattr(infos, "container_now", slow_fetch)
    tasks = [green.spawn(infos.container_leased, {}, "AUTH_a", "other") for _ in range(8)]
    assert [task.join().object_count for task in tasks] == [0] + [1] * 7


def test_writes_that_outlast_a_lease_ask_once_for_the_next(nodes, proxy, monkeypatch):
    monkeypatch.setattr(info_cache, "LEASE_S", 60.0)
    proxy.app.infos._entries.clear()
    waiting, go_on = [], green.Future()

    def waits(kind, node, environ):
        if kind == "object":
            waiting.append(node)
            go_on.wait()

    nodes.refuses = waits
    putting = [green.spawn(proxy.put, f"{PATH}{number}", body=b"a") for number in range(8)]
    eventually(lambda: len(waiting) == 8 * 3, "not all servers were asked")
    proxy.app.infos._entries.clear()
    before = len(nodes.asked("container", "HEAD"))
    go_on.set()
    assert [task.join().status for task in putting] == [201] * 8
    assert len(nodes.asked("container", "HEAD")) == before + 1


def test_nobody_goes_by_the_absence_of_a_container_that_another_may_have_found_by_now(nodes, proxy):
    before = len(nodes.asked("container", "HEAD"))
    assert [proxy.get("/v1/AUTH_a/new/o").status for _ in range(3)] == [404] * 3
    assert len(nodes.asked("container", "HEAD")) >= before + 3


@pytest.mark.long
def test_who_waited_for_an_answer_that_tells_nothing_asks_himself(proxy, monkeypatch):
    infos = proxy.app.infos
    fetch, unknown = infos.container_now, [ContainerInfo(status=503)]

    def fetch_after_a_failure(*args):
        green.sleep(0.01)
        return unknown.pop() if unknown else fetch(*args)

    monkeypatch.setattr(infos, "container_now", fetch_after_a_failure)
    assert sorted(at_once(proxy)) == [200] * 7 + [503]


@pytest.fixture
def renewal(proxy, monkeypatch):
    """Starts the renewal of the container's info, and holds back its response until the returned future is set."""
    infos, fetched, go_on = proxy.app.infos, green.Future(), green.Future()
    fetch = infos.container_now

    def fetch_slowly(*arguments):
        monkeypatch.setattr(infos, "container_now", fetch)
        found = fetch(*arguments)
        fetched.set()
        go_on.wait()
        return found

    for name in ("LEASE_S", "RENEWAL_S"):
        monkeypatch.setattr(info_cache, name, 60.0)
    infos.container({}, "AUTH_a", "c", fresh=True)
    monkeypatch.setattr(infos, "container_now", fetch_slowly)
    for _ in range(info_cache.RENEWAL_USES + 1):
        assert not fetched.is_set
        infos.container({}, "AUTH_a", "c")
        green.sleep(0)
    fetched.wait(30)
    return go_on


@pytest.mark.long
def test_requests_do_not_wait_for_the_renewal_of_a_busy_entry(proxy, renewal):
    entries = proxy.app.infos._entries
    before = entries["/AUTH_a/c"].expires_s
    assert proxy.get(PATH).status == 200
    renewal.set()
    eventually(lambda: entries["/AUTH_a/c"].expires_s > before, "the entry is renewed")


def test_a_renewal_does_not_bring_back_info_that_has_changed_meanwhile(proxy, renewal):
    infos = proxy.app.infos
    assert proxy.post("/v1/AUTH_a/c", {"X-Container-Read": ".r:*"}).status == 204
    renewal.set()
    eventually(lambda: not infos._fetching, "the renewal has ended")
    assert infos.container({}, "AUTH_a", "c").read_acl == ".r:*"
