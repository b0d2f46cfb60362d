"""A proxy reads small objects directly from its own node's drives (peers/local/objects.py), and requests all others."""

from contextlib import closing

import pytest

from objstore.runtime.disk.cached_fs import CachedFs
from tests.support.cluster import Cluster
from tests.support.packed import LARGE
from tests.support.planting import Drives

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(not CachedFs.is_possible(), reason="Linux 5.12 or later, without a filter for openat2"),
]


@pytest.fixture
def cluster(tmp_path):
    cluster = Cluster(tmp_path / "cluster", reads_drives=True)
    cluster.separate_servers()
    cluster.wait_for_slow_nodes()
    with closing(cluster.start("--no-daemons")):
        yield cluster


@pytest.mark.long
def test_small_objects_are_read_while_no_object_server_answers(cluster):
    login = cluster.login()

    def ask(method, name, body=b"", **headers):
        return cluster.ask(method, f"{login.path}/c{name}", {"X-Auth-Token": login.token, **headers}, body)

    assert ask("PUT", "").status == 201
    assert ask("PUT", "/small", b"old").status == 201
    assert ask("PUT", "/small", b"new", **{"X-Object-Meta-Colour": "blue"}).status == 201
    assert ask("PUT", "/large", LARGE).status == 201
    assert ask("PUT", "/file", b"of an old store").status == 201
    Drives(cluster).unpack("c/file")
    stopped = cluster.freeze(None, "object-server")
    assert stopped
    try:
        found = ask("GET", "/small")
        assert (found.status, found.body, found.header("x-object-meta-colour")) == (200, b"new", "blue")
        assert ask("GET", "/file").body == b"of an old store"
        head = ask("HEAD", "/large")
        assert (head.status, head.header("content-length")) == (200, str(len(LARGE)))
    finally:
        cluster.thaw(stopped)
    assert ask("GET", "/large").body == LARGE
    assert ask("DELETE", "/small").status == 204
    assert ask("GET", "/small").status == 404
