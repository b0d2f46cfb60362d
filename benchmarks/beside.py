"""Compares objstore with another S3 server on the same machine, by the server CPU time of each operation.

    python -m benchmarks.beside --endpoint http://127.0.0.1:9000 --user ACCESS_KEY --key SECRET_KEY
                                [--pids 123,456] [--no-daemons] [--only get-4k,head] [--scale 0.3] [--runs 3]
                                [--profile]

Both servers receive the same requests, signed with Signature Version 4, in alternating runs. objstore runs as a new
cluster with all its daemons, and also receives the equivalent requests through the Swift API. --no-daemons omits the
daemons, which on a slow machine do more work per request. The CPU time of the other server is that of the processes
that listen on its port, or of those given with --pids. If it runs on another machine, median latencies are compared
instead. The benchmark leaves a bucket `beside-…` on it, which can be deleted.

Daemons process new writes for about a minute. Both servers therefore get an idle period after writes (--rest), so that
no operation is charged for the work of another. The row `… including the idle period` has all the CPU time that a
server has used since the first run of the operation.

With --profile, each operation is then sent to objstore through S3 twice more, to show where its time goes: once to
measure the shares of the processes and the kernel, and once under py-spy, which must be in PATH. For small writes,
py-spy samples only Python code.

The targets are the highest acceptable ratios of objstore's cost to the other server's: GET of 4 KiB 0.8, HEAD 0.9, PUT
1.0, DELETE 1.2; PUT of 64 MiB 1.2, GET of 64 MiB 1.0; a listing page 0.05.
"""

from __future__ import annotations

import argparse
import operator
import shutil
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO
from urllib.parse import urlsplit

from benchmarks.cpu import cpu_s
from benchmarks.load import MIB, Large, LoadError, Outcome, Small, run
from benchmarks.shares import KERNEL, PYTHON, RUNNING, Profile, shown, used_s
from tests.s3.signing import UNSIGNED, Signer
from tests.support.cluster import Cluster, like_a_newcomers
from tests.support.s3 import signed_headers

CONNECTIONS = 16
BODY = bytes(range(256)) * 16
LARGE_BYTES = 64 * MIB
ROWS = 1000
USER = "admin:admin"
_SETTLE_S = 0.5
"""Pause after a load, so that the work that servers do after their responses is counted."""
REST_S = 70.0
"""Long enough for two passes of the replicators."""
PROFILED_RUNS = 5
"""A profiled run has this many times the requests of an ordinary run."""
WRITES = ("PUT", "DELETE")
_LISTENS = "0A"


@dataclass(frozen=True, slots=True)
class Case:
    """One measured operation.

    wanted: The target ratio.
    count: The number of requests in a full run.
    targets: Returns the request targets below the bucket, given a run's number and request count.
    before: Returns the objects that are uploaded before a run. The uploads are not measured.
    kept: Objects that are uploaded once for all runs.
    """

    name: str
    title: str
    wanted: float
    method: str
    count: int
    targets: Callable[[int, int], Sequence[str]]
    body: bytes = b""
    size: int = 0
    before: Callable[[int, int], Sequence[str]] = lambda number, count: ()
    kept: Sequence[str] = ()

    def count_at(self, scale: float) -> int:
        return max(2 if self.size else CONNECTIONS, int(self.count * scale))


def _fresh(prefix: str) -> Callable[[int, int], Sequence[str]]:
    return lambda number, count: [f"/{prefix}{number}/{each:05d}" for each in range(count)]


KNOWN = _fresh("known")(0, ROWS)


def _known(number: int, count: int) -> Sequence[str]:
    return [KNOWN[each % ROWS] for each in range(count)]


CASES = (
    Case("get-4k", f"GET 4 KiB, {CONNECTIONS} connections", 0.8, "GET", 8000, _known, kept=KNOWN),
    Case("head", "HEAD", 0.9, "HEAD", 8000, _known, kept=KNOWN),
    Case("put-4k", "PUT 4 KiB", 1.0, "PUT", 2500, _fresh("put"), BODY),
    Case("delete", "DELETE", 1.2, "DELETE", 2500, _fresh("doomed"), before=_fresh("doomed")),
    Case("put-64m", "PUT 64 MiB", 1.2, "PUT", 8, _fresh("large"), size=LARGE_BYTES),
    Case("get-64m", "GET 64 MiB", 1.0, "GET", 32, lambda number, count: ["/large"] * count, size=LARGE_BYTES,
         kept=["/large"]),
    Case("listing", "page of 1,000 keys", 0.05, "GET", 100, lambda number, count: ["?prefix=known0/"] * count,
         kept=KNOWN),
)  # fmt: skip


class Api:
    """A client for one API of one server.

    lines: Returns the headers of a request, given its method, its target, and either its body or the body's size.
    """

    def __init__(
        self,
        address: tuple[str, int],
        bucket: str,
        lines: Callable[[str, str, bytes, int], Mapping[str, str]],
        pids: Callable[[], Sequence[int]],
    ) -> None:
        """pids: Returns the server's process ids, or none if the server runs on another machine."""
        self._address = address
        self._bucket = bucket
        self._lines = lines
        self._pids = pids
        self._kept: set[str] = set()

    def make_bucket(self) -> None:
        run(self._small("PUT", [""]))

    def used_s(self) -> float:
        """Returns the CPU time that the server has used so far."""
        return sum(map(cpu_s, self._pids()))

    def prepare(self, case: Case, runs: Iterable[int], count: int) -> None:
        """Uploads the objects that the runs with these numbers need."""
        needed = [name for number in runs for name in case.before(number, count)]
        if needed := [*needed, *(name for name in case.kept if name not in self._kept)]:
            run(self._large("PUT", needed, case.size) if case.size else self._small("PUT", needed, BODY))
            self._kept.update(case.kept)

    def once(self, case: Case, number: int, count: int) -> tuple[float, float]:
        """Performs one run. Returns the CPU-ms per operation and the median latency in ms."""
        targets = case.targets(number, count)
        load = (
            self._large(case.method, targets, case.size) if case.size else self._small(case.method, targets, case.body)
        )
        time.sleep(_SETTLE_S)
        before_s = self.used_s()
        outcome: Outcome = run(load)
        time.sleep(_SETTLE_S)
        return (self.used_s() - before_s) * 1000 / outcome.count, outcome.percentile(50) * 1000

    def _small(self, method: str, targets: Sequence[str], body: bytes = b"") -> Small:
        paths = [f"{self._bucket}{target}" for target in targets]
        return Small(self._address, method, paths, (), body, CONNECTIONS, lines=self._signed(method, paths, body, 0))

    def _large(self, method: str, targets: Sequence[str], size: int) -> Large:
        paths = [f"{self._bucket}{target}" for target in targets]
        return Large(self._address, method, paths, (), size, lines=self._signed(method, paths, b"", size))

    def _signed(self, method: str, paths: Sequence[str], body: bytes, size: int) -> list[str]:
        return [
            "".join(f"{name}: {value}\r\n" for name, value in self._lines(method, path, body, size).items())
            for path in paths
        ]


def s3(address: tuple[str, int], user: str, key: str, pids: Callable[[], Sequence[int]]) -> Api:
    signer, host = Signer(user, key), "{}:{}".format(*address)

    def lines(method: str, target: str, body: bytes, size: int) -> Mapping[str, str]:
        if not size:
            return signed_headers(signer, host, method, target, body)
        headers = {"host": host}
        return headers | signer.header(method, target, headers, UNSIGNED, time.time())

    return Api(address, f"/beside-{int(time.time())}", lines, pids)


def ours(cluster: Cluster) -> list[Api]:
    """Returns the clients for the cluster's S3 API and Swift API."""
    login, host = cluster.login(), "{}:{}".format(*cluster.address)

    def pids() -> Sequence[int]:
        return [process.pid for process in cluster.processes()]

    storage = Api(cluster.address, f"{login.path}/beside", lambda *_: {"Host": host, "X-Auth-Token": login.token}, pids)
    return [s3(cluster.address, USER, cluster.key(USER), pids), storage]


def listening(port: int) -> list[int]:
    """Returns the local processes that listen on a port."""
    sockets = set()
    for table in ("tcp", "tcp6"):
        for line in Path("/proc/net", table).read_text().splitlines()[1:]:
            fields = line.split()
            if fields[3] == _LISTENS and int(fields[1].rpartition(":")[2], 16) == port:
                sockets.add(f"socket:[{fields[9]}]")
    return [int(path.name) for path in Path("/proc").glob("[0-9]*") if sockets & _open_in(path)]


def _open_in(process: Path) -> set[str]:
    found = set()
    try:
        for descriptor in (process / "fd").iterdir():
            found.add(str(descriptor.readlink()))
    except OSError:
        pass  # The process has exited, or belongs to another user.
    return found


def row(case: Case, found: Sequence[Sequence[tuple[float, float]]], is_local: bool) -> str:
    """Formats the table row of a case.

    found: The runs of each API, with the other server first. A ratio is the median of the per-run ratios.
    """
    peer, *others = ([run[0 if is_local else 1] for run in runs] for runs in found)
    figures = [statistics.median(peer)]
    for own in others:
        figures += statistics.median(own), statistics.median(map(operator.truediv, own, peer))
    return f"| {case.title} | {' | '.join(f'{each:.2f}' for each in figures)} | {case.wanted:g} |"


def measured(case: Case, ways: Sequence[Api], options: argparse.Namespace, is_local: bool) -> Iterator[str]:
    """Measures a case and yields its table rows. ways: The other server's API, followed by objstore's."""
    count, (peer, own, *_) = case.count_at(options.scale), ways
    before_s = peer.used_s(), own.used_s()
    found = [[way.once(case, number, count) for way in ways] for number in range(options.runs)]
    yield row(case, [*zip(*found, strict=True)], is_local)
    if case.method in WRITES:
        time.sleep(options.rest)  # A fixed time, because another server does not report when it has finished.
        if is_local:
            peer_ms = (peer.used_s() - before_s[0]) * 1000 / (count * options.runs)
            own_ms = (own.used_s() - before_s[1]) * 1000 / (count * options.runs * (len(ways) - 1))
            yield f"| … including the idle period | {peer_ms:.2f} | both: {own_ms:.2f} | {own_ms / peer_ms:.2f} | | | |"


def profiled(case: Case, way: Api, cluster: Cluster, options: argparse.Namespace, folder: Path) -> str:
    """Returns the case's row of the profile table. Its run numbers follow those of the measured runs."""
    count, pids = case.count_at(options.scale * PROFILED_RUNS), cluster.pids_by_role()
    before_s = used_s(pids)
    way.once(case, options.runs, count)
    roles = used_s(pids) - before_s
    kernel_s = roles.pop(KERNEL, 0.0)
    manner = PYTHON if case.method in WRITES and not case.size else RUNNING
    profile = Profile(folder / case.name, pids, ("proxy", "object", "container"), manner)
    try:
        way.once(case, options.runs + 1, count)
    finally:
        profile.stop()
    packages: Counter[str] = Counter()
    functions: Counter[str] = Counter()
    for (package, function), samples in profile.samples().items():
        packages[package] += samples
        functions[function] += samples * (package != function)
    total = packages.total() or 1
    cells = shown(roles, roles.total()), f"{100 * kernel_s / roles.total():.0f}", shown(packages, total)
    return f"| {case.title} | {' | '.join(cells)} | {shown(functions, total, 3)} | {total} |"


def print_profiles(
    cases: Sequence[Case], way: Api, cluster: Cluster, options: argparse.Namespace, folder: Path, stdout: TextIO
) -> None:
    print("\n| operation | processes, % | kernel, % | packages, % | top functions, % | samples |", file=stdout)
    print("|---|" + "---|" * 5, file=stdout)
    # Reads come first, because the replicators process writes for a minute.
    for case in sorted(cases, key=lambda case: case.method in WRITES):
        way.prepare(case, (options.runs, options.runs + 1), case.count_at(options.scale * PROFILED_RUNS))
        print(profiled(case, way, cluster, options, folder), file=stdout, flush=True)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.beside", description=__doc__.partition("\n")[0])
    parser.add_argument("--endpoint", required=True, type=urlsplit, help="URL of the other server, as http://HOST:PORT")
    parser.add_argument("--user", required=True, help="access key for the other server")
    parser.add_argument("--key", required=True, help="secret key for the other server")
    parser.add_argument("--pids", default="", help="process ids of the other server (default: those on its port)")
    parser.add_argument("--no-daemons", action="store_true", help="run objstore without its daemons")
    parser.add_argument("--only", default=",".join(case.name for case in CASES), help="operations to measure")
    parser.add_argument("--scale", type=float, default=1.0, help="fraction of the requests of a full run")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--rest", type=float, default=REST_S, metavar="SECONDS", help="idle period after writes")
    parser.add_argument("--profile", action="store_true", help="also profile objstore; requires py-spy")
    parser.add_argument("--dir", type=Path, help="parent directory of the cluster; use the other server's drive")
    return parser


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = _parser()
    options = parser.parse_args(argv)
    address = (options.endpoint.hostname or "", options.endpoint.port or 80)
    if options.endpoint.scheme != "http":
        parser.error("--endpoint: expected http://HOST:PORT; the comparison does not include TLS")
    if options.profile and not shutil.which("py-spy"):
        parser.error("--profile: py-spy is not in PATH; pip install py-spy")
    pids = [int(pid) for pid in options.pids.split(",") if pid] or listening(address[1])
    is_local = bool(pids) and address[0] in ("127.0.0.1", "localhost")
    folder = Path(tempfile.mkdtemp(prefix="beside-", dir=options.dir))
    cluster = like_a_newcomers(folder / "cluster")
    try:
        cluster.start(*(["--no-daemons"] if options.no_daemons else []))
        ways = [s3(address, options.user, options.key, lambda: pids if is_local else []), *ours(cluster)]
        cases = [case for case in CASES if case.name in options.only.split(",")]
        for way in ways:
            way.make_bucket()
            for case in cases:
                way.prepare(case, range(options.runs), case.count_at(options.scale))
        time.sleep(options.rest)  # The first operation must not be charged for these uploads.
        unit = "CPU-ms" if is_local else "p50 ms"
        print(f"| operation | other server, {unit} | objstore S3 | ratio | Swift API | ratio | target |", file=stdout)
        print("|---|" + "---|" * 6, file=stdout)
        for case in cases:
            for line in measured(case, ways, options, is_local):
                print(line, file=stdout, flush=True)
        if options.profile:
            print_profiles(cases, ways[1], cluster, options, folder / "profiles", stdout)
    except LoadError as error:
        print(f"beside: {error}", file=sys.stderr)
        return 1
    finally:
        cluster.close()
        shutil.rmtree(folder, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
