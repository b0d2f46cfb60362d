"""Client workloads on a few names, and the history of their responses. Pure except for the Site.

The same clients run against a simulated cluster (reads.py) and a real one (tests/soak/reads.py). In both cases judge.py
finds the impossible responses. Each client's requests depend only on the seed, not on other events.
"""

import hashlib
import json
import random
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import count
from typing import Protocol

from tests.sim.operations import ACCOUNT, Condition, Operation, Verb
from tests.sim.register import State

STAYS, CHURNED = "c", "k"
"""A permanent container, and one that clients create and delete."""
OBJECTS = (f"{STAYS}/o0", f"{STAYS}/o1", f"{STAYS}/o2", f"{CHURNED}/o")
CLIENTS, _STEPS = 4, 9
_PAUSES_S = (0.0, 0.0, 1.0, 5.0, 12.0)
_CHURNING_STEPS, _SHORT_PAUSES_S = 25, (0.0, 0.0, 0.3, 1.0, 1.5)
_RACING_STEPS, _RACING_PAUSES_S = 20, (0.0, 0.0, 0.1, 0.5, 2.0)
_SIZES = (40, 40, 6000)
_MEET_EVERY_S = 20.0
_AGAIN_S = 0.5
_ATTEMPTS = 200
_CREATES = Condition(is_none=True)


@dataclass(frozen=True, slots=True)
class Request:
    """One request. path: As in Operation. proxy: The proxy's number. is_listing: Whether to list the contents."""

    verb: Verb
    path: str
    proxy: int
    tag: str = ""
    size: int = 0
    source: str = ""
    condition: Condition | None = None
    is_listing: bool = False
    is_swap: bool = False
    """See Conversation._swap."""
    meets_every_s: float = _MEET_EVERY_S


Script = Callable[[int, int], Iterator[tuple[float, list[Request]]]]
"""Generates one client's workload from the seed and its number: pauses in seconds, each followed by requests that are
sent back to back."""


def script(seed: int, client: int) -> Iterator[tuple[float, list[Request]]]:
    """The workload of the mix `reads`."""
    chance = random.Random(f"client {client} of {seed}")
    for step in range(_STEPS):
        pause_s = chance.choice(_PAUSES_S) + chance.uniform(0, 0.05)
        here, there = chance.sample((0, 1), 2)
        path = chance.choice(OBJECTS)
        write = _write(chance, path, here, f"{client}.{step}")
        reads = [_read(chance, write.path if write else path, there) for _ in range(chance.choice((1, 1, 2)))]
        yield pause_s, [write, *reads] if write else reads


def _write(chance: random.Random, path: str, proxy: int, tag: str) -> Request | None:
    size = chance.choice(_SIZES)
    other = chance.choice([each for each in OBJECTS if each.startswith(STAYS) and each != path])
    kind = chance.choices(
        ("put", "delete", "post", "copy", "create", "swap", "make", "remove", "describe", "nothing"),
        (28, 13, 8, 6, 8, 10, 9, 8, 2, 8),
    )[0]
    if kind == "copy" and path.startswith(STAYS):
        return Request(Verb.COPY, path, proxy, tag, source=other)
    return {
        "put": Request(Verb.PUT, path, proxy, tag, size),
        "delete": Request(Verb.DELETE, path, proxy),
        "post": Request(Verb.POST, path, proxy, tag),
        "create": Request(Verb.PUT, path, proxy, tag, size, condition=_CREATES),
        "swap": Request(Verb.PUT, OBJECTS[0], proxy, tag, size, is_swap=True),
        "make": Request(Verb.PUT, CHURNED, proxy, tag),
        "remove": Request(Verb.DELETE, CHURNED, proxy),
        "describe": Request(Verb.POST, CHURNED, proxy, tag),
    }.get(kind)


def _read(chance: random.Random, path: str, proxy: int) -> Request:
    container = path.partition("/")[0]
    return chance.choices(
        (
            Request(Verb.GET, path, proxy, is_listing=path == container),
            Request(Verb.HEAD, path, proxy),
            Request(Verb.GET, ACCOUNT if path == container else container, proxy, is_listing=True),
        ),
        (5, 2, 3),
    )[0]


@dataclass(frozen=True, slots=True)
class Answer:
    """A response. Header names are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes


def churn(seed: int, client: int) -> Iterator[tuple[float, list[Request]]]:
    """The workload of the mix `churn`, in which one container is constantly created, used and deleted."""
    chance = random.Random(f"client {client} of {seed}")
    for step in range(_CHURNING_STEPS):
        here, there = chance.sample((0, 1), 2)
        tag, path = f"{client}.{step}", OBJECTS[-1]
        write = chance.choices(
            (
                Request(Verb.PUT, path, here, tag, _SIZES[0]),
                Request(Verb.DELETE, path, here),
                Request(Verb.PUT, CHURNED, here, tag),
                Request(Verb.DELETE, CHURNED, here),
                Request(Verb.POST, CHURNED, here, tag),
            ),
            (5, 2, 2, 4, 1),
        )[0]
        yield (
            chance.choice(_SHORT_PAUSES_S) + chance.uniform(0, 0.05),
            [write, _read(chance, chance.choice((path, CHURNED)), there)],
        )


def race(seed: int, client: int) -> Iterator[tuple[float, list[Request]]]:
    """The workload of the mix `race`, in which all clients constantly write and read one object."""
    chance = random.Random(f"client {client} of {seed}")
    for step in range(_RACING_STEPS):
        here, there = chance.choices((0, 1), k=2)
        tag, path = f"{client}.{step}", OBJECTS[0]
        read = Request(Verb.GET, path, there)
        first = chance.choices(
            (
                Request(Verb.PUT, path, here, tag, _SIZES[0]),
                Request(Verb.POST, path, here, tag),
                Request(Verb.DELETE, path, here),
                Request(Verb.PUT, path, here, tag, _SIZES[0], condition=_CREATES),
                read,
            ),
            (5, 3, 2, 1, 4),
        )[0]
        yield chance.choice(_RACING_PAUSES_S) + chance.uniform(0, 0.05), [first, read]


def swaps(seed: int, client: int) -> Iterator[tuple[float, list[Request]]]:
    """The workload of the mix `swaps`, in which most writes of that object are conditional and begin together."""
    chance = random.Random(f"client {client} of {seed}")
    for step in range(_RACING_STEPS):
        here, there = chance.choices((0, 1), k=2)
        tag, path = f"{client}.{step}", OBJECTS[0]
        write = chance.choices(
            (
                Request(Verb.PUT, path, here, tag, _SIZES[0], is_swap=True, meets_every_s=chance.choice((0.1, 2.0))),
                Request(Verb.PUT, path, here, tag, _SIZES[0], condition=_CREATES),
                Request(Verb.PUT, path, here, tag, _SIZES[0]),
                Request(Verb.POST, path, here, tag),
                Request(Verb.DELETE, path, here),
            ),
            (12, 2, 1, 1, 2),
        )[0]
        yield chance.choice(_RACING_PAUSES_S), [write, Request(Verb.GET, path, there)]


class Site(Protocol):
    """A cluster with two proxies, 0 and 1, and its clock."""

    def name(self, proxy: int) -> str: ...

    def ask(
        self, proxy: int, method: str, path: str, headers: Mapping[str, str], body: bytes, *, is_listing: bool
    ) -> Answer | None:
        """Returns the complete response, or None if it was missing or truncated.

        path: The path below the account.
        is_listing: Whether to request a JSON listing.
        """

    def moment(self) -> float:
        """Returns the time in seconds. It never repeats, so that a client's requests are strictly ordered."""

    def wait(self, seconds: float) -> None: ...


class Conversation:
    """Several concurrent clients that work on names which nothing else writes. padding: Bytes to add to every body."""

    def __init__(self, site: Site, seed: int, script: Script = script, padding: int = 0) -> None:
        self._padding = padding
        self._site = site
        self._seed = seed
        self._script = script
        self._numbers = count()
        self._told: dict[int, Operation] = {}

    @property
    def operations(self) -> list[Operation]:
        """All requests of the clients, with their responses."""
        return [self._told[number] for number in sorted(self._told)]

    def make_containers(self) -> None:
        """Creates the containers before the run. It retries, because one proxy may be on a node that keeps failing."""
        for name in (STAYS, CHURNED):
            for attempt in range(_ATTEMPTS):
                if self._ask(Request(Verb.PUT, name, attempt % 2, f"{attempt} {name}")).is_done:
                    break
                self._site.wait(_AGAIN_S)
            else:
                told = Counter((each.via, each.status) for each in self.operations)
                raise RuntimeError(f"no container {name} after {_ATTEMPTS} attempts: {dict(told)}")

    def talk(self, client: int) -> None:
        """Runs the whole workload of one client."""
        for pause_s, requests in self._script(self._seed, client):
            self._site.wait(pause_s)
            for each in requests:
                self._ask(self._swap(each) if each.is_swap else each)

    def write_again(self) -> None:
        """Overwrites the permanent objects, without reading them afterwards."""
        for number, path in enumerate(OBJECTS[:-1]):
            self._ask(Request(Verb.PUT, path, number % 2, f"last {number}", _SIZES[-1]))
            self._site.wait(_AGAIN_S)

    def read_again(self) -> dict[str, Operation]:
        """Reads every object that a client has named, and lists its container. Returns the reads by path."""
        paths = sorted({each.path for each in self.operations if "/" in each.path})
        found = {path: self._ask(Request(Verb.GET, path, 0)) for path in paths}
        for container in sorted({path.partition("/")[0] for path in paths}):
            self._ask(Request(Verb.GET, container, 1, is_listing=True))
        return found

    def _swap(self, request: Request) -> Request:
        """Waits for a moment at which other clients do the same, and returns a compare-and-swap of the current
        version."""
        self._site.wait(-self._site.moment() % request.meets_every_s)
        seen = self._ask(Request(Verb.HEAD, request.path, request.proxy)).found
        return replace(request, condition=Condition(frozenset({seen.content})) if seen else _CREATES)

    def _ask(self, request: Request) -> Operation:
        size = request.size and request.size + self._padding
        body = (f"{request.tag} " * size)[:size].encode()
        begun = Operation(
            next(self._numbers),
            self._site.name(request.proxy),
            request.verb,
            request.path,
            self._site.moment(),
            condition=request.condition,
            content=hashlib.md5(body).hexdigest() if request.size else "",
            tag=request.tag,
            source=request.source,
            is_streamed=bool(request.size and self._padding),
        )
        self._told[begun.number] = begun
        answer = self._answer(request, body)
        if answer is not None:
            self._told[begun.number] = replace(
                begun, answered=self._site.moment(), status=answer.status, **_heard(request, answer)
            )
        return self._told[begun.number]

    def _answer(self, request: Request, body: bytes) -> Answer | None:
        kind = "object" if "/" in request.path else "container"
        headers = {f"x-{kind}-meta-tag": request.tag} if request.tag else {}
        if request.condition is not None:
            name = "if-none-match" if request.condition.is_none else "if-match"
            headers[name] = ", ".join(request.condition.contents or "*")
        path = request.source or request.path
        if request.source:
            headers["destination"] = request.path
        elif request.verb is Verb.PUT:
            headers["content-length"] = str(len(body))
        return self._site.ask(request.proxy, request.verb.value, path, headers, body, is_listing=request.is_listing)


def _heard(request: Request, answer: Answer) -> dict[str, object]:
    """Returns the parts of a response that are recorded, as fields of Operation."""
    if not 200 <= answer.status < 300:
        return {}
    etag = answer.headers.get("etag", "").strip('"')
    if request.verb is Verb.COPY:
        return {"content": etag}
    if request.verb not in (Verb.GET, Verb.HEAD):
        return {}
    if request.path == ACCOUNT:
        return {"listed": {row["name"]: "" for row in json.loads(answer.body or b"[]")}}
    if "/" in request.path:
        content = etag if request.verb is Verb.HEAD else hashlib.md5(answer.body).hexdigest()
        return {"found": State(content, answer.headers.get("x-object-meta-tag", ""))}
    found: dict[str, object] = {"found": State("", answer.headers.get("x-container-meta-tag", ""))}
    if request.is_listing:
        found["listed"] = {row["name"]: row["hash"] for row in json.loads(answer.body or b"[]")}
    return found
