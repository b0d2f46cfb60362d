"""The mix `shards`: containers are split and merged while clients write, list, delete and recreate them.

A shard holds at most SHARD_SIZE names, and the clients alternately fill and empty their containers. The
container-sharders run on all nodes, stall after a copy, and are killed now and then. Some uploads outlast a whole
change. Four properties are checked:

    consistency    judge.py finds an order that explains the responses, including listings and container deletions
    availability   without faults, no request about an object or a listing of the permanent container fails
    progress       once the faults are over, no change is left and no shard is too large
    cleanliness    listings and counts then match the objects, and only listed databases have rows or are in use
"""

import json
import random
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from typing import Any

import eventlet

from objstore.backend.peers.shards import ShardPeers
from objstore.core.names import SHARDS_PREFIX
from objstore.core.wire.shard_range import ShardState
from objstore.core.wire.shard_routes import ShardRoutes
from objstore.proxy.server.shards.write_rule import WriteRule
from objstore.runtime.disk.sql import Connection
from objstore.runtime.shared_memory import generations
from tests.sim.buckets import STREAMED, SlowBody
from tests.sim.clients import ACCOUNT
from tests.sim.conversation import CHURNED, CLIENTS, STAYS, Conversation, Request
from tests.sim.host import HOST
from tests.sim.judge import violations
from tests.sim.moving import failed_requests
from tests.sim.nodes import REPLICATORS, SHARDER, Node
from tests.sim.operations import CLOCKS_APART_S, Condition, Operation, Verb
from tests.sim.reads import Simulated
from tests.sim.troubles import Troubles
from tests.sim.world import World
from tests.support.storage_nodes import ProxyClient

SHARD_SIZE = 4
_NAMES = {STAYS: [f"{STAYS}/o{number:02}" for number in range(16)], CHURNED: [f"{CHURNED}/o{n}" for n in range(6)]}
_PHASES, _STEPS = (0.9, 0.05, 0.8), 12
"""The share of PUTs among the PUTs and DELETEs of each phase, and the steps of one client in a phase."""
_PAUSES_S = (0.0, 0.2, 0.5, 1.0, 2.0, 3.0)
_UPLOADS_S = (0.0, 2.0, 5.0, 9.0)
_STALLS_S = (0.0, 1.0, 3.0)
_FAULTS_BEGIN_S = 30.0
_ROUNDS_AT_MOST = 14
"""A restored replica of the account can bring back old counts, which last until the root repeats its report."""


def script(seed: int, client: int) -> Iterator[tuple[float, list[Request]]]:
    """Writes of every kind, each followed by a listing through the other proxy. Client 0 has the churned container."""
    chance = random.Random(f"client {client} of {seed}")
    if client == CLIENTS:
        yield 0.0, [Request(Verb.GET, each, 0, is_listing=True) for each in _NAMES]
        return
    if client == 0:
        yield from _churn(chance)
        return
    for step in range(len(_PHASES) * _STEPS):
        here, there = chance.sample((0, 1), 2)
        own = _NAMES[STAYS][client - 1 :: CLIENTS - 1]
        path = chance.choices((own[step % len(own)], chance.choice(_NAMES[STAYS]), _NAMES[CHURNED][0]), (16, 3, 1))[0]
        tag, size = f"{client}.{step}", chance.choice((40, 40, 40, STREAMED))
        write = Request(Verb.DELETE, path, here)
        if chance.random() < _PHASES[step // _STEPS]:
            creation = Request(Verb.PUT, path, here, tag, size, condition=Condition(is_none=True))
            others = [creation, Request(Verb.POST, path, here, tag)]
            write = chance.choices([Request(Verb.PUT, path, here, tag, size), *others], (8, 1, 1))[0]
        listing = Request(Verb.GET, path.partition("/")[0], there, is_listing=True)
        yield chance.choice(_PAUSES_S) + chance.uniform(0, 0.05), [write, listing]


def _churn(chance: random.Random) -> Iterator[tuple[float, list[Request]]]:
    """Fills the container, and later empties, deletes and recreates it without a pause."""
    names, listing = _NAMES[CHURNED], Request(Verb.GET, CHURNED, 1, is_listing=True)
    for turn in range(4):
        yield 0.0, [*(Request(Verb.PUT, each, 0, f"{turn} {each}", 40) for each in names), listing]
        deletions = [Request(Verb.DELETE, each, chance.randrange(2)) for each in chance.sample(names, len(names))]
        removal = Request(Verb.DELETE, CHURNED, chance.randrange(2))
        recreation = Request(Verb.PUT, CHURNED, chance.randrange(2), str(turn))
        yield chance.uniform(1, 14), [*deletions[:-1], removal, deletions[-1], removal, recreation, listing]


class Sharding:
    """One run. The world has been started with strong consistency."""

    def __init__(self, world: World, seed: int, faults: Sequence[str]) -> None:
        self._world = world
        self._chance = random.Random(f"shards of {seed}")
        self._faults = faults
        self._troubles = Troubles(world, seed)
        self._conversation = Conversation(Simulated(world), seed, script)
        self._counts: Counter[str] = Counter()
        self._is_over = False

    def run(self) -> tuple[list[Operation], list[str], list[str]]:
        """Returns the history, the problems and their kinds."""
        world, conversation = self._world, self._conversation
        self._prepare()
        conversation.make_containers()
        faults = eventlet.spawn_after(self._chance.uniform(0, _FAULTS_BEGIN_S), self._troubles.begin, self._faults)
        sharders = [eventlet.spawn(self._run_sharder, node) for node in world.nodes]
        for each in [eventlet.spawn(conversation.talk, client) for client in range(CLIENTS)]:
            each.wait()
        self._is_over = True
        for each in (faults, *sharders):
            each.wait()
        self._troubles.end()
        HOST.trace(f"beside the clients: {self._counts['splits']} splits, {self._counts['merges']} merges")
        own = [each for each in conversation.operations if each.path.startswith(STAYS)]
        failed = [] if self._faults else failed_requests(own)
        left = self._settle() + ["no container was split"] * (not self._faults and not self._counts["splits"])
        conversation.talk(CLIENTS)
        found = violations(conversation.operations)
        kinds = [each.kind.value for each in found] + ["a request that failed"] * len(failed)
        return conversation.operations, [*map(str, found), *failed, *left], kinds + ["an unclean end"] * len(left)

    def _prepare(self) -> None:
        chance, copy = self._chance, ShardPeers.copy

        def stalling_copy(*arguments: Any) -> Any:
            status = copy(*arguments)
            eventlet.sleep(chance.choice(_STALLS_S))
            return status

        ShardPeers.copy = stalling_copy
        for proxy in self._world.proxies:
            generations._shared = None  # Each proxy is on its own node.
            proxy.wrap = self._with_slow_uploads
            proxy.start()
        for node in self._world.nodes:
            node.daemon_settings[SHARDER] = {"shard_size": str(SHARD_SIZE), "takeover_time": "3"}
            if "clocks" in self._faults:
                node.skew_s = chance.uniform(-CLOCKS_APART_S, 0)
                for process in node.processes.values():
                    process.skew_s = node.skew_s

    def _with_slow_uploads(self, app: Any) -> Any:
        def slow(environ: dict[str, Any], start_response: Any) -> Any:
            if environ.get("CONTENT_LENGTH") == str(STREAMED):
                environ["wsgi.input"] = SlowBody(environ["wsgi.input"], self._chance.choice(_UPLOADS_S))
            return app(environ, start_response)

        return slow

    def _run_sharder(self, node: Node) -> None:
        while not self._is_over:
            eventlet.sleep(self._chance.uniform(0.5, 3))
            if self._faults and self._chance.random() < 0.15:
                eventlet.spawn_after(self._chance.uniform(0, 5), node.restart_daemons)
            if counts := node.run_pass(SHARDER):
                HOST.trace(f"{node.name} {SHARDER} {counts}")
                self._counts.update(counts)

    def _settle(self) -> list[str]:
        """Ends the faults, runs the daemons, and returns what is still wrong."""
        eventlet.sleep(61)
        HOST.trace("heal")
        self._world.heal()
        problems: list[str] = []
        for _ in range(_ROUNDS_AT_MOST):
            for name in ("object-updater", *REPLICATORS, SHARDER, "container-updater"):
                for node in self._world.nodes:
                    node.run_pass(name)
            eventlet.sleep(61)
            problems = self._world.proxies[0].process.run(lambda: list(self._leftovers()))
            if not problems:
                break
        return problems

    def _leftovers(self) -> Iterator[str]:
        client, listed, totals = ProxyClient(self._world.proxies[0].app), set(), {}
        for container, paths in _NAMES.items():
            path, root = f"{ACCOUNT}/{container}", f"{ACCOUNT.rpartition('/')[2]}/{container}"
            heads = {each: client.head(f"{ACCOUNT}/{each}") for each in paths}
            there = {each.partition("/")[2]: head.headers for each, head in heads.items() if head.status == 200}
            listing = client.get(path, query="format=json")
            rows = json.loads(listing.body) if listing.status == 200 else []
            if {row["name"]: row["hash"] for row in rows} != {name: each["etag"] for name, each in there.items()}:
                yield f"{container} lists {[row['name'] for row in rows]} ({listing.status}), and has {[*there]}"
            ranges = self._ranges(root)
            listed |= {name for name, state, _ in ranges if state == ShardState.ACTIVE} or {root}
            if listing.status == 404:
                continue
            totals[container] = len(there), sum(int(each["content-length"]) for each in there.values())
            counted = tuple(int(listing.headers[f"x-container-{what}"]) for what in ("object-count", "bytes-used"))
            if counted != totals[container]:
                yield f"{container} counts {counted}, and has {totals[container]}"
            if any(state != ShardState.ACTIVE or count > SHARD_SIZE for _, state, count in ranges):
                yield f"{container} has not settled: {ranges}"
            if not ranges and len(there) > SHARD_SIZE:
                yield f"{container} has {len(there)} names and no shards"
        rows = json.loads(client.get(ACCOUNT, query="format=json").body or b"[]")
        if (booked := {row["name"]: (row["count"], row["bytes"]) for row in rows}) != totals:
            yield f"the account has {booked}, and its containers have {totals}"
        yield from self._orphans(listed)

    def _ranges(self, root: str) -> list[tuple[str, int, int]]:
        """Returns the name, state and object count of the root's shards, from all of its replicas."""
        query = f"SELECT name, state, object_count FROM shard_range WHERE NOT deleted AND name LIKE '{SHARDS_PREFIX}%'"
        return sorted({row for _, name, db in self._databases() if name == root for row in db.execute(query)})

    def _orphans(self, listed: set[str]) -> Iterator[str]:
        for place, name, db in self._databases():
            (is_deleted,) = db.execute("SELECT delete_timestamp > put_timestamp FROM container_info").fetchone()
            (row_count,) = db.execute("SELECT count(*) FROM object").fetchone()
            is_shard = name.startswith(SHARDS_PREFIX)
            if name not in listed and (is_shard or name.startswith("AUTH_")) and row_count:
                yield f"{place}: {name} is not listed, and has {row_count} rows"
            if is_shard and is_deleted == (name in listed):
                yield f"{place}: {name} is {'listed and deleted' if is_deleted else 'an orphan'}"
        for node in self._world.nodes:
            yield from (f"{node.name}/{disk}: a row still waits" for disk in node.disks if node.has_waiting_rows(disk))

    def _databases(self) -> Iterator[tuple[str, str, Connection]]:
        """Yields the drive, the account/container and a connection for each container database."""
        for node in self._world.nodes:
            for disk in node.disks:
                for file in sorted((node.root / disk / "containers").glob("*/*/*/*.db")):
                    with closing(Connection(file)) as db:
                        (name,) = db.execute("SELECT account || '/' || container FROM container_info").fetchone()
                        yield f"{node.name}/{disk}", name, db


# Mutations


def _lease_unchecked() -> None:
    """A write is acknowledged by the routes with which it began."""
    planned = WriteRule.planned

    def remembered(self: WriteRule, request: Any, *rest: Any) -> tuple[str, ...]:
        request.environ["planned"] = planned(self, request, *rest)
        return request.environ["planned"]

    WriteRule.planned = remembered
    WriteRule._required = lambda self, request, *_: request.environ["planned"]


def _second_shard_skipped() -> None:
    """A row goes only to the listed database, although a change is under way."""
    ShardRoutes.databases_for = lambda self, name: (self.listed_for(name),)


MUTATIONS = {"lease of shards unchecked": _lease_unchecked, "second shard skipped": _second_shard_skipped}
