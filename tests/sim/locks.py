"""The mix `locks`, in which S3 clients lock versions while others try to delete or change them.

The clocks of one node and one proxy are a day ahead, and every retention ends in an hour or two. After the faults have
ended and the daemons have run, each version whose lock was acknowledged must have its content and at least that lock.
"""

import random
from collections.abc import Callable
from dataclasses import dataclass

import eventlet
from greenlet import GreenletExit

from objstore.core.object_lock import COMPLIANCE, Retention, parse_date
from objstore.runtime.shared_memory import generations
from tests.sim.clients import ACCOUNT
from tests.sim.host import EPOCH_S, HOST, Ended
from tests.sim.world import World
from tests.support.object_lock import DAY_S, HELD, WITH_LOCK, hold, retention
from tests.support.s3_site import Reply, S3Site

BUCKET = "locked"
_CLIENTS, _REQUESTS = 4, 20
_CODED_REQUESTS = 5
"""A request on an erasure-coded policy costs the simulator about four times as much."""
_TIMEOUT_S = 120.0
_TAGS = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


@dataclass
class Version:
    """An acknowledged version, with the strongest lock that has been acknowledged for it."""

    key: str
    id: str
    body: bytes
    until_ms: int = 0
    is_held: bool = False


class LockingClients:
    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        self._seed = seed
        self.versions: list[Version] = []
        self._sites = []
        for proxy in world.proxies:
            generations._shared = None  # Each proxy is on its own machine.
            proxy.start()
            self._sites.append(S3Site(proxy))

    def prepare(self) -> None:
        """Creates the bucket, and sets two clocks forward."""
        created = self._send(0, lambda s3: s3("PUT", BUCKET, headers=WITH_LOCK))
        assert created is not None and created.status == 200, created
        node = random.Random(f"clock of {self._seed}").choice(self._world.nodes)
        node.skew_s = DAY_S
        for process in (*node.processes.values(), self._world.proxies[1].process):
            process.skew_s = DAY_S

    def run(self) -> None:
        for each in [eventlet.spawn(self._talk, random.Random(f"{self._seed}/{n}")) for n in range(_CLIENTS)]:
            each.wait()

    def problems(self) -> list[str]:
        locked = [each for each in self.versions if each.until_ms or each.is_held]
        found = [f"{each}: {problem}" for each in locked if (problem := self._problem(each))]
        return found if locked else ["no lock was acknowledged, so nothing was checked"]

    def _problem(self, version: Version) -> str:
        reply = self._send(0, lambda s3: s3("GET", BUCKET, version.key, query={"versionId": version.id}))
        if reply is None or reply.body != version.body:
            return f"a locked version is gone or changed ({reply and reply.status})"
        until = reply.headers.get("x-amz-object-lock-retain-until-date")
        if version.until_ms > (parse_date(until) if until else 0):
            return f"the retention was shortened to {until}"
        is_held = reply.headers.get("x-amz-object-lock-legal-hold") == "ON"
        return "the legal hold was lost" if version.is_held and not is_held else ""

    def _talk(self, chance: random.Random) -> None:
        for _ in range(_REQUESTS if self._world.scheme is None else _CODED_REQUESTS):
            eventlet.sleep(chance.choice((0.0, 0.02, 1.0, 2.0)))
            self._put(chance)
            if self.versions:
                version = chance.choice(self.versions[-3:])
                actions = chance.sample(
                    (self._retain, self._retain, self._hold, self._delete, self._delete, self._tag), 3
                )
                delays = [chance.choice((0.0, 0.003, 0.01, 0.03, 0.5)) for _ in actions]
                for each in [
                    eventlet.spawn_after(delay, action, version, chance)
                    for delay, action in zip(delays, actions, strict=True)
                ]:
                    each.wait()

    def _put(self, chance: random.Random) -> None:
        key, body, is_held = chance.choice("ab"), chance.randbytes(20), chance.random() < 0.2
        reply = self._send(
            chance.randrange(2), lambda s3: s3("PUT", BUCKET, key, headers=HELD if is_held else {}, body=body)
        )
        if reply is not None and reply.status == 200:
            self.versions.append(Version(key, reply.headers["x-amz-version-id"], body, is_held=is_held))

    def _retain(self, version: Version, chance: random.Random) -> None:
        wanted = Retention(COMPLIANCE, int(EPOCH_S + chance.uniform(3600, 7200)) * 1000)
        if self._change(0, version, "retention", retention(until=wanted.until)):
            version.until_ms = max(version.until_ms, wanted.until_ms)

    def _hold(self, version: Version, chance: random.Random) -> None:
        if self._change(chance.randrange(2), version, "legal-hold", hold()):
            version.is_held = True

    def _tag(self, version: Version, chance: random.Random) -> None:
        self._change(chance.randrange(2), version, "tagging", _TAGS)

    def _delete(self, version: Version, chance: random.Random) -> None:
        if chance.random() < 0.5:
            self._send(
                chance.randrange(2), lambda s3: s3("DELETE", BUCKET, version.key, query={"versionId": version.id})
            )
        else:
            path = f"{ACCOUNT}/{BUCKET}/{version.key}"
            self._send(chance.randrange(2), lambda s3: Reply(s3.swift.delete(path, query=f"version-id={version.id}")))

    def _change(self, proxy: int, version: Version, subresource: str, document: bytes) -> bool:
        query = {subresource: "", "versionId": version.id}
        reply = self._send(proxy, lambda s3: s3("PUT", BUCKET, version.key, query=query, body=document))
        HOST.trace(f"{subresource} of {version.id}: {reply and reply.status}")
        return reply is not None and reply.status == 200

    def _send(self, proxy: int, request: Callable[[S3Site], Reply]) -> Reply | None:
        """Returns the response, or None if there was none."""
        try:
            with eventlet.Timeout(_TIMEOUT_S):
                return self._world.proxies[proxy].process.run(request, self._sites[proxy])
        except GreenletExit, Ended, eventlet.Timeout:
            return None
