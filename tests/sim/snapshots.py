"""The mix `snapshots`, in which snapshots are created and read while the clients of the mix `versions` write.

Three properties are checked:

    stability   Every GET and every listing of a snapshot shows the same version of a key, also after the faults.
    bounds      That version's write began before the snapshot was acknowledged, and no write that was acknowledged
                before the snapshot began has replaced it.
    one cut     The same holds for the writes that were acknowledged before any write in the snapshot began.
"""

import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from xml.etree.ElementTree import fromstring

import eventlet

from objstore.core.snapshots import KeyPins, alias_of
from objstore.proxy.server.handlers import snapshot_guard as guard
from tests.sim.register import NEVER
from tests.sim.version_history import DELETE, PUT, REMOVE, Exchange
from tests.sim.versions import _PRUNED, _SKEWS_S, VersioningClients
from tests.sim.world import Proxy, World

_BUCKET = "enabled"
_PATHS = (f"/{_BUCKET}/a", f"/{_BUCKET}/b", _PRUNED)
_ROUNDS, _WRITES = 4, 4


@dataclass
class _Snapshot:
    """seen: The ETags that reads have shown, by path. That of a missing object is ''."""

    name: str
    sent: float
    answered: float
    seen: dict[str, list[str]] = field(default_factory=dict)


class SnapshotClients(VersioningClients):
    def __init__(self, world: World, seed: int) -> None:
        super().__init__(world, seed)
        self._snapshots: list[_Snapshot] = []

    def run(self) -> None:
        """Runs rounds with new clocks. Each has a client for every key, and one that creates a snapshot."""
        chance = random.Random(f"rounds of {self._seed}")
        for number in range(_ROUNDS):
            for proxy in self._world.proxies:
                proxy.process.skew_s = chance.choice(_SKEWS_S)
            chances = [random.Random(f"{self._seed}/{number}/{client}") for client in range(len(_PATHS) + 1)]
            clients = [eventlet.spawn(self._change, path, own) for path, own in zip(_PATHS, chances, strict=False)]
            for each in (*clients, eventlet.spawn(self._create, f"s{number}", chances[-1])):
                each.wait()

    def problems(self) -> list[str]:
        for is_settled in (False, True):
            if is_settled:  # The writes that are in doubt now reach the other replicas.
                eventlet.sleep(61)
                self._world.heal()
                for name in ("object-updater", "object-replicator", "container-replicator"):
                    for node in self._world.nodes:
                        node.run_pass(name)
            for snapshot in self._snapshots:
                self._look(self._world.proxies[0], snapshot)
        if not any(any(etags) for each in self._snapshots for etags in each.seen.values()):
            return [] if any(not each.status for each in self.exchanges) else ["nothing was checked: all are empty"]
        return [problem for each in self._snapshots for problem in self._violations(each)]

    def _change(self, path: str, chance: random.Random) -> None:
        for _ in range(_WRITES):
            eventlet.sleep(chance.choice((0.0, 0.05, 0.3, 1.0)))
            actions = (self._put, self._put_in_parts, self._delete, self._remove)
            action = chance.choices(actions, (6, 1, 2, 6 * (path == _PRUNED)))[0]
            action(chance.choice(self._world.proxies), path, chance)

    def _create(self, name: str, chance: random.Random) -> None:
        eventlet.sleep(chance.uniform(0, 1))
        sent = self._moment()
        answer = self._send(chance.choice(self._world.proxies), "PUT", f"/{_BUCKET}?snapshots&name={name}")
        if answer is not None and answer.status == 200:
            self._snapshots.append(_Snapshot(name, sent, self._moment()))
        for snapshot in (*self._snapshots[-1:], *self._snapshots[-2:]):
            self._look(chance.choice(self._world.proxies), snapshot, chance.random() < 0.5)

    def _look(self, proxy: Proxy, snapshot: _Snapshot, gets: bool = True) -> None:
        alias = alias_of(_BUCKET, snapshot.name)
        listing = self._send(proxy, "GET", f"/{alias}")
        for path in _PATHS:
            key, seen = path.rpartition("/")[2], snapshot.seen.setdefault(path, [])
            if listing is not None and listing.status < 500:
                rows = fromstring(listing.body).findall("{*}Contents")
                etags = {row.findtext("{*}Key"): row.findtext("{*}ETag", "").strip('"') for row in rows}
                seen.append(etags.get(key, "") if listing.status == 200 else f"status {listing.status}")
            if gets and (answer := self._send(proxy, "GET", f"/{alias}/{key}")) is not None and answer.status < 500:
                seen.append(
                    "" if b"NoSuchKey" in answer.body else self._etags.get(answer.body, f"status {answer.status}")
                )

    def _violations(self, snapshot: _Snapshot) -> Iterator[str]:
        states = {path: seen[0] for path, seen in snapshot.seen.items() if seen}
        included = [each for each in self.exchanges if each.kind == PUT and each.etag in states.values()]
        cut_s = max([snapshot.sent, *(each.sent for each in included)])
        for path, etag in states.items():
            own = [each for each in self.exchanges if each.path == path]
            # The deletion of a version cannot be taken back, so one that is in doubt may still apply (decision 66).
            is_in_doubt = any(each.kind == REMOVE and each.sent < snapshot.answered and not each.status for each in own)
            if len(set(snapshot.seen[path])) > 1 and not is_in_doubt:
                yield f"a snapshot has changed: {snapshot.name} {path} {snapshot.seen[path]}"
            writes = [
                Exchange(DELETE, path, -NEVER, -NEVER, 204),
                *(each for each in own if each.kind in (PUT, DELETE)),
            ]
            sources = [each for each in writes if each.etag == etag and each.sent < snapshot.answered]
            if not sources:
                yield f"a snapshot has a later write: {snapshot.name} {path} {etag}"
            elif path != _PRUNED:
                for before_s, kind in (
                    (snapshot.sent, "an acknowledged write"),
                    (cut_s, "a write that another follows"),
                ):
                    done = [each for each in writes if each.is_done and each.answered < before_s]
                    if all(any(source.answered < each.sent for each in done) for source in sources):
                        yield f"a snapshot lacks {kind}: {snapshot.name} {path} {done[-1]}"
                        break


# Mutations


def _snapshots_trust_clocks() -> None:
    """A write pins its key only if the proxy's clock has passed the time of the snapshot."""
    pin = guard.pin

    def pin_by_clock(store, key, catalog, epoch):
        is_later = store.clock.now().seconds >= catalog.snapshots[-1].created_s
        return pin(store, key, catalog, epoch) if is_later else KeyPins()

    guard.pin = pin_by_clock


def _pins_ignore_leases() -> None:
    """A write pins its key at once, although other proxies may not know the snapshot yet."""
    guard.LEASE_S = 0.0


MUTATIONS: dict[str, Callable[[], None]] = {
    "snapshots trust clocks": _snapshots_trust_clocks,
    "pins ignore leases": _pins_ignore_leases,
}
