"""The mix `buckets`: clients share a few names while their containers move back and forth between two policies.

An operator starts a move, and the next one either when that has ended or in the middle of it. The container-movers run
on all nodes, and are killed now and then. Some uploads take so long that they outlast a phase, or a whole move. Four
properties are checked:

    consistency    judge.py finds an order that explains the responses, including reads of every name at the end
    availability   without faults, no request about an object or a listing of the permanent container fails
    progress       the last move ends once the faults are over
    cleanliness    the other policy then has no object, and the account books everything under the right policy
"""

import json
import random
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any

import eventlet

from objstore.backend.consistency import object_forms
from objstore.core.errors import DomainError
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.moves import MOVES
from objstore.jobs.move import daemon
from objstore.proxy.server.handlers.object_change import ObjectChanges
from objstore.proxy.server.mover import conversion
from objstore.runtime.shared_memory import generations
from tests.sim.clients import ACCOUNT
from tests.sim.conversation import CHURNED, CLIENTS, STAYS, Conversation, Request
from tests.sim.host import HOST, Ended
from tests.sim.judge import violations
from tests.sim.moving import failed_requests
from tests.sim.nodes import MOVER, RECONCILER, REPLICATORS, Node
from tests.sim.operations import Condition, Operation, Verb
from tests.sim.reads import Simulated
from tests.sim.troubles import Troubles
from tests.sim.world import World
from tests.support.storage_nodes import ProxyClient

_ACCOUNT = ACCOUNT.rpartition("/")[2]
_BUSY, _QUIET = [f"{STAYS}/o{number}" for number in range(3)], [f"{STAYS}/q{number}" for number in range(CLIENTS)]
"""All clients write the busy names. Each quiet one changes rarely, so that the mover and not a client converts it."""
OBJECTS = [*_BUSY, *_QUIET, f"{CHURNED}/o"]
_STEPS = 14
_PAUSES_S = (0.0, 0.0, 0.3, 2.0, 5.0, 9.0)
STREAMED = 70_000
_SIZES = (40, 6000, STREAMED)
_UPLOADS_S = (0.0, 3.0, 12.0, 24.0, 30.0)
_FAULTS_BEGIN_S = 45.0
_ROUNDS_AT_MOST = 8


def script(seed: int, client: int) -> Iterator[tuple[float, list[Request]]]:
    """Writes of every kind, each followed by reads through the other proxy."""
    chance = random.Random(f"client {client} of {seed}")
    if client == CLIENTS:
        yield 0.0, [Request(Verb.GET, each, 0, is_listing="/" not in each) for each in (*OBJECTS, STAYS, CHURNED)]
        return
    yield 0.0, [Request(Verb.PUT, _QUIET[client], 0, f"{client}.first", chance.choice(_SIZES))]
    for step in range(_STEPS):
        here, there = chance.sample((0, 1), 2)
        path = chance.choices(([*_BUSY], _QUIET, OBJECTS[-1:]), (7, 2, 1))[0]
        path, tag, size = chance.choice(path), f"{client}.{step}", chance.choice(_SIZES)
        writes = chance.choices(
            (
                [],
                [Request(Verb.PUT, path, here, tag, size)],
                [Request(Verb.POST, path, here, tag)],
                [Request(Verb.DELETE, path, here)],
                [Request(Verb.PUT, path, here, tag, size, condition=Condition(is_none=True))],
                [Request(Verb.PUT, _BUSY[0], here, tag, _SIZES[0], is_swap=True)],
                [Request(verb, each, here, tag * (verb is Verb.PUT)) for verb, each in _RECREATION],
            ),
            (2, 6, 5, 3, 2, 1, 0.3),
        )[0]
        reads = [Request(Verb.GET, path, there), Request(Verb.GET, chance.choice(_QUIET), there)]
        if chance.random() < 0.3:
            reads.append(Request(Verb.GET, path.partition("/")[0], there, is_listing=True))
        yield chance.choice(_PAUSES_S) + chance.uniform(0, 0.05), [*writes, *reads]


_RECREATION = ((Verb.DELETE, OBJECTS[-1]), (Verb.DELETE, CHURNED), (Verb.PUT, CHURNED))


class BucketMoves:
    """One run. The world has two policies, and has been started with strong consistency."""

    def __init__(self, world: World, seed: int, faults: Sequence[str]) -> None:
        self._world = world
        self._chance = random.Random(f"moves of {seed}")
        self._faults = faults
        self._troubles = Troubles(world, seed)
        self._conversation = Conversation(Simulated(world), seed, script)
        self._is_over = False

    def run(self) -> tuple[list[Operation], list[str], list[str]]:
        """Returns the history, the problems and their kinds."""
        world, conversation = self._world, self._conversation
        for proxy in world.proxies:
            generations._shared = None  # Each proxy is on its own node.
            proxy.wrap = self._with_slow_uploads
            proxy.start()
        conversation.make_containers()
        faults = eventlet.spawn_after(self._chance.uniform(0, _FAULTS_BEGIN_S), self._troubles.begin, self._faults)
        others = [eventlet.spawn(self._operate), *(eventlet.spawn(self._run_mover, node) for node in world.nodes)]
        for each in [eventlet.spawn(conversation.talk, client) for client in range(CLIENTS)]:
            each.wait()
        self._is_over = True
        for each in (faults, *others):
            each.wait()
        self._troubles.end()
        own = [each for each in conversation.operations if each.path.startswith(STAYS)]
        failed = [] if self._faults else failed_requests(own)
        left = self._settle()
        conversation.talk(CLIENTS)
        found = violations(conversation.operations)
        kinds = [each.kind.value for each in found] + ["a request that failed"] * len(failed)
        return conversation.operations, [*map(str, found), *failed, *left], kinds + ["an unclean end"] * len(left)

    def _with_slow_uploads(self, app: Any) -> Any:
        def slow(environ: dict[str, Any], start_response: Any) -> Any:
            if environ.get("CONTENT_LENGTH") == str(STREAMED):
                environ["wsgi.input"] = SlowBody(environ["wsgi.input"], self._chance.choice(_UPLOADS_S))
            return app(environ, start_response)

        return slow

    def _call(self, call: Callable[[Any, dict[str, Any]], Any]) -> Any:
        """Calls call(MoveService, environ) in a proxy. Returns None if the container's servers are unavailable."""
        proxy = self._world.proxies[0]

        def run() -> Any:
            environ = InternalClient(proxy.app, "operator").services()
            return call(environ[MOVES], environ)

        with suppress(DomainError, Ended):
            return proxy.process.run(run)
        return None

    def _record(self, container: str) -> Any:
        return self._call(lambda moves, environ: moves.read(environ, _ACCOUNT, container))

    def _operate(self) -> None:
        chance = self._chance
        eventlet.sleep(chance.uniform(1, 8))
        while not self._is_over:
            for container in (STAYS, CHURNED):
                seen = self._record(container)
                if seen is not None and chance.random() < (0.08 if seen.info.is_moving else 0.4):
                    move = seen.info.move
                    wanted = 1 - (seen.info.policy_index if move is None else move.target)
                    HOST.trace(f"{container} is sent to policy {wanted}")
                    self._call(lambda moves, environ: moves._records.direct(environ, _ACCOUNT, container, wanted))  # noqa: B023
            eventlet.sleep(chance.uniform(1, 8))

    def _run_mover(self, node: Node) -> None:
        while not self._is_over:
            eventlet.sleep(self._chance.uniform(0.5, 3))
            if self._faults and self._chance.random() < 0.15:
                eventlet.spawn_after(self._chance.uniform(0, 8), node.restart_daemons)
            if counts := node.run_pass(MOVER):
                HOST.trace(f"{node.name} {MOVER} {counts}")

    def _settle(self) -> list[str]:
        """Ends the faults, runs the daemons, and returns what is still wrong."""
        eventlet.sleep(61)
        self._world.heal()
        problems: list[str] = []
        for _ in range(_ROUNDS_AT_MOST):
            for name in ("object-updater", *REPLICATORS, MOVER, RECONCILER, "container-updater"):
                for node in self._world.nodes:
                    node.run_pass(name)
            eventlet.sleep(61)
            problems = self._world.proxies[0].process.run(lambda: list(self._leftovers()))
            if not problems:
                break
        return problems

    def _leftovers(self) -> Iterator[str]:
        client = ProxyClient(self._world.proxies[0].app)
        totals = {policy.name: 0 for policy in self._world.policies}
        for container in (STAYS, CHURNED):
            listing = client.get(f"{ACCOUNT}/{container}", query="format=json")
            if listing.status == 404:
                continue
            if " done " not in listing.headers.get("x-container-sysmeta-objstore-move", " done "):
                yield f"the move of {container} has not ended"
            index, rows = int(listing.headers["x-backend-storage-policy-index"]), json.loads(listing.body)
            totals[listing.headers["x-storage-policy"]] += sum(row["bytes"] for row in rows)
            for path in (each for each in OBJECTS if each.startswith(f"{STAYS}/") and container == STAYS):
                if client.head(f"{ACCOUNT}/{path}", {"x-backend-storage-policy-index": str(1 - index)}).status != 404:
                    yield f"{path} is still in policy {1 - index}"
                etag = client.head(f"{ACCOUNT}/{path}").headers.get("etag")
                if etag != next((row["hash"] for row in rows if f"{STAYS}/{row['name']}" == path), None):
                    yield f"{path} has the ETag {etag}, which is not what the listing shows"
        headers = client.head(ACCOUNT).headers
        booked = {name: int(headers.get(f"x-account-storage-policy-{name}-bytes-used", 0)) for name in totals}
        if booked != totals:
            yield f"the account has {booked}, and its containers have {totals}"


class SlowBody:
    """A request body that stalls before its end, for at most 15 s at a time."""

    def __init__(self, body: Any, stall_s: float) -> None:
        self._body = body
        self._stall_s = stall_s

    def readinto(self, buffer: memoryview) -> int:
        pause_s = min(self._stall_s, 15.0)
        self._stall_s -= pause_s
        eventlet.sleep(pause_s)
        return self._body.readinto(buffer[:1] if pause_s else buffer)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._body, name)


# Mutations


def _late_uploads_ignored() -> None:
    """An upload ends in the policy in which it began, without another look at the container."""
    ObjectChanges.with_current_move = lambda self, change: change
    ObjectChanges.is_visible = ObjectChanges.is_listed


def _retired_without_metadata() -> None:
    """The original is retired as soon as its body has been copied, even if a POST has changed it since."""
    step, steps = object_forms.conversion_step, object_forms.ConversionStep
    conversion._different_header = lambda source, target: None
    conversion.conversion_step = lambda *state: steps.RETIRE if step(*state) is steps.COPY_METADATA else step(*state)


def _scans_skipped() -> None:
    """The mover ends each phase without converting anything."""
    daemon.ContainerMover._scan = lambda *_: True


MUTATIONS = {
    "late uploads ignored": _late_uploads_ignored,
    "retired without metadata": _retired_without_metadata,
    "scans skipped": _scans_skipped,
}
