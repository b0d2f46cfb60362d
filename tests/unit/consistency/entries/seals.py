"""The rows of one database on its replicas, and the snapshots that its seals define.

Each row is a name here, and is never removed. `omitted` names one rule that a run leaves out.
"""

from functools import partial
from itertools import count
from random import Random

from tests.unit.consistency.entries.network import Network, Unavailable

RULES = (
    "a fence follows the acknowledged rows",
    "a seal follows the exchange of marks",
    "only the last attempt succeeds",
    "only a sealed replica is read",
    "a replica catches up before its fence",
    "a replica's own rows pass a fence before its seal",
)


class Database:
    """`rows` has the mark of each row. A change that names another id than the replica's fails."""

    def __init__(self):
        self.id = self.fence = self.seal = 0
        self.rows = {}

    def merge(self, rows):
        """Rows come from a proxy, an object server or a replica, and may be days late."""
        self.rows |= {name: max(mark, self.rows.get(name, self.fence)) for name, mark in rows.items()}
        return True

    def state(self):
        return self.id, self.seal

    def advance(self, replica_id, fence, seal=0):
        if replica_id == self.id:
            self.fence, self.seal = max(self.fence, fence), max(self.seal, seal)
        return replica_id == self.id

    def snapshot(self, seal):
        return self.seal, frozenset(name for name, mark in self.rows.items() if mark < seal)


class Bucket:
    """The generators are operations for Network, and raise Unavailable. `attempt` and `ready` are the catalog."""

    def __init__(self, replica_count, omitted=""):
        self.replicas = [Database() for _ in range(replica_count)]
        self.majority, self.omitted, self._ids = replica_count // 2 + 1, omitted, count(1)
        self.attempt = self.ready = 0

    def add(self, name):
        yield self._all(Database.merge, {name: 0})
        if sum(name in each.rows for each in self.replicas) < self.majority:
            raise Unavailable

    def push(self, source, target):
        rows = yield from self._call(source, lambda own: [dict(own.rows)])
        yield from self._call(target, Database.merge, *rows)

    def lose(self, index, original):
        """Replaces a drive. It gets the file of another replica, and the rows of the others by backfill."""
        new, old = self.replicas[index], self.replicas[original]
        new.id, new.fence, new.seal, new.rows = next(self._ids), old.fence, old.seal, dict(old.rows)
        for each in self.replicas:
            new.merge(dict(each.rows))

    def create_snapshot(self):
        """Returns its seal. A failed attempt is never continued."""
        number = self.attempt = self.attempt + 1
        earlier, found = self.ready, (yield self._all(Database.state))
        if len(found) < self.majority or max(seal for _, seal in found.values()) < earlier:
            raise Unavailable
        hub, *others = found
        exchange = [(each, hub) for each in others] + [(hub, each) for each in others]
        for pair in exchange * (self.omitted != "a fence follows the acknowledged rows"):
            yield from self.push(*pair)
        for step in ((0,), (number,)):  # The first round only checks the ids.
            for index, (replica_id, _) in found.items():
                yield from self._call(index, Database.advance, replica_id, *step)
        for pair in exchange * 2 * (self.omitted != "a seal follows the exchange of marks"):
            yield from self.push(*pair)
        for index, (replica_id, _) in found.items():
            yield from self._call(index, Database.advance, replica_id, 0)
        for index, (replica_id, _) in found.items():
            yield from self._call(index, Database.advance, replica_id, number, number)
        if number != self.attempt and self.omitted != "only the last attempt succeeds":
            raise Unavailable
        self.ready = max(self.ready, number)
        return number

    def catch_up(self, source, target):
        source_id, seal = yield from self._call(source, Database.state)
        target_id, _ = yield from self._call(target, Database.state)
        if self.omitted != "a replica catches up before its fence":
            yield from self.push(source, target)
        yield from self._call(source, Database.advance, source_id, 0)
        yield from self._call(target, Database.advance, target_id, seal)
        if self.omitted != "a replica's own rows pass a fence before its seal":
            yield from self.push(target, source)
            yield from self.push(source, target)
        yield from self._call(source, Database.advance, source_id, 0)
        yield from self._call(target, Database.advance, target_id, seal, seal)

    def read(self, seal):
        for own, rows in (yield self._all(Database.snapshot, seal)).values():
            if own >= seal or self.omitted == "only a sealed replica is read":
                return rows
        raise Unavailable

    def _call(self, index, function, *arguments):
        if not (result := (yield {index: partial(function, self.replicas[index], *arguments)}).get(index)):
            raise Unavailable
        return result

    def _all(self, function, *arguments):
        return {index: partial(function, replica, *arguments) for index, replica in enumerate(self.replicas)}


def run(replica_count, seed, omitted=""):
    """Returns the number of reads of snapshots, and what is wrong with them or ""."""
    random = Random(seed)
    network, bucket = Network(random, replica_count), Bucket(replica_count, omitted)
    begun, acknowledged, limits, reads = set(), set(), {}, []
    loses = random.random() < 0.3

    def add(name):
        begun.add(name)
        yield from bucket.add(name)
        acknowledged.add(name)

    def create(_):
        least = frozenset(acknowledged)
        seal = yield from bucket.create_snapshot()
        limits[seal] = least, frozenset(begun)
        yield from read(seal)

    def read(seal):
        if limits:
            seal = seal if seal in limits else random.choice(sorted(limits))
            reads.append((seal, (yield from bucket.read(seal))))

    def push(_):
        yield from bucket.push(*random.sample(range(replica_count), 2))

    def catch_up(_):
        yield from bucket.catch_up(*random.sample(range(replica_count), 2))

    def lose(_):
        yield {}
        bucket.lose(*random.sample(range(replica_count), 2))

    span, kinds = random.choice([20, 100, 1000, 3000]), [add, add, add, create, read, push, catch_up, *[lose] * loses]
    for number in range(random.randint(8, 30)):
        network.start(random.choice(kinds)(f"r{number}"), random.uniform(0, span))
    network.run()
    network.heal()
    for seal in [*limits] * 2:
        for operation in (read, push, catch_up):
            network.start(operation(seal), random.uniform(0, 100))
    network.run()
    if len(set(reads)) > len(dict(reads)):
        return len(reads), "a snapshot has changed"
    is_within = all(limits[seal][0] <= rows <= limits[seal][1] for seal, rows in reads)
    return len(reads), "" if is_within else "a snapshot lacks an acknowledged row, or has a later one"
