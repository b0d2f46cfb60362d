"""Compares the server CPU time of S3 requests with that of Swift API requests, in alternating runs on one cluster.

    python -m benchmarks.s3 [--scale 0.3] [--runs 5] [--rows 1000000] [--dir DIR] [--only get-4k,listing] [--json]

Requests are signed with Signature Version 4 in their headers, with the SHA-256 and the CRC32 of the body, as clients do
by default. In the output, "storage" is the Swift API.

The targets, relative to the Swift API, are at most 1.2 for a GET or PUT of 4 KiB, 1.5 times the JSON listing for a page
of 1,000 keys anywhere in a bucket of 1,000,000, and 3 for a page of 1,000 common prefixes. The page of common prefixes
also has an absolute limit of 30 ms.

Large uploads are compared by throughput in MiB/s. An unsigned body with a trailing checksum, as boto3 sends by default,
should reach 0.8 of a plain PUT. A multipart upload of 1 GiB on 4 connections should reach 1.0 of a single PUT; this
case needs 30 GiB of free space. Its "objects" figure is for the same pieces uploaded as Swift objects on as many
connections. DeleteObjects is compared with ?bulk-delete, in seconds for 1,000 keys.
"""

import argparse
import itertools
import os
import shutil
import statistics
import sys
import tempfile
import time
import zlib
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from benchmarks import bulk
from benchmarks.cpu import by_role
from benchmarks.fill import add_listing
from benchmarks.load import MIB, Large, Outcome, Small, run
from benchmarks.multipart import Client
from benchmarks.report import show
from objstore.cluster.directory import ClusterDirectory
from tests.s3.signing import Signer, unsigned_chunks
from tests.support.cluster import Cluster, like_a_newcomers
from tests.support.s3 import signed_headers

_TIMEOUT_S = 600.0
_VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
CONNECTIONS = 8
BODY = bytes(range(256)) * 16
KEY = "admin:admin"
LISTED = "listed"
FOLDERS = 1000


@dataclass(frozen=True, slots=True)
class Case:
    """One measured operation.

    storage: Returns the Swift request targets below the account, given a run's number.
    s3: Returns the S3 request targets, given a run's number.
    """

    name: str
    method: str
    storage: Callable[[int], Sequence[str]]
    s3: Callable[[int], Sequence[str]]
    body: bytes = b""


class Site:
    def __init__(self, cluster: Cluster, scale: float, runs: int = 5) -> None:
        self.cluster = cluster
        self._login = cluster.login()
        self._scale = scale
        self._runs = runs
        host = "{}:{}".format(*cluster.address)
        self._host = ("Host", host)
        self._signer = Signer(KEY, cluster.key(KEY))
        response = cluster.ask("PUT", f"{self._login.path}/small", {"X-Auth-Token": self._login.token})
        assert response.status in (201, 202), response

    def storage(self, method: str, targets: Sequence[str], body: bytes = b"") -> Small:
        headers = (self._host, ("X-Auth-Token", self._login.token))
        paths = [f"{self._login.path}{target}" for target in targets]
        return Small(self.cluster.address, method, paths, headers, body, CONNECTIONS)

    def s3(self, method: str, targets: Sequence[str], body: bytes = b"") -> Small:
        signed = [signed_headers(self._signer, self._host[1], method, target, body) for target in targets]
        lines = ["".join(f"{name}: {value}\r\n" for name, value in headers.items()) for headers in signed]
        return Small(self.cluster.address, method, targets, (), body, CONNECTIONS, lines=lines)

    def large_storage(self, targets: Sequence[str], size: int) -> Large:
        headers = (self._host, ("X-Auth-Token", self._login.token))
        paths = [f"{self._login.path}{target}" for target in targets]
        return Large(self.cluster.address, "PUT", paths, headers, size, min(2, len(targets)), _TIMEOUT_S)

    def large_s3(
        self, targets: Sequence[str], size: int, content: str, headers: Mapping[str, str], body: bytes = b""
    ) -> Large:
        """content: The value of x-amz-content-sha256."""
        sent = {"host": self._host[1], **headers}
        signed = [sent | self._signer.header("PUT", target, sent, content, time.time()) for target in targets]
        lines = ["".join(f"{name}: {value}\r\n" for name, value in each.items()) for each in signed]
        return Large(self.cluster.address, "PUT", targets, (), size, min(2, len(targets)), _TIMEOUT_S, body, lines)

    def count(self, most: int) -> int:
        return max(CONNECTIONS, int(most * self._scale))

    def cases(self, rows: int) -> list[Case]:
        reads, writes, pages = self.count(8000), self.count(1500), self.count(200)
        known = [f"/small/read/{number:04d}" for number in range(200)]
        run(self.storage("PUT", known, BODY))
        reading = [known[number % len(known)] for number in range(reads)]

        def fresh(prefix: str) -> Callable[[int], Sequence[str]]:
            return lambda number: [f"/small/{prefix}{number}/{each:05d}" for each in range(writes)]

        def page(marker: str, more: str = "") -> tuple[Sequence[str], Sequence[str]]:
            ours = f"/{LISTED}?format=json&limit=1000&marker={marker}{more}"
            return [ours] * pages, [f"/{LISTED}?list-type=2&start-after={marker}{more}"] * pages

        cases = [
            Case("get-4k", "GET", lambda _: reading, lambda _: reading),
            Case("head", "HEAD", lambda _: reading, lambda _: reading),
            Case("put-4k", "PUT", fresh("w"), fresh("s"), BODY),
            Case("delete", "DELETE", fresh("w"), fresh("s")),
        ]
        for name, at in (("first page", 0), ("page in the middle", rows // 2), ("last page", rows - 1000)):
            marker = names(rows)[at - 1] if at else ""
            ours, theirs = page(marker.replace("/", "%2F"))
            cases.append(Case(f"listing, {name}", "GET", lambda _, x=ours: x, lambda _, x=theirs: x))
        ours, theirs = page("", "&delimiter=%2F")
        cases.append(Case("listing, folders", "GET", lambda _: ours, lambda _: theirs))
        return cases

    def versions(self) -> dict[str, float]:
        """Measures a listing page of 1,000 versions, each of a different object."""
        client = Client(self.cluster)
        client.ask("PUT", "/versioned")
        client.ask("PUT", "/versioned?versioning", _VERSIONING)
        client.put_all([f"/versioned/folder-{number % 10}/name-{number:06d}" for number in range(1000)], BODY)
        ours, theirs = "/versioned?versions&format=json&limit=1000", "/versioned?versions"
        pages = self.count(200)
        return self.measured(Case("versions", "GET", lambda _: [ours] * pages, lambda _: [theirs] * pages))

    def measured(self, case: Case) -> dict[str, float]:
        """Measures the CPU time of all servers and the median latency per request, alternating between both APIs.

        The ratio is the median of the per-run ratios. Many short runs compensate for a machine whose speed varies.
        """
        cpu: dict[str, list[float]] = {"storage": [], "s3": []}
        p50: dict[str, list[float]] = {"storage": [], "s3": []}
        for number in range(self._runs):
            for api, load in (("storage", self.storage), ("s3", self.s3)):
                targets = (case.storage if api == "storage" else case.s3)(number)
                used_ms, outcome = self._one(load(case.method, targets, case.body))
                cpu[api].append(used_ms)
                p50[api].append(outcome.percentile(50) * 1000)
        return {
            "storage CPU-ms": statistics.median(cpu["storage"]),
            "S3 CPU-ms": statistics.median(cpu["s3"]),
            "ratio": statistics.median(s3 / storage for storage, s3 in zip(*cpu.values(), strict=True)),
            "storage p50 ms": statistics.median(p50["storage"]),
            "S3 p50 ms": statistics.median(p50["s3"]),
        }

    def _one(self, load: Small) -> tuple[float, Outcome]:
        pids = self.cluster.pids_by_role()
        before = sum(by_role(pids).values())
        outcome = run(load)
        return (sum(by_role(pids).values()) - before) * 1000 / outcome.count, outcome


class Uploads:
    """Measures the throughput of large uploads, alternating between both APIs."""

    def __init__(self, site: Site) -> None:
        self._site = site

    def trailer(self) -> dict[str, float]:
        """Measures uploads of 64 MiB in chunks of 1 MiB with a trailing checksum."""
        body = os.urandom(MIB) * 64
        pieces = [body[start : start + MIB] for start in range(0, len(body), MIB)]
        value = b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()
        framed = unsigned_chunks(pieces, {"x-amz-checksum-crc32": value})
        headers = {
            "content-encoding": "aws-chunked",
            "x-amz-decoded-content-length": str(len(body)),
            "x-amz-trailer": "x-amz-checksum-crc32",
        }
        targets = [f"/small/large{number}" for number in range(4)]

        def plain() -> float:
            return len(targets) * 64 / run(self._site.large_storage(targets, len(body))).elapsed_s

        def trailing() -> float:
            load = self._site.large_s3(targets, len(framed), "STREAMING-UNSIGNED-PAYLOAD-TRAILER", headers, framed)
            return len(targets) * 64 / run(load).elapsed_s

        return compared(plain, trailing)

    def parts(self) -> dict[str, float]:
        """Measures an upload of 1 GiB (less at a smaller scale) in three forms.

        The forms are a single PUT, parts of 16 MiB on 4 connections including the completion, and separate objects of
        16 MiB. Every upload has a new name, because a replaced object would be deleted during the next measurement.
        """
        client = Client(self._site.cluster)
        count = self._site.count(64)
        size = count * 16 * MIB
        names = (f"/small/1gib{number}" for number in itertools.count())

        def whole() -> float:
            return size / MIB / run(self._site.large_storage([next(names)], size)).elapsed_s

        def in_parts() -> float:
            name, started = next(names), time.monotonic()
            upload = client.begin(name)
            begun_s = time.monotonic() - started
            targets = [f"{name}?partNumber={number}&uploadId={upload}" for number in range(1, count + 1)]
            load = self._site.large_s3(targets, size // count, "UNSIGNED-PAYLOAD", {})
            sent_s = run(replace(load, connections=4)).elapsed_s
            etags = client.etags(name, upload)  # Not timed: a real client has them from the responses.
            started = time.monotonic()
            client.complete(name, upload, etags)
            return size / MIB / (begun_s + sent_s + time.monotonic() - started)

        def as_objects() -> float:
            load = self._site.large_storage([next(names) for _ in range(count)], size // count)
            return size / MIB / run(replace(load, connections=4)).elapsed_s

        return compared(whole, in_parts, objects=as_objects)


def deletions(cluster: Cluster, count: int) -> dict[str, float]:
    """Measures the seconds needed to delete `count` objects with one request of each API."""
    client = Client(cluster)
    keys = [f"dir{number % 100:02}/file{number:06}" for number in range(count)]
    named = "".join(f"<Object><Key>{key}</Key></Object>" for key in keys)

    def timed(work: Callable[[], object]) -> float:
        bulk.upload(cluster, "/small", bulk.archive(keys), count)
        started = time.monotonic()
        work()
        return time.monotonic() - started

    return compared(
        lambda: timed(lambda: bulk.delete(cluster, [f"/small/{key}" for key in keys])),
        lambda: timed(lambda: client.ask("POST", "/small?delete", f"<Delete>{named}</Delete>".encode())),
    )


def compared(storage: Callable[[], float], s3: Callable[[], float], **others: Callable[[], float]) -> dict[str, float]:
    """Returns the medians of three alternating runs. others: Additional measurements to take in each run."""
    turns = [[measure() for measure in (storage, s3, *others.values())] for _ in range(3)]
    ours, theirs, *more = (statistics.median(values) for values in zip(*turns, strict=True))
    return {"storage": ours, "S3": theirs, "ratio": theirs / ours} | dict(zip(others, more, strict=True))


def names(rows: int) -> list[str]:
    """Returns `rows` object names, spread over 1,000 folders."""
    each = max(1, rows // FOLDERS)
    return [f"folder-{number // each:04d}/name-{number % each:06d}" for number in range(rows)]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.s3")
    parser.add_argument("--scale", type=float, default=1.0, help="fraction of the requests of a full run")
    parser.add_argument("--runs", type=int, default=5, help="number of runs of each small request")
    parser.add_argument("--rows", type=int, default=1_000_000, help="number of keys in the listed bucket")
    parser.add_argument("--dir", type=Path, help="parent of the cluster's temporary directory")
    parser.add_argument("--only", default="", help="comma-separated prefixes of the cases to measure")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    wanted = tuple(word for word in options.only.split(",") if word)
    folder = Path(tempfile.mkdtemp(prefix="s3-", dir=options.dir))
    try:
        cluster = like_a_newcomers(folder / "cluster")
        try:
            cluster.init()
            add_listing(ClusterDirectory(folder / "cluster"), LISTED, names(options.rows))
            cluster.start("--no-daemons")
            site = Site(cluster, options.scale, options.runs)
            results = {}
            for case in site.cases(options.rows):
                if not wanted or case.name.startswith(wanted):
                    results[case.name] = site.measured(case)
                    print(case.name, results[case.name], file=sys.stderr, flush=True)
            uploads = Uploads(site)
            for name, measure in {
                "versions, page": site.versions,
                "delete 1,000 keys, s": lambda: deletions(cluster, 1000),
                "upload with a trailer, MiB/s": uploads.trailer,
                "upload of 1 GiB in parts, MiB/s": uploads.parts,
            }.items():
                if not wanted or name.startswith(wanted):
                    results[name] = measure()
                    print(name, results[name], file=sys.stderr, flush=True)
        finally:
            cluster.close()
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    show(results, as_json=options.json, decimals=2)
    return 0


if __name__ == "__main__":
    sys.exit(main())
