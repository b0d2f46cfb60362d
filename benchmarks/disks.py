"""Compares objstore with MinIO on simulated hard disks: the waiting time, and the work of the drives.

    python -m benchmarks.disks [--layout 2+2|replicas|single] [--versioned] [--file-system xfs|ext4]
                               [--only small,delete] [--before PROGRAM] [--no-minio] [--prefer clients|repair]

Each store gets drives of its own (tests/support/hard_disks.py), and each job runs on one store after the other. This
needs root. A cold job follows a restart with empty caches, like a read in a store that is much larger than its memory.
The work is the mean of the drives, and includes two seconds after each job.

The groups that fill a drive report each drive instead. A rebuild lasts from the first transfer to the new drive until
that has its data and objstore's status is OK. In busy-rebuild, four connections store small objects meanwhile. The
group add lasts from `objstore drive add` until the change has ended, and leaves MinIO out.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple, TextIO

from benchmarks.cpu import tree_cpu_s
from benchmarks.load import MIB, LoadError
from tests.clients import tools
from tests.support.cluster import until
from tests.support.hard_disks import FORMATS, HardDisk
from tests.support.minio_start import MINIO
from tests.support.mounts import CannotMount
from tests.support.ports import PortBlock

LAYOUTS = {"2+2": (4, ("--policy", "main:2+2"), 1 / 2), "replicas": (4, (), 3 / 4), "single": (1, (), 1.0)}
"""The number of drives, the options of `objstore up`, and the share of the objects' bytes that one drive has."""
SMALL = 8000
_ADDED = "added"
_KEY, _SECRET = "benchmark", "benchmark-secret"
_AFTER_S, _START_S, _REBUILD_S = 2.0, 300.0, 3600.0
_IDLE_MINUTES = 7
_BEGUN_BYTES, _BUSY_PUTS = MIB, 40
_PROGRAM = Path(__file__).parents[1] / "bin" / "objstore"


class Cost(NamedTuple):
    wait_s: float
    drives: Sequence[Counter[str]]

    def __str__(self) -> str:
        mean = {
            name: sum(each[name] for each in self.drives) / len(self.drives) for name in ("busy_s", "seeks", "flushes")
        }
        return f"{self.wait_s:.2f} | {mean['busy_s']:.1f} | {mean['seeks']:.0f} | {mean['flushes']:.0f}"


class Filling(NamedTuple):
    """The filling of a drive.

    arrival_s, size_bytes: The time in which nine tenths of the data have arrived, and their size.
    cpu_s: The CPU time of the store.
    """

    cost: Cost
    arrival_s: float
    size_bytes: float
    cpu_s: float
    puts_per_s: float = 0.0

    def __str__(self) -> str:
        clients = f"; the clients made {self.puts_per_s:.0f} PUTs a second meanwhile" if self.puts_per_s else ""
        return (
            f"{self.size_bytes / MIB:.0f} MiB arrived in {self.arrival_s:.1f} s, at "
            f"{self.size_bytes / MIB / self.arrival_s:.1f} MiB/s{clients}; {self.cpu_s:.1f} s of CPU time in all"
        )


class Store:
    """One store with its drives and its client. program: That of objstore, or None for MinIO."""

    def __init__(self, name: str, program: Path | None, options: argparse.Namespace, stack: ExitStack) -> None:
        count, self._options, share = LAYOUTS[options.layout]
        self.name, self._program, self._is_versioned = name, program, options.versioned
        self._prefer, self._file_system, self._stack = options.prefer, options.file_system, stack
        self._share = share if program else 1 / 2
        self._folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="disks-", dir=options.dir)))
        self.disks = [stack.enter_context(HardDisk(self._folder / f"d{n}", options.file_system)) for n in range(count)]
        self._ports = PortBlock()
        stack.callback(self._ports.release)
        self._url = f"http://127.0.0.1:{self._ports.first}"
        self._process: subprocess.Popen[bytes] | None = None
        self._stored_bytes = 0
        stack.callback(self.stop)
        environ = {"S3_ENDPOINT_URL": self._url, "AWS_DEFAULT_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true"}
        environ |= {"AWS_ACCESS_KEY_ID": _KEY, "AWS_SECRET_ACCESS_KEY": _SECRET}
        command = [tools.python_with("s3"), Path(tools.__file__).with_name("with_jobs.py")]
        self._client = stack.enter_context(
            subprocess.Popen(command, env=environ, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        )

    def start(self) -> None:
        drives, port = [each.path for each in self.disks if each.path.name != _ADDED], self._ports.first
        if self._program is None:
            command = [tools.from_conda_forge("minio", MINIO), "server", "--address", f"127.0.0.1:{port}", *drives]
            environ = {"MINIO_ROOT_USER": _KEY, "MINIO_ROOT_PASSWORD": _SECRET, "HOME": str(self._folder)}
            environ |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        else:
            ports = "--port", port, "--console-port", port + 1, "--node-port", port + 10
            command = [self._program, "up", self._folder / "cluster", *ports, *self._options, "--drives", *drives]
            environ = {"OBJSTORE_ACCESS_KEY": _KEY, "OBJSTORE_SECRET_KEY": _SECRET}
        with open(log := self._folder / "output", "ab") as output:
            self._process = process = subprocess.Popen(
                list(map(str, command)), env=os.environ | environ, stdout=output, stderr=output
            )

        def is_ready() -> bool:
            if process.poll() is not None:
                raise LoadError(f"{self.name} has not started: {log.read_text()[-2000:]}")
            with suppress(OSError), urllib.request.urlopen(f"{self._url}/minio/health/cluster", timeout=5):
                return True
            return False

        until(is_ready, f"{self.name} is ready", _START_S, 0.2)

    def first_start(self) -> None:
        self.start()
        self.job("create", "data", self._is_versioned)
        if self._program is not None and self._prefer != "clients":
            self._objstore("config", "set", "prefer", self._prefer)

    def stop(self) -> None:
        if self._process is not None:
            self._process.terminate()
            self._process.wait(_START_S)

    def restart_cold(self) -> None:
        self.stop()
        for disk in self.disks:
            disk.empty_caches()
        self.start()

    def job(self, *words: object) -> None:
        assert self._client.stdin is not None and self._client.stdout is not None
        print(json.dumps(words), file=self._client.stdin, flush=True)
        if not self._client.stdout.readline():
            raise LoadError(f"the job {words[0]} has failed on {self.name}")

    def put(self, prefix: str, size: int, count: int, connections: int, *, only_creates: bool = False) -> None:
        self.job("put_many", "data", prefix, size, count, connections, only_creates)
        self._stored_bytes += size * count

    def put_parts(self, size: int, count: int) -> None:
        self.job("put_parts", "data", "parts", size, count)
        self._stored_bytes += size * count

    def delete(self, prefix: str, size: int, count: int) -> None:
        self.job("delete_many", "data", prefix, count)
        self._stored_bytes -= 0 if self._is_versioned else size * count

    def measure(self, job: Callable[[Store], object]) -> Cost:
        before, began_s = self.work(), time.monotonic()
        job(self)
        wait_s = time.monotonic() - began_s
        time.sleep(_AFTER_S)
        return Cost(wait_s, self.work(since=before))

    def work(self, since: Sequence[Counter[str]] = ()) -> list[Counter[str]]:
        return [disk.work() - (since[n] if since else Counter()) for n, disk in enumerate(self.disks)]

    def rebuild(self, *, is_busy: bool = False) -> Filling:
        self.stop()
        self.disks[-1].replace()
        self.restart_cold()
        empty_bytes, size_bytes = self._used_bytes(), self._share * self._stored_bytes
        until(lambda: self._used_bytes() > empty_bytes + _BEGUN_BYTES, f"{self.name} begins", _REBUILD_S, 0.1)

        def is_done() -> bool:
            if self._program is None:
                return self._used_bytes() > empty_bytes + size_bytes
            return not self._objstore("status", check=False).returncode

        return self._filled(empty_bytes, size_bytes, is_done, is_busy=is_busy)

    def add_drive(self) -> Filling:
        size_bytes = self._share * self._stored_bytes * len(self.disks) / (len(self.disks) + 1)
        self.stop()
        self.disks.append(self._stack.enter_context(HardDisk(self._folder / _ADDED, self._file_system)))
        self._stack.callback(self.stop)
        self.restart_cold()
        empty_bytes = self._used_bytes()
        self._objstore("drive", "add", "n1", self.disks[-1].path, "--yes")

        def is_done() -> bool:
            return not json.loads(self._objstore("ring", "status", "--json").stdout)["steps"]

        return self._filled(empty_bytes, size_bytes, is_done)

    def _filled(
        self, empty_bytes: int, size_bytes: float, is_done: Callable[[], bool], *, is_busy: bool = False
    ) -> Filling:
        """Waits until the last drive has nine tenths of this size, and then for is_done()."""
        assert self._process is not None
        before, began_s, used_s = self.work(), time.monotonic(), tree_cpu_s(self._process.pid)

        def has_arrived() -> bool:
            return self._used_bytes() > empty_bytes + 0.9 * size_bytes

        with ThreadPoolExecutor(1) as pool:
            clients = pool.submit(self._puts_per_s, has_arrived) if is_busy else None
            until(has_arrived, f"{self.name} has nearly filled the drive", _REBUILD_S, 0.1)
            arrival_s = time.monotonic() - began_s
        until(is_done, f"{self.name} has finished", _REBUILD_S, 1.0)
        cost, used_s = Cost(time.monotonic() - began_s, self.work(before)), tree_cpu_s(self._process.pid) - used_s
        return Filling(cost, arrival_s, 0.9 * size_bytes, used_s, clients.result() if clients else 0.0)

    def _puts_per_s(self, is_over: Callable[[], bool]) -> float:
        began_s, count = time.monotonic(), 0
        while not (count and is_over()) and time.monotonic() - began_s < _REBUILD_S:
            self.job("put_many", "data", f"busy-{count}", SMALL, _BUSY_PUTS, 4, False)
            count += _BUSY_PUTS
        return count / (time.monotonic() - began_s)

    def _used_bytes(self) -> int:
        return shutil.disk_usage(self.disks[-1].path).used

    def _objstore(self, *words: object, check: bool = True) -> subprocess.CompletedProcess[str]:
        command = self._program, *words, "--cluster", self._folder / "cluster"
        done = subprocess.run(list(map(str, command)), capture_output=True, text=True)
        if check and done.returncode:
            raise LoadError(f"objstore {words[0]} has failed: {done.stdout}{done.stderr}")
        return done


class Job(NamedTuple):
    """needs: The group that stores the job's objects. It then runs too."""

    group: str
    title: str
    run: Callable[[Store], object]
    needs: str = ""


def cold(title: str, needs: str, *words: object) -> Job:
    return Job(f"cold-{needs}", f"cold: {title}", lambda store: store.job(*words), needs)


JOBS = (
    Job("lone", "200 small PUTs, 1 connection", lambda store: store.put("lone", SMALL, 200, 1)),
    Job("lone", "100 create-only PUTs", lambda store: store.put("log", SMALL, 100, 1, only_creates=True)),
    Job("small", "600 small PUTs, 4 connections", lambda store: store.put("few", SMALL, 600, 4)),
    Job("small", "2,000 small PUTs, 16 connections", lambda store: store.put("many", SMALL, 2000, 16)),
    Job("large", "200 PUTs of 1 MiB, 4 connections", lambda store: store.put("middle", MIB, 200, 4)),
    Job("large", "150 PUTs of 4 MiB, 4 connections", lambda store: store.put("photo", 4 * MIB, 150, 4)),
    Job("large", "256 MiB in 32 parts", lambda store: store.put_parts(8 * MIB, 32)),
    Job("buckets", "20 tests with a bucket each", lambda store: store.job("tests", 20)),
    cold("300 small GETs", "small", "get_many", "data", "many", SMALL, 2000, 300),
    cold("listing of 2,000", "small", "list_all", "data", "many", 2000),
    cold("150 GETs of 4 MiB", "large", "get_many", "data", "photo", 4 * MIB, 150, 150),
    cold("GET of 256 MiB", "large", "get_parts", "data", "parts", 8 * MIB, 32),
    Job("delete", "DeleteObjects of 1,000 small objects", lambda store: store.delete("many", SMALL, 1000), "small"),
    Job("delete-large", "DeleteObjects of 50 of 4 MiB", lambda store: store.delete("photo", 4 * MIB, 50), "large"),
    Job("fill-small", "20,000 small PUTs, 16 connections", lambda store: store.put("fill", SMALL, 20_000, 16)),
    Job("fill-large", "500 PUTs of 16 MiB, 4 connections", lambda store: store.put("video", 16 * MIB, 500, 4)),
)
FILLINGS: dict[str, Callable[[Store], Filling]] = {
    "rebuild": Store.rebuild,
    "busy-rebuild": lambda store: store.rebuild(is_busy=True),
    "add": Store.add_drive,
}
GROUPS = (*dict.fromkeys(job.group for job in JOBS), "idle", *FILLINGS)


def compare(stores: Sequence[Store], groups: Sequence[str]) -> Iterator[str]:
    """Yields the lines of the table. Its ratio is the last store's waiting time to that of the first."""

    def line(title: str, costs: Sequence[Cost]) -> str:
        return f"| {title} | {costs[-1].wait_s / costs[0].wait_s:.2f} | {' | '.join(map(str, costs))} |"

    yield "| job | ratio | " + " | ".join(f"{each.name}: seconds | busy | seeks | flushes" for each in stores) + " |"
    yield "|---|---|" + "---|" * 4 * len(stores)
    yield line("first start", [each.measure(Store.first_start) for each in stores])
    chosen, is_cold = {*groups, *(job.needs for job in JOBS if job.group in groups)}, False
    for job in (job for job in JOBS if job.group in chosen):
        if job.group.startswith("cold-") and not is_cold:
            is_cold = True
            yield line("restart", [each.measure(Store.restart_cold) for each in stores])
        yield line(job.title, [each.measure(job.run) for each in stores])
    for minute in range(1, 1 + _IDLE_MINUTES * ("idle" in groups)):
        before = [each.work() for each in stores]
        time.sleep(60)
        yield line(
            f"idle minute {minute}", [Cost(60, each.work(work)) for each, work in zip(stores, before, strict=True)]
        )
    notes = []
    for group in (each for each in FILLINGS if each in groups and (each == "add" or len(stores[0].disks) > 1)):
        found = [FILLINGS[group](each) for each in stores]
        for number in range(len(stores[0].disks)):
            title = "the new drive" if number == len(stores[0].disks) - 1 else f"source {number + 1}"
            yield line(f"{group}: {title}", [Cost(each.cost.wait_s, [each.cost.drives[number]]) for each in found])
        notes += [f"{group}, {store.name}: {each}" for store, each in zip(stores, found, strict=True)]
    yield from ["", *notes] if notes else ()


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    def chosen(text: str) -> list[str]:
        if unknown := [group for group in text.split(",") if group not in GROUPS]:
            raise argparse.ArgumentTypeError(f"unknown group {unknown[0]}; choose from {', '.join(GROUPS)}")
        return text.split(",")

    parser = argparse.ArgumentParser(prog="python -m benchmarks.disks", description=__doc__.partition("\n")[0])
    usual = ",".join(group for group in GROUPS if not group.startswith(("fill-", "busy-", "add")))
    parser.add_argument("--layout", choices=LAYOUTS, default="2+2", help="objstore's policy; MinIO has its default")
    parser.add_argument("--versioned", action="store_true", help="enable versioning in the bucket")
    parser.add_argument("--file-system", choices=FORMATS, default="xfs")
    parser.add_argument("--only", type=chosen, default=usual, help=f"groups to measure, of {', '.join(GROUPS)}")
    parser.add_argument("--before", type=Path, metavar="PROGRAM", help="also measure bin/objstore of another checkout")
    parser.add_argument("--no-minio", action="store_true", help="leave MinIO out")
    parser.add_argument("--prefer", choices=("clients", "repair"), default="clients", help="objstore's setting")
    parser.add_argument("--dir", type=Path, help="parent directory of the drives' images")
    options = parser.parse_args(argv)
    programs: dict[str, Path | None] = {} if options.no_minio or "add" in options.only else {"MinIO": None}
    programs |= ({"before": options.before} if options.before else {}) | {"objstore": _PROGRAM}
    try:
        with ExitStack() as stack:
            for line in compare([Store(*each, options, stack) for each in programs.items()], options.only):
                print(line, file=stdout, flush=True)
    except (LoadError, CannotMount, tools.ToolsMissing) as error:
        print(f"disks: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
