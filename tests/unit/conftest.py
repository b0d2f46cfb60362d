"""Unit tests start no servers, and their timeouts count only idle time."""

import socket

import pytest

from tests.support import idle_clock
from tests.support.capabilities import restore_capabilities  # noqa: F401


@pytest.fixture(scope="module", autouse=True)
def _forbid_servers():
    def refuse(*_):
        pytest.fail("A test that listens on a socket belongs in tests/integration.")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(socket.socket, "listen", refuse)
        yield


@pytest.fixture(scope="module", autouse=True)
def _count_idle_time():
    with idle_clock.running():
        yield
