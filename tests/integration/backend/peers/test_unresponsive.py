"""A server that misses a deadline is skipped until it responds again."""

import socket

import pytest

from objstore.backend.peers import unresponsive as module
from objstore.backend.peers.unresponsive import UnresponsiveServers, options
from objstore.runtime import green
from tests.support.http import wait_until
from tests.support.identities import OPEN
from tests.support.limits import Frozen, settle

A, B, C = ("10.0.0.1", 6200), ("10.0.0.1", 6201), ("10.0.0.2", 6200)


@pytest.fixture
def frozen():
    return Frozen()


@pytest.fixture
def unresponsive(frozen):
    return UnresponsiveServers(frozen)


def test_an_unresponsive_server_is_left_alone_until_it_answers(unresponsive, frozen):
    assert unresponsive.note_timeout(A)
    assert unresponsive.is_unresponsive(A) and not unresponsive.is_unresponsive(C)
    frozen.thaw()
    assert not unresponsive.is_unresponsive(A)
    assert unresponsive.is_empty


def test_an_unresponsive_server_is_asked_by_nobody_else(unresponsive, frozen):
    assert [unresponsive.note_timeout(A) for _ in range(3)] == [True, False, False]
    settle()
    assert frozen.asked == [A]


def test_a_server_that_answers_at_once_is_trusted_again_at_once():
    unresponsive = UnresponsiveServers(lambda _: True)
    unresponsive.note_timeout(A)
    settle()
    assert not unresponsive.is_unresponsive(A)


def test_a_server_that_times_out_again_is_left_alone_again():
    frozen = Frozen()
    answers = [lambda _: True, frozen]
    unresponsive = UnresponsiveServers(lambda address: answers.pop(0)(address))
    for _ in range(2):
        assert unresponsive.note_timeout(A, "machine")
        settle()
    assert unresponsive.is_unresponsive(A)


@pytest.mark.parametrize(("slow_s", "is_frozen"), [(3600.0, False), (-1.0, True)])
def test_a_server_that_has_just_responded_to_a_probe_is_slow_rather_than_frozen(frozen, monkeypatch, slow_s, is_frozen):
    monkeypatch.setattr(module, "SLOW_S", slow_s)
    probes = [lambda _: True, frozen]
    unresponsive = UnresponsiveServers(lambda address: probes.pop(0)(address))
    unresponsive.note_timeout(A)
    assert unresponsive.has_timed_out(A)
    settle()
    unresponsive.note_timeout(A)
    assert (unresponsive.is_unresponsive(A), unresponsive.has_timed_out(A)) == (True, is_frozen)
    frozen.thaw()


def test_a_server_is_frozen_from_a_probe_that_times_out_until_it_responds(frozen, monkeypatch):
    monkeypatch.setattr(module, "PAUSE_S", 0)
    states, probes = [], [lambda _: False, frozen]
    unresponsive = UnresponsiveServers(lambda at: states.append(unresponsive.is_frozen(at)) or probes.pop(0)(at))
    unresponsive.note_timeout(A)
    wait_until(lambda: not probes)
    frozen.thaw()
    assert (states, unresponsive.is_frozen(A)) == ([False, True], False)


def test_servers_of_the_same_group_are_under_suspicion_until_they_answer(frozen):
    unresponsive = UnresponsiveServers(lambda address: True if address == B else frozen(address))
    unresponsive.note_timeout(A, "machine")
    assert unresponsive.is_unresponsive(B, "machine")
    assert not unresponsive.is_unresponsive(C, "other machine")
    settle()
    assert not unresponsive.is_unresponsive(B, "machine"), "it has answered, whatever the first one does"
    assert unresponsive.is_unresponsive(A, "machine")


def test_suspicion_ends_with_the_last_timeout_of_the_group(unresponsive, frozen):
    unresponsive.note_timeout(A, "machine")
    frozen.thaw()
    assert not unresponsive.is_unresponsive(B, "machine")


def test_a_server_that_never_answers_is_tried_again_by_a_request(monkeypatch):
    monkeypatch.setattr(module, "PAUSE_S", 0)
    asked = []
    unresponsive = UnresponsiveServers(lambda address: asked.append(address), lapse_s=0)
    unresponsive.note_timeout(A, "machine")
    settle()
    assert not unresponsive.is_unresponsive(A, "machine") and not unresponsive.is_unresponsive(B, "machine")
    assert asked == [A]


def test_a_failed_probe_is_repeated(monkeypatch):
    monkeypatch.setattr(module, "PAUSE_S", 0)
    answers = [False, False, True]
    unresponsive = UnresponsiveServers(lambda _: answers.pop(0))
    unresponsive.note_timeout(A)
    for _ in range(3):
        settle()
    assert not unresponsive.is_unresponsive(A) and not answers


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as sock:
        sock.setblocking(False)
        yield sock


def accepted(listener):
    green.wait_readable(listener.fileno(), 5)
    sock, _ = listener.accept()
    sock.setblocking(False)
    return sock


def test_options_waits_for_an_answer_over_the_wire(listener):
    asked = green.spawn(options, OPEN, listener.getsockname())
    with accepted(listener) as server:
        green.wait_readable(server.fileno(), 5)
        assert server.recv(1000).startswith(b"OPTIONS / HTTP/1.1\r\n")
        assert not asked.is_done
        server.send(b"HTTP/1.1 405 Method Not Allowed\r\nContent-Length: 0\r\n\r\n")
        assert asked.join() is True


def test_a_server_that_accepts_and_says_nothing_has_not_answered(listener, monkeypatch):
    monkeypatch.setattr(module, "PROBE_TIMEOUT_S", 0.05)
    assert options(OPEN, listener.getsockname()) is False


@pytest.mark.parametrize("ends", ["refused", "closed"])
def test_a_refusal_is_an_answer(listener, ends):
    if ends == "refused":
        listener.close()
        with socket.create_server(("127.0.0.1", 0)) as other:
            address = other.getsockname()
        assert options(OPEN, address) is True
    else:
        asked = green.spawn(options, OPEN, listener.getsockname())
        accepted(listener).close()
        assert asked.join() is True
