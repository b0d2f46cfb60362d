"""Exchanges with a server that does not read or respond: large bodies, and deadlines in running time."""

import math
import socket
import time
from contextlib import closing
from types import SimpleNamespace

import pytest

from objstore.backend.peers.exchange import BackendCaller, BackendRequest, wait_for_completed
from objstore.http.client.pool import ConnectionPool
from objstore.runtime import green
from objstore.runtime.concurrency import running_time
from tests.support.identities import OPEN
from tests.support.storage_nodes import eventually

BODY = bytes(range(256)) * 65536
REQUEST = BackendRequest("PUT", "/0/a/c/o", [("Content-Length", str(len(BODY)))], BODY)


@pytest.fixture
def started():
    """Yields an exchange with a server that has not read anything, and the server's end of the connection."""
    pool = ConnectionPool(OPEN)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        node = SimpleNamespace(name="sda", address=listener.getsockname())
        exchange = BackendCaller(pool, 20.0, 20.0).start(node, REQUEST)
        with listener.accept()[0] as server:
            server.setblocking(False)
            yield exchange, server
        if exchange.failure is None:
            exchange.discard()
    pool.close()


def receive(server, is_done):
    """Returns what has arrived when is_done() accepts it or the connection has ended."""
    data = bytearray()

    def read():
        try:
            while piece := server.recv(1 << 20):
                data.extend(piece)
                green.sleep(0)
        except BlockingIOError:
            return is_done(data)
        return True

    eventually(read, "the request has arrived")
    return bytes(data)


def test_the_body_follows_when_a_frozen_server_resumes(started):
    exchange, server = started
    assert not exchange.is_complete
    assert receive(server, lambda data: len(data) > len(BODY) and data.endswith(BODY)).endswith(b"\r\n\r\n" + BODY)
    server.send(b"HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n")
    wait_for_completed([exchange], green.monotonic() + 20)
    assert exchange.head.status == 201


def test_an_early_response_is_read_and_ends_the_upload_and_its_connection(started):
    exchange, server = started
    server.send(b"HTTP/1.1 507 Insufficient Storage\r\nContent-Length: 0\r\n\r\n")
    wait_for_completed([exchange], green.monotonic() + 20)
    assert (exchange.head.status, exchange.read_body(20)) == (507, b"")
    assert len(receive(server, lambda data: False)) < len(BODY)


def test_a_deadline_stays_postponed_when_another_exchange_has_completed(started):
    exchange, server = started
    with socket.create_server(("127.0.0.1", 0)) as listener, closing(ConnectionPool(OPEN)) as pool:
        node = SimpleNamespace(name="sda", address=listener.getsockname())
        other = BackendCaller(pool, 20.0, 20.0).start(node, BackendRequest("HEAD", "/0/a", []))
        deadline_s = green.monotonic() + 0.5
        green.call_after(0, lambda: (time.sleep(1), listener.accept()[0].close()))
        assert wait_for_completed([exchange, other], deadline_s) == [other]
    green.call_after(0, lambda: server.send(b"HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n"))
    assert wait_for_completed([exchange], deadline_s) == [exchange]


def test_the_latest_time_of_a_wait_is_not_postponed(started, monkeypatch):
    exchange, _ = started
    monkeypatch.setattr(running_time, "thread_speed", lambda: 0.0)
    assert wait_for_completed([exchange], math.inf, green.monotonic() + 0.25) == []
