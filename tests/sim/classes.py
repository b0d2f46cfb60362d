"""The mix `classes`: the clients of the mix `buckets` share names whose bodies move between storage classes.

Some uploads name a class. Daemons on all nodes keep moving objects to either of two classes, and are killed now and
then. With even seeds, the containers also move between policies. In addition to the properties of buckets.py, exactly
the bodies of the remaining stubs must be left after a sweep.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any

import eventlet

from objstore.core.errors import DomainError
from objstore.core.row_etag import PLACED, STORAGE_CLASS
from objstore.core.stubs import BODIES_ACCOUNT, BodyContainer, Stub
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.moves import MOVES
from objstore.proxy.adapter.listing_rows import pop_parameters, rewrite_listing
from objstore.proxy.server.handlers.stub_put import CLASS_KEY
from objstore.proxy.server.mover import transition
from tests.sim import buckets
from tests.sim.clients import ACCOUNT
from tests.sim.conversation import CHURNED, STAYS
from tests.sim.host import HOST, Ended
from tests.sim.nodes import Node, make_proxy
from tests.sim.world import World

_CLASSES = ("COLD", "COLDER")
_ACCOUNT = ACCOUNT.rpartition("/")[2]
_NAMES = [(_ACCOUNT, *path.split("/")) for path in buckets.OBJECTS]


class ClassChanges(buckets.BucketMoves):
    """One run."""

    def __init__(self, world: World, seed: int, faults: Sequence[str]) -> None:
        super().__init__(world, seed, faults)
        self._has_moves = seed % 2 == 0

    def _with_slow_uploads(self, app: Any) -> Any:
        slow = super()._with_slow_uploads(app)

        def with_class(environ: dict[str, Any], start_response: Any) -> Any:
            if environ["REQUEST_METHOD"] == "PUT" and environ["PATH_INFO"].count("/") > 3:
                if self._chance.random() < 0.3:
                    environ[CLASS_KEY] = self._chance.choice(_CLASSES)
            if environ["REQUEST_METHOD"] == "GET" and environ["PATH_INFO"].count("/") == 3:
                return rewrite_listing(slow, environ, start_response, b"; ", _hide_class)
            return slow(environ, start_response)

        return with_class

    def _operate(self) -> None:
        daemons = [eventlet.spawn(self._run_transitions, node) for node in self._world.nodes]
        if self._has_moves:
            eventlet.sleep(self._chance.uniform(0, 40))
            super()._operate()
        for each in daemons:
            each.wait()

    def _run_transitions(self, node: Node) -> None:
        chance = self._chance

        def run() -> None:
            environ = InternalClient(make_proxy(node.swift_dir), "transitions").services()
            for _ in range(4):
                names, storage_class = chance.choice(_NAMES), chance.choice(_CLASSES)
                with suppress(DomainError):
                    is_done = environ[MOVES].transition(environ, names, None, storage_class)
                    HOST.trace(f"{node.name} transition of {names[2]} to {storage_class}: {is_done}")
                eventlet.sleep(chance.choice((0.0, 0.05, 2.0)))

        while not self._is_over:
            eventlet.sleep(chance.uniform(1, 20))
            if node.is_up:
                with suppress(Ended):
                    node.processes["daemons"].run(run)

    def _leftovers(self) -> Iterator[str]:
        problems = list(super()._leftovers())
        yield from problems
        if not problems:  # The cluster has healed, as it has when a body is older than reclaim_age.
            client = InternalClient(self._world.proxies[0].app, "sweep")
            environ = client.services()
            for owner, stub in _bodies(client):
                environ[MOVES].settle(environ, owner, stub)
            transitions = environ[MOVES]._transitions
            stubs = {
                (names, stub)
                for names in _NAMES
                for policy in self._world.policies
                if (stub := Stub.of(transitions._form(environ, names, policy.index).headers))
            }
            bodies = set(_bodies(client))
            yield from (f"{names} has lost the body of {stub}" for names, stub in stubs - bodies)
            # A body stays while another stub has the timestamp of its own, because replicas may differ.
            taken = {(names, stub.transition_stamp) for names, stub in stubs if stub.transition_stamp}
            for names, stub in bodies - stubs:
                if (names, stub.transition_stamp) not in taken:
                    yield f"{names} has the unused body {stub}"


def _hide_class(row: dict[str, Any]) -> None:
    """Does what the filter slo does in a real pipeline."""
    pop_parameters(row, (STORAGE_CLASS, PLACED))


def _bodies(client: InternalClient) -> list[tuple[tuple[str, str, str], Stub]]:
    containers = [
        Stub(1, name, "", 0, "").body((_ACCOUNT, own, ""))[1] for name in _CLASSES for own in (STAYS, CHURNED)
    ]
    return [
        BodyContainer.parse(container).stub_of(row["name"], row["bytes"], row["hash"])
        for container in containers
        for page in client.pages(f"/v1/{BODIES_ACCOUNT}/{container}")
        for row in page.rows
    ]


# Mutations


def _released_without_check() -> None:
    """A transition deletes the bodies that it has dealt with, whether or not a stub refers to them."""
    transition.Transitions.settle = lambda self, environ, owner, stub, *_, **__: self._bodies.release(
        environ, owner, stub
    )


MUTATIONS: dict[str, Callable[[], None]] = {"bodies released without a check": _released_without_check}
