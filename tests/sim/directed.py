"""Directed races on a new cluster. Each is a mix that holds one request at a step while others overtake it.

Random schedules rarely meet these windows. The seed chooses the ring and the delays of the network.
"""

from collections.abc import Callable, Iterator
from functools import partial
from itertools import count
from typing import Any
from unittest.mock import patch
from xml.etree.ElementTree import fromstring

import eventlet
import eventlet.event

from objstore.core.wire.container_change import ABANDONED_S
from objstore.http.wsgi.request import Request
from objstore.object.updates.held_rows import HOLD_S
from objstore.proxy.server.consistency.container_deletion import ContainerDeletions
from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.proxy.server.handlers import object_write
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.runtime.clock import SystemClock
from objstore.runtime.shared_memory import generations
from tests.sim.s3_requests import S3Requests, document_of
from tests.sim.upload_races import completion_of
from tests.sim.world import Proxy, World
from tests.support.storage_nodes import Answer

_BUCKET, _KEY = "/bucket", "/bucket/key"
_LARGE = bytes(66_000)
"""A body of this size is staged."""
_ERRORS_FORGOTTEN_S = 61.0
_VERSIONED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


class DirectedRace:
    """Each public method is a scenario, and yields the problems. The request that is held uses the proxy `_slow`."""

    def __init__(self, world: World) -> None:
        self._world, self._requests = world, S3Requests()
        self._send = self._requests.send
        for proxy in world.proxies:
            generations._shared = None  # Each proxy is on its own machine.
            proxy.start()
        self._slow, self._fast = world.proxies
        self._must(self._send(self._fast, "PUT", _BUCKET))

    def two_completions(self) -> Iterator[str]:
        """An upload is completed again before each write of its first completion in turn. One version results."""
        self._must(self._send(self._fast, "PUT", f"{_BUCKET}?versioning", _VERSIONED))
        for step in count():
            key = f"{_KEY}{step}"
            answers = self._complete_twice(key, step)
            if len(answers) == 1:
                return
            told = [each and (each.status, each.headers.get("x-amz-version-id")) for each in answers]
            if told != [(200, version) for version in self._versions(key)] * 2:
                yield f"{key}: the completions got {told}, and the versions are {self._versions(key)}"

    def _complete_twice(self, key: str, step: int) -> list[Answer | None]:
        upload = fromstring(self._must(self._send(self._fast, "POST", f"{key}?uploads")).body).findtext("{*}UploadId")
        target, document, answers = f"{key}?uploadId={upload}", completion_of({1: b"part"})[0], []
        self._must(self._send(self._fast, "PUT", f"{target}&partNumber=1", b"part"))

        def complete(proxy: Proxy, stall: Callable[[], None] | None = None) -> None:
            answer = self._send(proxy, "POST", target, document, stall=stall)
            if answer is not None and answer.status == 200 and b"<Code>InternalError<" in answer.body:
                answer = self._send(proxy, "POST", target, document)  # A slow loser has announced another version id.
            answers.append(answer)

        complete(self._slow, _at(step, lambda: complete(self._fast)))
        return answers

    def overtaken_put(self) -> Iterator[str]:
        """A conditional write overtakes each of the first attempts of a large PUT. They form a chain without it."""
        etags = [self._must(self._send(self._fast, "PUT", _KEY, b"0")).headers["etag"]]

        def swap() -> None:
            if len(etags) < 9:
                eventlet.sleep(0.2)
                answer = self._send(self._fast, "PUT", _KEY, b"%d" % len(etags), {"if-match": etags[-1]})
                etags.append(self._must(answer).headers["etag"])

        self._must(self._send(self._slow, "PUT", _KEY, _LARGE, stall=swap))
        if self._must(self._send(self._fast, "GET", _KEY)).body != _LARGE:
            yield f"an acknowledged PUT is lost, and none of {len(etags) - 1} conditional writes has seen it"

    def posted_put(self) -> Iterator[str]:
        """A POST from a clock that is ahead arrives after the last byte of a large PUT, and before its write."""
        self._must(self._send(self._fast, "PUT", _KEY, b"old"))
        self._fast.process.skew_s = 600.0

        def post() -> None:
            self._must(self._requests.send_swift(self._fast, "POST", _KEY, x_object_meta_of="old"))

        self._must(self._send(self._slow, "PUT", _KEY, _LARGE, {"x-amz-meta-of": "new"}, stall=_at(0, post)))
        found = self._must(self._send(self._fast, "GET", _KEY))
        if (found.body, found.headers.get("x-amz-meta-of")) != (_LARGE, "new"):
            yield f"the object has {len(found.body)} bytes and the metadata {found.headers.get('x-amz-meta-of')}"

    def stalled_deletion(self) -> Iterator[str]:
        """A DELETE stalls after its check until a PUT has reopened the bucket. A second DELETE precedes that write."""
        send, is_admitted, puts, deletions = ContainerWrites.send, eventlet.event.Event(), [], []

        def put() -> tuple[Answer | None, bool]:
            return self._send(self._fast, "PUT", _KEY, b"body", stall=_at(0, delete_again)), self._is_listed()

        def delete_again() -> None:
            is_admitted.send()
            eventlet.sleep(0.05)
            deletions.append(self._send(self._slow, "DELETE", _BUCKET))

        def stalling(writes: ContainerWrites, request: Request, method: str, *more: Any) -> ReplicatedWrite:
            if method == "DELETE" and not puts:
                puts.append(eventlet.spawn(put))
                is_admitted.wait()
            return send(writes, request, method, *more)

        with patch.object(ContainerWrites, "send", stalling):
            deletions.append(self._send(self._slow, "DELETE", _BUCKET))
            stored, was_listed = puts[0].wait()
        is_stored, statuses = stored.status == 200, {each.status for each in deletions}
        if is_stored and not (was_listed and statuses.isdisjoint({204, 404})):
            yield f"a PUT is acknowledged, but the deletions got {statuses}, and ListBuckets said {was_listed}"
        if (exists := self._send(self._fast, "HEAD", _BUCKET).status == 200) != self._is_listed() or is_stored > exists:
            yield f"the PUT got {stored.status} and the deletions {statuses}, and HeadBucket said {exists}"

    def abandoned_put(self) -> Iterator[str]:
        """A PUT writes after its bucket's deletion, and its proxy dies before the rollback. The name is used again."""
        self._put_and_die(lambda: self._must(self._send(self._fast, "DELETE", _BUCKET)))
        for _ in range(4):
            if (created := self._send(self._fast, "PUT", _BUCKET)).status != 503:
                break
            eventlet.sleep(ABANDONED_S)
            self._run_daemons("container-updater")
        self._must(created)
        if self._send(self._fast, "GET", _KEY).status != 404 or b"<Key>" in self._send(self._fast, "GET", _BUCKET).body:
            yield "the new bucket has an object of the deleted one"

    def unreported_put(self) -> Iterator[str]:
        """A proxy dies between an object and its row. The bucket is replaced before the row is sent."""
        for is_versioned in (False, True):
            bucket = f"{_BUCKET}-{is_versioned:d}"
            self._create(bucket, is_versioned)
            for name in ("left", "replaced"):
                self._put_without_row(f"{bucket}/{name}")
            self._must(self._send(self._fast, "DELETE", bucket))
            self._create(bucket, is_versioned)
            if self._send(self._fast, "GET", f"{bucket}/left").status != 404:
                yield f"{bucket} has an object of the deleted bucket"
            create = partial(self._send, self._fast, "PUT", f"{bucket}/replaced", b"new", {"if-none-match": "*"})
            if (status := create().status) != 200 and (status, create().status) != (503, 200):
                yield f"{bucket}: a free name cannot be created: {status}"
            eventlet.sleep(HOLD_S + 1)
            for name in ("object-updater", "object-replicator", "object-reconstructor", "object-updater"):
                self._run_daemons(name)
            listing = document_of(self._send(self._fast, "GET", f"{bucket}?versions"))
            if (keys := [each.text for each in listing.iterfind(".//{*}Key")]) != ["replaced"]:
                yield f"{bucket} lists {keys}"
            if self._send(self._fast, "GET", f"{bucket}/replaced").body != b"new":
                yield f"{bucket} has lost its object"

    def _create(self, bucket: str, is_versioned: bool) -> None:
        self._must(self._send(self._fast, "PUT", bucket))
        if is_versioned:
            self._must(self._send(self._fast, "PUT", f"{bucket}?versioning", _VERSIONED))

    def _put_without_row(self, key: str) -> None:
        """Sends a PUT whose proxy dies when the object is stored."""
        for number in range(12):  # These open the write channels.
            self._must(self._send(self._slow, "PUT", f"{_KEY}{number}"))
        eventlet.sleep(1)
        is_stored = eventlet.event.Event()
        with patch.object(
            BatchedWrite, "send_row", lambda *_: eventlet.sleep(1) or is_stored.send() or eventlet.sleep(1)
        ):
            put = eventlet.spawn(self._send, self._slow, "PUT", key, b"late")
            is_stored.wait()
            self._slow.process.kill()
            assert put.wait() is None
        self._slow.start()

    def _put_and_die(self, before_write: Callable[[], object]) -> None:
        """Sends a PUT whose proxy dies when the object and its row are stored."""
        is_stored = eventlet.event.Event()
        with patch.object(ContainerDeletions, "doubt", lambda *_: is_stored.send() or eventlet.sleep(1)):
            put = eventlet.spawn(self._send, self._slow, "PUT", _KEY, b"late", stall=_at(0, before_write))
            is_stored.wait()
            self._slow.process.kill()
            assert put.wait() is None

    def undone_deletion(self) -> Iterator[str]:
        """One replica lacks the row of a late PUT, and applies a DELETE that the others refuse. It is then reported."""
        world, send, ring = self._world, ContainerWrites.send, self._world.ring("container")
        home = ring.primaries(ring.partition(world.secrets.digest("AUTH_main", _BUCKET[1:])))[0].device.ip
        lone = next(node for node in world.nodes if node.ip == home)
        is_checked, has_stopped, has_row, is_sent, is_reported = (eventlet.event.Event() for _ in range(5))

        def stalling(writes: ContainerWrites, request: Request, method: str, *more: Any) -> ReplicatedWrite:
            if method != "DELETE" or is_checked.ready():
                return send(writes, request, method, *more)
            is_checked.send()
            has_row.wait()
            is_sent.send(written := send(writes, request, method, *more))
            is_reported.wait()
            return written

        with patch.object(ContainerWrites, "send", stalling):
            put = eventlet.spawn(self._put_and_die, has_stopped.wait)
            eventlet.sleep(0.5)
            deletion = eventlet.spawn(self._send, self._fast, "DELETE", _BUCKET)
            is_checked.wait()
            lone.stop_server("container")
            has_stopped.send()
            put.wait()
            lone.restart_server("container")
            has_row.send()
            is_sent.wait()
            for _ in range(2):  # The first pass leaves the report to the server.
                lone.run_pass("container-updater")
            was_listed = self._is_listed()
            is_reported.send()
            status = deletion.wait().status
        if (status, was_listed, self._is_listed()) != (409, True, True):
            yield f"the DELETE got {status}, and ListBuckets said {was_listed} during it and {self._is_listed()} later"

    def unconfirmed_deletion(self) -> Iterator[str]:
        """A DELETE fails before its confirmation, and is reported. A late PUT then brings the bucket back."""

        def delete() -> None:
            with patch.object(ContainerDeletions, "_confirm", return_value=False):
                assert self._send(self._fast, "DELETE", _BUCKET).status == 503
            for _ in range(2):
                self._run_daemons("container-updater")
            eventlet.sleep(ABANDONED_S + 1)
            self._run_daemons("container-updater")
            listed.append(self._is_listed())

        listed: list[bool] = []
        self._put_and_die(delete)
        if listed != [False]:
            yield "the updater has not reported the deletion"
        if (exists := self._send(self._fast, "HEAD", _BUCKET).status == 200) != self._is_listed():
            yield f"HeadBucket said {exists}, and ListBuckets did not"

    def equal_timestamps(self) -> Iterator[str]:
        """On the two sides of a partition, two PUTs get one timestamp. All reads must return the same one."""
        yield from self._tie(f"{_KEY}-plain")
        self._must(self._send(self._fast, "PUT", f"{_BUCKET}?versioning", _VERSIONED))
        yield from self._tie(f"{_KEY}-versioned")

    def _tie(self, key: str) -> Iterator[str]:
        world, ring = self._world, self._world.ring("object")
        self._must(self._send(self._slow, "PUT", key, b"old"))
        self._must(self._send(self._fast, "PUT", key, b"old"))
        partition = ring.partition(world.secrets.digest("AUTH_main", *key.split("/")[1:]))
        homes = [each.device.ip for each in ring.primaries(partition)]
        for node in world.nodes:
            is_cut_off = node.ip == homes[0]
            world.network.block((self._fast if is_cut_off else self._slow).name, node.processes["object"].name)
        with patch.object(object_write, "timestamp_of", return_value=SystemClock().now()):
            assert self._send(self._slow, "PUT", key, b"loser").status == 503
            etag = self._must(self._send(self._fast, "PUT", key, b"winner")).headers["etag"]
        for proxy in world.proxies:
            world.network.cut(proxy.process)
        world.network.heal()
        eventlet.sleep(_ERRORS_FORGOTTEN_S)
        for _ in range(3):
            bodies = {self._must(self._send(self._fast, "GET", key)).body for _ in range(12)}
            etags = {self._must(self._send(self._fast, "HEAD", key)).headers["etag"] for _ in range(12)}
            if (bodies, etags) != ({b"winner"}, {etag}):
                yield f"{key}: reads have returned {sorted(bodies)} and the ETags {sorted(etags)}"
            self._run_daemons("object-replicator")

    def _run_daemons(self, name: str) -> None:
        for node in self._world.nodes:
            node.run_pass(name)

    def _is_listed(self) -> bool:
        return f"<Name>{_BUCKET[1:]}</Name>".encode() in self._must(self._send(self._fast, "GET", "/")).body

    def _versions(self, key: str) -> list[str | None]:
        listing = document_of(self._send(self._fast, "GET", f"{_BUCKET}?versions&prefix={key.rpartition('/')[2]}"))
        assert listing is not None
        return [row.findtext("{*}VersionId") for row in listing.findall("{*}Version")]

    @staticmethod
    def _must(answer: Answer | None) -> Answer:
        assert answer is not None and answer.status < 300, answer
        return answer


def _at(step: int, action: Callable[[], object]) -> Callable[[], None]:
    """Returns a stall that runs an action before a request's write with this number, counted from 0."""
    steps = count()

    def stall() -> None:
        if next(steps) == step:
            action()

    return stall


RACES: dict[str, Callable[[DirectedRace], Iterator[str]]] = {
    "two-completions": DirectedRace.two_completions,
    "overtaken-put": DirectedRace.overtaken_put,
    "posted-put": DirectedRace.posted_put,
    "stalled-deletion": DirectedRace.stalled_deletion,
    "abandoned-put": DirectedRace.abandoned_put,
    "unreported-put": DirectedRace.unreported_put,
    "undone-deletion": DirectedRace.undone_deletion,
    "unconfirmed-deletion": DirectedRace.unconfirmed_deletion,
    "equal-timestamps": DirectedRace.equal_timestamps,
}
