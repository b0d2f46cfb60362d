"""Writes to a bucket with notification rules, while a daemon delivers to a target that fails at times.

The faults are those of faults.py, and a proxy or the daemon is killed in the middle of its work. After the cluster has
healed,

- every acknowledged change has an event with its sequencer,
- no event describes a body that no client wrote,
- the event with the greatest sequencer describes every object that exists, even if its PUT was not acknowledged, and
- the queue is empty.
"""

import hashlib
import json
from collections.abc import Iterator, Sequence
from typing import Any

import eventlet

from objstore.core.events.record import sequencer
from objstore.core.events.rules import NOTIFICATIONS, NotificationRule, dump_notification_rules
from objstore.core.events.targets import EventTarget
from objstore.core.long_values import split_long_value
from objstore.core.timestamp import Timestamp
from objstore.core.wire.event_queue import target_row
from objstore.http.wsgi.events import EVENTS
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.notify.delivery import TargetDelivery
from objstore.jobs.notify.senders.interface import EventMessage, SendFailure
from objstore.jobs.notify.settings import ContainerNotifierSettings
from objstore.runtime.clock import SystemClock
from tests.sim.clients import ACCOUNT, Clients
from tests.sim.faults import Faults
from tests.sim.history import History
from tests.sim.host import HOST, Ended
from tests.sim.nodes import REPLICATORS
from tests.sim.world import Proxy, World
from tests.support.object_filters import FilteredClient
from tests.support.storage_nodes import ProxyClient

_BUCKET = f"{ACCOUNT}/notified"
_TARGET = EventTarget("hook", "webhook")
_KEYS = [f"k{number}" for number in range(12)]
_SETTINGS = ContainerNotifierSettings.from_pairs({"recovery_delay": "300"})[0]
"""The delay is longer than any fault, so that no write is still in progress when its intent is resolved."""
_NOT_USED = ("lent and lost", "bit flipped", "ring changed")
"""These faults need the history of the other mixes, or rings that list their moves."""


class _FilteredProxy(Proxy):
    def start(self) -> None:
        super().start()
        self.app = FilteredClient(ProxyClient(self.app)).app


class EventScenario:
    """One run. It is also the target's client."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._clients = Clients(world, History())
        self._acknowledged: list[tuple[str, str, str]] = []
        self._written: set[tuple[str, str]] = set()
        self._received: list[dict[str, Any]] = []
        self._failure_rate = 0.3
        self._is_delivering = True

    @property
    def acknowledged_count(self) -> int:
        return len(self._acknowledged)

    def play(self, client_count: int, requests: int, fault_count: int) -> list[str]:
        world = self._world
        self._prepare()
        faults = Faults(world, self._clients.put)
        faults.kinds = {name: fault for name, fault in faults.kinds.items() if name not in _NOT_USED}
        faults.kinds["notifier killed"] = lambda: self._notifier.process.kill()
        delivering = eventlet.spawn(self._deliver)
        running = [eventlet.spawn(self._write, requests) for _ in range(client_count)]
        for each in (*running, eventlet.spawn(faults.run, fault_count, 3.0)):
            each.wait()
        HOST.trace("heal")
        world.heal()
        self._failure_rate = 0.0
        for _ in range(4):
            eventlet.sleep(_SETTINGS.recovery_delay / 2)
            self._replicate()
        self._is_delivering = False
        delivering.wait()
        return list(self._problems())

    def _prepare(self) -> None:
        world = self._world
        for builder in world.builders.values():
            builder.set_overload(10.0)
        world.start("strong")
        self._replicate()
        world.proxies = [_FilteredProxy(proxy.name, proxy.swift_dir, 0.0) for proxy in world.proxies]
        self._notifier = _FilteredProxy("notifier", world.proxies[0].swift_dir, 0.0)
        self._with_queues(lambda queues, environ: queues.store(environ, [target_row(_TARGET, SystemClock().now())]))
        rule = NotificationRule("all", _TARGET.arn, ("s3:ObjectCreated:*", "s3:ObjectRemoved:*"))
        pieces = split_long_value(NOTIFICATIONS, dump_notification_rules([rule]))
        headers = {f"x-container-sysmeta-{name}": value for name, value in pieces.items()}
        created = self._clients.ask(world.proxies[0], "PUT", _BUCKET, headers)
        assert created is not None and created.status == 201

    def _replicate(self) -> None:
        for node in self._world.nodes:
            for name in REPLICATORS:
                node.run_pass(name)

    def _with_queues(self, action: Any) -> Any:
        proxy = self._world.proxies[0]
        environ = proxy.process.run(InternalClient(proxy.app, "test").services)
        return proxy.process.run(action, environ[EVENTS], environ)

    def _write(self, count: int) -> None:
        chance = HOST.random
        for _ in range(count):
            eventlet.sleep(chance.choice((0.0, 0.05, 0.5, 2.0, 4.0)))
            method, key, proxy = (
                chance.choice(("PUT", "PUT", "DELETE")),
                chance.choice(_KEYS),
                self._clients.any_proxy(),
            )
            body = chance.randbytes(chance.choice((8, 70_000))) if method == "PUT" else b""
            etag = hashlib.md5(body).hexdigest() if body else ""
            self._written.add((key, etag))
            if chance.random() < 0.15:
                eventlet.spawn(self._restart, proxy, chance.expovariate(1 / 0.03))
            found = self._clients.ask(proxy, method, f"{_BUCKET}/{key}", {}, body)
            if found is not None and found.status in (201, 204):
                self._acknowledged.append((key, etag, sequencer(Timestamp.parse(found.headers["x-backend-timestamp"]))))

    def _restart(self, proxy: Proxy, delay_s: float) -> None:
        eventlet.sleep(delay_s)
        if proxy.process.is_alive:
            proxy.process.kill()
            self._world.network.cut(proxy.process)
            proxy.start()

    def _deliver(self) -> None:
        while self._is_delivering:
            self._notifier.start()
            client = InternalClient(self._notifier.app, "notifier")
            delivery = TargetDelivery(_TARGET, lambda: self, client, _SETTINGS, SystemClock())
            try:
                while self._is_delivering and self._notifier.process.is_alive:
                    pause_s = self._notifier.process.run(delivery.step)
                    eventlet.sleep(pause_s if self._failure_rate else 20 * pause_s)
            except Ended:
                HOST.trace("the notifier was killed")

    def send(self, messages: Sequence[EventMessage]) -> list[SendFailure | None]:
        eventlet.sleep(HOST.random.choice((0.0, 0.5)))
        failures = [
            SendFailure("simulated", HOST.random.random() < 0.5) if HOST.random.random() < self._failure_rate else None
            for _ in messages
        ]
        for message, failure in zip(messages, failures, strict=True):
            if failure is None:
                self._received.append(json.loads(message.body)["Records"][0]["s3"]["object"])
        return failures

    def close(self) -> None:
        pass

    def _problems(self) -> Iterator[str]:
        received = {(each["key"], each.get("eTag", ""), each["sequencer"]) for each in self._received}
        yield from (f"no event for the acknowledged {each}" for each in self._acknowledged if each not in received)
        yield from (f"no client made the change {each}" for each in sorted(received) if each[:2] not in self._written)
        for key in _KEYS:
            found = self._clients.ask(self._world.proxies[0], "HEAD", f"{_BUCKET}/{key}", {"x-newest": "true"})
            newest = max(((order, etag) for name, etag, order in received if name == key), default=("", ""))
            if found is None or newest[1] != (found.headers["etag"].strip('"') if found.status == 200 else ""):
                yield f"{key}: the newest event is {newest}, but a HEAD returns {found}"
        left = self._with_queues(lambda queues, environ: queues.entries(environ, _TARGET.name, "", 100))[0]
        yield from (f"still queued: {entry}" for entry in left)
