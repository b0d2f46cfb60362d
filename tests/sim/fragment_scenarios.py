"""Directed scenarios for erasure coding. Each is a mix that sets up the one state in which a rule matters.

Random faults rarely reach these states, because the next write or a reconstructor repairs them first. Here no daemon
runs unless the scenario starts it. The seed chooses the ring, the roles of the primaries and the sizes of the bodies.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any
from unittest.mock import patch

import eventlet

from objstore.object.context import ObjectContext
from objstore.storage.resolve import resolve, versions_of
from tests.sim.clients import ACCOUNT, CONTAINERS, OBJECTS, Clients
from tests.sim.history import Fate, History, Write
from tests.sim.host import HOST, current_process
from tests.sim.nodes import RECONSTRUCTOR, Node
from tests.sim.world import World

_ERRORS_FORGOTTEN_S = 61.0
_COMMIT_S = 0.3
"""Long enough for both phases of a PUT, and too short for any of the proxy's timeouts."""


class FragmentScenario:
    """One object of a strongly consistent cluster. Each public method is a scenario, and yields the problems."""

    def __init__(self, world: World) -> None:
        assert world.scheme is not None, "this mix needs --scheme"
        self._world = world
        self._scheme = world.scheme
        self._history = History()
        self._clients = Clients(world, self._history)
        names = HOST.random.choice(CONTAINERS), HOST.random.choice(OBJECTS)
        self._path = "/".join((ACCOUNT, *names))
        ring, nodes = world.ring("object"), {node.ip: node for node in world.nodes}
        partition = ring.partition(world.secrets.digest("AUTH_a", *names))
        self._primaries = [nodes[each.device.ip] for each in ring.primaries(partition)]
        (self._handoff,) = (node for node in world.nodes if node not in self._primaries)

    def short_write(self) -> Iterator[str]:
        """An overwrite reaches only k primaries, and one of them then stops. The object must still be readable."""
        self._create()
        holder, *absent = HOST.random.sample(self._primaries, 1 + self._scheme.parity_fragments)
        self._stop([*absent, self._handoff])
        self._put()
        self._start(absent)
        self._stop([holder])
        yield from self._check_read(self._history.possible(self._path))

    def lone_commit(self) -> Iterator[str]:
        """Only one primary commits an overwrite, and it stops after a read. The next read must not go back."""
        self._create()
        committer = HOST.random.choice(self._primaries[: self._scheme.data_fragments])  # Every read queries these.
        write = self._put_with_one_commit(committer)
        assert [node for node in self._primaries if _has_committed(node, write)] == [committer]
        yield from self._check_read([write])
        self._stop([committer])
        yield from self._check_read([write])

    def lost_fragment(self) -> Iterator[str]:
        """One primary misses a new object, another loses it, and m others stop. A read must not return 404."""
        self._clients.prepare()
        behind, victim, *silent = HOST.random.sample(self._primaries, 2 + self._scheme.parity_fragments)
        self._stop([behind])
        write = self._acknowledged_put()
        self._start([behind])
        victim.crash(has_power_cut=False)
        for disk in victim.disks:
            victim.empty(disk)
        victim.start()
        self._reconstruct(victim)  # Only the reconstructors of the other primaries would rebuild its fragment.
        self._stop([*silent, self._handoff])
        yield from self._check_read([write], may_fail=True)

    def handoff_fragment(self) -> Iterator[str]:
        """A handoff must keep a fragment until its primary has it. The object then tolerates m failures."""
        self._clients.prepare()
        behind, *silent = HOST.random.sample(self._primaries, 1 + self._scheme.parity_fragments)
        handoff = self._handoff
        self._stop([behind])
        write = self._acknowledged_put()
        assert _has_committed(handoff, write)
        self._reconstruct(handoff)
        self._start([behind])
        self._reconstruct(handoff)
        self._stop([*silent, handoff])
        yield from self._check_read([write])

    def _create(self) -> None:
        self._clients.prepare()
        self._acknowledged_put()

    def _put(self) -> Write:
        return self._clients.put(self._world.proxies[0], self._path, may_expire=False)

    def _acknowledged_put(self) -> Write:
        write = self._put()
        assert write.fate is Fate.ACKNOWLEDGED, write
        return write

    def _put_with_one_commit(self, committer: Node) -> Write:
        """Cuts the proxy's link to each other primary as soon as that has its fragment, and then kills the proxy."""
        network, proxy, describe = self._world.network, self._world.proxies[0], ObjectContext.fragment

        def on_prepare(*arguments: Any, **options: Any) -> Any:
            # The container servers stay reachable, because the proxy may wait for the row before it sends a commit.
            if (server := current_process()).node is not committer:
                network.block(proxy.name, server.name)
            return describe(*arguments, **options)

        with patch.object(ObjectContext, "fragment", on_prepare):
            writing = eventlet.spawn(self._put)
            eventlet.sleep(_COMMIT_S)
            proxy.process.kill()
            network.cut(proxy.process)
        self._world.heal()
        return writing.wait()

    def _stop(self, nodes: Sequence[Node]) -> None:
        """Stops only the object servers, so that no request fails for lack of its container."""
        for node in nodes:
            node.stop_server("object")

    def _start(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            node.restart_server("object")

    def _reconstruct(self, node: Node) -> None:
        """Runs two passes, because the first one on an empty drive may only record that the drive is stale."""
        for _ in range(2):
            eventlet.sleep(_ERRORS_FORGOTTEN_S)
            HOST.trace(f"{node.name} {RECONSTRUCTOR} {node.run_pass(RECONSTRUCTOR)}")

    def _check_read(self, allowed: Sequence[Write], *, may_fail: bool = False) -> Iterator[str]:
        """Checks that a GET returns one of these writes. With may_fail, a 503 is correct too."""
        eventlet.sleep(_ERRORS_FORGOTTEN_S)
        found = self._clients.ask(self._clients.any_proxy(), "GET", self._path, {})
        expected = "; ".join(map(str, allowed))
        if found is None or found.status != 200:
            if not (may_fail and found is not None and found.status == 503):
                yield f"{self._path}: a read got {found and found.status}; expected one of: {expected}"
        elif (stamp := found.headers["x-timestamp"], found.body) not in map(_version_of, allowed):
            yield f"{self._path}: a read got {len(found.body)} B @{stamp}; expected one of: {expected}"


SCENARIOS: dict[str, Callable[[FragmentScenario], Iterator[str]]] = {
    "short-write": FragmentScenario.short_write,
    "lone-commit": FragmentScenario.lone_commit,
    "lost-fragment": FragmentScenario.lost_fragment,
    "handoff-fragment": FragmentScenario.handoff_fragment,
}


def _version_of(write: Write) -> tuple[str, bytes]:
    return write.timestamp.internal, write.content


def _has_committed(node: Node, write: Write) -> bool:
    stored = [each for disk in node.disks for each in node.store.replicas(node.root / disk, 0)]
    return any(versions_of(resolve(each.names)).committed == write.timestamp for each in stored)
