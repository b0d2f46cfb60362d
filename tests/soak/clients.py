"""The clients of the soak test. They work on a few names, record their history and check each response by itself.

A full body must match its ETag, a range must be the right part of the body, and a listing must be sorted. Checks that
need a name's history run at the end (history.py). The segments of large objects are never overwritten, so a large
object with an acknowledged manifest must be readable for as long as it exists.
"""

import hashlib
import json
import random
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from objstore.object.verification import SMALL_BYTES
from tests.replay.client import Answer
from tests.soak.history import NO_END, Fate, Kind, Read, Write
from tests.support.final_check import ABSENT

CONTAINERS = ("mix-a", "mix-b", "mix-c")
SEGMENTS = "segments"
OBJECTS = 12
"""The number of names per container. It is small, so that clients collide."""
_OPERATIONS = {
    "put": 30,
    "get": 25,
    "range": 8,
    "head": 5,
    "delete": 10,
    "post": 10,
    "copy": 7,
    "large": 3,
    "listing": 5,
}
_SIZES = ((0, 0), (1, 1_000), (1_000, 70_000), (70_000, 1_200_000), (1_200_000, 4_000_000))
_SIZE_WEIGHTS = (5, 45, 30, 15, 5)
_LARGE_NAMES = OBJECTS // 4
"""The number of names per container that also receive large objects. It is small, so that some remain at the end."""
_LARGE_AT_MOST = 12
"""The number of large objects with new segments that a client creates. After that it rewrites the same manifests."""
_META = "X-Object-Meta-Soak"
_TIMEOUT_S = 60.0
Key = tuple[str, str]
"""(container, object)"""
Pieces = tuple[tuple[int, int], ...]
"""The (seed, size) of each piece of a body, in order. Only large objects have more than one piece."""
Ask = Callable[[str, str, Mapping[str, str], bytes], Answer]
"""Sends an authorized request (method, path below the account, headers, body). Raises OSError without a response."""


class Gate:
    """A barrier that clients pass for each operation. Closing it pauses them and waits for operations in progress."""

    def __init__(self) -> None:
        self._condition = threading.Condition()
        self._inside = 0
        self._is_closed = False

    @contextmanager
    def passing(self) -> Iterator[None]:
        with self._condition:
            self._condition.wait_for(lambda: not self._is_closed)
            self._inside += 1
        try:
            yield
        finally:
            with self._condition:
                self._inside -= 1
                self._condition.notify_all()

    @contextmanager
    def closed(self) -> Iterator[None]:
        with self._condition:
            self._is_closed = True
            self._condition.wait_for(lambda: self._inside == 0)
        try:
            yield
        finally:
            with self._condition:
                self._is_closed = False
                self._condition.notify_all()


@dataclass
class Journal:
    """The history of all clients. bodies: The pieces of every body, by ETag. wrong: Responses that failed their
    check."""

    writes: dict[Key, list[Write]] = field(default_factory=lambda: defaultdict(list))
    reads: dict[Key, list[Read]] = field(default_factory=lambda: defaultdict(list))
    bodies: dict[str, Pieces] = field(default_factory=dict)
    answers: Counter[str] = field(default_factory=Counter)
    wrong: list[str] = field(default_factory=list)
    _joined: dict[str, str] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def content(self, seed: int, size: int) -> tuple[str, bytes]:
        """Creates a new body. Returns its ETag and its bytes."""
        pieces = ((seed, size),)
        body = body_of(pieces)
        etag = hashlib.md5(body).hexdigest()
        with self._lock:
            self.bodies[etag] = pieces
        return etag, body

    def large(self, etags: Sequence[str]) -> str:
        """Returns the ETag of a large object with these segment ETags. A copy of it is a plain object."""
        etag = hashlib.md5("".join(etags).encode()).hexdigest()
        pieces = tuple(piece for each in etags for piece in self.bodies[each])
        md5 = hashlib.md5(body_of(pieces)).hexdigest()
        with self._lock:
            self.bodies[etag] = self.bodies[md5] = pieces
            self._joined[etag] = md5
        return etag

    def md5_of(self, etag: str) -> str:
        """Returns the MD5 of the body that has this ETag."""
        with self._lock:
            return self._joined.get(etag, etag)

    def joined(self) -> dict[str, str]:
        """Maps the ETag of each large object to the MD5 of its body."""
        with self._lock:
            return dict(self._joined)

    def segment_names(self) -> set[str]:
        with self._lock:
            return {name for container, name in self.writes if container == SEGMENTS}

    def wrote(self, key: Key, write: Write) -> None:
        with self._lock:
            self.writes[key].append(write)
            self.answers[f"{write.kind.value} {write.status}"] += 1

    def read(self, key: Key, read: Read) -> None:
        with self._lock:
            self.reads[key].append(read)

    def answered(self, what: str) -> None:
        with self._lock:
            self.answers[what] += 1

    def report_problem(self, text: str) -> None:
        with self._lock:
            self.wrong.append(text)

    def every_content(self) -> frozenset[str]:
        """Returns the ETags of all bodies that any client has begun to write."""
        with self._lock:
            return frozenset(self.bodies)


def body_of(pieces: Pieces) -> bytes:
    return b"".join(random.Random(seed).randbytes(size) for seed, size in pieces)


class Client:
    """One of several clients. Each has its own seed, and all use the same names."""

    def __init__(self, number: int, seed: int, ask: Ask, journal: Journal, gate: Gate) -> None:
        self._random = random.Random(f"{seed}/{number}")
        self._ask = ask
        self._journal = journal
        self._gate = gate
        self._content_seed = (seed << 32) + (number << 24)
        self._manifests: list[list[dict[str, object]]] = []

    def run(self, is_over: threading.Event) -> None:
        names, weights = zip(*_OPERATIONS.items(), strict=True)
        while not is_over.is_set():
            with self._gate.passing():
                operation = self._random.choices(names, weights)[0]
                getattr(self, f"_{operation}")(self._key())

    def _key(self) -> Key:
        return self._random.choice(CONTAINERS), f"o{self._random.randrange(OBJECTS)}"

    # Writes

    def _put(self, key: Key) -> None:
        etag, body = self._new_content()
        self._write(Kind.PUT, "PUT", key, frozenset({etag}), {_META: etag, "ETag": etag}, body, etag)

    def _delete(self, key: Key) -> None:
        self._write(Kind.DELETE, "DELETE", key, frozenset(), {}, b"", "")

    def _post(self, key: Key) -> None:
        meta = f"post-{self._random.randrange(1 << 60):x}"
        self._write(Kind.POST, "POST", key, frozenset(), {_META: meta}, b"", meta)

    def _copy(self, key: Key) -> None:
        """Copies an object. Without a response the result may be any body, because the source can change meanwhile."""
        source, start_s, meta = self._key(), time.monotonic(), f"copy-{self._random.randrange(1 << 60):x}"
        answer, end_s = self._answer("PUT", key, {"X-Copy-From": "/".join(source), _META: meta})
        status = 0 if answer is None else answer.status or 0
        if answer is not None and status in (201, 202):
            contents, fate = frozenset({answer.header("etag").strip('"')}), Fate.DONE
        else:
            contents, fate = self._journal.every_content(), Fate.OPEN
        self._journal.wrote(key, Write(Kind.PUT, contents, start_s, end_s, fate, status, meta))

    def _large(self, key: Key) -> None:
        """Writes a manifest once all its segments are acknowledged."""
        if len(self._manifests) < _LARGE_AT_MOST:
            segments = [self._segment() for _ in range(self._random.randint(2, 4))]
            if None in segments:
                return
            self._manifests.append([segment for segment in segments if segment is not None])
        manifest = self._random.choice(self._manifests)
        etag = self._journal.large([str(segment["etag"]) for segment in manifest])
        key = key[0], f"o{self._random.randrange(_LARGE_NAMES)}"
        body = json.dumps(manifest).encode()
        self._write(Kind.PUT, "PUT", key, frozenset({etag}), {_META: etag}, body, etag, "?multipart-manifest=put")

    def _segment(self) -> dict[str, object] | None:
        """Uploads a segment. Returns its manifest entry, or None if it was not acknowledged."""
        etag, body = self._new_content(self._random.randint(1, SMALL_BYTES // 4))
        key = SEGMENTS, f"s{self._content_seed:x}"
        status = self._write(Kind.PUT, "PUT", key, frozenset({etag}), {_META: etag, "ETag": etag}, body, etag)
        return {"path": "/".join(("", *key)), "etag": etag, "size_bytes": len(body)} if status == 201 else None

    def _write(
        self,
        kind: Kind,
        method: str,
        key: Key,
        contents: frozenset[str],
        headers: Mapping[str, str],
        body: bytes,
        meta: str,
        query: str = "",
    ) -> int:
        """Sends and records a write. Returns its status, or 0 without a response."""
        start_s = time.monotonic()
        answer, end_s = self._answer(method, key, headers, body, query)
        status = 0 if answer is None else answer.status or 0
        # A 404 for a DELETE or POST is the quorum's result. A node that had the object may still have applied it.
        fate = Fate.DONE if status in (201, 202, 204) else Fate.OPEN
        self._journal.wrote(key, Write(kind, contents, start_s, end_s, fate, status, meta))
        return status

    # Reads

    def _get(self, key: Key) -> None:
        start_s = time.monotonic()
        answer, end_s = self._answer("GET", key, {})
        if answer is None or answer.is_truncated or answer.status not in (200, 404):
            self._journal.answered(f"GET {'cut' if answer and answer.is_truncated else answer and answer.status}")
            return
        self._journal.answered(f"GET {answer.status}")
        etag = answer.header("etag").strip('"') if answer.status == 200 else ABSENT
        md5 = hashlib.md5(answer.body).hexdigest()
        if answer.status == 200 and md5 != self._journal.md5_of(etag):
            self._journal.report_problem(f"GET {key}: ETag {etag}, bytes {md5} ({len(answer.body)})")
        self._journal.read(key, Read(etag, start_s, end_s))

    def _head(self, key: Key) -> None:
        start_s = time.monotonic()
        answer, end_s = self._answer("HEAD", key, {})
        if answer is not None and answer.status == 200:
            self._journal.read(key, Read(answer.header("etag").strip('"'), start_s, end_s))

    def _range(self, key: Key) -> None:
        first, start_s = self._random.randrange(100_000), time.monotonic()
        last = first + self._random.randrange(200_000)
        answer, end_s = self._answer("GET", key, {"Range": f"bytes={first}-{last}"})
        if answer is None or answer.is_truncated or answer.status != 206:
            return
        etag = answer.header("etag").strip('"')
        self._journal.read(key, Read(etag, start_s, end_s))
        if etag in self._journal.bodies:
            pieces = self._journal.bodies[etag]
            # A range of a large file is not protected against bit rot (doc/formats/objects.md).
            is_checked = sum(size for _, size in pieces) <= SMALL_BYTES
            if is_checked and answer.body != body_of(pieces)[first : last + 1]:
                self._journal.report_problem(f"GET {key} bytes={first}-{last}: not those bytes of {etag} {pieces}")
        self._journal.answered("GET 206")

    def _listing(self, key: Key) -> None:
        container, start_s = key[0], time.monotonic()
        answer, end_s = self._answer("GET", (container, ""), {}, query="?format=json")
        if answer is None or answer.is_truncated or answer.status != 200:
            return
        rows = json.loads(answer.body)
        names = [row["name"] for row in rows]
        if names != sorted(set(names)):
            self._journal.report_problem(f"listing of {container} is out of order: {names}")
        for row in rows:
            etag = row.get("slo_etag", row["hash"]).strip('"')
            self._journal.read((container, row["name"]), Read(etag, start_s, end_s))
        self._journal.answered("listing 200")

    # Transport

    def _answer(
        self, method: str, key: Key, headers: Mapping[str, str], body: bytes = b"", query: str = ""
    ) -> tuple[Answer | None, float]:
        """Returns the response, or None without one, and the time at which the request ended."""
        path = f"/{key[0]}/{key[1]}".rstrip("/") + query
        try:
            answer = self._ask(method, path, headers, body)
        except TimeoutError:
            return None, NO_END
        except OSError:
            return None, time.monotonic()
        return (None if answer.status is None else answer), time.monotonic()

    def _new_content(self, size: int | None = None) -> tuple[str, bytes]:
        self._content_seed += 1
        if size is None:
            size = self._random.randint(*self._random.choices(_SIZES, _SIZE_WEIGHTS)[0])
        return self._journal.content(self._content_seed, size)
