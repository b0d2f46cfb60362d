"""A pool of idle connections to peers. Each is kept until it is reused, closed by the peer, or idle for too long."""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import ClassVar

from objstore.http.client.connecting import connected, connected_to_peer
from objstore.http.client.connection import Address, PeerConnection
from objstore.http.client.handshake import PeerAuthenticator
from objstore.http.client.peer_identity import ClusterIdentity, PeerVerifier, ProbeResponse
from objstore.http.client.times_line import TimesCall, TimesLines
from objstore.http.client.write_channels import WriteChannel, WriteChannels
from objstore.http.status import HTTPStatus
from objstore.http.transport.stream import PeerStream, PlainStream
from objstore.runtime.concurrency.instances import Instances
from objstore.runtime.green import monotonic
from objstore.runtime.net.listen import format_address

Dial = Callable[[str, int, float], PeerStream]
"""Takes a host, a port and a timeout in seconds, and opens a connection. Raises ConnectFailed."""

_PROBE_BYTES_MAX = 1 << 16


class ConnectionPool:
    """Idle connections to peers, of which the newest is reused first. A process has one pool, for green threads
    only."""

    _all: ClassVar[Instances[ConnectionPool]] = Instances()

    def __init__(self, route: ClusterIdentity | Dial, idle_per_address: int = 32, idle_s: float = 45.0) -> None:
        """Creates an empty pool.

        route: The identity with which connections to the cluster's servers prove its key. For services outside the
        cluster, it is the function that replaces plain TCP (http/client/dial.py).
        idle_s: Shorter than the servers' keep-alive timeout, so that the pool closes first, and longer than the
        interval between two passes of a replicator.
        """
        self._identity: ClusterIdentity | None = None
        self._authenticator: PeerAuthenticator | None = None
        if isinstance(route, ClusterIdentity):
            self._identity = route if route.cluster else None
            self._authenticator = PeerAuthenticator(route.traffic, route.refusals)
            route = connected_to_peer if route.cluster else connected
        self._dial = route
        self._idle_per_address = idle_per_address
        self._idle_s = idle_s
        self._idle: dict[Address, deque[_Parked]] = {}
        self._peers: dict[Address, PeerVerifier] = {}
        self._times = TimesLines(self.connect_new)
        self._writes = WriteChannels(self.connect_new)
        self._all.add(self)

    def connect(self, host: str, port: int, timeout_s: float) -> PeerConnection:
        """Returns a usable idle connection, or else a new one. host is an IP address or a name. Raises
        ConnectFailed."""
        parked = self._idle.get((host, port))
        while parked:
            stream = parked.pop().take()
            if stream is not None:
                return PeerConnection(self, (host, port), stream, is_reused=True, peer=self._peers.get((host, port)))
        return self.connect_new(host, port, timeout_s)

    def connect_new(self, host: str, port: int, timeout_s: float) -> PeerConnection:
        """Opens a new connection even if an idle one exists. Raises ConnectFailed."""
        stream = self._dial(host, port, timeout_s)
        connection = PeerConnection(self, (host, port), stream, is_reused=False, peer=self._peer((host, port)))
        try:
            connection.identify()
            if self._authenticator is not None and isinstance(stream, PlainStream):
                connection.authenticate(self._authenticator.handshake((host, port), stream))
        except BaseException:
            connection.close()
            raise
        return connection

    def _peer(self, address: Address) -> PeerVerifier | None:
        if self._identity is not None and address not in self._peers:
            self._peers[address] = PeerVerifier(
                self._identity, address, lambda wait_s: partial(self._probe, address, wait_s)
            )
        return self._peers.get(address)

    def _probe(self, address: Address, timeout_s: float, method: str, path: str) -> ProbeResponse:
        """Sends one request on a separate connection, so that a timeout does not spoil the caller's connection."""
        connection = PeerConnection(self, address, self._dial(*address, timeout_s), is_reused=False)
        try:
            headers = [("Host", format_address(address)), ("Content-Length", "0"), self._peers[address].header]
            connection.send_request(method, path, headers, timeout_s=timeout_s)
            head = connection.read_head(timeout_s)
            body = connection.read_all(_PROBE_BYTES_MAX, timeout_s) if head.status >= HTTPStatus.OK else b""
            return ProbeResponse(head.status, head.headers, body)
        finally:
            connection.close()

    def times_call(self, host: str, port: int, timeout_s: float) -> TimesCall | None:
        """Returns a call for one TIMES request on the shared connection, or None if the request must use HTTP.

        timeout_s: The timeout for opening the shared connection, which happens in the background.
        """
        return self._times.call((host, port), timeout_s)

    def write_channel(self, address: Address, timeout_s: float) -> WriteChannel | None:
        """Returns the write channel to a server, or None if writes must use HTTP. timeout_s is as in times_call()."""
        return self._writes.get(address, timeout_s)

    def is_unreachable(self, address: Address) -> bool:
        """Returns whether a server has not responded to the last attempt to open its write channel."""
        return address in self._writes.unreachable

    def park(self, address: Address, stream: PeerStream) -> None:
        parked = self._idle.setdefault(address, deque())
        if len(parked) >= self._idle_per_address:
            parked.popleft().close()
        parked.append(_Parked(self, address, stream, monotonic() + self._idle_s))

    def forget(self, address: Address, parked: _Parked) -> None:
        idle = self._idle.get(address)
        if idle is not None and parked in idle:
            idle.remove(parked)
            if not idle:
                del self._idle[address]

    @property
    def idle_count(self) -> int:
        return sum(map(len, self._idle.values()))

    @classmethod
    def idle_in_all(cls) -> int:
        """Returns the number of idle connections in all pools of this process."""
        return sum(pool.idle_count for pool in cls._all.live())

    def close(self) -> None:
        """Closes the idle connections."""
        self._times.close()
        self._writes.close()
        for parked in [parked for idle in self._idle.values() for parked in idle]:
            parked.close()
        self._idle.clear()


class _Parked:
    """An idle connection. The hub wakes it when the peer closes or sends anything, or when it has been idle too
    long."""

    __slots__ = ("_pool", "_address", "_stream", "_deadline")

    def __init__(self, pool: ConnectionPool, address: Address, stream: PeerStream, deadline: float) -> None:
        self._pool = pool
        self._address = address
        self._stream: PeerStream | None = stream
        self._deadline = deadline
        stream.watch.when_readable(self, deadline)

    def take(self) -> PeerStream | None:
        """Removes and returns the stream, or returns None if it is stale."""
        stream = self._stream
        if stream is None:
            return None
        self._stream = None
        stream.watch.forget_reader()
        if stream.is_silent():
            return stream
        stream.close()
        return None

    def switch(self) -> None:
        stream = self._stream
        if stream is None:
            return
        # A wake-up can be spurious: the edge of a response that was read before the hub reported it arrives after
        # parking.
        if stream.is_silent():
            stream.watch.when_readable(self, self._deadline)
        else:
            self._drop()

    def throw(self, _: BaseException) -> None:
        self._drop()

    def _drop(self) -> None:
        self._pool.forget(self._address, self)
        self.close()

    def close(self) -> None:
        if self._stream is not None:
            self._stream.watch.forget_reader()
            self._stream.close()
            self._stream = None
