"""Moves and shard splits of the buckets of the mix `versions`, which its clients must not notice.

A round of the clients is much shorter than a move or a split. Most rounds therefore wait for the moment at which the
mover begins to scan their bucket, or the sharder has copied its rows. The others race with the start of a move.
"""

import json
import random
from collections import Counter, defaultdict
from collections.abc import Collection
from contextlib import suppress
from itertools import count
from typing import Any

import eventlet
import eventlet.event

from objstore.backend.peers.shards import ShardPeers
from objstore.jobs.move.scan import MoveScan
from tests.sim.host import HOST
from tests.sim.nodes import MOVER, RECONCILER, REPLICATORS, SHARDER, Node
from tests.sim.s3_requests import S3Requests
from tests.sim.world import POLICIES, World

MOVES, SPLITS = "moves", "splits"
_SHARD_SIZE = 2
_STALLS_S = (0.0, 0.1, 0.5)
_WAIT_S = 12.0
"""Longer than a phase of a move."""
_ROUNDS_AT_MOST = 8


class BucketChanges:
    """kinds: MOVES, SPLITS, both or neither. A world with moves has two policies.
    has_faults: Whether the daemons are killed now and then, and may achieve nothing while the clients run.
    """

    def __init__(self, world: World, requests: S3Requests, seed: int, kinds: Collection[str], has_faults: bool) -> None:
        self._world, self._requests, self._has_faults = world, requests, has_faults
        self._chance = random.Random(f"bucket changes of {seed}")
        self._daemons = [name for kind, name in ((MOVES, MOVER), (SPLITS, SHARDER)) if kind in kinds]
        self._threads: list[Any] = []
        self._counts: Counter[str] = Counter()
        self._moved: set[str] = set()
        self._neighbours: defaultdict[str, list[str]] = defaultdict(list)
        self._numbers = count()
        self._awaited, self._reached = "", eventlet.event.Event()
        self._is_over = False

    def begin(self) -> None:
        self._watch_daemons()
        for node in self._world.nodes:
            node.daemon_settings[SHARDER] = {"shard_size": str(_SHARD_SIZE), "takeover_time": "3"}
            self._threads += [eventlet.spawn(self._run_daemon, node, name) for name in self._daemons]

    def before_round(self, path: str) -> None:
        """Gives the daemons work in the bucket of a key, and returns when the clients of that key should begin."""
        if not self._daemons:
            return
        bucket, chance = path.split("/")[1], self._chance
        if SHARDER in self._daemons:
            self._change_neighbours(path)
        if MOVER in self._daemons:
            self._threads.append(eventlet.spawn_after(chance.uniform(0, 0.2), self._move, bucket))
        if chance.random() < 0.8:
            self._awaited, self._reached = bucket, eventlet.event.Event()
            with suppress(eventlet.Timeout), eventlet.Timeout(_WAIT_S):
                self._reached.wait()

    def end(self) -> None:
        self._is_over = True
        for each in self._threads:
            each.wait()
        HOST.trace(f"beside the clients: {json.dumps(self._counts, sort_keys=True)}")

    def settle(self) -> list[str]:
        """Lets the moves end on a healed cluster, and returns the problems."""
        needed = {MOVER: "phases", SHARDER: "splits"}
        idle = [name for name in self._daemons if not (self._has_faults or self._counts[needed[name]])]
        moving = sorted(self._moved)
        for _ in range(_ROUNDS_AT_MOST):
            if not moving:
                break
            for name in ("object-updater", *REPLICATORS, *self._daemons, RECONCILER):
                for node in self._world.nodes:
                    node.run_pass(name)
            moving = [bucket for bucket in moving if (self._progress(bucket) or {"move": True})["move"]]
        return [f"a move has not ended: {bucket}" for bucket in moving] + [
            f"nothing was checked: the {name} was idle while the clients ran" for name in idle
        ]

    def _move(self, bucket: str) -> None:
        """Starts a move to the other policy, or sometimes reverses the running one."""
        progress = self._progress(bucket)
        if progress is not None and (not progress["move"] or self._chance.random() < 0.15):
            current = progress["move"]["to"] if progress["move"] else progress["policy"]
            self._moved.add(bucket)
            query = f"bucket-move={POLICIES[1 - POLICIES.index(current)]}"
            self._requests.send_as_operator(self._chance.choice(self._world.proxies), "POST", bucket, query)

    def _progress(self, bucket: str) -> dict[str, Any] | None:
        answer = self._requests.send_as_operator(self._world.proxies[0], "GET", bucket, "bucket-move")
        return json.loads(answer.body) if answer is not None and answer.status == 200 else None

    def _change_neighbours(self, path: str) -> None:
        """Adds keys right before this one, so that its shard is split, or deletes them, so that shards are merged."""
        neighbours, proxy = self._neighbours[path], self._chance.choice(self._world.proxies)
        if neighbours and self._chance.random() < 0.3:
            while neighbours:
                self._requests.send(proxy, "DELETE", neighbours.pop())
            return
        for _ in range(_SHARD_SIZE):
            key = f"{path[:-1]}-{next(self._numbers):02}"
            if (answer := self._requests.send(proxy, "PUT", key)) is not None and answer.status == 200:
                version = answer.headers.get("x-amz-version-id")
                neighbours.append(f"{key}?versionId={version}" if version else key)

    def _run_daemon(self, node: Node, name: str) -> None:
        while not self._is_over:
            eventlet.sleep(self._chance.uniform(1, 5))
            if self._has_faults and self._chance.random() < 0.1:
                self._threads.append(eventlet.spawn_after(self._chance.uniform(0, 8), node.restart_daemons))
            if not self._is_over and (counts := node.run_pass(name)):
                HOST.trace(f"{node.name} {name} {counts}")
                self._counts.update(counts)

    def _watch_daemons(self) -> None:
        advance, copy = MoveScan.advance, ShardPeers.copy

        def announced_scan(scan: MoveScan, *arguments: Any) -> Any:
            self._announce(scan.container)
            eventlet.sleep(self._chance.choice(_STALLS_S) * self._chance.random())
            return advance(scan, *arguments)

        def announced_copy(peers: ShardPeers, source: str, *arguments: Any) -> Any:
            status = copy(peers, source, *arguments)
            self._announce(source)
            eventlet.sleep(self._chance.choice(_STALLS_S))
            return status

        MoveScan.advance, ShardPeers.copy = announced_scan, announced_copy

    def _announce(self, container: str) -> None:
        """The names of a bucket's shards and hidden containers include its own."""
        if self._awaited and self._awaited in container:
            self._awaited = ""
            HOST.hub.schedule_plainly(0, self._reached.send)
