"""The mix `versions`, in which S3 clients race for a few keys while the proxies' clocks jump.

The requests are signed, and pass the S3 filter and the filters below it. Clients upload quickly, slowly and in parts,
with and without conditions, and delete objects and versions. version_history.py finds the impossible responses. At the
end, every acknowledged version must be readable with its bytes.

A run can have these FEATURES too:

    moves, splits   The buckets move between two policies, and their listings are split and merged (bucket_changes.py).
    races           Completions, replacements of a part and aborts of one multipart upload race (upload_races.py).

With `consistency = available`, no bucket moves, and the bucket without versions gets only the races.
"""

import random
from collections.abc import Collection, Iterator
from functools import partial
from hashlib import md5
from xml.etree.ElementTree import fromstring

import eventlet

from objstore.admin.node.assembly import internal_pipeline
from objstore.jobs.reap.uploads import MIN_AGE_S
from objstore.runtime.config.inifile import IniFile
from objstore.runtime.shared_memory import generations
from tests.sim.bucket_changes import MOVES, SPLITS, BucketChanges
from tests.sim.host import HOST
from tests.sim.nodes import REPLICATORS, UPLOAD_REAPER
from tests.sim.s3_requests import S3Requests, document_of
from tests.sim.upload_races import UploadRace, completion_of
from tests.sim.version_history import CREATES, DELETE, LIST, PUT, READ, REMOVE, Entry, Exchange, violations
from tests.sim.world import Proxy, World
from tests.support.storage_nodes import Answer

RACES = "races"
FEATURES = (MOVES, SPLITS, RACES)
_STATES = {"enabled": "Enabled", "suspended": "Suspended", "plain": ""}
"""The versioning state of each bucket."""
_PRUNED = "/enabled/pruned"
"""The key whose versions are also deleted by id."""
_VERSIONED_PATHS = ("/enabled/kept", _PRUNED, "/enabled/kept", _PRUNED, "/suspended/key")
_PATHS = (*_VERSIONED_PATHS, "/plain/key")
_CLIENTS, _ROUNDS, _STEPS = 3, 6, 3
_PAUSES_S = (0.0, 0.0, 0.005, 0.02, 0.1)
_SKEWS_S = (0.0, 0.0, 600.0, -10.0, 0.01)
_STREAMED_BYTES = 66_000
_RACE_COUNT = 4
_ERRORS_FORGOTTEN_S = 61.0


def features_of(seed: int) -> list[str]:
    """Returns the features of a run that names none. Moves and splits together take three times as long as either."""
    return [RACES, *((MOVES, SPLITS), (), (MOVES,), (SPLITS,), (MOVES,), (SPLITS,))[seed % 6]]


class VersioningClients:
    """features: Some of FEATURES. has_faults: Whether requests may fail while the clients run."""

    def __init__(self, world: World, seed: int, features: Collection[str] = (), has_faults: bool = False) -> None:
        self._world = world
        self._seed = seed
        self._requests = S3Requests()
        self._send = self._requests.send
        self._features, self._has_faults = features, has_faults
        self._changes = BucketChanges(world, self._requests, seed, features, has_faults)
        self._races: list[UploadRace] = []
        self._problems: list[str] = []
        self._etags: dict[bytes, str] = {}
        self._last_s = 0.0
        self.exchanges: list[Exchange] = []
        for proxy in world.proxies:
            generations._shared = None  # Each proxy is on its own machine.
            proxy.start()

    def prepare(self) -> None:
        proxy = self._world.proxies[0]
        for bucket, state in _STATES.items():
            answers = [self._send(proxy, "PUT", f"/{bucket}")]
            if state:
                body = f"<VersioningConfiguration><Status>{state}</Status></VersioningConfiguration>"
                answers.append(self._send(proxy, "PUT", f"/{bucket}?versioning", body.encode()))
            assert all(each is not None and each.status == 200 for each in answers), answers

    def run(self) -> None:
        """Runs rounds in which all clients work on one key. The clocks change between the rounds."""
        chance = random.Random(f"rounds of {self._seed}")
        rounds = [self._share_key] * _ROUNDS
        if RACES in self._features:
            for _ in range(_RACE_COUNT):
                rounds.insert(chance.randint(0, len(rounds)), self._race_on_upload)
        self._changes.begin()
        for number, play in enumerate(rounds):
            for proxy in self._world.proxies:
                proxy.process.skew_s = chance.choice(_SKEWS_S)
            play(number, chance)
            eventlet.sleep(chance.uniform(0, 4))
        self._changes.end()

    def problems(self) -> list[str]:
        """Reads every key before and after the cluster has healed, and returns the violations of the whole history."""
        proxy, paths = self._world.proxies[0], sorted({each.path for each in self.exchanges})
        for path in paths:
            self._inspect(proxy, path)
        self._settle()
        for path in paths:
            self._inspect(proxy, path)
        self._problems += self._unreadable_versions(proxy)
        self._problems += [each for race in self._races for each in race.problems(proxy, may_fail=False)]
        if not any(each.kind == PUT and each.is_done for each in self.exchanges):
            return ["nothing was checked: no upload was acknowledged"]
        return [*violations(self.exchanges), *dict.fromkeys(self._problems)]

    # Rounds

    def _share_key(self, number: int, chance: random.Random) -> None:
        path = chance.choice(_PATHS if self._world.consistency == "strong" else _VERSIONED_PATHS)
        self._changes.before_round(path)
        names = [f"{self._seed}/{number}/{client}" for client in range(_CLIENTS)]
        for each in [eventlet.spawn(self._talk, path, random.Random(name)) for name in names]:
            each.wait()
        self._inspect(chance.choice(self._world.proxies), path)

    def _race_on_upload(self, number: int, chance: random.Random) -> None:
        bucket, own = chance.choice(_PATHS).split("/")[1], random.Random(f"{self._seed}/{number}")
        race = UploadRace(self._world, self._requests, f"/{bucket}/{number}-upload", bucket == "enabled")
        self._races.append(race)
        race.prepare(own)
        self._changes.before_round(race.path)
        race.run(own)
        self._problems += race.problems(own.choice(self._world.proxies), may_fail=self._has_faults)

    # The end

    def _settle(self) -> None:
        """Ends the faults and the moves, and lets the daemons delete the parts that they take for unused."""
        world = self._world
        for node in world.nodes:
            node.pipeline = partial(internal_pipeline, IniFile(node.swift_dir, {}), node.swift_dir)
        if self._has_faults:
            eventlet.sleep(_ERRORS_FORGOTTEN_S)
            world.heal()
            for _ in range(2):
                self._run_daemons("object-updater", *REPLICATORS)
                eventlet.sleep(_ERRORS_FORGOTTEN_S)
        self._problems += self._changes.settle()
        for pause_s, name in ((0, "object-expirer"), (MIN_AGE_S, UPLOAD_REAPER), (0, "object-expirer")):
            eventlet.sleep(pause_s + 2 * max(_SKEWS_S))
            self._run_daemons(name)

    def _run_daemons(self, *names: str) -> None:
        for name in names:
            for node in self._world.nodes:
                HOST.trace(f"{node.name} {name} {node.run_pass(name)}")

    def _unreadable_versions(self, proxy: Proxy) -> Iterator[str]:
        removed = {each.id for each in self.exchanges if each.kind == REMOVE}
        for put in self.exchanges:
            if put.kind == PUT and put.is_done and put.path.startswith("/enabled/") and put.id not in ("", *removed):
                answer = self._send(proxy, "GET", f"{put.path}?versionId={put.id}")
                if answer is None or self._etags.get(answer.body) != put.etag:
                    yield f"an acknowledged version is unreadable: {put}: {answer and answer.status}"

    # Clients

    def _inspect(self, proxy: Proxy, path: str) -> None:
        self._get(proxy, path)
        self._list_objects(proxy, path)
        if path.startswith("/enabled/"):
            self._list_versions(proxy, path)

    def _talk(self, path: str, chance: random.Random) -> None:
        for _ in range(_STEPS):
            eventlet.sleep(chance.choice(_PAUSES_S) + chance.uniform(0, 0.005))
            here, there = chance.choices(self._world.proxies, k=2)
            action = chance.choices(
                (self._put, self._put_in_parts, self._delete, self._remove), (5, 1, 3, 5 * (path == _PRUNED))
            )[0]
            action(here, path, chance)
            reads = (self._get, self._get, self._list_objects, self._list_versions)
            chance.choice(reads if path.startswith("/enabled/") else reads[:-1])(there, path)

    # Writes

    def _condition(self, proxy: Proxy, path: str, chance: random.Random) -> str:
        """Returns no condition, or one that the object has just met."""
        return "" if chance.random() < 0.5 else self._get(proxy, path).etag or CREATES

    def _put(self, proxy: Proxy, path: str, chance: random.Random) -> None:
        # Without versions, a streamed upload may lose to a conditional write (doc/operations/consistency.md).
        is_streamed = chance.random() < 0.2 and path.startswith("/enabled/")
        body = chance.randbytes(_STREAMED_BYTES if is_streamed else 20)
        etag = self._etags[body] = md5(body).hexdigest()
        delay_s, condition = chance.choice((0.0, 0.0, 0.05, 0.3)), self._condition(proxy, path, chance)
        self._world.on_put(proxy)
        self._write(
            Exchange(PUT, path, self._moment(), etag=etag, condition=condition), proxy, "PUT", "", body, delay_s
        )

    def _put_in_parts(self, proxy: Proxy, path: str, chance: random.Random) -> None:
        body = chance.randbytes(20)
        parts, etag = completion_of({1: body})
        self._etags[body] = etag
        created = document_of(self._send(proxy, "POST", f"{path}?uploads"))
        if created is None:
            return
        upload = f"?uploadId={created.findtext('{*}UploadId')}"
        stored = self._send(proxy, "PUT", f"{path}{upload}&partNumber=1", body)
        if stored is not None and stored.status == 200:
            condition = self._condition(proxy, path, chance)
            exchange = Exchange(PUT, path, self._moment(), etag=etag, condition=condition)
            self._write(exchange, proxy, "POST", upload, parts)

    def _delete(self, proxy: Proxy, path: str, chance: random.Random) -> None:
        condition = self._condition(proxy, path, chance).replace(CREATES, "")
        self._write(Exchange(DELETE, path, self._moment(), condition=condition), proxy, "DELETE")

    def _remove(self, proxy: Proxy, path: str, chance: random.Random) -> None:
        if entries := self._list_versions(proxy, path).entries:
            entry = chance.choice(entries[:2])
            exchange = Exchange(REMOVE, path, self._moment(), etag=entry.etag, id=entry.id)
            self._write(exchange, proxy, "DELETE", f"?versionId={entry.id}")

    def _write(
        self, exchange: Exchange, proxy: Proxy, method: str, query: str = "", body: bytes = b"", delay_s: float = 0.0
    ) -> None:
        self.exchanges.append(exchange)
        condition = exchange.condition
        headers = {"if-none-match" if condition == CREATES else "if-match": condition} if condition else {}
        answer = self._send(proxy, method, exchange.path + query, body, headers, delay_s)
        # A slow CompleteMultipartUpload reports its failure in the body of a 200.
        if answer is not None and answer.status < 500 and not (answer.status == 200 and b"<Error>" in answer.body):
            exchange.answered, exchange.status = self._moment(), answer.status
            exchange.id = exchange.id or answer.headers.get("x-amz-version-id", "")

    # Reads

    def _get(self, proxy: Proxy, path: str) -> Exchange:
        exchange, answer = self._read(READ, proxy, path, path)
        if exchange.is_done:
            exchange.etag = self._etags.get(answer.body, "a body that nobody wrote")
        return exchange

    def _list_objects(self, proxy: Proxy, path: str) -> None:
        """An object listing is judged only if no write is in progress, because its row follows the object."""
        if all(each.status for each in self.exchanges if each.path == path and each.kind not in (READ, LIST)):
            known = len(self.exchanges)
            exchange, answer = self._read(READ, proxy, path, "/{}?prefix={}".format(*path[1:].split("/")))
            if any(each.kind not in (READ, LIST) for each in self.exchanges[known:]):
                self.exchanges.remove(exchange)
            elif exchange.is_done:
                exchange.etag = fromstring(answer.body).findtext("{*}Contents/{*}ETag", "").strip('"')

    def _list_versions(self, proxy: Proxy, path: str) -> Exchange:
        exchange, answer = self._read(LIST, proxy, path, "/{}?versions&prefix={}".format(*path[1:].split("/")))
        if exchange.is_done:
            exchange.entries = [
                Entry(version, each.findtext("{*}ETag", "").strip('"'), each.findtext("{*}IsLatest") == "true")
                for each in fromstring(answer.body)
                if (version := each.findtext("{*}VersionId"))
            ]
        return exchange

    def _read(self, kind: str, proxy: Proxy, path: str, target: str) -> tuple[Exchange, Answer | None]:
        self.exchanges.append(exchange := Exchange(kind, path, self._moment()))
        answer = self._send(proxy, "GET", target)
        if answer is not None and answer.status < 500:
            exchange.answered, exchange.status = self._moment(), answer.status
        return exchange, answer

    def _moment(self) -> float:
        self._last_s = max(HOST.now_s, self._last_s + 1e-7)
        return self._last_s
