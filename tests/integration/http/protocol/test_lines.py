"""http/protocol/lines.py, and a server whose handler switches to that protocol."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from objstore.http.protocol.lines import LINE_BYTES_AT_MOST, LineError, LineResponder, LineScanner
from objstore.http.server.limits import ServerLimits
from objstore.http.wsgi.response import Response, plain
from tests.support.http import running_server

ASKING = b"SHOUT / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: shouts\r\n\r\n"
TEXTS = st.text(st.characters(max_codepoint=127, exclude_characters="\n"), max_size=20)


@pytest.mark.long
@given(lines=st.lists(TEXTS), rest=TEXTS, cuts=st.lists(st.integers(0, 400)))
def test_lines_are_found_in_whatever_pieces_they_come(lines, rest, cuts):
    data = "".join(f"{line}\n" for line in lines) + rest
    scanner, found, start = LineScanner(), [], 0
    for end in [*sorted(cuts), len(data)]:
        found += scanner.feed(data[start:end].encode())
        start = max(start, end)
    assert found == lines
    assert scanner.feed(b"\n") == [rest]


LONG = b"x" * LINE_BYTES_AT_MOST
REFUSED = {
    "not ASCII": [b"\xc3\xa4\n"],
    "not ASCII, in pieces": [b"\xc3", b"\xa4\n"],
    "too long, whole": [LONG + b"x\n"],
    "too long among others": [b"a\n" + LONG + b"x\nb\n"],
    "too long without an end": [LONG, b"x"],
    "too long, in pieces": [LONG, b"x\n"],
}


@pytest.mark.parametrize("pieces", REFUSED.values(), ids=REFUSED)
def test_what_is_no_line_is_refused(pieces):
    scanner = LineScanner()
    with pytest.raises(LineError):
        for piece in pieces:
            scanner.feed(piece)


def test_a_line_may_be_as_long_as_is_said():
    scanner = LineScanner()
    assert scanner.feed(LONG) == []
    assert scanner.feed(b"\na\n") == [LONG.decode(), "a"]


def shouting(environ, start_response):
    if environ.get("HTTP_UPGRADE") != "shouts":
        return plain(200, "said")(environ, start_response)
    return Response(101, {"upgrade": "shouts"}, LineResponder(str.upper))(environ, start_response)


def changed_over(client):
    client.send(ASKING)
    assert client.read_until(b"\r\n\r\n") == (
        b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: shouts\r\n\r\n"
    )


def test_a_connection_changes_over_and_stays():
    with running_server(shouting) as running, running.connect() as client:
        client.send(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n")
        client.read_until(b"said")
        changed_over(client)
        client.send(b"a\nb\nc")
        assert client.read_until(b"B\n") == b"A\nB\n"
        client.send(b"d\n")
        assert client.read_until(b"\n") == b"CD\n"


ENDS = {
    "a line that is none": (b"\xff\n", {}),
    "a line too long": (b"x" * (LINE_BYTES_AT_MOST + 1), {}),
    "silence": (b"", {"keepalive_timeout_s": 0.05}),
}


@pytest.mark.parametrize("data, limits", ENDS.values(), ids=ENDS)
def test_the_server_closes_after(data, limits):
    with running_server(shouting, ServerLimits(**limits)) as running, running.connect() as client:
        changed_over(client)
        client.send(data)
        assert client.read_to_end() == b""


def test_a_stopping_server_does_not_wait_for_the_next_query():
    with running_server(shouting) as running, running.connect() as client:
        changed_over(client)
        client.send(b"a\n")
        client.read_until(b"A\n")
        running.server.drain(60)
        assert client.read_to_end() == b""


@pytest.mark.long
def test_a_client_that_takes_no_answers_is_let_go():
    with running_server(shouting, ServerLimits(client_timeout_s=0.05)) as running, running.connect() as client:
        changed_over(client)
        with pytest.raises(OSError):
            while True:
                client.send(b"question\n" * 10_000)


def test_who_sends_before_he_has_heard_is_not_understood():
    """The bytes after the head are ambiguous, because they may be the next request."""
    with running_server(shouting) as running:
        assert running.exchange(ASKING + b"a\n").endswith(b"\r\n\r\n")
