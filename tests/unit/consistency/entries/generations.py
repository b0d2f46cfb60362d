"""The rows of one database on its replicas, and the snapshots that its generations define.

Each row is a name here, and is never removed. `omitted` names one rule that a run leaves out.
"""

from functools import partial
from itertools import count
from random import Random

from tests.unit.consistency.entries.network import Network, Unavailable

RULES = (
    "a new generation takes the unconfirmed rows",
    "an exchange begins with the generation",
    "only confirmed rows are backdated",
    "the backdated rows reach a majority",
    "a read repairs the generations",
)


class Database:
    """`rows` has the generation of each row, and `sent` the rows that each peer has confirmed."""

    def __init__(self, replica_count, omitted):
        self.generation, self.rows, self.omitted = 0, {}, omitted
        self.sent = [set() for _ in range(replica_count)]

    def add(self, name):
        """A row from a proxy or an object server, which may be days late."""
        return self.rows.setdefault(name, self.generation)

    def advance(self, generation):
        """Returns whether that is the replica's generation now."""
        if generation > self.generation:
            if self.omitted != "a new generation takes the unconfirmed rows":
                self.rows |= dict.fromkeys(self._of_this_generation(is_confirmed=False), generation)
            self.generation = generation
        return generation == self.generation

    def merge(self, generation, rows):
        """Returns the replica's generation. It takes no rows from an earlier one."""
        if self.advance(generation) or self.omitted == "an exchange begins with the generation":
            self.rows |= {name: min(own, self.rows.get(name, own)) for name, own in rows.items()}
        return self.generation

    def backdate(self, generation):
        if generation == self.generation:
            self.rows |= dict.fromkeys(self._of_this_generation(is_confirmed=True), generation - 1)
            if self.omitted == "only confirmed rows are backdated":
                self.rows |= dict.fromkeys(self._of_this_generation(is_confirmed=False), generation - 1)
        return generation == self.generation

    def snapshot(self, generation):
        """Returns the rows of a snapshot, or None if the replica has not heard of it."""
        rows = frozenset(name for name, own in self.rows.items() if own < generation)
        return rows if generation <= self.generation else None

    def _of_this_generation(self, *, is_confirmed):
        """A row is confirmed if this replica knows that a majority has it."""
        own = [name for name, generation in self.rows.items() if generation == self.generation]
        peers = len(self.sent) // 2
        return [name for name in own if (sum(name in each for each in self.sent) >= peers) == is_confirmed]


class Bucket:
    """The methods are operations for Network, and raise Unavailable."""

    def __init__(self, replica_count, omitted=""):
        self.replicas = [Database(replica_count, omitted) for _ in range(replica_count)]
        self.majority, self.omitted, self._generations = replica_count // 2 + 1, omitted, count(1)

    def add(self, name):
        self._need_majority((yield self._all(Database.add, name)))

    def push(self, source, target):
        """Replicates one way. Returns the generation in which that has succeeded, or None."""
        own, other = self.replicas[source], self.replicas[target]
        state = (yield {source: lambda: (own.generation, dict(own.rows))}).get(source)
        found = state and (yield {target: partial(other.merge, *state)}).get(target)
        if found is None:
            return None

        def note():
            if own.advance(found) and found == state[0]:
                own.sent[target] |= state[1].keys()
                return found
            return None

        return (yield {source: note}).get(source)

    def create_snapshot(self):
        """Returns its generation. A failed attempt is never continued."""
        generation = next(self._generations)
        advanced = yield self._all(Database.advance, generation)
        first, *others = self._need_majority([index for index in advanced if advanced[index]])[: self.majority]
        yield from self._push_all([(each, first) for each in others] + [(first, each) for each in others], generation)
        if not (yield {first: partial(self.replicas[first].backdate, generation)}).get(first):
            raise Unavailable
        if self.omitted != "the backdated rows reach a majority":
            yield from self._push_all([(first, each) for each in others], generation)
        return generation

    def read(self, generation):
        for _ in range(3):
            found = yield self._all(Database.snapshot, generation)
            first, *others = self._need_majority(list(found))[: self.majority]
            is_agreed = all(found[each] == found[first] for each in others)
            if found[first] is not None and (is_agreed or self.omitted == "a read repairs the generations"):
                return found[first]
            for each in others:
                yield from self.push(each, first)
                yield from self.push(first, each)
        raise Unavailable

    def _push_all(self, pairs, generation):
        for pair in pairs:
            if (yield from self.push(*pair)) != generation:
                raise Unavailable

    def _all(self, function, *arguments):
        return {index: partial(function, replica, *arguments) for index, replica in enumerate(self.replicas)}

    def _need_majority(self, responses):
        if len(responses) < self.majority:
            raise Unavailable
        return responses


def run(replica_count, seed, omitted=""):
    """Returns the number of reads of snapshots, and what is wrong with them or ""."""
    random = Random(seed)
    network, bucket = Network(random, replica_count), Bucket(replica_count, omitted)
    begun, acknowledged, limits, reads = set(), set(), {}, []

    def add(name):
        begun.add(name)
        yield from bucket.add(name)
        acknowledged.add(name)

    def create(_):
        least = frozenset(acknowledged)
        generation = yield from bucket.create_snapshot()
        limits[generation] = least, frozenset(begun)
        yield from read(generation)

    def read(generation):
        if limits:
            generation = generation if generation in limits else random.choice(sorted(limits))
            reads.append((generation, (yield from bucket.read(generation))))

    def push(_):
        yield from bucket.push(*random.sample(range(replica_count), 2))

    span = random.choice([20, 100, 1000])
    for number in range(random.randint(8, 30)):
        network.start(random.choice([add, add, create, read, push])(f"r{number}"), random.uniform(0, span))
    network.run()
    network.heal()
    for generation in [*limits] * 3:
        network.start(read(generation), random.uniform(0, 100))
    network.run()
    if len(set(reads)) > len(dict(reads)):
        return len(reads), "a snapshot has changed"
    is_within = all(limits[generation][0] <= rows <= limits[generation][1] for generation, rows in reads)
    return len(reads), "" if is_within else "a snapshot lacks an acknowledged row, or has a later one"
