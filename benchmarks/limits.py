"""Measures one user's latency while another floods the store, without and with a limit on the flooding user.

    python -m benchmarks.limits [--seconds 5] [--rounds 3] [--connections 64] [--requests 100] [--bandwidth 20M]

The cluster is the one that `objstore up` creates. A reader sends S3 GETs of 4 KiB at a steady rate, and the latency of
a late request counts from its scheduled time. The flood keeps --connections busy, ignores Retry-After, and never
pauses. Quiet phases and floods alternate, so that other load affects both equally.

Budget: with the limit, the reader's p99 is at most three times its quiet value. The output also compares the proxy's
CPU time for a refusal with that for a GET. If other processes used a quarter of a core or more, the run proves nothing.
"""

import argparse
import http.client
import multiprocessing
import os
import select
import socket
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from multiprocessing.connection import Connection
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import cpu_s, machine_cpu_s
from benchmarks.load import MIB, connect
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, like_a_newcomers
from tests.support.s3 import signed_headers

P99_BUDGET = 3.0
READS_PER_S = 200
SMALL = bytes(4096)
FLOODER = "flood:user"
_KEYS = 500
_SETTLE_S = 1.0
_COST_S = 4.0


@dataclass(frozen=True, slots=True)
class Flood:
    """The requests of a flood. They go to `key_count` keys in turn."""

    name: str
    method: str
    prefix: str
    key_count: int
    body: bytes = b""


FLOODS = (
    Flood("GETs of 4 KiB", "GET", "small", _KEYS),
    Flood("PUTs of 4 KiB", "PUT", "new", _KEYS, SMALL),
    Flood("GETs of 8 MiB", "GET", "large", 4),
)


@dataclass(slots=True)
class Phase:
    """The reader's latencies, and the flood's responses by status with the `bytes` that it received."""

    latencies_s: list[float] = field(default_factory=list)
    flood: Counter[str] = field(default_factory=Counter)
    flood_s: float = 0.0

    def percentile_ms(self, percent: int) -> float:
        return 1000 * sorted(self.latencies_s)[len(self.latencies_s) * percent // 100]

    def line(self, name: str, quiet: Phase) -> str:
        p99 = self.percentile_ms(99)
        ratio = p99 / quiet.percentile_ms(99)
        text = f"{name:28} p50 {self.percentile_ms(50):7.2f} ms  p99 {p99:7.2f} ms  {ratio:6.1f} x"
        if not self.flood_s:
            return text
        served, refused, size = (self.flood[key] / self.flood_s for key in ("200", "503", "bytes"))
        return f"{text}   flood: {served:5.0f} served/s {refused:4.0f} refused/s {size / MIB:6.1f} MiB/s"


class Bench:
    def __init__(self, cluster: Cluster, connections: int) -> None:
        self._cluster = cluster
        self._connections = connections
        self._host = "{}:{}".format(*cluster.address)
        self._reader, self._flooder = Signer("admin:admin", cluster.key()), Signer(FLOODER, "flood-key")

    def fill(self) -> None:
        reader, flooder = (Client(self._cluster.address, each) for each in (self._reader, self._flooder))
        puts = [(reader, "/quiet", b""), (reader, "/quiet/object", SMALL), (flooder, "/flood", b"")]
        puts += [(flooder, f"/flood/small{number}", SMALL) for number in range(_KEYS)]
        puts += [(flooder, f"/flood/large{number}", bytes(8 * MIB)) for number in range(4)]
        for client, target, body in puts:
            answer = client.ask("PUT", target, body)
            assert answer.status == 200, answer

    def limit(self, action: str, *options: object) -> None:
        root = self._cluster.directory.root
        code, _, error = self._cluster.objstore("limit", action, root, "--user", FLOODER, *options)
        assert code == 0, error

    def read(self, phase: Phase, seconds: float) -> None:
        connection = http.client.HTTPConnection(*self._cluster.address, timeout=60)
        headers = signed_headers(self._reader, self._host, "GET", "/quiet/object")
        due_s = began_s = time.perf_counter()
        while time.perf_counter() < began_s + seconds:
            time.sleep(max(0.0, due_s - time.perf_counter()))
            connection.request("GET", "/quiet/object", headers=headers)
            response = connection.getresponse()
            assert response.read() == SMALL, f"the reader got {response.status}"
            phase.latencies_s.append(time.perf_counter() - due_s)
            due_s += 1 / READS_PER_S
        connection.close()

    @contextmanager
    def flooding(self, flood: Flood, phase: Phase) -> Iterator[None]:
        """Runs a flood in its own process. Its first second is not counted, because a limit allows a burst."""
        requests = [self._request(flood, f"/flood/{flood.prefix}{number}") for number in range(flood.key_count)]
        context = multiprocessing.get_context("fork")
        ours, theirs = context.Pipe()
        arguments = self._cluster.address, requests, self._connections, theirs
        process = context.Process(target=_flood, args=arguments, daemon=True)
        process.start()
        try:
            time.sleep(_SETTLE_S)
            ours.send("count")
            before, began_s = ours.recv(), time.perf_counter()
            yield
            ours.send("count")
            phase.flood += ours.recv() - before
            phase.flood_s += time.perf_counter() - began_s
        finally:
            process.kill()
            process.join()

    def others_cpu_s(self) -> float:
        """Returns the CPU time of processes that belong neither to the cluster nor to the benchmark."""
        return machine_cpu_s() - sum(map(cpu_s, set(self._cluster.pids()))) - sum(os.times()[:4])

    def proxy_cpu_s(self) -> float:
        return sum(map(cpu_s, self._cluster.pids(role="proxy-server")))

    def _request(self, flood: Flood, target: str) -> bytes:
        headers = signed_headers(self._flooder, self._host, flood.method, target, flood.body)
        headers |= {"content-length": str(len(flood.body))} if flood.body else {}
        lines = [f"{flood.method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items())]
        return "\r\n".join([*lines, "", ""]).encode() + flood.body


def _flood(address: tuple[str, int], requests: Sequence[bytes], connections: int, control: Connection) -> None:
    """Sends the next request on each connection as soon as its response is complete, and reports its counts."""
    poll, counts, scratch = select.epoll(), Counter[str](), bytearray(MIB)
    poll.register(control.fileno(), select.EPOLLIN)
    sockets = {sock.fileno(): sock for sock in (connect(address) for _ in range(connections))}
    missing, sent = dict.fromkeys(sockets, 0), 0
    for fd, sock in sockets.items():
        poll.register(fd, select.EPOLLIN)
        sock.sendall(requests[(sent := sent + 1) % len(requests)])
    while True:
        for fd, _ in poll.poll():
            if fd not in sockets:
                control.recv()
                control.send(counts)
                continue
            if missing[fd]:
                size = sockets[fd].recv_into(scratch, min(missing[fd], MIB), socket.MSG_TRUNC)
                assert size, "the proxy closed a connection"
            else:
                head, _, start = sockets[fd].recv(65536).partition(b"\r\n\r\n")
                counts[head[9:12].decode()] += 1
                missing[fd], size = int(head.partition(b"Content-Length: ")[2].partition(b"\r")[0]), len(start)
            counts["bytes"] += size
            missing[fd] -= size
            if not missing[fd]:
                sockets[fd].sendall(requests[(sent := sent + 1) % len(requests)])


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.limits", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--seconds", type=float, default=5.0, help="the length of each phase")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--connections", type=int, default=64)
    parser.add_argument("--requests", type=int, default=100, help="the limit, per second")
    parser.add_argument("--bandwidth", default="20M", help="the limit, per second")
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(prefix="limits-") as folder:
        cluster = like_a_newcomers(Path(folder) / "cluster").init()
        cluster.add_user(FLOODER, "flood-key", ".admin")
        with cluster:
            bench = Bench(cluster, options.connections)
            bench.fill()
            return _measure(bench, options, stdout)


def _measure(bench: Bench, options: argparse.Namespace, stdout: TextIO) -> int:
    quiet, limited, unlimited = Phase(), {each: Phase() for each in FLOODS}, {each: Phase() for each in FLOODS}
    bench.limit("set", "--requests", options.requests, "--bandwidth", options.bandwidth)
    bench.read(Phase(), _SETTLE_S)
    others_s, began_s = bench.others_cpu_s(), time.perf_counter()
    for _ in range(options.rounds):
        bench.read(quiet, options.seconds)
        for flood, phase in limited.items():
            with bench.flooding(flood, phase):
                bench.read(phase, options.seconds)
        time.sleep(_SETTLE_S)
    others = max(0.0, bench.others_cpu_s() - others_s) / (time.perf_counter() - began_s)
    costs = _costs(bench)
    bench.limit("remove")
    for flood, phase in unlimited.items():
        with bench.flooding(flood, phase):
            bench.read(phase, options.seconds)
    print(quiet.line("quiet", quiet), file=stdout)
    for flood in FLOODS:
        print(unlimited[flood].line(f"{flood.name}, no limit", quiet), file=stdout)
        print(limited[flood].line(f"{flood.name}, limited", quiet), file=stdout)
    print(costs, file=stdout)
    print(f"other processes: {others:.0%} of a core", file=stdout)
    return 0 if all(each.percentile_ms(99) <= P99_BUDGET * quiet.percentile_ms(99) for each in limited.values()) else 1


def _costs(bench: Bench) -> str:
    """Compares a refusal with a GET. Both come at a low rate, at which each finds the processor's caches cold."""
    reads, refusals, before_s = Phase(), Phase(), bench.proxy_cpu_s()
    bench.read(reads, _COST_S)
    get_us = 1e6 * (bench.proxy_cpu_s() - before_s) / len(reads.latencies_s)
    bench.limit("set", "--requests", 1)
    with bench.flooding(FLOODS[0], refusals):
        before_s = bench.proxy_cpu_s()
        time.sleep(_COST_S)
        used_s = bench.proxy_cpu_s() - before_s
    refusal_us = 1e6 * used_s / refusals.flood["503"]
    share = f"a refused flood takes {used_s / _COST_S:.1%} of a core"
    return f"CPU time of the proxy: {get_us:.0f} us for a GET, {refusal_us:.0f} us for a refusal; {share}"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
