"""Compares the time that real clients wait for objstore and for another S3 server, and the servers' CPU time.

    python -m benchmarks.apps --endpoint http://127.0.0.1:9000 --user ACCESS_KEY --key SECRET_KEY
                              [--drives 4 --erasure 2+2] [--only commits,tests] [--runs 3]

rclone, s5cmd, restic and boto3 run with their defaults on the files of Python's standard library, on 60 photos of 2 to
6 MB, and on a file of 300 MiB. Every job checks its result. Both servers get each group of jobs in turn, and a ratio is
the median over the runs. The last row has the sum of all waiting times, and all CPU time until --rest seconds later.

objstore runs as a new cluster. To measure a running one, such as `objstore up --dev` or a cluster in several network
namespaces, give --own-endpoint, --own-user, --own-key and --own-pids. Process ids include their descendants.
"""

import json
import operator
import os
import shutil
import statistics
import subprocess
import sys
import sysconfig
import tempfile
import time
import uuid
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import NamedTuple, TextIO

from benchmarks.load import MIB, LoadError
from benchmarks.stores import Store, parser_of, stores_of
from tests.clients import tools
from tests.support.packages import programs

ALL_JOBS = "all jobs"
_COMMIT_COUNT, _TEST_COUNT, _PHOTO_COUNT, _LARGE_MIB = 200, 60, 60, 300
_JOB_TIMEOUT_S = 600
_NOT_COPIED = ("site-packages", "test", "__pycache__", "config-*", "lib-dynload")


class Cost(NamedTuple):
    wait_s: float
    cpu_s: float


class Files:
    """The files that the clients store."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.copy = folder, folder / "copy"
        self.tree, self.photos, self.large = folder / "tree", folder / "photos", folder / "large"

    def create(self) -> None:
        shutil.copytree(sysconfig.get_path("stdlib"), self.tree, ignore=shutil.ignore_patterns(*_NOT_COPIED))
        self.photos.mkdir()
        for number in range(_PHOTO_COUNT):
            (self.photos / f"{number}.jpg").write_bytes(os.urandom(2_200_000 + number * 70_001))
        self.large.write_bytes(os.urandom(_LARGE_MIB * MIB))


class Clients:
    """Runs the groups of jobs on one store. `costs` has the cost of each run, by job."""

    def __init__(self, store: Store, files: Files, found: Mapping[str, Path]) -> None:
        self.server = store.server
        self.costs: dict[str, list[Cost]] = defaultdict(list)
        self._files, self._programs = files, found
        self._url = "http://{}:{}".format(*store.server.address)
        keys = {"ACCESS_KEY_ID": store.user, "SECRET_ACCESS_KEY": store.key}
        remote = {"TYPE": "s3", "PROVIDER": "Minio", "ENDPOINT": self._url, **keys}
        self._environ = {
            "PATH": os.environ["PATH"],
            "HOME": str(files.folder),
            "AWS_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
            "S3_ENDPOINT_URL": self._url,
            "RESTIC_PASSWORD": "benchmark",
            **{f"AWS_{name}": value for name, value in keys.items()},
            **{f"RCLONE_CONFIG_STORE_{name}": value for name, value in remote.items()},
        }
        command = [found["python"], Path(tools.__file__).with_name("with_jobs.py")]
        self._python = subprocess.Popen(
            command, env=self._environ, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def close(self) -> None:
        self._python.communicate(timeout=_JOB_TIMEOUT_S)

    def tree(self, *, is_versioned: bool = False) -> None:
        source, target = self._files.tree, f"store:{self._bucket(is_versioned=is_versioned)}"
        jobs = {
            "sync": ("sync", source, target),
            "sync again": ("sync", source, target),
            "download": ("check", "--download", source, target),
            "purge": ("purge", target),
        }
        for title, arguments in jobs.items():
            with self._measured(f"rclone: {title}{', versioned' if is_versioned else ''}"):
                self._run("rclone", *arguments)

    def photos(self) -> None:
        files, bucket = self._files, f"s3://{self._bucket()}"
        for title, source, target in (
            ("upload", files.photos, f"{bucket}/a"),
            ("copy", f"{bucket}/a", f"{bucket}/b"),
            ("download", f"{bucket}/b", files.copy),
        ):
            with self._measured(f"s5cmd: {title} photos"):
                self._run("s5cmd", "--numworkers", 8, "cp", f"{source}/*", f"{target}/")
        if any((files.copy / photo.name).read_bytes() != photo.read_bytes() for photo in files.photos.iterdir()):
            raise LoadError("a downloaded photo differs from its original")
        shutil.rmtree(files.copy)
        with self._measured("s5cmd: remove photos"):
            self._run("s5cmd", "rm", f"{bucket}/*")

    def backup(self) -> None:
        restic = "restic", "--no-cache", "-r", f"s3:{self._url}/{self._bucket()}"
        self._run(*restic, "init")
        with self._measured("restic: backup"):
            self._run(*restic, "backup", self._files.tree, self._files.photos)
        with self._measured("restic: check"):
            self._run(*restic, "check", "--read-data")

    def large(self) -> None:
        bucket, original, copy = self._bucket(), str(self._files.large), str(self._files.copy)
        with self._measured(f"boto3: upload {_LARGE_MIB} MiB"):
            self._boto3("upload", bucket, original)
        with self._measured(f"boto3: download {_LARGE_MIB} MiB"):
            self._boto3("download", bucket, copy)
        self._boto3("compare", original, copy)
        with self._measured(f"boto3: delete {_LARGE_MIB} MiB"):
            self._boto3("delete", bucket)

    def commits(self) -> None:
        bucket = self._bucket()
        with self._measured(f"{_COMMIT_COUNT} commits: a create-only PUT and a listing"):
            self._boto3("commits", bucket, _COMMIT_COUNT)

    def tests(self) -> None:
        with self._measured(f"{_TEST_COUNT} tests, each with its own bucket"):
            self._boto3("tests", _TEST_COUNT)

    def _bucket(self, *, is_versioned: bool = False) -> str:
        name = f"apps-{uuid.uuid4().hex[:12]}"
        self._boto3("create", name, is_versioned)
        return name

    def _boto3(self, *job: object) -> None:
        assert self._python.stdin is not None and self._python.stdout is not None
        print(json.dumps(job), file=self._python.stdin, flush=True)
        if not self._python.stdout.readline():
            raise LoadError(f"the job {job[0]} of boto3 has failed on {self._url}")

    def _run(self, program: str, *arguments: object) -> None:
        command = [self._programs[program], *map(str, arguments)]
        done = subprocess.run(command, env=self._environ, capture_output=True, text=True, timeout=_JOB_TIMEOUT_S)
        if done.returncode:
            raise LoadError(f"{program} has failed on {self._url}: {done.stderr[-400:]}")

    @contextmanager
    def _measured(self, title: str) -> Iterator[None]:
        used_s, began_s = self.server.used_s(), time.monotonic()
        yield
        self.costs[title].append(Cost(time.monotonic() - began_s, self.server.used_s() - used_s))


GROUPS: Mapping[str, Callable[[Clients], None]] = {
    "tree": Clients.tree,
    "versions": lambda clients: clients.tree(is_versioned=True),
    "photos": Clients.photos,
    "backup": Clients.backup,
    "large": Clients.large,
    "commits": Clients.commits,
    "tests": Clients.tests,
}


def compare(stores: Sequence[Clients], groups: Sequence[str], runs: int, rest_s: float) -> Iterator[str]:
    """Yields the lines of the table. objstore is the last store, and the only one if there is no other server."""
    before_s = [each.server.used_s() for each in stores]
    for group in [*groups] * runs:
        for each in stores:
            GROUPS[group](each)
    time.sleep(rest_s)
    for each, start_s in zip(stores, before_s, strict=True):
        wait_s = sum(cost.wait_s for costs in each.costs.values() for cost in costs)
        each.costs[ALL_JOBS].append(Cost(wait_s / runs, (each.server.used_s() - start_s) / runs))
    names = ("other", "objstore", "ratio") if len(stores) > 1 else ("objstore",)
    columns = [f"{what}: {name}" for what in ("wait", "CPU") for name in names]
    yield f"| seconds | {' | '.join(columns)} |"
    yield "|---|" + "---|" * len(columns)
    for title in stores[-1].costs:
        cells = []
        for field in range(len(Cost._fields)):
            figures = [[cost[field] for cost in each.costs[title]] for each in stores]
            cells += map(statistics.median, figures)
            if len(stores) > 1:
                cells.append(statistics.median(map(operator.truediv, figures[1], figures[0], strict=False)))
        yield f"| {title} | {' | '.join(f'{cell:.2f}' for cell in cells)} |"


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = parser_of("apps", __doc__, GROUPS, usual=",".join(GROUPS), runs=3)
    options = parser.parse_args(argv)
    try:
        found = programs({"rclone": "rclone", "restic": "restic"})
        found |= {"s5cmd": tools.s5cmd(), "python": tools.python_with("s3")}
        with ExitStack() as stack:
            files = Files(Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="apps-"))))
            files.create()
            stores = [stack.enter_context(closing(Clients(each, files, found))) for each in stores_of(options, stack)]
            for line in compare(stores, options.only, options.runs, options.rest):
                print(line, file=stdout, flush=True)
    except (LoadError, tools.ToolsMissing) as error:
        print(f"apps: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
