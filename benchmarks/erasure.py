"""Measures an erasure-coded policy against its targets, by S3, on one node with a drive for each fragment.

    python -m benchmarks.erasure [--scheme 2+2] [--only small,degraded,range,disk,memory] [--dir DIR]

    small      CPU time of a PUT and a GET of 4 KiB, in turns with a new cluster that has three replicas
    degraded   CPU time and duration of a GET of 64 MiB without the drive of its first data fragment
    range      the bytes that the proxy fetches for 64 KiB of an object of 1 GiB, within a segment and across two
    disk       the growth of drives that hold data, for objects of 1 MiB, as a ratio to (k+m)/k times their size
    memory     the proxy's peak memory during a PUT and a GET of 64 MiB and of 5 GiB

`python -m benchmarks.beside --drives 4 --erasure 2+2 --only put-64m,get-64m` compares large transfers with MinIO.
"""

import argparse
import operator
import re
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TextIO

from benchmarks.beside import BUCKET, CASES, CPU, LARGE_BYTES, LATENCY, REST_S, USER, Api, Server, own_cluster, s3
from benchmarks.footprint import disk_bytes
from benchmarks.load import MIB, LoadError, run
from objstore.core.policy import ErasureScheme
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from tests.support.cluster import Cluster

GIB = 1024 * MIB
RANGE_BYTES = 64 * 1024
_CASES = {case.name: case for case in CASES}
_RANGE_REQUESTS = 50
_DISK_OBJECTS, _PARTITION_OBJECTS = 500, 3000
_UNPACKED_BYTES = 1028 * 1024
"""A fragment of this size is stored as a file."""


@dataclass(frozen=True, slots=True)
class Site:
    """A running cluster with its drives and an S3 client."""

    cluster: Cluster
    drives: Sequence[Path]
    api: Api


@contextmanager
def running(folder: Path, drive_count: int, scheme: str) -> Iterator[Site]:
    cluster, drives = own_cluster(folder, drive_count, scheme)
    with cluster:
        server = Server(cluster.address, lambda: [cluster.supervisor_pid, *cluster.pids()], drives)
        api = s3(server, USER, cluster.key(USER))
        api.make_bucket()
        yield Site(cluster, drives, api)


def row(title: str, reference: Sequence[float], found: Sequence[float], target: str) -> str:
    """Returns a table row with the medians of the runs, and the median of their ratios."""
    figures = map(statistics.median, (reference, found, list(map(operator.truediv, found, reference, strict=False))))
    return f"| {title} | {' | '.join(f'{each:.3g}' for each in figures)} | {target} |"


def small(site: Site, options: argparse.Namespace) -> Iterator[str]:
    with running(options.folder / "replicated", len(site.drives), "") as replicated:
        for case in (_CASES["get-4k"], _CASES["put-4k"]):
            count = case.count_at(options.scale)
            runs = [
                [each.api.once(case, number, count) for each in (replicated, site)] for number in range(options.runs)
            ]
            sides = [[each[side][CPU] for each in runs] for side in (0, 1)]
            yield row(f"{case.title}: {CPU}; three replicas", *sides, "1.5")


def degraded(site: Site, options: argparse.Namespace) -> Iterator[str]:
    case = replace(_CASES["get-64m"], targets=lambda number, count: ["/degraded"] * count, kept=["/degraded"])
    count = case.count_at(options.scale)
    site.api.prepare(case, (), count)
    etc, account = site.cluster.directory.etc, site.cluster.login().path.removeprefix("/v1/")
    ring = load(etc / "object.ring.gz")
    first = ring.primaries(ring.partition(load_cluster(etc).secrets.digest(account, BUCKET, "degraded")))[0]
    (link,) = site.cluster.directory.nodes.glob(f"*/{first.name}")
    time.sleep(REST_S * options.scale)  # The healthy reads must not be charged for the daemons' work on earlier writes.
    site.api.once(case, 0, count)  # Uploads bypass the page cache.
    healthy = [site.api.once(case, number, count) for number in range(options.runs)]
    drive = link.resolve()
    gone = drive.rename(drive.with_name("gone"))
    try:
        site.api.once(case, 0, count)
        without = [site.api.once(case, number, count) for number in range(options.runs)]
    finally:
        gone.rename(drive)
    for figure in (CPU, LATENCY):
        sides = [[each[figure] for each in runs] for runs in (healthy, without)]
        yield row(f"GET 64 MiB with one drive gone: {figure}; healthy", *sides, "1.5")


def ranges(site: Site, options: argparse.Namespace) -> Iterator[str]:
    size, segment = max(4 * MIB, int(GIB * options.scale)), options.scheme.segment_size
    run(site.api.large("PUT", ["/ranges"], size))
    middle = size // 2 // segment * segment
    for where, first in (("within a segment", middle + 1000), ("across two segments", middle - 1000)):
        requests = site.api.small("GET", ["/ranges"] * _RANGE_REQUESTS)
        header = ("Range", f"bytes={first}-{first + RANGE_BYTES - 1}")
        before = _fetched_bytes(site.cluster)
        run(replace(requests, headers=(header,), ok=frozenset({206}), connections=1))
        read = (_fetched_bytes(site.cluster) - before) / _RANGE_REQUESTS - RANGE_BYTES
        yield row(f"64 KiB of {size // MIB} MiB, {where}: MiB fetched; one segment", [segment / MIB], [read / MIB], "2")


def disk(site: Site, options: argparse.Namespace) -> Iterator[str]:
    count, scheme = max(4, int(_DISK_OBJECTS * options.scale)), options.scheme
    # Each partition has a directory and its hashes, however many objects it holds. These objects create them.
    first = [f"/partitions/{number}" for number in range(int(_PARTITION_OBJECTS * options.scale))]
    run(site.api.small("PUT", first, bytes(_UNPACKED_BYTES * scheme.data_fragments)))
    time.sleep(REST_S * options.scale)
    before = disk_bytes(site.drives)
    # The load ends early on a slow machine.
    count = run(site.api.large("PUT", [f"/disk/{number}" for number in range(count)], MIB)).count
    grown = (disk_bytes(site.drives) - before) / count / MIB
    yield row("object of 1 MiB: MiB of disk; (k+m)/k", [scheme.fragment_count / scheme.data_fragments], [grown], "1.03")


def memory(site: Site, options: argparse.Namespace) -> Iterator[str]:
    sizes, pids = (LARGE_BYTES, max(LARGE_BYTES, int(5 * GIB * options.scale))), site.cluster.pids_by_role()["proxy"]
    run(site.api.large("PUT", ["/memory"], LARGE_BYTES))  # The first transfer loads the library.
    peaks: dict[str, list[list[float]]] = {"PUT": [], "GET": []}
    for size in sizes:
        for method, found in peaks.items():
            for pid in pids:
                Path(f"/proc/{pid}/clear_refs").write_text("5")  # This resets the peak.
            run(replace(site.api.large(method, ["/memory"], size), time_limit_s=600))
            found.append([max(_field(pid, "status", "VmHWM") for pid in pids) / 1024])
    for method, found in peaks.items():
        yield row(f"{method} {sizes[1] // MIB} MiB: the proxy's peak, MiB; 64 MiB", *found, "1")


def _fetched_bytes(cluster: Cluster) -> int:
    """Returns the bytes that the proxy has read from files, plus all that have crossed the loopback interface."""
    local = sum(_field(pid, "io", "rchar") for pid in cluster.pids_by_role()["proxy"])
    return local + int(Path("/sys/class/net/lo/statistics/tx_bytes").read_text())


def _field(pid: int, file: str, name: str) -> int:
    found = re.search(rf"^{name}:\s*(\d+)", Path(f"/proc/{pid}/{file}").read_text(), re.MULTILINE)
    assert found is not None, name
    return int(found[1])


# The drive that `degraded` removes stays error-limited for a minute, so that measurement comes last.
MEASUREMENTS: dict[str, Callable[[Site, argparse.Namespace], Iterator[str]]] = {
    "small": small, "range": ranges, "disk": disk, "memory": memory, "degraded": degraded,
}  # fmt: skip


def _scheme(text: str) -> ErasureScheme:
    data_count, parity_count = text.split("+")
    return ErasureScheme(int(data_count), int(parity_count))


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.erasure", description=__doc__.partition("\n")[0])
    parser.add_argument("--scheme", type=_scheme, default="2+2", metavar="K+M")
    parser.add_argument("--only", default=",".join(MEASUREMENTS), help="measurements to take")
    parser.add_argument("--scale", type=float, default=1.0, help="fraction of the requests and sizes of a full run")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--dir", type=Path, help="parent directory of the clusters; a full run needs 14 GB")
    options = parser.parse_args(argv)
    with ExitStack() as stack:
        options.folder = Path(tempfile.mkdtemp(prefix="erasure-", dir=options.dir))
        stack.callback(shutil.rmtree, options.folder, ignore_errors=True)
        site = stack.enter_context(
            running(options.folder / "coded", options.scheme.fragment_count, str(options.scheme))
        )
        print(
            f"| figure; reference | reference | {options.scheme} | ratio | target |\n|---|---|---|---|---|", file=stdout
        )
        try:
            for name, measure in MEASUREMENTS.items():
                for line in measure(site, options) if name in options.only.split(",") else ():
                    print(line, file=stdout, flush=True)
        except LoadError as error:
            print(f"erasure: {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
