"""The mix `reads`, in which clients write a few names through several proxies and read them back immediately.

conversation.py generates the requests, and judge.py finds the impossible responses.

The behaviour of each fault also depends only on the seed, so a seed produces the same requests with fewer faults. All
node faults affect the same node, so two of each partition's three primaries stay healthy. Only `in-turns` and
`left-behind` also affect other nodes.
"""

from collections.abc import Mapping

import eventlet

from objstore.proxy.middleware.objects.copy import filter_factory as copy_factory
from objstore.runtime.shared_memory import generations
from tests.sim.clients import ACCOUNT, Clients
from tests.sim.conversation import CLIENTS, Answer, Conversation, Script
from tests.sim.history import History
from tests.sim.host import HOST
from tests.sim.world import World

_STREAMED_BYTES = 66_000
"""A proxy streams a body of this size, and prepares and commits its fragments in another way than a small one's."""


class Simulated:
    """A Site of conversation.py, in simulated time."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._clients = Clients(world, History())
        self._last_s = 0.0

    def name(self, proxy: int) -> str:
        return self._world.proxies[proxy].name

    def ask(
        self, proxy: int, method: str, path: str, headers: Mapping[str, str], body: bytes, *, is_listing: bool
    ) -> Answer | None:
        target = f"{ACCOUNT}/{path}{'?' * is_listing}"
        if method == "PUT" and "/" in path:
            self._world.on_put(self._world.proxies[proxy])
        return self._clients.ask(self._world.proxies[proxy], method, target, headers, body)

    def moment(self) -> float:
        self._last_s = max(HOST.now_s, self._last_s + 1e-6)
        return self._last_s

    def wait(self, seconds: float) -> None:
        eventlet.sleep(seconds)


def converse(world: World, seed: int, script: Script) -> Conversation:
    """Runs the clients, and returns the conversation that has their history."""
    for proxy in world.proxies:
        # Each proxy is on its own node, so they must not learn of each other's changes through shared memory.
        generations._shared = None
        proxy.wrap = copy_factory({"swift_dir": str(proxy.swift_dir)})
        proxy.start()
    is_streamed = world.scheme is not None and seed % 3 == 0
    conversation = Conversation(Simulated(world), seed, script, _STREAMED_BYTES if is_streamed else 0)
    conversation.make_containers()
    for each in [eventlet.spawn(conversation.talk, client) for client in range(CLIENTS)]:
        each.wait()
    return conversation
