"""Transient faults: killed and frozen nodes, cut links and skewed clocks. Each is undone after its duration.

Processes, Links and Clocks each offer several kinds of fault, which occur one at a time. A fault of Links may overlap
with a fault of another group.
"""

import os
import random
import signal
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, suppress
from typing import Protocol

Fault = Callable[[threading.Event], None]
"""Injects a fault and returns when it is over. Setting the event ends it early."""
STORAGE_ROLES = ("object-server", "container-server", "account-server")
LONGEST_S = 4.0
_CLOCKS_APART_S = 10
"""The clock difference between proxies that objstore guarantees to tolerate."""


class Log:
    """A timestamped log of faults. say: Also receives each line."""

    def __init__(self, say: Callable[[str], None] = lambda text: None) -> None:
        self._say = say
        self._began_s = time.monotonic()
        self.lines: list[str] = []

    def __call__(self, text: str) -> None:
        now_s = time.monotonic()
        self.lines.append(f"{now_s:.3f} (+{now_s - self._began_s:.1f} s) {text}")
        self._say(self.lines[-1])


class Nodes(Protocol):
    """A cluster whose processes can be killed and frozen."""

    nodes: list[str]

    def kill_node(self, node: str) -> None: ...

    def start_node(self, node: str) -> None: ...

    def pids(self, node: str | None = None, role: str | None = None) -> list[int]: ...

    def freeze(self, node: str, role: str | None = None) -> list[int]: ...

    def thaw(self, pids: Sequence[int]) -> None: ...


class Splitting(Protocol):
    """A cluster whose nodes have links that can be cut."""

    nodes: list[str]

    def split(self, *sides: Sequence[str]) -> AbstractContextManager[None]:
        """Drops all packets between different sides for the duration of the block."""

    def deaf(self, node: str, to: Sequence[str]) -> AbstractContextManager[None]:
        """Drops the packets that the nodes in `to` send to `node`. The other direction still works."""


class Timed(Nodes, Protocol):
    """A cluster whose nodes have separate clocks."""

    def set_clock(self, node: str, ahead_s: int) -> None:
        """Sets the node's clock offset, which applies from its next start."""


def one_after_another(kinds: Sequence[Fault], chance: random.Random, is_over: threading.Event) -> None:
    while not is_over.is_set():
        chance.choice(kinds)(is_over)
        is_over.wait(chance.uniform(0.1, 1.0))


def _last(chance: random.Random, is_over: threading.Event, longest_s: float) -> None:
    is_over.wait(chance.uniform(0.2, longest_s))


class Processes:
    """Process faults.

    victims: The nodes that may be affected. The proxy of any node may be affected too.
    longest_s: The maximum duration of a fault, excluding a node's start-up time.
    """

    def __init__(
        self, target: Nodes, victims: Sequence[str], chance: random.Random, log: Log, longest_s: float = LONGEST_S
    ) -> None:
        self._target = target
        self._victims = victims
        self._random = chance
        self._log = log
        self._longest_s = longest_s
        self.kinds: list[Fault] = [
            self._node_killed,
            self._node_killed,
            self._some_nodes_killed,
            self._node_frozen,
            self._role_frozen,
            self._proxy_frozen,
            self._server_killed,
            self._daemons_killed,
            self._proxy_killed,
        ]

    def _node(self) -> str:
        return self._random.choice(self._victims)

    def _node_killed(self, is_over: threading.Event) -> None:
        self._killed([self._node()], is_over)

    def _some_nodes_killed(self, is_over: threading.Event) -> None:
        self._killed(self._random.sample(self._victims, min(2, len(self._victims))), is_over)

    def _killed(self, nodes: list[str], is_over: threading.Event) -> None:
        self._log(f"kill -9 of {' and '.join(nodes)}")
        for node in nodes:
            self._target.kill_node(node)
        _last(self._random, is_over, self._longest_s)
        for node in nodes:
            self._target.start_node(node)
        self._log(f"{' and '.join(nodes)} serve again")

    def _node_frozen(self, is_over: threading.Event) -> None:
        node = self._node()
        self._frozen(node, self._target.freeze(node), is_over)

    def _role_frozen(self, is_over: threading.Event) -> None:
        node, role = self._node(), self._random.choice(STORAGE_ROLES)
        self._frozen(f"{node} {role}", self._target.freeze(node, role), is_over)

    def _proxy_frozen(self, is_over: threading.Event) -> None:
        """Freezes a proxy, which later resumes in the middle of a request with outdated state."""
        pids = self._target.pids(role="proxy-server")
        if pids:
            pid = self._random.choice(pids)
            os.kill(pid, signal.SIGSTOP)
            self._frozen(f"proxy-server pid {pid}", [pid], is_over)

    def _frozen(self, who: str, pids: Sequence[int], is_over: threading.Event) -> None:
        self._log(f"SIGSTOP of {who}")
        _last(self._random, is_over, self._longest_s)
        self._target.thaw(pids)
        self._log(f"SIGCONT of {who}")

    def _server_killed(self, is_over: threading.Event) -> None:
        self._kill_one(self._node(), self._random.choice(STORAGE_ROLES))

    def _daemons_killed(self, is_over: threading.Event) -> None:
        self._kill_one(self._node(), "daemons")

    def _proxy_killed(self, is_over: threading.Event) -> None:
        self._kill_one(None, "proxy-server")

    def _kill_one(self, node: str | None, role: str) -> None:
        pids = self._target.pids(node, role)
        if pids:
            pid = self._random.choice(pids)
            self._log(f"kill -9 of {role} {node or ''} pid {pid}")
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


class Links:
    """Link faults. victims: The nodes that may be cut off from others."""

    def __init__(
        self,
        splitting: Splitting,
        victims: Sequence[str],
        chance: random.Random,
        log: Log,
        longest_s: float = LONGEST_S,
    ) -> None:
        self._splitting = splitting
        self._victims = victims
        self._random = chance
        self._log = log
        self._longest_s = longest_s
        self.kinds: list[Fault] = [self._split, self._split, self._node_deaf, self._node_mute]

    def _split(self, is_over: threading.Event) -> None:
        at_most = min(len(self._victims), len(self._splitting.nodes) // 2)
        side = self._random.sample(self._victims, self._random.randint(1, at_most))
        others = [node for node in self._splitting.nodes if node not in side]
        self._log(f"split {side} | {others}")
        with self._splitting.split(side, others):
            _last(self._random, is_over, self._longest_s)
        self._log("split healed")

    def _node_deaf(self, is_over: threading.Event) -> None:
        node, others = self._pair()
        self._log(f"nothing of {', '.join(others)} arrives at {node}")
        with self._splitting.deaf(node, others):
            _last(self._random, is_over, self._longest_s)
        self._log(f"{node} hears again")

    def _node_mute(self, is_over: threading.Event) -> None:
        node, others = self._pair()
        self._log(f"nothing of {node} arrives at {', '.join(others)}")
        with ExitStack() as cut:
            for other in others:
                cut.enter_context(self._splitting.deaf(other, [node]))
            _last(self._random, is_over, self._longest_s)
        self._log(f"{node} is heard again")

    def _pair(self) -> tuple[str, list[str]]:
        """Chooses a victim and some other nodes."""
        node = self._random.choice(self._victims)
        others = [other for other in self._splitting.nodes if other != node]
        return node, self._random.sample(others, self._random.randint(1, len(others)))


class Clocks:
    def __init__(self, target: Timed, victims: Sequence[str], chance: random.Random, log: Log) -> None:
        self._target = target
        self._victims = victims
        self._random = chance
        self._log = log
        self.kinds: list[Fault] = [self._moved]

    def _moved(self, is_over: threading.Event) -> None:
        """Restarts a node with a new clock offset, which lasts until another one is chosen."""
        node, ahead_s = self._random.choice(self._victims), self._random.choice((-1, 0, 1)) * _CLOCKS_APART_S // 2
        self._log(f"kill -9 of {node}, whose clock will be {ahead_s:+} s wrong")
        self._target.set_clock(node, ahead_s)
        self._target.kill_node(node)
        self._target.start_node(node)
        self._log(f"{node} serves again")
