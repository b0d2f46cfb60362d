"""Checks the performance budgets: CPU per operation, throughput and latency of a default cluster on this machine.

    python -m benchmarks.speed [--only get-4k,put-64m] [--before COMMIT] [--s3] [--connections 1] [--profile OUT]
    python -m benchmarks.speed --pythons /usr/bin/python3.15 /opt/python/bin/python3.15

The benchmark starts two clusters in a temporary directory, one with `strong` and one with `available` consistency
(objstore up --no-daemons, four nodes, three replicas, fsync on). Client processes, whose CPU time is not counted, load
them alternately. Every figure is the median of several runs after one warm-up run of the same size. CPU is the user
plus system time of all server processes, by role.

With --daemons, the replicators, auditors and other daemons also run, and process everything that the load changes. With
--before, the second cluster runs the given commit, which is installed for this run.

With --pythons, the commit HEAD is installed for each interpreter, and their strong clusters take turns. Take all
interpreters from one distributor, because the options of a build can matter more than its version.

The targets for the strong cluster, relative to the other, are at most 1.25 times the cost for GET and HEAD, 1.10 for
PUT and DELETE of small objects, and no measurable difference for the rest. A listing during writes and a conditional
PUT should take at most twice as long as their plain forms. These two cases are therefore also measured alternately with
their plain forms on the strong cluster.
"""

import argparse
import itertools
import json
import multiprocessing
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import NamedTuple, TextIO

from benchmarks.cpu import by_role
from benchmarks.load import MIB, Large, LoadError, Outcome, Small, run
from benchmarks.shares import NATIVE, Profile
from tests.promises import releases
from tests.s3.signing import Signer
from tests.support.cluster import TODAY, Cluster, Login, like_a_newcomers
from tests.support.s3 import signed_headers

CONNECTIONS = 16
BODY_4K = bytes(range(256)) * 16
LISTING_ROWS = 10_000
_USER = "admin:admin"


@dataclass(frozen=True, slots=True)
class Budget:
    """At most `cpu_ms` per unit (an operation or a MiB), and at least `rate` units per second unless it is None."""

    cpu_ms: float
    rate: float | None
    unit: str


@dataclass(frozen=True, slots=True)
class Figures:
    """The result of one run. cpu_ms is per unit and by role, rate is in units per second, and latencies are per
    operation."""

    cpu_ms: Mapping[str, float]
    rate: float
    p50_ms: float
    p95_ms: float
    p99_ms: float
    operations: int

    @property
    def total_cpu_ms(self) -> float:
        return sum(self.cpu_ms.values())


@dataclass(frozen=True, slots=True)
class Bench:
    """One measured operation.

    load: Returns the load for a run, given the run's number.
    before, after: Set-up and clean-up, which are not measured.
    plain: The name of the benchmark that performs the same operation without the feature under test.
    """

    name: str
    title: str
    budget: Budget
    units_per_operation: float
    load: Callable[[int], Small | Large]
    before: Callable[[int], None] = lambda number: None
    after: Callable[[int], None] = lambda number: None
    plain: str = ""


class Result(NamedTuple):
    """The comparison of two benchmarks.

    ratio: The median of the per-run ratios of CPU time.
    p50_ratio: The median of the per-run ratios of latency.
    to_plain: The comparison with the benchmark's plain form.
    """

    bench: Bench
    strong: Figures
    other: Figures
    ratio: float
    p50_ratio: float
    to_plain: Result | None = None


class Writer:
    """A client that uploads objects sequentially between start() and stop()."""

    def __init__(self, put: Callable[[str], object]) -> None:
        self._put = put
        self._process: multiprocessing.process.BaseProcess | None = None

    def start(self, number: int) -> None:
        self._process = multiprocessing.get_context("fork").Process(target=self._write, args=(number,), daemon=True)
        self._process.start()

    def stop(self, number: int) -> None:
        assert self._process is not None
        self._process.kill()
        self._process.join()

    def _write(self, number: int) -> None:
        for index in itertools.count():
            self._put(f"written{number}/{index:06d}")


class Site:
    """A cluster under test and the loads for it."""

    def __init__(
        self,
        cluster: Cluster,
        login: Login,
        scale: float,
        large_connections: int,
        connections: int = CONNECTIONS,
        uses_s3: bool = False,
    ) -> None:
        """connections, uses_s3: These apply to the requests for small objects."""
        self._connections = connections
        self._signer = Signer(_USER, cluster.key(_USER)) if uses_s3 else None
        self._cluster = cluster
        self._login = login
        self._address = cluster.address
        self._token = {"X-Auth-Token": login.token}
        self._headers = (("Host", "{}:{}".format(*cluster.address)), *self._token.items())
        self._scale = scale
        self._large_connections = large_connections
        self._have: set[str] = set()
        for container in ("small", "large", "listing"):
            self._expect_created(container)

    def _expect_created(self, container: str) -> None:
        response = self._cluster.ask("PUT", f"{self._login.path}/{container}", self._token)
        if response.status not in (201, 202):
            raise LoadError(f"PUT {container}: {response.status} {response.body[:200]!r}")

    def pids(self) -> dict[str, list[int]]:
        return self._cluster.pids_by_role()

    def _small(
        self, method: str, names: Sequence[str], body: bytes = b"", container: str = "small", **more: str
    ) -> Small:
        """more: Additional request headers."""
        targets = [f"/{container}/{name}" for name in names]
        headers = tuple((name.replace("_", "-"), value) for name, value in more.items())
        if self._signer is None:
            paths = [self._login.path + target for target in targets]
            return Small(self._address, method, paths, (*self._headers, *headers), body, self._connections)
        signed = (signed_headers(self._signer, self._headers[0][1], method, target, body) for target in targets)
        lines = ["".join(f"{name}: {value}\r\n" for name, value in each.items()) for each in signed]
        return Small(self._address, method, targets, headers, body, self._connections, lines=lines)

    def _large(self, method: str, names: Sequence[str], size: int, connections: int) -> Large:
        paths = [f"{self._login.path}/large/{name}" for name in names]
        return Large(self._address, method, paths, self._headers, size, connections)

    def _count(self, count: int) -> int:
        return max(CONNECTIONS, int(count * self._scale))

    def _names(self, prefix: str, count: int) -> list[str]:
        return [f"{prefix}/{number:06d}" for number in range(count)]

    def _ensure(self, key: str, load: Small | Large) -> None:
        """Uploads the objects that a benchmark reads or deletes, unless they were uploaded already."""
        if key not in self._have:
            run(load)
            self._have.add(key)

    def _drop_large(self, name: str) -> None:
        self._cluster.ask("DELETE", f"{self._login.path}/large/{name}", self._token, timeout_s=120)
        self._have.discard(name)

    def benches(self) -> list[Bench]:
        reads, writes = self._count(10_000), self._count(2_500)
        working_set = self._names("read", 1000)

        def some_small(number: int) -> None:
            self._ensure("read", self._small("PUT", working_set, BODY_4K))

        def fill_for_deletion(number: int) -> None:
            self._ensure(f"deleted{number}", self._small("PUT", self._names(f"deleted{number}", writes), BODY_4K))

        def listing(number: int) -> None:
            self._ensure("listing", self._small("PUT", self._names("row", LISTING_ROWS), b"", "listing"))

        writer = Writer(lambda name: self._cluster.ask("PUT", f"{self._login.path}/listing/{name}", self._token))

        def written_listing(number: int) -> None:
            listing(number)
            writer.start(number)

        def read(method: str) -> Callable[[int], Small]:
            return lambda number: self._small(method, [working_set[i % 1000] for i in range(reads)])

        def page(number: int) -> Small:
            path = f"{self._login.path}/listing?format=json&limit={LISTING_ROWS}"
            return Small(self._address, "GET", [path] * self._count(40), self._headers, connections=2)

        return [
            Bench("get-4k", "GET 4 KiB", Budget(0.6, 2000, "op"), 1, read("GET"), some_small),
            Bench("head", "HEAD", Budget(0.5, 2200, "op"), 1, read("HEAD"), some_small),
            Bench("put-4k", "PUT 4 KiB", Budget(2.5, 500, "op"), 1,
                  lambda number: self._small("PUT", self._names(f"put{number}", writes), BODY_4K)),
            Bench("create-4k", "PUT 4 KiB, If-None-Match: *", Budget(5.0, 250, "op"), 1,
                  lambda number: self._small("PUT", self._names(f"new{number}", writes), BODY_4K, If_None_Match="*"),
                  plain="put-4k"),
            Bench("delete", "DELETE", Budget(2.5, 500, "op"), 1,
                  lambda number: self._small("DELETE", self._names(f"deleted{number}", writes)), fill_for_deletion),
            Bench("listing", "JSON listing, page of 10,000", Budget(60, None, "op"), 1, page, listing),
            Bench("busy-listing", "the same during writes, including their CPU", Budget(120, None, "op"), 1, page,
                  written_listing, writer.stop, plain="listing"),
            *self._transfers("64m", 64, self._count(16), self._large_connections),
            *self._transfers("1g", 1024, 1, 1),
        ]  # fmt: skip

    def _transfers(self, label: str, size_mib: int, count: int, connections: int) -> list[Bench]:
        size = size_mib * MIB
        shown = f"{size_mib} MiB" if size_mib < 1024 else f"{size_mib // 1024} GiB"
        uploads = self._names(f"up{label}", count)

        def ready(number: int) -> None:
            self._ensure(f"down{label}/000000", self._large("PUT", [f"down{label}/000000"], size, 1))

        def clear(number: int) -> None:
            for name in uploads:
                self._drop_large(name)

        return [
            Bench(f"get-{label}", f"GET {shown}", Budget(1.0, 1000, "MiB"), size_mib,
                  lambda number: self._large("GET", [f"down{label}/000000"] * max(count, 2), size, connections), ready),
            Bench(f"put-{label}", f"PUT {shown}", Budget(5.0, 300, "MiB"), size_mib,
                  lambda number: self._large("PUT", uploads, size, connections), after=clear),
        ]  # fmt: skip


def once(bench: Bench, site: Site, number: int) -> Figures:
    """Performs one run of a benchmark. `number` makes the names that it uploads or deletes unique."""
    bench.before(number)
    pids = site.pids()
    before = by_role(pids)
    outcome = run(bench.load(number))
    after = by_role(pids)
    bench.after(number)
    return _figures(bench, outcome, {role: after[role] - before[role] for role in pids})


def measure(benches: Sequence[Bench], sites: Sequence[Site], runs: int, first_number: int = 0) -> Result:
    """Measures two benchmarks, each on its own site."""
    return _compared(benches[0], *in_turns(benches, sites, runs, first_number))


def in_turns(benches: Sequence[Bench], sites: Sequence[Site], runs: int, first_number: int = 0) -> list[list[Figures]]:
    """Returns the runs of each benchmark on its site, after a warm-up. Their order rotates with every run."""
    found: list[list[Figures]] = [[] for _ in sites]
    for number in range(runs + 1):
        for place in range(len(sites)):
            index = (number + 1 + place) % len(sites)
            figures = once(benches[index], sites[index], first_number + number)
            if number:
                found[index].append(figures)
    return found


def _compared(bench: Bench, ones: Sequence[Figures], others: Sequence[Figures]) -> Result:
    turns = list(zip(ones, others, strict=True))
    ratio = statistics.median(one.total_cpu_ms / other.total_cpu_ms for one, other in turns)
    p50_ratio = statistics.median(one.p50_ms / other.p50_ms for one, other in turns)
    return Result(bench, _median(ones), _median(others), ratio, p50_ratio)


def with_plain(result: Result, site: Site, runs: int) -> Result:
    """Adds a direct comparison with the benchmark's plain form, if it has one.

    Rows of the table are measured minutes apart, and a machine's speed drifts by more than the rows differ.
    """
    plain = next((bench for bench in site.benches() if bench.name == result.bench.plain), None)
    if plain is None:
        return result
    return result._replace(to_plain=measure((result.bench, plain), (site, site), runs, first_number=runs + 1))


def _figures(bench: Bench, outcome: Outcome, used_s: Mapping[str, float]) -> Figures:
    units = outcome.count * bench.units_per_operation
    return Figures(
        cpu_ms={role: seconds * 1000 / units for role, seconds in used_s.items()},
        rate=outcome.rate * bench.units_per_operation,
        p50_ms=outcome.percentile(50) * 1000,
        p95_ms=outcome.percentile(95) * 1000,
        p99_ms=outcome.percentile(99) * 1000,
        operations=outcome.count,
    )


def _median(figures: Sequence[Figures]) -> Figures:
    """Returns the CPU figures of the run with the median total, and the median of every other figure."""
    middle = sorted(figures, key=lambda each: each.total_cpu_ms)[len(figures) // 2]
    return Figures(
        cpu_ms=middle.cpu_ms,
        rate=statistics.median(each.rate for each in figures),
        p50_ms=statistics.median(each.p50_ms for each in figures),
        p95_ms=statistics.median(each.p95_ms for each in figures),
        p99_ms=statistics.median(each.p99_ms for each in figures),
        operations=middle.operations,
    )


def table(results: Sequence[Result], other_name: str) -> str:
    lines = [
        "| operation | strong: CPU-ms | budget | by role | rate | budget | p50 ms | p95 ms | p99 ms "
        f"| {other_name}: CPU-ms | p50 ms | strong to {other_name} |",
        "|---|" + "---|" * 11,
    ]
    for bench, found, other, ratio, *_ in results:
        budget = bench.budget
        roles = ", ".join(
            f"{role} {value:.3f}"
            for role, value in sorted(found.cpu_ms.items(), key=lambda item: -item[1])
            if value >= 0.0005
        )
        rate = "" if budget.rate is None else f"{budget.rate:.0f}/s {_verdict(found.rate >= budget.rate)}"
        unit = "" if budget.unit == "op" else "/" + budget.unit
        rate_unit = "/s" if budget.unit == "op" else " MiB/s"
        lines.append(
            f"| {bench.title} | {found.total_cpu_ms:.3f}{unit} | {budget.cpu_ms} "
            f"{_verdict(found.total_cpu_ms <= budget.cpu_ms)} | {roles} | {found.rate:.0f}{rate_unit} | {rate} "
            f"| {found.p50_ms:.1f} | {found.p95_ms:.1f} | {found.p99_ms:.1f} "
            f"| {other.total_cpu_ms:.3f}{unit} | {other.p50_ms:.1f} | {ratio:.2f} |"
        )
    for each in (result.to_plain for result in results if result.to_plain is not None):
        lines.append(
            f"\n{each.bench.name} compared with {each.bench.plain}: "
            f"{each.p50_ratio:.2f} times the p50, {each.ratio:.2f} times the CPU"
        )
    return "\n".join(lines)


def python_table(rows: Sequence[Sequence[Result]], versions: Sequence[str]) -> str:
    """rows: For each operation, the comparison of every interpreter with the first."""
    lines = [
        f"| operation | Python | CPU-ms | CPU to {versions[0]} | rate | p50 ms | p50 to {versions[0]} |",
        "|---|" + "---|" * 6,
    ]
    for row in rows:
        for version, (bench, found, _, ratio, p50_ratio, _) in zip(versions, row, strict=True):
            unit, rate_unit = ("", "/s") if bench.budget.unit == "op" else ("/MiB", " MiB/s")
            lines.append(
                f"| {bench.title} | {version} | {found.total_cpu_ms:.3f}{unit} | {ratio:.2f} "
                f"| {found.rate:.0f}{rate_unit} | {found.p50_ms:.1f} | {p50_ratio:.2f} |"
            )
    return "\n".join(lines)


def _interpreter(name: str) -> str:
    if (path := shutil.which(name)) is None:
        raise argparse.ArgumentTypeError(f"{name} is not a program")
    return str(Path(path).absolute())


def _version_of(python: str) -> str:
    return subprocess.run([python, "-V"], check=True, capture_output=True, text=True).stdout.split()[1]


def _verdict(is_kept: bool) -> str:
    return "ok" if is_kept else "MISSED"


def as_json(results: Sequence[Result], other_name: str) -> str:
    return json.dumps(
        [
            {"name": bench.name, "title": bench.title, "budget": asdict(bench.budget), **asdict(found),
             "total_cpu_ms": found.total_cpu_ms, other_name: asdict(other), "ratio": ratio,
             "to_plain": plain and {"ratio": plain.ratio, "p50_ratio": plain.p50_ratio}}
            for bench, found, other, ratio, _, plain in results
        ],
        indent=1,
    )  # fmt: skip


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.speed", description="Checks a cluster's performance budgets."
    )
    parser.add_argument("--only", default="", help="comma-separated: get-4k,head,put-4k,delete,listing,get-64m,…")
    parser.add_argument("--scale", type=float, default=1.0, help="fraction of the requests of a full run (default 1)")
    parser.add_argument("--runs", type=int, default=3, help="number of runs after the warm-up (default 3)")
    parser.add_argument("--connections", type=int, default=CONNECTIONS, help="for small objects (default 16)")
    parser.add_argument("--s3", action="store_true", help="request small objects through S3, not the Swift API")
    parser.add_argument("--large-connections", type=int, default=2, help="connections for 64 MiB objects (default 2)")
    parser.add_argument("--dir", type=Path, help="parent of the temporary directory; use a real drive")
    parser.add_argument("--options", default="", help="flags for objstore init, such as '--proxy-workers 2'")
    parser.add_argument("--daemons", action="store_true", help="also run the replicators and other daemons")
    parser.add_argument("--before", metavar="COMMIT", help="compare with this commit, not with `available` consistency")
    parser.add_argument("--pythons", nargs="+", type=_interpreter, metavar="PYTHON", help="compare these interpreters")
    parser.add_argument("--json", action="store_true", help="print JSON instead of a table")
    parser.add_argument("--profile", type=Path, metavar="FOLDER", help="write py-spy profiles of the servers to FOLDER")
    options = parser.parse_args(argv)
    if options.before and not releases.is_in_history(options.before):
        parser.error(f"--before: this clone has no commit {options.before}")
    if options.pythons and (options.before or options.json):
        parser.error("--pythons cannot be combined with --before or --json")
    other_name = options.before or "available"
    wanted = {word for word in options.only.split(",") if word}
    folder = Path(tempfile.mkdtemp(prefix="speed-", dir=options.dir))
    started = time.monotonic()

    def tell(text: str) -> None:
        print(text, file=stderr, flush=True)

    try:
        programs: dict[str, Sequence[str | Path]] = {} if options.pythons else {"strong": TODAY}
        for index, python in enumerate(options.pythons or ()):
            tell(f"  installing HEAD for {python}")
            programs[f"python{index}"] = (releases.installed("HEAD", folder / f"checkout{index}", python),)
        if options.before:
            programs["before"] = (releases.installed(options.before, folder / "checkout"),)
        elif not options.pythons:
            programs["available"] = TODAY
        with ExitStack() as stack:
            sites = []
            for choice, program in programs.items():
                cluster = like_a_newcomers(folder / choice, *options.options.split(), program=program)
                stack.callback(cluster.close)
                if program == TODAY:
                    cluster.configure_cluster("objstore", "consistency", choice)
                cluster.start(*(() if options.daemons else ("--no-daemons",)))
                load = options.scale, options.large_connections, options.connections, options.s3
                sites.append(Site(cluster, cluster.login(), *load))
            if options.profile:
                stack.callback(Profile(options.profile, sites[0].pids(), ("proxy", "object"), NATIVE).stop)
            results, rows = [], []
            for benches in zip(*(site.benches() for site in sites), strict=True):
                if not wanted or benches[0].name in wanted:
                    tell(f"  {benches[0].title}")
                    if options.pythons:
                        found = in_turns(benches, sites, options.runs)
                        rows.append([_compared(benches[0], each, found[0]) for each in found])
                    else:
                        results.append(with_plain(measure(benches, sites, options.runs), sites[0], options.runs))
        # Print before the files are removed, which on some drives takes longer than the benchmark.
        if options.pythons:
            print(python_table(rows, [_version_of(python) for python in options.pythons]), file=stdout, flush=True)
        else:
            print((as_json if options.json else table)(results, other_name), file=stdout, flush=True)
    except (AssertionError, LoadError) as error:
        tell(f"speed: {error}")
        return 1
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    tell(f"{time.monotonic() - started:.0f} s")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
