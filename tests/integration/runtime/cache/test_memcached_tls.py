"""The memcached client over TLS, as its filter sets it up: the server's certificate is checked (CVE-2013-6396)."""

import socket
import ssl
import threading
from contextlib import suppress

import pytest

from objstore.proxy.middleware.cache import CacheSettings, make_cache
from tests.support.certificates import make_authority


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return make_authority(tmp_path_factory.mktemp("ca"), is_minimal=True)


@pytest.fixture
def server(authority):
    """A server that answers every get with the number 7, in a native thread."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(authority.issue("127.0.0.1"))
    listener = socket.create_server(("127.0.0.1", 0))

    def serve():
        with suppress(OSError):
            while True:
                raw, _ = listener.accept()
                with suppress(OSError), context.wrap_socket(raw, server_side=True) as sock:
                    while line := sock.recv(4096):
                        sock.sendall(b"VALUE %s 2 1\r\n7\r\nEND\r\n" % line.split()[1])

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    yield "127.0.0.1:{}".format(listener.getsockname()[1])  # noqa: UP032
    listener.shutdown(socket.SHUT_RDWR)
    listener.close()
    thread.join(5)


def client(server, **options):
    pairs = {"memcache_servers": server, "connect_timeout": "5", "tls_enabled": "true"} | options
    settings, problems = CacheSettings.from_pairs(pairs)
    assert not problems
    return make_cache(settings)


def test_a_value_over_tls(server, authority):
    cache = client(server, tls_cafile=authority.ca_file)
    assert [cache.get("a"), cache.get("b")] == [7, 7]
    cache.close()


def test_cve_2013_6396_a_server_we_do_not_trust_is_a_miss(server):
    cache = client(server)
    assert cache.get("a") is None
    cache.close()
