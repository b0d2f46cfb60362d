"""A proxy reads the fragments on its own node's drives, and turns to the servers whenever that is not enough."""

import os

import pytest

from objstore.backend.peers.local.open_archive import OpenArchive
from objstore.runtime.disk.cached_fs import CachedFs
from tests.integration.proxy.server.erasure.conftest import LARGE, SMALL, Site, body_of, running
from tests.support.storage_nodes import eventually

pytestmark = pytest.mark.skipif(not CachedFs.is_possible(), reason="the kernel cannot report what it has cached")
BODY = body_of(LARGE)


@pytest.fixture(scope="module")
def local_nodes(tmp_path_factory):
    with running(tmp_path_factory.mktemp("local"), 2, 2, has_channels=True) as nodes:
        for node in range(4):
            root = nodes.device_root(node)
            (root / "object-server.conf").write_text(
                f"[DEFAULT]\ndevices = {root}\nmount_check = no\nbind_ip = 127.0.0.1\n"
                f"bind_port = {nodes.port(node, 'object')}\n"
            )
        yield nodes


@pytest.fixture
def site(local_nodes, monkeypatch):
    """Every read of an open archive counts as cached, on any file system."""
    monkeypatch.setattr(OpenArchive, "read_cached", lambda self, view, at: os.preadv(self.fd, [view], at) == len(view))
    return Site(local_nodes)


def open_archives(site):
    links = (os.path.realpath(f"/proc/self/fd/{fd}") for fd in os.listdir("/proc/self/fd"))
    return [link for link in links if link.startswith(str(site.nodes.directory)) and ".data" in link]


def reads_locally(site, method, expected, headers=()):
    site.nodes.seen.clear()
    answer = site.proxy.request(method, site.path, headers)
    assert answer.body == expected
    return not any(kind == "object" for kind, *_ in site.nodes.seen)


@pytest.mark.sampled
@pytest.mark.parametrize("size", [SMALL, LARGE])
def test_a_settled_object_is_read_without_a_request(site, size):
    site.put(BODY[:size])
    site.proxy.post(site.path, {"x-object-meta-a": "b"})
    eventually(lambda: reads_locally(site, "GET", BODY[:size]), "the object is read locally")
    eventually(lambda: reads_locally(site, "GET", BODY[size - 9 : size], {"range": "bytes=-9"}), "so is a range")
    eventually(lambda: reads_locally(site, "GET", b"", {"if-none-match": "*"}), "so is a condition")
    assert site.proxy.head(site.path).headers["x-object-meta-a"] == "b"
    eventually(lambda: not open_archives(site), "the archives are closed")


def test_a_short_range_reads_no_whole_fragment_and_is_not_cached_as_the_archive(site, monkeypatch):
    site.put(BODY)
    with monkeypatch.context() as patch:
        patch.setattr(OpenArchive, "read_cached", lambda *_: False)
        eventually(lambda: reads_locally(site, "GET", BODY[9990:10011], {"range": "bytes=9990-10010"}), "it is local")
    assert site.proxy.get(site.path).body == BODY
    eventually(lambda: not open_archives(site), "the archives are closed")


@pytest.mark.long
def test_the_servers_send_what_is_not_cached(site, monkeypatch):
    site.put(BODY)
    cached = OpenArchive.read_cached
    monkeypatch.setattr(OpenArchive, "read_cached", lambda self, view, at: at < 30_000 and cached(self, view, at))

    def is_resumed():
        return not reads_locally(site, "GET", BODY) and "HTTP_RANGE" in site.nodes.asked("object", "GET")[0]

    eventually(is_resumed, "a read begins locally")
    assert {node for _, node, method, *_ in site.nodes.seen if method == "GET"} == set(site.holders[:2])
    eventually(lambda: not open_archives(site), "the archives are closed")


def test_a_damaged_local_fragment_is_replaced_by_parity(site):
    site.put(BODY)
    site.damage(1, 4)
    assert site.proxy.get(site.path).body == BODY


def test_a_local_read_does_not_overlook_a_prepared_version(site):
    site.put(BODY[:SMALL])
    with site.refusing(lambda index, environ: environ["REQUEST_METHOD"] == "COMMIT" or index == 0):
        # A header that no record can carry makes the write use HTTP, which the servers can refuse.
        assert site.put(b"new", {"x-delete-after": "1000"}).status == 503
    assert site.proxy.get(site.path).body == b"new"


@pytest.mark.long
def test_an_archive_without_seals_is_read_through_its_server_which_verifies_it(site):
    site.put(BODY)
    site.unseal()
    site.damage(0, 5)
    assert site.get().body == BODY
