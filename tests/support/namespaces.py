"""A network of nodes in network namespaces, with real links that can be cut in one or both directions and restored.

    with Network(["n1", "n2", "n3"]) as network:
        network.call("n1", function, argument)          runs in n1's network
        with network.split(["n1"], ["n2", "n3"]): ...   no packets pass between the sides
        with network.deaf("n1", ["n2"]): ...            n1 receives nothing from n2, but n2 receives from n1

Each node has a namespace with one veth. All are attached to a bridge in a separate namespace, so the host's network is
not touched. A link is cut by giving the sender a wrong hardware address for the receiver. Packets are then dropped
silently, as by a broken switch, and no firewall is needed. This requires root; see why_not().
"""

import ctypes
import os
import random
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

from tests.support.packages import ToolsMissing, programs

_CLONE_NEWNET = 0x40000000
_NOWHERE = "02:00:00:00:00:fe"
"""An unused hardware address."""
_CALLS_AT_ONCE = 40
_libc = ctypes.CDLL(None, use_errno=True)


def why_not() -> str:
    """Returns why namespaces cannot be created here, as the reason for skipping a test, or "" if they can."""
    if os.geteuid() != 0:
        return "only root may make network namespaces: run this as root"
    try:
        programs({"ip": "iproute2"})
    except ToolsMissing as error:
        return str(error)
    name = f"ost-{os.getpid()}-try"
    try:
        _ip("netns", "add", name)
        try:
            _ip("-n", name, "link", "add", "name", "a", "type", "veth", "peer", "name", "b")
            _ip("-n", name, "link", "add", "name", "c", "type", "bridge")
        finally:
            _ip("netns", "del", name)
    except NetworkError as error:
        return f"no namespaces, veth or bridges here: {error}"
    return ""


@contextmanager
def loopback_only() -> Iterator[list[str]]:
    """Yields a command prefix that runs a command in a namespace whose only interface is its own loopback."""
    name = f"ost-{os.getpid()}-{random.randrange(1 << 20):05x}-alone"
    _ip("netns", "add", name)
    try:
        _ip("-n", name, "link", "set", "lo", "up")
        yield ["ip", "netns", "exec", name]
    finally:
        _ip("netns", "del", name)


class NetworkError(Exception):
    """An `ip` command failed. The message has the details."""


class Network:
    """The network of the named nodes. Their addresses are the same in every run: from 10.x.y.1, or fd00:…::1 for
    IPv6."""

    def __init__(self, names: Sequence[str], *, is_ipv6: bool = False) -> None:
        self.names = list(names)
        self._prefix, self._bits = ("fd00:213:77::", 64) if is_ipv6 else ("10.213.77.", 24)
        self._tag = f"ost-{os.getpid()}-{random.randrange(1 << 20):05x}"
        self._numbers = {name: index + 1 for index, name in enumerate(self.names)}
        self._made: list[str] = []
        self._callers: dict[str, ThreadPoolExecutor] = {}

    def __enter__(self) -> Network:
        try:
            switch = self._namespace("switch")
            _ip("-n", switch, "link", "add", "name", "bridge", "type", "bridge")
            _ip("-n", switch, "link", "set", "bridge", "up")
            for name in self.names:
                self._plug_in(switch, name)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for caller in self._callers.values():
            caller.shutdown()
        for namespace in self._made:
            # A process inside would keep the namespace alive. Its starter is responsible for ending it.
            with suppress(NetworkError):
                _ip("netns", "del", namespace)
        self._made.clear()

    def address(self, name: str) -> str:
        return f"{self._prefix}{self._numbers[name]}"

    def renumber(self, numbers: Mapping[str, int]) -> None:
        """Gives these nodes new addresses, which end in the given numbers. Nodes may swap their addresses."""
        for name in numbers:
            _ip("-n", self._name_of(name), "addr", "del", f"{self.address(name)}/{self._bits}", "dev", "eth0")
        self._numbers.update(numbers)
        for name in numbers:
            address = f"{self.address(name)}/{self._bits}"
            _ip("-n", self._name_of(name), "addr", "add", address, "dev", "eth0", *self._at_once)
        for name in self.names:
            self._neighbour(name, "flush")

    @property
    def _at_once(self) -> list[str]:
        """Disables IPv6 duplicate address detection, which delays the use of an address by a second."""
        return ["nodad"] if ":" in self._prefix else []

    def within(self, name: str) -> list[str]:
        """Returns a command prefix that runs a command in the node's network."""
        return ["ip", "netns", "exec", self._name_of(name)]

    def call[**P, T](self, name: str, function: Callable[P, T], *arguments: P.args, **named: P.kwargs) -> T:
        """Calls a function in a thread whose sockets belong to the node's network."""
        if name not in self._callers:
            self._callers[name] = ThreadPoolExecutor(_CALLS_AT_ONCE, name, _enter, (self._name_of(name),))
        return self._callers[name].submit(function, *arguments, **named).result()

    # Cutting and restoring links

    def cut(self, sender: str, receiver: str) -> None:
        """Drops all packets from the sender to the receiver."""
        self._neighbour(sender, "replace", self.address(receiver), "lladdr", _NOWHERE, "nud", "permanent")

    def mend(self, sender: str, receiver: str) -> None:
        self._neighbour(sender, "del", self.address(receiver))

    @contextmanager
    def split(self, *sides: Sequence[str]) -> Iterator[None]:
        """Drops all packets between different sides."""
        pairs = [(a, b) for side in sides for a in side for other in sides if other is not side for b in other]
        with self._all_cut(pairs):
            yield

    @contextmanager
    def deaf(self, node: str, to: Sequence[str]) -> Iterator[None]:
        """Drops all packets that the nodes in `to` send to `node`."""
        with self._all_cut([(sender, node) for sender in to]):
            yield

    @contextmanager
    def _all_cut(self, pairs: Sequence[tuple[str, str]]) -> Iterator[None]:
        for pair in pairs:
            self.cut(*pair)
        try:
            yield
        finally:
            for pair in pairs:
                self.mend(*pair)

    def _neighbour(self, name: str, action: str, *arguments: str) -> None:
        _ip("-n", self._name_of(name), "neigh", action, *arguments, "dev", "eth0")

    # Set-up

    def _name_of(self, name: str) -> str:
        return f"{self._tag}-{name}"

    def _namespace(self, name: str) -> str:
        namespace = self._name_of(name)
        _ip("netns", "add", namespace)
        self._made.append(namespace)
        _ip("-n", namespace, "link", "set", "lo", "up")
        return namespace

    def _plug_in(self, switch: str, name: str) -> None:
        namespace = self._namespace(name)
        _ip("-n", switch, "link", "add", "name", name, "type", "veth", "peer", "name", "eth0", "netns", namespace)
        _ip("-n", switch, "link", "set", name, "master", "bridge", "up")
        _ip("-n", namespace, "addr", "add", f"{self.address(name)}/{self._bits}", "dev", "eth0", *self._at_once)
        _ip("-n", namespace, "link", "set", "eth0", "up")


def _enter(namespace: str) -> None:
    """Moves only this thread into a namespace. Sockets stay in the network in which they were created."""
    fd = os.open(f"/run/netns/{namespace}", os.O_RDONLY | os.O_CLOEXEC)
    try:
        if _libc.setns(fd, _CLONE_NEWNET) != 0:
            code = ctypes.get_errno()
            raise OSError(code, os.strerror(code), namespace)
    finally:
        os.close(fd)


def _ip(*arguments: str) -> None:
    done = subprocess.run(["ip", *arguments], capture_output=True, text=True, timeout=60)
    if done.returncode != 0:
        raise NetworkError(f"ip {' '.join(arguments)}: {done.stderr.strip()}")
