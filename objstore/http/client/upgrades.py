"""Upgraded connections (RFC 9110, 7.8), of which a pool has at most one to each server and all callers share it."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import NamedTuple, Protocol

from objstore.http.client.connection import Address, PeerConnection
from objstore.http.client.errors import PeerError
from objstore.http.transport.stream import PeerStream
from objstore.runtime import green
from objstore.runtime.green import monotonic

IDLE_S = 20.0
"""The idle timeout of a connection, which is shorter than the servers' keep-alive timeout."""
RETRY_S = 600.0
"""The delay before another upgrade attempt to a server that has declined one."""
AGAIN_S = 1.0
"""The delay before another upgrade attempt to a server that was unreachable."""
LATE_RESPONSE_S = 10.0
"""The least time for the response to that attempt. A busy server would miss the timeout for connecting every time, and
then get the more expensive HTTP requests. No caller waits for that attempt."""


class _Closable(Protocol):
    def close(self) -> None: ...


class _Opening(NamedTuple):
    """`caller` is the green thread that has started it."""

    task: green.Task
    caller: object
    began_s: float
    done: green.Future


class UpgradedConnections[Shared: _Closable]:
    """The connections of one protocol, which are opened in the background when they are first needed.

    adopt: Takes an upgraded stream, and a function to call when the connection must not be handed out any more.
    wait_max_s: The age of an attempt until which callers other than the first wait for it.
    """

    def __init__(
        self,
        connect: Callable[[str, int, float], PeerConnection],
        method: str,
        protocol: str,
        adopt: Callable[[PeerStream, Callable[[Shared], None]], Shared],
        wait_max_s: float = 0.0,
    ) -> None:
        self._wait_max_s = wait_max_s
        self._connect = connect
        self._method = method
        self._protocol = protocol
        self._adopt = adopt
        self._open: dict[Address, Shared] = {}
        self._opening: dict[Address, _Opening] = {}
        self._not_before_s: dict[Address, float] = {}
        self.unreachable: set[Address] = set()
        """The servers that have not responded to the last attempt."""

    def get(self, address: Address, timeout_s: float) -> Shared | None:
        """Returns the connection to a server, or None if there is none yet. timeout_s applies to opening one."""
        found = self._open.get(address)
        if found is not None:
            return found
        if (opening := self._opening.get(address)) is None:
            if self._not_before_s.get(address, 0.0) <= monotonic():
                task = green.spawn(self._try_to_open, address, timeout_s)
                self._opening[address] = _Opening(task, green.current(), monotonic(), green.Future())
        elif opening.caller is not green.current() and address not in self.unreachable and green.may_wait():
            if (left_s := opening.began_s + self._wait_max_s - monotonic()) > 0:
                with suppress(green.TimedOut):
                    opening.done.wait(left_s)
        return self._open.get(address)

    def _try_to_open(self, address: Address, timeout_s: float) -> None:
        pause_s = AGAIN_S
        try:
            stream = self._upgrade(address, timeout_s)
            self.unreachable.discard(address)
            if stream is not None:
                self._open[address] = self._adopt(stream, partial(self._forget, address))
                return
            pause_s = RETRY_S
        except PeerError:
            # The request over HTTP will fail as well, and its caller reports the error.
            self.unreachable.add(address)
        finally:
            self._opening.pop(address).done.set()
        self._not_before_s[address] = monotonic() + pause_s

    def _upgrade(self, address: Address, timeout_s: float) -> PeerStream | None:
        connection = self._connect(*address, timeout_s)
        response_s = max(timeout_s, LATE_RESPONSE_S) if address in self.unreachable else timeout_s
        try:
            return connection.switch_protocols(self._method, self._protocol, response_s)
        except BaseException:
            connection.close()
            raise

    def _forget(self, address: Address, shared: Shared) -> None:
        if self._open.get(address) is shared:
            del self._open[address]

    def close(self) -> None:
        for opening in list(self._opening.values()):
            opening.task.kill()
        for shared in list(self._open.values()):
            shared.close()
