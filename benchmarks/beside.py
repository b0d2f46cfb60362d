"""objstore beside another S3 server, on one machine and in turns: CPU time of all server processes for each operation.

    python -m benchmarks.beside --endpoint http://127.0.0.1:9000 --user ACCESS_KEY --key SECRET_KEY
                                [--pids 123,456] [--no-daemons] [--only get-4k,head] [--scale 0.3] [--runs 3]
                                [--profile]

Both are sent the same requests, signed by version 4; ours is a new cluster with all its daemons (or without: on a slow
machine they do more beside each request), and is asked the same by the Storage API, too. Of the other one count the
processes that listen at its port, or those that are named. Where it runs on another machine, median latencies are
compared instead. It is left with a bucket `beside-…` that can go.

Daemons look at what was written for a minute after it. So both servers rest after writes (--rest), and no operation
pays for another one. The row `… and the rest after it` has all that a server has used from the first run on.

With --profile each operation is then sent to ours by S3 twice more, for a table of where its time goes: once to count
by processes and kernel, once under py-spy, which has to be in PATH. Of small writes that counts Python alone.

Wanted, at most: GET of 4 KiB 0.8 times as dear, HEAD 0.9, PUT 1.0, DELETE 1.2; PUT of 64 MiB 1.2, GET 1.0; a page 0.05.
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
"""After a load: what the servers do behind their answers counts."""
REST_S = 70.0
"""Two passes of the replicators."""
PROFILED_RUNS = 5
"""A run for the profile is as long as so many others."""
WRITES = ("PUT", "DELETE")
_LISTENS = "0A"


@dataclass(frozen=True, slots=True)
class Case:
    """targets: of a run by its number, below the bucket. before: what is uploaded first, and not measured; kept: once
    for all runs. count: of a full run."""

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
    """A way to ask a server. lines: the headers of a request to a target, with a body of so many bytes or this one."""

    def __init__(
        self,
        address: tuple[str, int],
        bucket: str,
        lines: Callable[[str, str, bytes, int], Mapping[str, str]],
        pids: Callable[[], Sequence[int]],
    ) -> None:
        """pids: of the server's processes; none where it runs elsewhere."""
        self._address = address
        self._bucket = bucket
        self._lines = lines
        self._pids = pids
        self._kept: set[str] = set()

    def make_bucket(self) -> None:
        run(self._small("PUT", [""]))

    def used_s(self) -> float:
        """CPU time of the server so far."""
        return sum(map(cpu_s, self._pids()))

    def prepare(self, case: Case, runs: Iterable[int], count: int) -> None:
        """Upload what the runs with these numbers need."""
        needed = [name for number in runs for name in case.before(number, count)]
        if needed := [*needed, *(name for name in case.kept if name not in self._kept)]:
            run(self._large("PUT", needed, case.size) if case.size else self._small("PUT", needed, BODY))
            self._kept.update(case.kept)

    def once(self, case: Case, number: int, count: int) -> tuple[float, float]:
        """CPU-ms for one operation, and the median latency in ms."""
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
    """By S3, and by the Storage API."""
    login, host = cluster.login(), "{}:{}".format(*cluster.address)

    def pids() -> Sequence[int]:
        return [process.pid for process in cluster.processes()]

    storage = Api(cluster.address, f"{login.path}/beside", lambda *_: {"Host": host, "X-Auth-Token": login.token}, pids)
    return [s3(cluster.address, USER, cluster.key(USER), pids), storage]


def listening(port: int) -> list[int]:
    """The processes of this machine that take connections at a port."""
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
        pass  # It has ended, or is somebody else's.
    return found


def row(case: Case, found: Sequence[Sequence[tuple[float, float]]], is_local: bool) -> str:
    """found: of each way to ask, the peer's first, the runs. A ratio is the median of those of single turns."""
    peer, *others = ([run[0 if is_local else 1] for run in runs] for runs in found)
    figures = [statistics.median(peer)]
    for own in others:
        figures += statistics.median(own), statistics.median(map(operator.truediv, own, peer))
    return f"| {case.title} | {' | '.join(f'{each:.2f}' for each in figures)} | {case.wanted:g} |"


def measured(case: Case, ways: Sequence[Api], options: argparse.Namespace, is_local: bool) -> Iterator[str]:
    """Its rows. ways: the peer, and ours."""
    count, (peer, own, *_) = case.count_at(options.scale), ways
    before_s = peer.used_s(), own.used_s()
    found = [[way.once(case, number, count) for way in ways] for number in range(options.runs)]
    yield row(case, [*zip(*found, strict=True)], is_local)
    if case.method in WRITES:
        time.sleep(options.rest)  # A fixed time, which is measured: another server does not say when it is through.
        if is_local:
            peer_ms = (peer.used_s() - before_s[0]) * 1000 / (count * options.runs)
            own_ms = (own.used_s() - before_s[1]) * 1000 / (count * options.runs * (len(ways) - 1))
            yield f"| … and the rest after it | {peer_ms:.2f} | both: {own_ms:.2f} | {own_ms / peer_ms:.2f} | | | |"


def profiled(case: Case, way: Api, cluster: Cluster, options: argparse.Namespace, folder: Path) -> str:
    """Its row in the table of shares. The runs have numbers after those that were measured."""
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
    print("\n| operation | processes, % | kernel, % | packages, % | dearest functions, % | samples |", file=stdout)
    print("|---|" + "---|" * 5, file=stdout)
    # Reads first: replicators look at writes for a minute.
    for case in sorted(cases, key=lambda case: case.method in WRITES):
        way.prepare(case, (options.runs, options.runs + 1), case.count_at(options.scale * PROFILED_RUNS))
        print(profiled(case, way, cluster, options, folder), file=stdout, flush=True)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.beside", description=__doc__.partition("\n")[0])
    parser.add_argument("--endpoint", required=True, type=urlsplit, help="of the other server: http://HOST:PORT")
    parser.add_argument("--user", required=True, help="its access key")
    parser.add_argument("--key", required=True, help="its secret key")
    parser.add_argument("--pids", default="", help="its processes, where more belong to it than listen at the port")
    parser.add_argument("--no-daemons", action="store_true", help="ours without them")
    parser.add_argument("--only", default=",".join(case.name for case in CASES), help="names of operations")
    parser.add_argument("--scale", type=float, default=1.0, help="share of the requests of a full run")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--rest", type=float, default=REST_S, metavar="SECONDS", help="after writes")
    parser.add_argument("--profile", action="store_true", help="say where the time of ours goes, too; needs py-spy")
    parser.add_argument("--dir", type=Path, help="where our cluster's temporary directory is made: on the same disk")
    return parser


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = _parser()
    options = parser.parse_args(argv)
    address = (options.endpoint.hostname or "", options.endpoint.port or 80)
    if options.endpoint.scheme != "http":
        parser.error("--endpoint: expected http://HOST:PORT; what TLS costs is not compared")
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
        time.sleep(options.rest)  # So that the first operation does not pay for these uploads.
        unit = "CPU-ms" if is_local else "p50 ms"
        print(f"| operation | the other, {unit} | ours by S3 | ratio | Storage API | ratio | wanted |", file=stdout)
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
