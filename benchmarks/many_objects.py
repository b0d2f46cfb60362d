"""Measures a four-node cluster that holds many small objects. It is filled directly on disk (fill.py).

    python -m benchmarks.many_objects rebuild writes loss
    python -m benchmarks.many_objects restart idle requests --objects 1000000 --bytes 16
    python -m benchmarks.many_objects loss --bytes 16

rebuild: Empties a drive, and measures the time until it has every object and is in sync again. The replicators run
every second instead of every 30 s, so the time does not include a wait for their next pass.

restart: Measures the time from the start of the cluster until an object has been read and another one written, after a
stop and after SIGKILL.

idle: Measures the CPU time of all processes, including the auditors, while no client sends a request.

requests: Measures the CPU time of all processes for each PUT, GET, HEAD and DELETE, through the Swift API. Reads and
deletions go to scattered objects of the fill. The same requests go in turns to a second cluster, which has a tenth of
the objects in as many containers. The files of both are first read into the page cache.

writes: Measures the CPU time that replication adds to a stream of small PUTs, and counts the objects that it sends.

loss: Removes a replica while clients write, and measures the time until it is restored. The lost replica is
that of a large object.

The exit status is 1 if a figure misses its budget. The drives need about 3 x (bytes + 400) for each packed object.
"""

import argparse
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, TextIO

from benchmarks import load
from benchmarks.cpu import by_role, cpu_s
from benchmarks.fill import ACCOUNT, Contents, container_name, fill, policy_engine
from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.daemon import recon
from objstore.cluster.directory import DEVICE
from objstore.replication.backfill import RING_KNOWN_S
from objstore.ring.formats.ring_file import load as load_ring
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed.records import BODY_BYTES_MAX
from tests.support.cluster import Cluster, like_a_newcomers, until

REBUILD_PER_S = 5000
RESTART_S = 5.0
IDLE_PERCENT = 3.0
REPLICATION_MS_PER_PUT = 0.1
RESTORED_S = 70.0
"""One pass of the node that has lost the replica notices that, and one pass of another node restores it."""
INTERVAL_S = 30.0
GROWTH = 1.2
"""The factor by which ten times as many objects may raise the cost of a request."""
_REQUESTS, _TURNS = 15_000, 10
_PATIENCE_S = 900.0
_SENT = re.compile(r"pass ended daemon=object-replicator .* objects=(\d+)")


@dataclass
class Bench:
    """A filled cluster, which is stopped between the measurements. Each of them returns whether it met its budget."""

    cluster: Cluster
    contents: Contents
    seconds: float
    stdout: TextIO
    _streams: int = 0

    def rebuild(self) -> bool:
        node = self.cluster.nodes[0]
        expected = self._objects_on(node)
        with self._running(interval_s=1.0):
            until(lambda: self._is_in_sync(node), "the replicator has recorded the sync state", _PATIENCE_S)
            time.sleep(RING_KNOWN_S)  # A replicator requests no backfill in its first seconds.
            before, drive = self._used_by_role(), self.cluster.device_path(node)
            for name in ("votes", "objects"):
                (drive / name).rename(drive / f"lost-{name}")
            began_s = time.monotonic()
            until(lambda: self._is_in_sync(node), "the drive is in sync again", _PATIENCE_S, 0.05)
            elapsed_s, after = time.monotonic() - began_s, self._used_by_role()
        missing = len(expected - self._objects_on(node))
        for name in ("votes", "objects"):
            shutil.rmtree(drive / f"lost-{name}")
        rate = len(expected) / elapsed_s
        costs = {role: (after[role] - before[role]) / len(expected) * 1e3 for role in after}
        self._show(
            f"rebuild: {len(expected)} objects in {elapsed_s:.1f} s, {rate:.0f} a second (budget {REBUILD_PER_S}), "
            f"{missing} missing, {sum(costs.values()):.3f} CPU-ms each: {_listed(costs)}"
        )
        return rate >= REBUILD_PER_S and not missing

    def restart(self) -> bool:
        found = []
        with self._running():
            for how, end in (("a stop", self.cluster.stop), ("SIGKILL", self.cluster.crash)):
                self._write(2.0)
                end()
                began_s = time.monotonic()
                self.cluster.start()
                for method, name, status in (("GET", "o00000000", 200), ("PUT", "restarted", 201)):
                    self._expect(method, name, status)
                found.append(time.monotonic() - began_s)
                self._show(f"restart after {how}: {found[-1]:.2f} s (budget {RESTART_S:g}), {self._used_s():.2f} CPU-s")
        return max(found) < RESTART_S

    def idle(self) -> bool:
        with self._running():
            self._wait_for_passes(2)
            before, began_s = self._used_by_role(), time.monotonic()
            time.sleep(self.seconds)
            after, elapsed_s = self._used_by_role(), time.monotonic() - began_s
        shares = {role: (after[role] - before[role]) / elapsed_s * 100 for role in after}
        percent = sum(shares.values())
        self._show(f"idle: {percent:.2f} % of a core (budget {IDLE_PERCENT:g}): {_listed(shares)}")
        return percent < IDLE_PERCENT

    def requests(self) -> bool:
        path, ratios = self.cluster.directory.root, []
        fewer = replace(self.contents, objects=self.contents.objects // 10)
        with filled(path.with_name(f"{path.name}-tenth"), fewer) as cluster:
            small = replace(self, cluster=cluster, contents=fewer)
            count = min(fewer.objects, _REQUESTS)
            sides = [(each, each._scattered_paths(count)) for each in (small, self)]
            with small._running(), self._running():
                self._wait_for_passes(1)
                # The PUTs restore what the DELETEs have removed, so the clusters can be used again.
                for method in ("GET", "HEAD", "DELETE", "PUT"):
                    few_ms, many_ms = self._costs_ms(method, sides)
                    ratios.append(many_ms / few_ms)
                    self._show(
                        f"requests: {method} takes {many_ms:.2f} CPU-ms, and {few_ms:.2f} with {fewer.objects} "
                        f"objects; ratio {ratios[-1]:.2f} (budget {GROWTH})"
                    )
        return max(ratios) <= GROWTH

    def writes(self) -> bool:
        # The servers' share can only be told from that of the PUTs in a pass that runs after the stream has ended.
        with self._running("--no-daemons"), self._replicators():
            self._wait_for_passes(1)
            pids = [each["pid"] for each in self._reports()]
            before_s, sent = sum(map(cpu_s, pids)), self._objects_sent()
            passes = sum(self._passes())
            outcome = self._write(self.seconds)
            during_s, passes = sum(map(cpu_s, pids)) - before_s, sum(self._passes()) - passes
            before_s, servers_s = sum(map(cpu_s, pids)), self._used_by_role()["object"]
            self._wait_for_passes(1)
            after_s, servers_s = sum(map(cpu_s, pids)) - before_s, self._used_by_role()["object"] - servers_s
            sent = self._objects_sent() - sent
        # During the stream, the servers are taken to have the same share as after it.
        total_s = (during_s + after_s) * (1 + servers_s / after_s)
        cost_ms = total_s / outcome.count * 1e3
        self._show(
            f"writes: {outcome.count} PUTs in {outcome.elapsed_s:.0f} s; the replicators used {during_s:.2f} CPU-s in "
            f"{passes} passes meanwhile and {after_s:.2f} in the next pass, for which the servers used "
            f"{servers_s:.2f}; {cost_ms:.3f} CPU-ms per PUT (budget {REPLICATION_MS_PER_PUT}), {sent} objects sent"
        )
        return cost_ms < REPLICATION_MS_PER_PUT

    def loss(self) -> bool:
        with self._running():
            self._expect("PUT", "lost", 201, bytes(BODY_BYTES_MAX + 1))
            self._wait_for_passes(2)
            secrets = load_cluster(self.cluster.directory.etc).secrets
            hash_hex = secrets.hash_path(ACCOUNT, container_name(0), "lost")
            lost = next(self.cluster.directory.nodes.glob(f"*/{DEVICE}/objects/*/{hash_hex[-3:]}/{hash_hex}"))
            self._write(2.0)
            shutil.rmtree(lost)
            began_s, count = time.monotonic(), 0
            while not any(lost.glob("*.data")) and time.monotonic() - began_s < _PATIENCE_S:
                # Large objects add files, which hide the loss from the file system's count.
                count += self._write(0.1, bytes(BODY_BYTES_MAX + 1)).count
                time.sleep(0.9)
            elapsed_s = time.monotonic() - began_s
        self._show(f"loss: restored after {elapsed_s:.0f} s (budget {RESTORED_S:g}), during {count} other PUTs")
        return elapsed_s < RESTORED_S

    def _scattered_paths(self, count: int) -> list[str]:
        chosen = random.sample(range(self.contents.objects), count)
        return [f"/v1/{ACCOUNT}/{container_name(each % self.contents.containers)}/o{each:08d}" for each in chosen]

    @staticmethod
    def _costs_ms(method: str, sides: Sequence[tuple[Bench, list[str]]]) -> list[float]:
        """Returns each cluster's CPU time per request, including its background work during the other's turns."""
        for bench, _ in sides:
            _read_into_cache(bench.cluster.directory.nodes)
        before_s = [bench._used_s() for bench, _ in sides]
        for turn in range(_TURNS):
            for bench, paths in sides:
                headers = (("Host", "localhost"), ("X-Auth-Token", bench.cluster.token()))
                some, body = paths[turn::_TURNS], bench.contents.body if method == "PUT" else b""
                load.run(load.Small(bench.cluster.address, method, some, headers, body, time_limit_s=_PATIENCE_S))
        return [
            (bench._used_s() - start_s) / len(paths) * 1e3
            for (bench, paths), start_s in zip(sides, before_s, strict=True)
        ]

    @contextmanager
    def _running(self, *options: str, interval_s: float = INTERVAL_S) -> Iterator[None]:
        self.cluster.configure("object-replicator", "interval", interval_s, kind="object")
        self.cluster.start(*options)
        try:
            yield
        finally:
            self.cluster.stop()

    @contextmanager
    def _replicators(self) -> Iterator[None]:
        """Runs each node's object replicator in a process of its own."""
        with ExitStack() as stack:
            for node in self.cluster.nodes:
                log = stack.enter_context((self.cluster.directory.log / f"replicator-{node}.log").open("ab"))
                conf = self.cluster.directory.server_conf(node, "object")
                command = [sys.executable, "-m", "objstore.cli.services", "object-replicator", str(conf)]
                process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
                stack.callback(process.send_signal, signal.SIGTERM)
            yield

    def _write(self, seconds: float, body: bytes | None = None) -> load.Outcome:
        self._streams += 1
        prefix = f"/v1/{ACCOUNT}/{container_name(0)}/new-{os.getpid()}-{self._streams}-"
        paths = [f"{prefix}{number}" for number in range(int(seconds * 4000))]
        headers = (("Host", "localhost"), ("X-Auth-Token", self.cluster.token()))
        body = self.contents.body if body is None else body
        return load.run(load.Small(self.cluster.address, "PUT", paths, headers, body, time_limit_s=seconds))

    def _expect(self, method: str, name: str, status: int, body: bytes = b"") -> None:
        path = f"/{container_name(0)}/{name}"
        until(lambda: self.cluster.request(method, path, body=body)[0] == status, f"{method} {name} succeeds")

    def _reports(self) -> list[dict[str, Any]]:
        files = [recon.recon_file(self.cluster.directory.cache(node), recon.DAEMONS) for node in self.cluster.nodes]
        return [recon.read(file).get("object-replicator", {}) for file in files]

    def _passes(self) -> list[int]:
        """Returns the number of passes that each node's object replicator has completed in its present process."""
        return [each["passes"] if os.path.exists(f"/proc/{each.get('pid')}") else 0 for each in self._reports()]

    def _wait_for_passes(self, count: int) -> None:
        before = self._passes()
        until(
            lambda: all(now >= then + count for now, then in zip(self._passes(), before, strict=True)),
            "the replicators have run", _PATIENCE_S, 0.5,
        )  # fmt: skip

    def _objects_sent(self) -> int:
        return sum(map(int, _SENT.findall(self.cluster.logs())))

    def _objects_on(self, node: str) -> set[str]:
        engine = policy_engine(self.cluster.directory, node, Fs())
        partitions = engine.partitions(DEVICE, 0)
        return {each for partition in partitions for each in engine.partition(DEVICE, 0, partition).scan()[0]}

    def _is_in_sync(self, node: str) -> bool:
        directory = self.cluster.directory
        state = SyncStateStore(directory.nodes / node, directory.cache(node), "objects", SystemClock()).ballot(DEVICE)
        return state is not None and len(state.partitions) >= self._partitions_of_first_drive

    def __post_init__(self) -> None:
        ring = load_ring(self.cluster.directory.etc / "object.ring.gz")
        first = min((each for each in ring.devices if each is not None), key=lambda each: each.port)
        self._partitions_of_first_drive = sum(row.count(first.id) for row in ring.rows)

    def _used_by_role(self) -> dict[str, float]:
        return by_role(self.cluster.pids_by_role())

    def _used_s(self) -> float:
        return sum(self._used_by_role().values())

    def _show(self, line: str) -> None:
        print(line, file=self.stdout, flush=True)


@contextmanager
def filled(path: Path, contents: Contents) -> Iterator[Cluster]:
    """Provides the stopped cluster in a directory, which is created and filled unless it exists."""
    with closing(like_a_newcomers(path)) as cluster:
        if not cluster.directory.exists:
            fill(cluster.init().directory, contents)
        yield cluster


def _read_into_cache(folder: Path) -> None:
    for path in filter(Path.is_file, folder.rglob("*")):
        with suppress(FileNotFoundError), path.open("rb") as file:
            while file.read(load.MIB):
                continue


def _listed(by_name: dict[str, float]) -> str:
    return ", ".join(f"{name} {figure:.3f}" for name, figure in by_name.items())


MEASUREMENTS: dict[str, Callable[[Bench], bool]] = {
    each.__name__: each for each in (Bench.rebuild, Bench.restart, Bench.idle, Bench.requests, Bench.writes, Bench.loss)
}


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.many_objects", description=(__doc__ or "").partition("\n")[0]
    )
    parser.add_argument("what", nargs="+", choices=MEASUREMENTS)
    parser.add_argument("--objects", type=int, default=100_000, help="default: %(default)s")
    parser.add_argument("--containers", type=int, default=1, help="default: %(default)s")
    parser.add_argument("--bytes", type=int, default=4096, help="size of each object (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=60.0, help="duration of idle and writes (default: 60)")
    parser.add_argument("--dir", type=Path, help="keep the cluster here, and reuse it if it exists")
    options = parser.parse_args(argv)
    contents = Contents(options.objects, 0, options.containers, options.bytes)

    with (
        tempfile.TemporaryDirectory(prefix="many-objects-") as folder,
        filled(options.dir or Path(folder) / "cluster", contents) as cluster,
    ):
        bench = Bench(cluster, contents, options.seconds, stdout)
        return int(not all([MEASUREMENTS[name](bench) for name in options.what]))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
