"""The mix `versions`, in which S3 clients race for a few keys while the proxies' clocks jump.

The requests are signed, and pass the S3 filter and the filters below it. Clients upload quickly, slowly and in parts,
with and without conditions, and delete objects and versions. version_history.py finds the impossible responses.
"""

from __future__ import annotations

import random
from hashlib import md5
from xml.etree.ElementTree import fromstring

import eventlet

from objstore.runtime.shared_memory import generations
from tests.sim.host import HOST
from tests.sim.s3_requests import S3Requests, document_of
from tests.sim.version_history import CREATES, DELETE, LIST, PUT, READ, REMOVE, Entry, Exchange, violations
from tests.sim.world import Proxy, World
from tests.support.storage_nodes import Answer

_STATES = {"enabled": "Enabled", "suspended": "Suspended", "plain": ""}
"""The versioning state of each bucket."""
_PRUNED = "/enabled/pruned"
"""The key whose versions are also deleted by id."""
_PATHS = ("/enabled/kept", _PRUNED, "/enabled/kept", _PRUNED, "/suspended/key", "/plain/key")
_CLIENTS, _ROUNDS, _STEPS = 3, 6, 3
_PAUSES_S = (0.0, 0.0, 0.005, 0.02, 0.1)
_SKEWS_S = (0.0, 0.0, 600.0, -10.0, 0.01)
_STREAMED_BYTES = 66_000


class VersioningClients:
    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        self._seed = seed
        self._requests = S3Requests()
        self._send = self._requests.send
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
        for number in range(_ROUNDS):
            for proxy in self._world.proxies:
                proxy.process.skew_s = chance.choice(_SKEWS_S)
            path = chance.choice(_PATHS)
            names = [f"{self._seed}/{number}/{client}" for client in range(_CLIENTS)]
            for each in [eventlet.spawn(self._talk, path, random.Random(name)) for name in names]:
                each.wait()
            self._inspect(chance.choice(self._world.proxies), path)
            eventlet.sleep(chance.uniform(0, 4))

    def problems(self) -> list[str]:
        """Reads every key once more, and returns the violations of the whole history."""
        for path in sorted({each.path for each in self.exchanges}):
            self._inspect(self._world.proxies[0], path)
        if not any(each.kind == PUT and each.is_done for each in self.exchanges):
            return ["nothing was checked: no upload was acknowledged"]
        return list(violations(self.exchanges))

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
        etag = self._etags[body] = md5(md5(body).digest()).hexdigest() + "-1"
        created = document_of(self._send(proxy, "POST", f"{path}?uploads"))
        if created is None:
            return
        upload = f"?uploadId={created.findtext('{*}UploadId')}"
        stored = self._send(proxy, "PUT", f"{path}{upload}&partNumber=1", body)
        if stored is not None and stored.status == 200:
            part = f"<Part><PartNumber>1</PartNumber><ETag>{stored.headers['etag']}</ETag></Part>"
            parts, condition = (
                f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>",
                self._condition(proxy, path, chance),
            )
            exchange = Exchange(PUT, path, self._moment(), etag=etag, condition=condition)
            self._write(exchange, proxy, "POST", upload, parts.encode())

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
