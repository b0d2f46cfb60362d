"""Measures the cost and repair speed of the object replicator, in a local four-node cluster filled directly on disk.

    python -m benchmarks.replication consistent [--objects 100000] [--part-power 10]
    python -m benchmarks.replication rebuild [--objects 20000] [--bytes 4096] [--method rsync|ssync]

The objects are files in Swift's layout, as large objects and those of an old store are. many_objects.py measures packed
objects.

consistent: Measures the CPU time of one pass on all four nodes over objects that are already in sync. One object is
then removed from one node, and the next pass must restore it.

rebuild: Measures the time to rebuild an emptied drive, and compares the rate with a plain rsync of the same tree.

Budgets on 2 cores: a consistent pass uses at most 20 s of CPU and reads no object file; 20,000 objects of 4 KiB are
rebuilt in 60 s; 200 objects of 16 MiB are rebuilt at 60 % of the rate of plain rsync.
"""

import argparse
import hashlib
import os
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import cpu_s
from benchmarks.fill import HastyFs
from objstore.core.timestamp import Timestamp
from objstore.ring.formats.ring_file import load
from objstore.runtime.checksum import crc32c
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import Devices
from objstore.storage.address import ObjectAddress
from objstore.storage.packed.engine import PackedEngine
from tests.support.cluster import Cluster, like_a_newcomers

REPOSITORY = Path(__file__).parents[1]
CPU_BUDGET_S = 20.0
REBUILD_BUDGET_S = 60.0
RATE_BUDGET = 0.6
PARTITIONS_WATCHED = 40
_LINK_ATTEMPTS = 100
_PASS_SECONDS = re.compile(r"jobs in ([0-9.]+) s")
ACCOUNT, CONTAINER = "AUTH_admin", "c"


class Bench:
    """A running cluster without daemons, with direct access to its drives. Replicators are run as commands."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        etc = cluster.directory.etc
        self.ring = load(etc / "object.ring.gz")
        self.secrets = load_cluster(etc).secrets
        ports = sorted({device.port for device in self.ring.devices if device is not None})
        self.nodes = dict(zip(ports, cluster.nodes, strict=True))
        # Without a partition power, an engine writes only files.
        self.engines = {
            node: PackedEngine(
                Devices(cluster.directory.nodes / node, False),
                self.secrets,
                SystemClock(),
                lambda index: None,
                fs=HastyFs(),
            )
            for node in self.nodes.values()
        }

    def objects(self, node: str) -> Path:
        return self.cluster.device_path(node) / "objects"

    def fill(self, count: int, size: int, first: int = 0) -> None:
        """Stores objects on all their primaries, as a PUT would. first: The number of the first object."""
        now = Timestamp.from_seconds(float(int(time.time()) - 3600))
        for number in range(first, first + count):
            name = f"object-{number}"
            body = (b"%016d" % number) * (size // 16)
            digest = self.secrets.digest(ACCOUNT, CONTAINER, name)
            headers = {"content-type": "text/plain", "etag": hashlib.md5(body).hexdigest()}
            partition = self.ring.partition(digest)
            crc = crc32c(body)
            address = ObjectAddress("d1", str(partition), 0, f"/{ACCOUNT}/{CONTAINER}/{name}", digest.hex())
            first, *others = [self.nodes[primary.address[1]] for primary in self.ring.primaries(partition)]
            self.engines[first].store(address, body, crc, now, headers)
            below = f"{partition}/{address.suffix}/{address.hash_hex}"
            for other in others:
                # Hard links are equivalent to copies here, because a committed file is never modified.
                _link(*(self.objects(node) / below / f"{now.internal}.data" for node in (first, other)))

    def run_pass(self) -> tuple[float, float]:
        """Runs one pass on all nodes concurrently.

        Returns the seconds of the longest pass, and the CPU seconds of the replicators and object servers. The start of
        four interpreters counts towards the CPU time but not the duration, because daemons normally run continuously.
        """
        before = self._cpu_s()
        replicators = [self._replicator(node) for node in self.nodes.values()]
        outputs = [replicator.communicate()[0].decode() for replicator in replicators]
        longest_s = max(float(found[1]) for found in map(_PASS_SECONDS.search, outputs) if found is not None)
        return longest_s, self._cpu_s() - before

    def _replicator(self, node: str) -> subprocess.Popen[bytes]:
        conf = self.cluster.directory.server_conf(node, "object")
        log = (self.cluster.directory.log / f"bench-{node}.log").open("ab")
        with log:
            return subprocess.Popen(
                [sys.executable, "-m", "objstore.cli.services", "object-replicator", str(conf), "--once"],
                stdout=subprocess.PIPE,
                stderr=log,
            )

    def _cpu_s(self) -> float:
        used = resource.getrusage(resource.RUSAGE_CHILDREN)
        servers = [each.pid for each in self.cluster.processes() if each.role in ("object", "rsync")]
        return used.ru_utime + used.ru_stime + sum(map(cpu_s, servers))

    def file_times(self) -> dict[str, int]:
        """Returns the access times of some .data files on the first node. relatime records at least the first read."""
        found = {}
        for partition in sorted(os.listdir(self.objects("n1")))[:PARTITIONS_WATCHED]:
            for directory, _, names in os.walk(self.objects("n1") / partition):
                for name in (name for name in names if name.endswith(".data")):
                    found[f"{directory}/{name}"] = os.stat(f"{directory}/{name}").st_atime_ns
        return found


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.replication", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("what", choices=("consistent", "rebuild"))
    parser.add_argument("--objects", type=int, default=0)
    parser.add_argument("--bytes", type=int, default=4096)
    parser.add_argument("--part-power", type=int, default=10)
    parser.add_argument("--method", choices=("rsync", "ssync"), default="rsync")
    options = parser.parse_args(argv)

    with tempfile.TemporaryDirectory(prefix="replication-") as folder:
        cluster = like_a_newcomers(Path(folder) / "cluster", "--part-power", str(options.part_power))
        cluster.configure("object-replicator", "sync_method", options.method, kind="object")
        try:
            # The benchmark runs the passes itself.
            cluster.start("--no-daemons")
            bench = Bench(cluster)
            if options.what == "consistent":
                return _consistent(bench, options.objects or 100_000, stdout)
            return _rebuild(bench, options.objects or 20_000, options.bytes, stdout)
        finally:
            cluster.close()


def _link(source: Path, target: Path) -> None:
    """Creates a hard link. Retries, because a running replicator removes the directory while it is empty."""
    for _ in range(_LINK_ATTEMPTS):
        try:
            target.parent.mkdir(parents=True, exist_ok=True)
            return os.link(source, target)
        except FileNotFoundError:
            continue
    raise AssertionError(f"{target}: its directory was removed on every attempt")


def _consistent(bench: Bench, count: int, stdout: TextIO) -> int:
    bench.fill(count, 16)
    elapsed_s, used_s = bench.run_pass()
    print(f"first pass, everything hashed: {elapsed_s:.1f} s, {used_s:.1f} s of CPU", file=stdout)
    before = bench.file_times()
    elapsed_s, used_s = bench.run_pass()
    after = bench.file_times()
    touched = sum(after[path] != moment for path, moment in before.items())
    print(f"{count} consistent objects: {elapsed_s:.1f} s, {used_s:.1f} s of CPU, {touched} files read", file=stdout)
    victim = next(iter(before))
    shutil.rmtree(Path(victim).parent)
    _invalidate(Path(victim))
    elapsed_s, more_s = bench.run_pass()
    is_back = Path(victim).exists()
    print(
        f"one object lost: {'restored' if is_back else 'NOT restored'} after one pass, {elapsed_s:.1f} s", file=stdout
    )
    return 0 if used_s <= CPU_BUDGET_S and is_back and not touched else 1


def _invalidate(data: Path) -> None:
    """Invalidates the hash of the file's suffix, as a quarantine does."""
    suffix = data.parents[1]
    with open(suffix.parent / "hashes.invalid", "a", encoding="ascii") as file:
        file.write(f"{suffix.name}\n")


def _rebuild(bench: Bench, count: int, size: int, stdout: TextIO) -> int:
    bench.fill(count, size)
    bench.run_pass()
    lost = bench.objects("n1")
    expected = _sizes(lost)
    total = sum(expected.values())
    # rsync is measured before and after, because other load on the machine changes the achievable rate.
    before_s = _plain_rsync(lost)
    shutil.rmtree(lost)
    elapsed_s, used_s = bench.run_pass()
    plain_s = (before_s + _plain_rsync(lost)) / 2
    found = _sizes(lost)
    missing = len(expected.keys() - found.keys())
    print(
        f"{len(expected)} of {count} objects on the drive, {total / 1e6:.0f} MB; rebuilt in {elapsed_s:.1f} s"
        f" ({used_s:.1f} s of CPU), {missing} missing",
        f"plain rsync {plain_s:.1f} s: {plain_s / elapsed_s:.0%} of its rate",
        sep="\n",
        file=stdout,
    )
    is_large = size >= 1 << 20
    is_fast = plain_s / elapsed_s >= RATE_BUDGET if is_large else elapsed_s <= REBUILD_BUDGET_S
    return 0 if is_fast and not missing and expected == found else 1


def _sizes(tree: Path) -> dict[str, int]:
    """Returns the size of every .data file below a directory, by relative path."""
    return {
        os.path.relpath(f"{directory}/{name}", tree): os.stat(f"{directory}/{name}").st_size
        for directory, _, names in os.walk(tree)
        for name in names
        if name.endswith(".data")
    }


def _plain_rsync(tree: Path) -> float:
    """Returns the seconds that rsync needs to copy the tree to a sibling directory."""
    target = tree.with_name("copy")
    started = time.monotonic()
    subprocess.run(["rsync", "--recursive", "--whole-file", "--xattrs", f"{tree}/", str(target)], check=True)
    elapsed_s = time.monotonic() - started
    shutil.rmtree(target)
    return elapsed_s


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
