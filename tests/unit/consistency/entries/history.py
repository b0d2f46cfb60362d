"""Random clients of one key, and the check that a single stack of versions explains what they have seen."""

import math
from dataclasses import dataclass
from functools import cache
from random import Random

from tests.unit.consistency.entries.keys import Proxy
from tests.unit.consistency.entries.network import Network


@dataclass
class Call:
    """`writer` is the one that the call adds, removes or has read. A call without an end is in doubt."""

    kind: str
    began: float
    writer: str | None = None
    expected: str | None = None
    ended: float = math.inf

    @property
    def has_ended(self):
        return self.ended < math.inf


def run(scheme, seed, omitted=""):
    """Returns the calls, and what is wrong with them or ""."""
    random = Random(seed)
    network, proxy, calls, known = Network(random, scheme.count), Proxy(scheme, random, omitted), [], []
    kinds = [
        kind for kind in ("put", "put_if", "remove", "get", "get", "replicate") for _ in range(random.randint(0, 3))
    ]

    def client(kind, name, entry=None):
        if kind == "replicate":
            return (yield from proxy.replicate(*random.sample(range(scheme.count), 2)))
        if kind == "remove" and not known:
            return None
        if kind == "put_if":
            entry = (yield from client("get", name)) if random.random() < 0.5 or not known else known[-1]
        call, at = Call(kind, network.now), random.randint(1, 12)
        calls.append(call)
        if kind == "get":
            entry = yield from proxy.get()
            call.writer = entry and entry[1]
        elif kind == "remove":
            entry = entry or random.choice([known[-1], random.choice(known)])
            call.writer = entry[1]
            yield from proxy.remove(entry[0])
        elif kind == "put":
            call.writer = name
            entry = yield from proxy.put(name, at)
        else:
            call.writer, call.expected = name, entry and entry[1]
            entry = yield from proxy.put_if(name, at, call.expected)
            if entry is None or entry[1] != name:
                call.kind, call.writer = "get", entry and entry[1]
        call.ended = network.now
        if entry and entry not in known:
            known.append(entry)
        return entry

    def empty_the_key():
        for _ in range(len(calls) + 1):
            if (entry := (yield from client("get", ""))) is None:
                return
            yield from client("remove", "", entry)

    network.start(client("put", "first"))
    span = random.choice([10, 40, 120, 1000])
    for number in range(random.randint(4, 12)):
        network.start(client(random.choice(kinds or ["get"]), f"w{number}"), random.uniform(0, span))
    network.run()
    network.heal()
    network.start(empty_the_key())
    network.run()
    if len({writer for _, writer in known}) < len(known):
        return calls, "one write has been seen with two ids"
    return calls, "" if is_explained(calls) else "no order of the calls explains their results"


def is_explained(calls):
    """Searches for an order that keeps real time. A call in doubt may take effect at any later time, or never."""
    seen = {each.writer for each in calls if each.has_ended}
    calls = [each for each in calls if each.has_ended or (each.kind != "get" and each.writer in seen)]
    removals = [each for each in calls if each.kind == "remove"]

    def views(call, stack):
        """While several versions are being removed, a read may see the removals in any order."""
        open_ones = {each.writer for each in removals if each.began < call.ended and call.began < each.ended}
        found = [stack[-1] if stack else None]
        while len(open_ones) > 1 and stack and stack[-1] in open_ones:
            stack = stack[:-1]
            found.append(stack[-1] if stack else None)
        return found

    def after(call, stack):
        if call.kind == "get":
            return stack if call.writer in views(call, stack) else None
        if call.kind == "remove":
            return tuple(each for each in stack if each != call.writer)
        return (*stack, call.writer) if call.kind == "put" or (stack[-1] if stack else None) == call.expected else None

    @cache
    def search(left, stack):
        deadline = min((calls[index].ended for index in left), default=math.inf)
        return deadline == math.inf or any(
            (result := after(calls[index], stack)) is not None and search(left - {index}, result)
            for index in sorted(left)
            if calls[index].began <= deadline
        )

    return search(frozenset(range(len(calls))), ())
