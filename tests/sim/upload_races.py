"""Steps of one multipart upload that race with each other, in the mix `versions`.

Each race has its own key and upload, and is of one of two kinds:

- A completion runs beside two other steps, and a last one follows them. A step completes the upload with the same list
  of parts or with another one, replaces a part, or aborts the upload.
- Several clients upload different bytes as one part, which may be new. Each then completes the upload with its own
  bytes, even if it has got no acknowledgement. Their proxies stall before some writes.

Any step may be refused. But an acknowledged object must stay readable with the bytes that its completion chose, and so
must any other object that a client can find. Only one completion of an upload stores an object.
"""

import random
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from hashlib import md5
from xml.etree.ElementTree import fromstring

import eventlet

from tests.sim.s3_requests import S3Requests, document_of
from tests.sim.world import Proxy, World
from tests.support.storage_nodes import Answer

_NUMBERS = (1, 2, 3)
_LISTS = ((1, 2, 3), (1, 2), (1, 3), (2, 3), (1,), (3,))
_RIVALS = 2
_DELAYS_S = (0.002, 0.02, 0.06, 0.15)
"""The longest delays of a step. A completion takes about as long as the middle ones."""
_STALLS_S = (0.0, 0.0, 0.0, 0.1, 0.5, 6.0)
"""The last one outlasts a promise."""
_PART_BYTES = 20
Parts = Mapping[int, bytes]


def completion_of(parts: Parts) -> tuple[bytes, str]:
    """Returns the body of the request that completes an upload with these parts, and the ETag of the object."""
    listed = "".join(
        f"<Part><PartNumber>{number}</PartNumber><ETag>{md5(body).hexdigest()}</ETag></Part>"
        for number, body in parts.items()
    )
    digest = md5(b"".join(md5(body).digest() for body in parts.values())).hexdigest()
    return f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode(), f"{digest}-{len(parts)}"


@dataclass
class UploadRace:
    """One upload.

    is_versioned: Whether the bucket keeps every version.
    bodies: The bytes that each completion has chosen, by the ETag of its object.
    acknowledged: The version id, if the response has one, and the ETag of each successful completion.
    misreported: The ETags that completions have reported in place of their own.
    """

    world: World
    requests: S3Requests
    path: str
    is_versioned: bool
    bodies: dict[str, bytes] = field(default_factory=dict)
    acknowledged: list[tuple[str, str]] = field(default_factory=list)
    misreported: list[str] = field(default_factory=list)
    _target: str = ""
    _parts: dict[int, bytes] = field(default_factory=dict)

    def prepare(self, chance: random.Random) -> None:
        """Creates the upload and its parts. Under faults, some of that may fail."""
        created = document_of(self.requests.send(chance.choice(self.world.proxies), "POST", f"{self.path}?uploads"))
        if created is not None:
            self._target = f"{self.path}?uploadId={created.findtext('{*}UploadId')}"
            self._parts = {number: chance.randbytes(_PART_BYTES) for number in _NUMBERS}
            for number, body in self._parts.items():
                self._put_part(number, body, chance.choice(self.world.proxies))

    def run(self, chance: random.Random) -> None:
        if self._target and chance.random() < 0.4:
            self._race_for_one_part(chance)
        elif self._target:
            self._race_with_completion(chance)

    def _race_for_one_part(self, chance: random.Random) -> None:
        number = chance.choice((_NUMBERS[-1], _NUMBERS[-1] + 1))

        def upload_and_complete(own: random.Random) -> None:
            body, proxy = own.randbytes(_PART_BYTES), own.choice(self.world.proxies)
            eventlet.sleep(own.uniform(0, own.choice(_DELAYS_S)))
            self._put_part(number, body, proxy, lambda: eventlet.sleep(own.choice(_STALLS_S)))
            self._complete(self._parts | {number: body}, proxy)

        for each in [eventlet.spawn(upload_and_complete, random.Random(chance.random())) for _ in range(1 + _RIVALS)]:
            each.wait()

    def _race_with_completion(self, chance: random.Random) -> None:
        chosen = {number: self._parts[number] for number in chance.choice(_LISTS)}
        replaced, new_body = chance.choice([*chosen]), chance.randbytes(_PART_BYTES)
        newest = self._parts | ({replaced: new_body} if chance.random() < 0.5 else {})

        def draw() -> Callable[[Proxy], None]:
            steps = (
                partial(self._complete, chosen),
                partial(self._complete, {number: newest[number] for number in chance.choice(_LISTS)}),
                partial(self._put_part, replaced, new_body),
                self._abort,
            )
            return chance.choices(steps, (2, 4, 3, 2))[0]

        delay_s = chance.choice(_DELAYS_S)
        stall = partial(eventlet.sleep, chance.choice((0.0, 0.05)))  # It lets a rival mark the record too.
        steps = [partial(self._complete, chosen, stall=stall), *(draw() for _ in range(_RIVALS))]
        proxies = self.world.proxies
        for each in [eventlet.spawn_after(chance.uniform(0, delay_s), step, chance.choice(proxies)) for step in steps]:
            each.wait()
        draw()(chance.choice(proxies))

    def _put_part(self, number: int, body: bytes, proxy: Proxy, stall: Callable[[], None] | None = None) -> None:
        self.requests.send(proxy, "PUT", f"{self._target}&partNumber={number}", body, stall=stall)

    def _abort(self, proxy: Proxy) -> None:
        self.requests.send(proxy, "DELETE", self._target)

    def _complete(self, parts: Parts, proxy: Proxy, stall: Callable[[], None] | None = None) -> None:
        document, etag = completion_of(parts)
        self.bodies[etag] = b"".join(parts.values())
        answer = self.requests.send(proxy, "POST", self._target, document, stall=stall)
        # A slow completion reports its failure in the body of a 200.
        if (result := document_of(answer)) is not None and result.tag != "Error":
            self.acknowledged.append((answer.headers.get("x-amz-version-id", ""), etag))
            self.misreported += {result.findtext("{*}ETag", "").strip('"')} - {etag}

    # The check

    def problems(self, proxy: Proxy, *, may_fail: bool) -> Iterator[str]:
        """Reads the objects of the upload. may_fail: Whether faults excuse a 5xx status or a missing response."""
        yield from (f"a completion has reported another's object: {self.path}: {each}" for each in self.misreported)
        if len(set(self.acknowledged)) > 1:
            yield f"several completions have stored an object: {self.path}: {self.acknowledged}"
        for target, etag in self._targets(proxy):
            answer = self.requests.send(proxy, "GET", target)
            status = 500 if answer is None else answer.status
            if (status >= 500 and may_fail) or (status == 404 and etag is None):
                continue
            if status != 200:
                kind = "an unacknowledged" if etag is None else "an acknowledged"
                yield f"{kind} multipart object is unreadable: {target}: {answer and answer.status}"
            elif not self._is_intact(answer, etag):
                yield f"a multipart object has other bytes than its completion chose: {target}"

    def _targets(self, proxy: Proxy) -> list[tuple[str, str | None]]:
        """Returns what to read, with the ETag that it must have. "" stands for any, and None allows a 404 too."""
        targets: dict[str, str | None] = {self.path: "" if self.acknowledged else None}
        if self.is_versioned:
            listing = self.requests.send(proxy, "GET", "/{}?versions&prefix={}".format(*self.path[1:].split("/")))
            rows = fromstring(listing.body).findall("{*}Version") if listing and listing.status == 200 else []
            versions = {row.findtext("{*}VersionId"): None for row in rows} | dict(self.acknowledged)
            targets |= {f"{self.path}?versionId={version}": etag for version, etag in versions.items() if version}
        return [*targets.items()]

    def _is_intact(self, answer: Answer, etag: str | None) -> bool:
        found = answer.headers["etag"].strip('"')
        return answer.body == self.bodies.get(found) and found == (etag or found)
