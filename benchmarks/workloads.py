"""Compares the CPU time of objstore and another S3 server on what applications send: versions, parts and middle sizes.

    python -m benchmarks.workloads --endpoint http://127.0.0.1:9000 --user ACCESS_KEY --key SECRET_KEY
                                   [--drives 4 --erasure 2+2] [--only small,tags] [--runs 2] [--scale 0.5]
    python -m benchmarks.workloads --endpoint … --only sizes,versioned-sizes,encrypted-sizes
    python -m benchmarks.workloads --minutes 30

Both servers get each group of requests in turn. A row has the CPU time of all server processes for one request.
Background work can fall into a later row, so the last row has all CPU time until --rest seconds after the last request.
The groups `…sizes` write, read and delete objects from 1 KiB to 64 MiB, to show steps in the cost.

objstore runs as a new cluster. To measure a running one, such as a cluster in several network namespaces, give
--own-endpoint, --own-user, --own-key and --own-pids. Process ids include their descendants.

With --minutes, the groups are repeated on objstore alone, and each round prints its memory and its open descriptors.
"""

import hashlib
import operator
import os
import re
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from typing import TextIO

from benchmarks.beside import Server
from benchmarks.footprint import memory_bytes
from benchmarks.load import MIB, LoadError, Small, run
from benchmarks.stores import parser_of, stores_of
from tests.s3.signing import Signer
from tests.support.s3 import signed_headers

KIB = 1 << 10
PART_BYTES = 8 * MIB
SIZES = [KIB << shift for shift in range(17)]
WHOLE_RUN = "the whole run, in seconds"
_SETTLE_S = 0.2
"""The pause after a load, so that the work that servers do after their responses is counted."""
_VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
_ENCRYPTION = (
    b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>"
    b"</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
)
_TAGS = b"<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"
_SETTINGS = {"versioned": ("versioning", _VERSIONING), "encrypted": ("encryption", _ENCRYPTION)}


class Workload:
    """Sends the groups of requests to one server. `figures` has the CPU-ms for one request, by row and run."""

    def __init__(self, server: Server, user: str, key: str, scale: float) -> None:
        self.server = server
        self.figures: dict[str, list[float]] = defaultdict(list)
        self._sign = partial(signed_headers, Signer(user, key), "{}:{}".format(*server.address))
        self._scale = scale
        self._buckets: dict[str, str] = {}
        self._data = os.urandom(SIZES[-1])

    def small(self) -> None:
        self._life("4 KiB", self._names("plain", 1000), 4 * KIB, reads=1)

    def versions(self) -> None:
        names, body = self._names("versioned", 300), self._data[: 4 * KIB]
        bucket, folder, _ = names[0][1:].split("/")
        self._many("versioned PUT 4 KiB", "PUT", names, body)
        self._many("versioned overwrite", "PUT", names, body)
        self._many("versioned GET 4 KiB", "GET", names * 2)
        self._many("ListObjectVersions", "GET", [f"/{bucket}?prefix={folder}%2F&versions="] * 8, connections=1)
        self._many("versioned DELETE", "DELETE", names)

    def middle(self) -> None:
        self._life("256 KiB", self._names("plain", 200), 256 * KIB, reads=3)
        self._life("1 MiB", self._names("plain", 100), MIB, reads=3)

    def multipart(self) -> None:
        names, short = self._names("plain", 8), {"range": f"bytes={9 * MIB}-{9 * MIB + 64 * KIB - 1}"}
        self._each("multipart PUT of 3 × 8 MiB", self._upload, names)
        self._each("multipart GET", partial(self._send, "GET"), names * 3)
        self._each("multipart range of 64 KiB", partial(self._send, "GET", headers=short), names * 40)
        self._each("multipart DELETE", partial(self._send, "DELETE"), names)

    def tags(self) -> None:
        names = self._names("plain", 200)
        run(self._load("PUT", names, self._data[: 4 * KIB]))
        self._many("PutObjectTagging", "PUT", [f"{name}?tagging=" for name in names], _TAGS, connections=8)

    def sizes(self, kind: str) -> None:
        # The first writes create logs and open connections, which is no cost of the smallest size.
        run(self._load("PUT", self._names(kind, 50), self._data[:KIB]))
        time.sleep(_SETTLE_S)
        for size in SIZES:
            names = self._names(kind, min(200, max(8, 128 * MIB // size)))
            self._life(f"{size // KIB:,} KiB, {kind}", names, size, reads=2)

    def _life(self, title: str, names: Sequence[str], size: int, reads: int) -> None:
        """Writes, reads and deletes objects of one size."""
        body = self._data[:size]
        if size > MIB:
            self._each(f"PUT {title}", partial(self._send, "PUT", body=body), names)
            self._each(f"GET {title}", partial(self._send, "GET"), [*names] * reads)
        else:
            connections = 16 if size < 256 * KIB else 8
            self._many(f"PUT {title}", "PUT", names, body, connections)
            self._many(f"GET {title}", "GET", [*names] * reads, connections=connections)
        self._many(f"DELETE {title}", "DELETE", names)

    def _upload(self, name: str) -> None:
        found = re.search(rb"<UploadId>([^<]+)", self._send("POST", f"{name}?uploads="))
        assert found is not None
        query, part = f"uploadId={found[1].decode()}", self._data[:PART_BYTES]
        etag, listed = hashlib.md5(part, usedforsecurity=False).hexdigest(), ""
        for number in (1, 2, 3):
            self._send("PUT", f"{name}?partNumber={number}&{query}", part)
            listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
        self._send("POST", f"{name}?{query}", f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode())

    def _names(self, kind: str, count: int) -> list[str]:
        """Returns unused names in the bucket of a kind, which is created first if necessary."""
        if kind not in self._buckets:
            bucket = self._buckets[kind] = f"/workloads-{kind}-{time.time_ns()}"
            self._send("PUT", bucket)
            if kind in _SETTINGS:
                self._send("PUT", f"{bucket}?{_SETTINGS[kind][0]}=", _SETTINGS[kind][1])
        folder = f"{self._buckets[kind]}/{time.time_ns()}"
        return [f"{folder}/{number:05d}" for number in range(max(2, int(count * self._scale)))]

    def _send(self, method: str, target: str, body: bytes = b"", headers: Mapping[str, str] = {}) -> bytes:
        with closing(HTTPConnection(*self.server.address, timeout=120)) as connection:
            connection.request(method, target, body, {**self._sign(method, target, body), **headers})
            response = connection.getresponse()
            content = response.read()
        if response.status >= 300 or (method == "POST" and b"<Error>" in content):
            raise LoadError(f"{method} {target} returned {response.status}: {content[:200]!r}")
        return content

    def _load(self, method: str, targets: Sequence[str], body: bytes, connections: int = 16) -> Small:
        signed = (self._sign(method, target, body).items() for target in targets)
        lines = ["".join(f"{name}: {value}\r\n" for name, value in headers) for headers in signed]
        return Small(self.server.address, method, targets, (), body, connections, 600.0, lines=lines)

    def _many(self, title: str, method: str, targets: Sequence[str], body: bytes = b"", connections: int = 16) -> None:
        load = self._load(method, targets, body, connections)
        with self._measured(title, len(targets)):
            run(load)

    def _each(self, title: str, work: Callable[[str], object], names: Sequence[str]) -> None:
        with self._measured(title, len(names)), ThreadPoolExecutor(4) as pool:
            list(pool.map(work, names))

    @contextmanager
    def _measured(self, title: str, count: int) -> Iterator[None]:
        before_s = self.server.used_s()
        yield
        time.sleep(_SETTLE_S)
        self.figures[title].append((self.server.used_s() - before_s) * 1000 / count)


GROUPS: Mapping[str, Callable[[Workload], None]] = {
    "small": Workload.small,
    "versions": Workload.versions,
    "middle": Workload.middle,
    "multipart": Workload.multipart,
    "tags": Workload.tags,
    "sizes": lambda workload: workload.sizes("plain"),
    "versioned-sizes": lambda workload: workload.sizes("versioned"),
    "encrypted-sizes": lambda workload: workload.sizes("encrypted"),
}
USUAL = ",".join(name for name in GROUPS if not name.endswith("sizes"))


def compare(workloads: Sequence[Workload], groups: Sequence[str], runs: int, rest_s: float) -> Iterator[str]:
    """Yields the lines of the table. objstore is the last workload, and the only one if there is no other server."""
    before_s = [each.server.used_s() for each in workloads]
    for group in [*groups] * runs:
        for each in workloads:
            GROUPS[group](each)
    time.sleep(rest_s)
    for each, start_s in zip(workloads, before_s, strict=True):
        each.figures[WHOLE_RUN].append(each.server.used_s() - start_s)
    columns = ("other", "objstore", "ratio") if len(workloads) > 1 else ("objstore",)
    yield f"| CPU-ms | {' | '.join(columns)} |"
    yield "|---|" + "---|" * len(columns)
    for title, own in workloads[-1].figures.items():
        cells = [statistics.median(each.figures[title]) for each in workloads]
        if len(workloads) > 1:
            cells.append(statistics.median(map(operator.truediv, own, workloads[0].figures[title], strict=False)))
        yield f"| {title} | {' | '.join(f'{cell:,.0f}' if cell >= 100 else f'{cell:.2f}' for cell in cells)} |"


def soak(workload: Workload, groups: Sequence[str], minutes: float) -> Iterator[str]:
    yield "| minute | memory, MiB | descriptors |"
    yield "|---|---|---|"
    started_s = time.monotonic()
    while time.monotonic() < started_s + 60 * minutes:
        for group in groups:
            GROUPS[group](workload)
        pids = workload.server.pids()
        descriptors = sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in pids)
        yield f"| {(time.monotonic() - started_s) / 60:.1f} | {memory_bytes(pids) // MIB} | {descriptors} |"


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = parser_of("workloads", __doc__, GROUPS, usual=USUAL, runs=2)
    parser.add_argument("--scale", type=float, default=1.0, help="fraction of the requests of a full run")
    parser.add_argument("--minutes", type=float, default=0.0, help="repeat the load, and show memory and descriptors")
    options = parser.parse_args(argv)
    try:
        with ExitStack() as stack:
            workloads = [Workload(*store, options.scale) for store in stores_of(options, stack)]
            if options.minutes:
                lines = soak(workloads[-1], options.only, options.minutes)
            else:
                lines = compare(workloads, options.only, options.runs, options.rest)
            for line in lines:
                print(line, file=stdout, flush=True)
    except LoadError as error:
        print(f"workloads: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
