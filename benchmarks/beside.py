"""Compares objstore with another S3 server on the same machine: CPU time, rate, latency, disk space and memory.

    python -m benchmarks.beside --endpoint http://127.0.0.1:9000 --user ACCESS_KEY --key SECRET_KEY
                                [--peer-dir DIR] [--fill 100000] [--drives 4] [--swift] [--only get-4k,head]
                                [--erasure 2+2] [--scale 0.3] [--runs 3] [--profile]

Both servers receive the same requests, signed with Signature Version 4, in alternating runs. objstore runs as a new
cluster with the defaults of `objstore up`. The CPU time and memory of the other server are those of the processes that
listen on its port, or of those given with --pids. If it runs on another machine, only rates and latencies are compared.

All objects are in the bucket `beside`, which the benchmark leaves on the other server. --fill first brings that bucket
to a number of objects on both servers, and skips those that an earlier invocation has uploaded. Half of the small reads
go to objects that were written just before the run, and half to the fill.

Daemons process new writes for about a minute. Both servers therefore get an idle period after writes (--rest), so that
no operation is charged for the work of another. The row `… with background work` has all the CPU time that a server has
used from the first run of the operation to the end of that period. That includes what the server uses when it is
idle, so the next row subtracts this, at the lower rate of two idle periods before the first operation. Disk space is
the growth of a server's directories over the same time. Memory is the proportional set size of all processes after the
last operation.

With --profile, each operation is then sent to objstore twice more, to show where its time goes: once to
measure the shares of the processes and the kernel, and once under py-spy, which must be in PATH. For small writes,
py-spy samples only Python code.

A target is a ratio of objstore's figure to the other server's, for MinIO on four drives: a lower bound for a rate, and
an upper bound for everything else. With --erasure, objstore's default policy is erasure-coded; MinIO uses 2+2 on four
drives. benchmarks/erasure.py has the other measurements of such a policy.
"""

import argparse
import operator
import os
import random
import shutil
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TextIO
from urllib.parse import urlsplit

from benchmarks.cpu import children_s, cpu_s
from benchmarks.footprint import disk_bytes, memory_bytes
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
BUCKET = "beside"
_SETTLE_S = 0.5
"""Pause after a load, so that the work that servers do after their responses is counted."""
REST_S = 70.0
"""Long enough for two passes of the replicators."""
PROFILED_RUNS = 5
"""A profiled run has this many times the requests of an ordinary run."""
FILL_STEP = 2000
"""The fill is uploaded in steps of this many objects. A step is skipped if its last object exists."""
WRITES = ("PUT", "DELETE")
DISK_TARGET = 15 / 32
MEMORY_TARGET = 1.0
ERASURE_LARGE_TARGET = 1.2
_LISTENS = "0A"
_TIME_LIMIT_S = 600.0
_OWN = f"/{int(time.time())}"
"""The prefix of this invocation's objects."""

CPU, RATE, LATENCY = "CPU-ms", "requests per second", "median latency, ms"
Figures = Mapping[str, float]
Names = Callable[[int, int], Sequence[str]]
"""Returns request targets below the bucket, given a run's number and request count."""


@dataclass(frozen=True, slots=True)
class Case:
    """One measured operation.

    wanted: The figures that are reported, each with its target ratio.
    count: The number of requests in a full run.
    before: The objects that are uploaded for a run, ahead of all measurements.
    kept: Objects that are uploaded once for all runs.
    follows_writes: Whether the targets are uploaded just before their run, and mixed with objects of the fill.
    """

    name: str
    title: str
    wanted: Figures
    method: str
    count: int
    targets: Names
    body: bytes = b""
    size: int = 0
    before: Names = lambda number, count: ()
    kept: Sequence[str] = ()
    connections: int = CONNECTIONS
    follows_writes: bool = False

    def count_at(self, scale: float) -> int:
        return max(2 if self.size else CONNECTIONS, int(self.count * scale))


def _fresh(prefix: str) -> Names:
    return lambda number, count: [f"{_OWN}/{prefix}{number}/{each:05d}" for each in range(count)]


def _filled(numbers: Iterable[int]) -> list[str]:
    return [f"/fill/{each // ROWS:04d}/{each % ROWS:03d}" for each in numbers]


# The cases that get no idle period come last, so that their background work is not charged to the others.
CASES = (
    Case("get-64m", "GET 64 MiB", {CPU: 1.0}, "GET", 16, lambda number, count: [f"{_OWN}/large"] * count,
         size=LARGE_BYTES, kept=[f"{_OWN}/large"]),
    Case("listing", "page of 1,000 keys", {CPU: 0.05}, "GET", 16,
         lambda number, count: [f"?prefix={_OWN[1:]}/listed0/"] * count, kept=_fresh("listed")(0, ROWS)),
    Case("put-4k", "PUT 4 KiB", {CPU: 0.8, RATE: 2.0}, "PUT", 3000, _fresh("put"), BODY),
    Case("delete", "DELETE", {CPU: 1.2}, "DELETE", 3000, _fresh("deleted"), before=_fresh("deleted")),
    Case("put-64m", "PUT 64 MiB", {CPU: 1.3}, "PUT", 8, _fresh("large"), size=LARGE_BYTES),
    Case("put-alone", "PUT 4 KiB, one connection", {LATENCY: 1.2}, "PUT", 300, _fresh("alone"), BODY, connections=1),
    Case("get-4k", "GET 4 KiB", {CPU: 1.0}, "GET", 2000, _fresh("get"), follows_writes=True),
    Case("head", "HEAD", {CPU: 1.0}, "HEAD", 2000, _fresh("head"), follows_writes=True),
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Server:
    """pids: Returns the server's process ids, or none if it runs on another machine. folders: Where its data is."""

    address: tuple[str, int]
    pids: Callable[[], Sequence[int]]
    folders: Sequence[Path]

    def used_s(self) -> float:
        """Returns the CPU time that the server has used so far, including that of programs that it has run."""
        return sum(cpu_s(pid) + children_s(pid) for pid in self.pids())


class Api:
    """A client for one API of one server.

    lines: Returns the headers of a request, given its method, its target, and either its body or the body's size.
    """

    def __init__(self, server: Server, bucket: str, lines: Callable[[str, str, bytes, int], Mapping[str, str]]) -> None:
        self.server = server
        self._bucket = bucket
        self._lines = lines
        self._kept: set[str] = set()
        self._fill_count = 0

    def make_bucket(self) -> None:
        if not self._exists(""):
            run(self.small("PUT", [""]))

    def fill(self, count: int) -> None:
        """Uploads those of the first `count` objects of the fill that are missing."""
        for first in range(0, count, FILL_STEP):
            *names, last = _filled(range(first, min(first + FILL_STEP, count)))
            if not self._exists(last):
                for part in filter(None, (names, [last])):
                    run(self.small("PUT", part, BODY))
        self._fill_count = count

    def _exists(self, target: str) -> bool:
        try:
            run(self.small("HEAD", [target]))
        except LoadError:
            return False
        return True

    def prepare(self, case: Case, runs: Iterable[int], count: int) -> None:
        """Uploads the objects that the runs with these numbers need."""
        needed = [name for number in runs for name in case.before(number, count)]
        if needed := [*needed, *(name for name in case.kept if name not in self._kept)]:
            run(self.large("PUT", needed, case.size) if case.size else self.small("PUT", needed, BODY))
            self._kept.update(case.kept)

    def once(self, case: Case, number: int, count: int) -> Figures:
        """Performs one run."""
        targets = case.targets(number, count)
        if case.follows_writes:
            targets = self._write_and_scatter(targets)
        load: Small | Large
        if case.size:
            load = self.large(case.method, targets, case.size)
        else:
            load = replace(self.small(case.method, targets, case.body), connections=case.connections)
        time.sleep(0 if case.follows_writes else _SETTLE_S)
        before_s = self.server.used_s()
        outcome: Outcome = run(load)
        time.sleep(_SETTLE_S)
        cpu_ms = (self.server.used_s() - before_s) * 1000 / outcome.count
        return {CPU: cpu_ms, RATE: outcome.rate, LATENCY: outcome.percentile(50) * 1000}

    def _write_and_scatter(self, targets: Sequence[str]) -> list[str]:
        """Replaces half of the targets with objects of the fill, uploads the others, and shuffles them."""
        chance = random.Random(targets[0])
        old = _filled(chance.sample(range(self._fill_count), min(self._fill_count, len(targets) // 2)))
        new = targets[len(old) :]
        run(self.small("PUT", new, BODY))
        return chance.sample([*old, *new], len(targets))

    def small(self, method: str, targets: Sequence[str], body: bytes = b"") -> Small:
        paths = [f"{self._bucket}{target}" for target in targets]
        lines = self._signed(method, paths, body, 0)
        return Small(self.server.address, method, paths, (), body, CONNECTIONS, _TIME_LIMIT_S, lines=lines)

    def large(self, method: str, targets: Sequence[str], size: int) -> Large:
        paths = [f"{self._bucket}{target}" for target in targets]
        return Large(self.server.address, method, paths, (), size, lines=self._signed(method, paths, b"", size))

    def _signed(self, method: str, paths: Sequence[str], body: bytes, size: int) -> list[str]:
        return [
            "".join(f"{name}: {value}\r\n" for name, value in self._lines(method, path, body, size).items())
            for path in paths
        ]


def s3(server: Server, user: str, key: str) -> Api:
    signer, host = Signer(user, key), "{}:{}".format(*server.address)

    def lines(method: str, target: str, body: bytes, size: int) -> Mapping[str, str]:
        if not size:
            return signed_headers(signer, host, method, target, body)
        headers = {"host": host}
        return headers | signer.header(method, target, headers, UNSIGNED, time.time())

    return Api(server, f"/{BUCKET}", lines)


def swift(server: Server, cluster: Cluster) -> Api:
    login, host = cluster.login(), "{}:{}".format(*server.address)
    return Api(server, f"{login.path}/{BUCKET}", lambda *_: {"Host": host, "X-Auth-Token": login.token})


def own_cluster(folder: Path, drive_count: int, scheme: str = "") -> tuple[Cluster, list[Path]]:
    """Returns a cluster in `folder` and the directories of its data.

    drive_count: 0 for the default of four nodes.
    scheme: The erasure scheme of the default policy, such as "2+2", or "" for three replicas.
    """
    drives = [folder / f"drive{number}" for number in range(drive_count)]
    for drive in drives:
        drive.mkdir(parents=True, exist_ok=True)
    flags = ["--nodes", "1", "--drives", *map(str, drives)] if drives else []
    flags += ["--policy", f"cold:{scheme}"] if scheme else []
    # The installed command shares no memory with this process, unlike the forked one of the tests.
    cluster = like_a_newcomers(folder / "cluster", *flags, program=[Path(sys.executable).with_name("objstore")])
    return cluster, drives or [cluster.directory.nodes]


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


def row(title: str, found: Sequence[Sequence[float]], wanted: float) -> str:
    """found: The figure of each run, for the other server and for objstore. The ratio is the median over the runs."""
    peer, own = found
    figures = (
        statistics.median(peer),
        statistics.median(own),
        statistics.median(map(operator.truediv, own, peer, strict=False)),
    )
    cells = (f"{each:,.0f}" if each >= 100 else f"{each:.2f}" for each in figures)
    return f"| {title} | {' | '.join(cells)} | {wanted:.2g} |"


def idle_shares(servers: Sequence[Server], seconds: float) -> list[float]:
    """Returns the share of a core that each server uses during a period without requests."""
    before_s = [server.used_s() for server in servers]
    time.sleep(seconds)
    return [seconds and (server.used_s() - start) / seconds for server, start in zip(servers, before_s, strict=True)]


def measured(
    case: Case, ways: Sequence[Api], options: argparse.Namespace, idle: Sequence[float] = (0.0, 0.0)
) -> Iterator[str]:
    """Measures a case and yields its table rows.

    ways: The other server's API, followed by objstore's.
    idle: Their idle_shares().
    """
    count, servers = case.count_at(options.scale), [way.server for way in ways]
    total, is_local = count * options.runs, bool(servers[0].pids())
    rests = case.method in WRITES and CPU in case.wanted
    weighs = rests and bool(case.body) and all(server.folders for server in servers)
    before_bytes = [disk_bytes(server.folders) if weighs else 0 for server in servers]
    before_s, began_s = [server.used_s() for server in servers], time.monotonic()
    found = [[way.once(case, number, count) for way in ways] for number in range(options.runs)]
    for figure, wanted in case.wanted.items():
        figure = LATENCY if figure == CPU and not is_local else figure
        yield row(f"{case.title}: {figure}", [[each[side][figure] for each in found] for side in (0, 1)], wanted)
    if rests:
        time.sleep(options.rest)  # A fixed time, because another server does not report when it has finished.
    if rests and is_local:
        used_ms = [[(each.used_s() - start) * 1000 / total] for each, start in zip(servers, before_s, strict=True)]
        yield row(f"{case.title}: {CPU} with background work", used_ms, case.wanted[CPU])
        elapsed_ms = (time.monotonic() - began_s) * 1000 / total
        caused_ms = [[used - share * elapsed_ms] for (used,), share in zip(used_ms, idle, strict=True)]
        yield row(f"{case.title}: the same, less idle use", caused_ms, case.wanted[CPU])
    if weighs:
        grown = [disk_bytes(each.folders) - start for each, start in zip(servers, before_bytes, strict=True)]
        yield row(f"{case.title}: KiB of disk", [[each / 1024 / total] for each in grown], DISK_TARGET)


def compare(cases: Sequence[Case], ways: Sequence[Api], options: argparse.Namespace) -> Iterator[str]:
    """Prepares both servers, and yields the lines of the table."""
    for way in ways:
        way.make_bucket()
        way.fill(options.fill)
        for case in cases:
            way.prepare(case, range(options.runs), case.count_at(options.scale))
    os.sync()
    time.sleep(options.rest)  # The first operation must not be charged for these uploads.
    periods = [idle_shares([way.server for way in ways], options.rest) for _ in range(2)]
    idle = [min(shares) for shares in zip(*periods, strict=True)]
    yield "| | other server | objstore | ratio | target |\n|---|---|---|---|---|"
    for case in cases:
        yield from measured(case, ways, options, idle)
    if ways[0].server.pids():
        yield "| idle use, % of a core | {:.2f} | {:.2f} | | |".format(*(100 * share for share in idle))
        yield row("memory, MB", [[memory_bytes(way.server.pids()) / 1e6] for way in ways], MEMORY_TARGET)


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
    parser.add_argument("--peer-dir", type=Path, help="directory of the other server's data, to compare disk space")
    parser.add_argument("--fill", type=int, default=0, metavar="N", help="first bring both servers to N objects")
    parser.add_argument("--drives", type=int, default=0, metavar="N", help="run objstore as one node with N drives")
    parser.add_argument("--erasure", default="", metavar="K+M", help="erasure scheme of objstore's policy")
    parser.add_argument("--swift", action="store_true", help="send objstore's requests through the Swift API")
    parser.add_argument("--no-daemons", action="store_true", help="run objstore without its daemons")
    parser.add_argument("--only", default=",".join(case.name for case in CASES), help="operations to measure")
    parser.add_argument("--scale", type=float, default=1.0, help="fraction of the requests of a full run")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--rest", type=float, default=REST_S, metavar="SECONDS", help="idle period after writes")
    parser.add_argument("--profile", action="store_true", help="also profile objstore; requires py-spy")
    parser.add_argument("--dir", type=Path, help="parent directory of the cluster; use the other server's drive")
    parser.add_argument("--keep", action="store_true", help="keep the cluster in --dir, and reuse it with its fill")
    return parser


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = _parser()
    options = parser.parse_args(argv)
    address = (options.endpoint.hostname or "", options.endpoint.port or 80)
    if options.endpoint.scheme != "http":
        parser.error("--endpoint: expected http://HOST:PORT; the comparison does not include TLS")
    if options.profile and not shutil.which("py-spy"):
        parser.error("--profile: py-spy is not in PATH; pip install py-spy")
    if options.keep and not options.dir:
        parser.error("--keep: requires --dir")
    pids = [int(pid) for pid in options.pids.split(",") if pid] or listening(address[1])
    is_local = address[0] in ("127.0.0.1", "localhost")
    peer = Server(address, lambda: pids if is_local else [], [options.peer_dir] if options.peer_dir else [])
    folder = options.dir.resolve() if options.keep else Path(tempfile.mkdtemp(prefix="beside-", dir=options.dir))
    cluster, folders = own_cluster(folder, options.drives, options.erasure)
    try:
        cluster.start(*(["--no-daemons"] if options.no_daemons else []))
        server = Server(cluster.address, lambda: [cluster.supervisor_pid, *cluster.pids()], folders)
        own = swift(server, cluster) if options.swift else s3(server, USER, cluster.key(USER))
        cases = [case for case in CASES if case.name in options.only.split(",")]
        if options.erasure:
            cases = [replace(case, wanted={CPU: ERASURE_LARGE_TARGET}) if case.size else case for case in cases]
        for line in compare(cases, [s3(peer, options.user, options.key), own], options):
            print(line, file=stdout, flush=True)
        if options.profile:
            print_profiles(cases, own, cluster, options, folder / "profiles", stdout)
    except LoadError as error:
        print(f"beside: {error}", file=sys.stderr)
        return 1
    finally:
        cluster.close()
        if not options.keep:
            shutil.rmtree(folder, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
