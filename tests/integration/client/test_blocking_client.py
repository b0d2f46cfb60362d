"""exchange_once() against peers that send fixed bytes, valid or not."""

import socket
import threading
import time
from contextlib import contextmanager, suppress
from itertools import chain, repeat

import pytest

from objstore.client.errors import ChannelError
from objstore.client.exchange import exchange_once
from tests.support.cluster import PATIENCE_S

OK = b"HTTP/1.1 200 OK\r\n"


@contextmanager
def peer(pieces):
    """Yields the address of a peer that reads one request head and sends the pieces, and a list with that head."""
    heads = []

    def serve():
        connection, _ = listener.accept()
        with suppress(OSError), connection, connection.makefile("rb") as request:
            heads.append(b"".join(iter(request.readline, b"\r\n")))
            for piece in pieces:
                connection.sendall(piece)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield listener.getsockname(), heads
        thread.join(PATIENCE_S)


def get(address, timeout_s=PATIENCE_S):
    return exchange_once(address, "GET", "/x", {"X-A": "b"}, deadline=time.monotonic() + timeout_s, body_max=20_000)


@pytest.mark.parametrize("size", [0, 1, 20_000])
def test_a_response_is_read_to_its_length(size):
    with peer([OK + b"X-Name: value\r\nContent-Length: %d\r\n\r\n" % size, b"x" * size + b"more"]) as (address, heads):
        response = get(address)
    assert (response.status, response.body, response.headers["x-name"]) == (200, b"x" * size, "value")
    assert response.local_ip == "127.0.0.1"
    host = f"Host: 127.0.0.1:{address[1]}"
    assert heads[0].decode().splitlines() == [
        "GET /x HTTP/1.1",
        host,
        "Connection: close",
        "X-A: b",
        "Content-Length: 0",
    ]


def test_a_204_has_no_body_even_if_it_claims_to_be_chunked():
    with peer([b"HTTP/1.1 204 No Content\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n"]) as (address, _):
        assert get(address).body == b""


@pytest.mark.parametrize(
    ("pieces", "message"),
    [
        ([], "closed before the response was complete"),
        ([OK], "closed before the response was complete"),
        ([OK + b"Content-Length: 5\r\n\r\nabc"], "closed before the response was complete"),
        ([b"SSH-2.0-x\r\n\r\n"], "not valid HTTP"),
        (chain([OK], repeat(b"X: " + b"x" * 5000 + b"\r\n")), "not valid HTTP"),
        (repeat(b"HTTP/1.1 100 Continue\r\n\r\n" * 1000), "not valid HTTP"),
        ([OK + b"Content-Length: -1\r\n\r\n"], "no Content-Length"),
        ([OK + b"Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n"], "no Content-Length"),
        ([OK + b"Content-Length: 20001\r\n\r\n"], "exceeds 20000 bytes"),
    ],
    ids=["nothing", "cut head", "cut body", "not http", "endless head", "endless 100", "negative", "chunked", "large"],
)
def test_an_unusable_response_is_an_error_that_names_the_peer(pieces, message):
    with peer(pieces) as (address, _), pytest.raises(ChannelError, match=f"127.0.0.1:{address[1]}: .*{message}"):
        get(address)


def test_a_peer_that_trickles_bytes_does_not_extend_the_deadline():
    over = threading.Event()

    def trickle():
        yield OK + b"Content-Length: 20000\r\n\r\n"
        while not over.wait(0.01):
            yield b"x"

    with peer(trickle()) as (address, _):
        with pytest.raises(TimeoutError):
            get(address, 0.3)
        over.set()
