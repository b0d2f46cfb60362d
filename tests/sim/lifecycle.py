"""The mix `lifecycle`: clients overwrite expired objects while the lifecycle daemons remove them, during faults.

Objects are stored in a bucket with versioning and in one without, whose rule expires them after one day. Two days later
they are due, while nothing that is written from then on becomes due during the run. As soon as a daemon has listed a
bucket, clients overwrite most of its objects. After the cluster has healed:

- an object whose overwrite was acknowledged has the body of an overwrite;
- no old object is current any more;
- the bucket with versioning still has every acknowledged body as a version.
"""

import json
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import eventlet
from greenlet import GreenletExit

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.runner import Runner, Schedule
from objstore.core.lifecycle.rules import DAY_S, STORED, LifecycleRule, LifecycleRules
from objstore.core.long_values import split_long_value
from objstore.jobs.lifecycle import daemon, removal
from objstore.jobs.lifecycle.settings import ContainerLifecycleSettings
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import Devices
from tests.sim.clients import ACCOUNT
from tests.sim.faults import Faults
from tests.sim.host import HOST, Ended
from tests.sim.nodes import PORTS, REPLICATORS, Node, make_proxy
from tests.sim.world import World
from tests.support.object_filters import FilteredClient

PLAIN, VERSIONED = f"{ACCOUNT}/plain", f"{ACCOUNT}/versioned"
_KEYS, _OVERWRITTEN = 6, 5
_DELAYS_S = (0.0, 0.01, 0.03, 0.1, 0.3)
"""The longest delays of an overwrite after the listing. A removal takes about as long as the middle ones."""
_ROUNDS = 4
_PAUSE_S = 61.0
"""Longer than a proxy's error limiting of a failed node."""
_PATIENCE_S = 120.0
_OLD = b"old"


@dataclass
class _Object:
    """The bodies that were sent for one name, and those among them that were acknowledged."""

    sent: set[bytes] = field(default_factory=set)
    acknowledged: set[bytes] = field(default_factory=set)


@dataclass
class _Proxied:
    """What FilteredClient needs of a proxy."""

    app: Any


class LifecycleScenario:
    """One run. `counts` has the totals of all lifecycle passes."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._objects: dict[str, _Object] = {}
        self._listed = {bucket: green.Future() for bucket in (PLAIN, VERSIONED)}
        self.counts: Counter[str] = Counter()

    def run(self) -> list[str]:
        """Returns the violations."""
        world = self._world
        world.start()
        self._run_daemons(REPLICATORS)  # The first pass records the sync state of the drives.
        self._fill_buckets()
        eventlet.sleep(2 * DAY_S)
        self._race()
        HOST.trace("heal")
        world.heal()
        problems: list[str] = []
        for _ in range(_ROUNDS):
            eventlet.sleep(_PAUSE_S)
            self._run_daemons(("object-auditor", "object-updater", *REPLICATORS))
            for node in world.nodes:
                self._lifecycle_pass(node)
            self._run_daemons(("object-replicator",))
            problems = [problem for path in self._objects for problem in self._violations(path)]
            if not problems:
                break
        HOST.trace(f"lifecycle totals {json.dumps(self.counts, sort_keys=True)}")
        return problems

    # Clients

    def _fill_buckets(self) -> None:
        pieces = split_long_value(STORED, LifecycleRules([LifecycleRule("all", days=1)]).dump())
        rules = {f"x-container-sysmeta-{name}": value for name, value in pieces.items()}
        for bucket in self._listed:
            assert self._request("PUT", bucket, rules).status == 201
            for number in range(_KEYS):
                if bucket == VERSIONED and number == _KEYS // 2:  # The earlier objects have no version yet.
                    assert self._request("POST", bucket, {"x-versions-enabled": "true"}).status == 204
                    eventlet.sleep(_PAUSE_S)  # The other proxy may have cached the settings.
                self._put(f"{bucket}/o{number}", _OLD)

    def _race(self) -> None:
        faults = Faults(self._world, lambda: None)
        del faults.kinds["lent and lost"]  # It needs the writes of clients.py.
        tasks: list[Callable[[], object]] = [partial(faults.run, 4, 0.05)]
        for bucket in self._listed:
            numbers = HOST.random.sample(range(_KEYS), _OVERWRITTEN)
            tasks += [partial(self._overwrite, bucket, f"{bucket}/o{number}") for number in numbers]
        tasks += [partial(self._lifecycle_pass, node) for node in self._world.nodes]
        if HOST.random.random() < 0.3:
            tasks.append(self._kill_daemons)
        for thread in [eventlet.spawn(task) for task in tasks]:
            thread.wait()

    def _wait_for_removals(self, bucket: str) -> None:
        """Returns at a random moment soon after a daemon has listed the bucket, or when none has for a long time."""
        with eventlet.Timeout(_PATIENCE_S, False):
            self._listed[bucket].wait()
        eventlet.sleep(HOST.random.uniform(0, HOST.random.choice(_DELAYS_S)))

    def _overwrite(self, bucket: str, path: str) -> None:
        self._wait_for_removals(bucket)
        self._put(path, b"new" * HOST.random.choice((1, 30_000)))

    def _put(self, path: str, body: bytes) -> None:
        stored = self._objects.setdefault(path, _Object())
        stored.sent.add(body)
        response = self._request("PUT", path, body=body)
        # 202 reports that the write was superseded, but the client takes it for a success too.
        if response is not None and response.status in (201, 202):
            stored.acknowledged.add(body)

    def _request(self, method: str, path: str, headers: Any = (), body: bytes = b"", query: str = "") -> Any:
        """Returns the response of any proxy, or None if there was none."""
        proxy = HOST.random.choice(self._world.proxies)
        response = None
        if proxy.process.is_alive:
            try:
                with eventlet.Timeout(_PATIENCE_S):
                    response = proxy.process.run(FilteredClient(proxy).request, method, path, headers, body, query)
            except (Exception, GreenletExit, Ended, eventlet.Timeout) as error:
                HOST.trace(f"{method} {path} broke: {error!r}")
        HOST.trace(f"client {proxy.name} {method} {path}?{query} {len(body)} B: {response and response.status}")
        return response

    # Daemons

    def _run_daemons(self, names: tuple[str, ...]) -> None:
        for name in names:
            for node in self._world.nodes:
                node.run_pass(name)

    def _kill_daemons(self) -> None:
        self._wait_for_removals(HOST.random.choice((PLAIN, VERSIONED)))
        for node in self._world.nodes:
            node.restart_daemons()

    def _lifecycle_pass(self, node: Node) -> None:
        """Runs one pass of a new daemon, which remembers no earlier scan."""
        if node.is_up:
            try:
                counts = node.processes["daemons"].run(lambda: self._runner(node).run_once()).counts
            except Ended:
                counts = {"killed": 1}
            self.counts.update(counts)
            HOST.trace(f"{node.name} container-lifecycle {dict(counts)}")

    def _runner(self, node: Node) -> Runner[Any]:
        def pipeline(path: str, filters: Any = (), without: Any = (), *, decrypts: bool = False) -> Any:
            app = make_proxy(node.swift_dir)
            return FilteredClient(_Proxied(app)).app if filters else self._announcing(app.at_the_edge(app))

        settings, clock = ContainerLifecycleSettings.from_pairs({})[0], SystemClock()
        cluster, devices = load_cluster(node.swift_dir), Devices(node.root, mount_check=False)
        address = node.ip, PORTS["container"]
        context = DaemonContext("container-lifecycle", settings, cluster, devices, address, clock, dict, pipeline)
        schedule = Schedule(settings.interval, settings.concurrency, settings.rate, None)
        return Runner(daemon.factory(context), schedule, clock)

    def _announcing(self, app: Any) -> Any:
        """Wraps a daemon's proxy so that the clients learn when it has listed a bucket."""

        def announcing(environ: dict[str, Any], start_response: Any) -> Any:
            listed = self._listed.get(environ["PATH_INFO"])
            body = app(environ, start_response)
            if listed is not None:
                HOST.hub.schedule_plainly(0, lambda: listed.is_set or listed.set())
            return body

        return announcing

    # Checks

    def _violations(self, path: str) -> Iterator[str]:
        stored, current = self._objects[path], self._request("GET", path, {"x-newest": "true"})
        if current is None or current.status not in (200, 404):
            yield f"{path}: the healed cluster responds with {current and current.status}"
        elif current.status == 404 and stored.acknowledged - {_OLD}:
            yield f"{path}: removed although an overwrite was acknowledged"
        elif current.status == 200 and current.body not in stored.sent - {_OLD}:
            yield f"{path}: not expired; its body is {current.body[:10]!r}"
        if path.startswith(VERSIONED):
            for body in stored.acknowledged - self._versions(path):
                yield f"{path}: the version with the body {body[:3]!r} is lost"

    def _versions(self, path: str) -> set[bytes]:
        query = f"versions&format=json&prefix={path.rpartition('/')[2]}"
        rows = json.loads(self._request("GET", VERSIONED, query=query).body)
        responses = [self._request("GET", path, query=f"version-id={row['version_id']}") for row in rows]
        return {each.body for each in responses if each is not None and each.status == 200}


def _listing_trusted() -> None:
    """The lifecycle daemon deletes whatever has a name that it has listed as due."""

    def remove(self: removal.LifecycleRemover, verification: Any) -> str:
        response = self.client.request("DELETE", f"{verification.bucket.path}/{verification.due.key}")
        response.discard()
        return verification.due.action.value

    removal.LifecycleRemover._remove = remove


def _checked_only_before() -> None:
    """The lifecycle daemon verifies an object only before its DELETE, which it does not backdate."""
    verified = removal.LifecycleRemover._remove

    def remove(self: removal.LifecycleRemover, verification: Any) -> str:
        verification.refusal = lambda: None
        object.__setattr__(self, "backdate_s", 0.0)
        return verified(self, verification)

    removal.LifecycleRemover._remove = remove


MUTATIONS: dict[str, Callable[[], None]] = {
    "lifecycle trusts the listing": _listing_trusted,
    "lifecycle checks only before": _checked_only_before,
}
