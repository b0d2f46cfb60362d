"""Measures what usage, and the audit log together with it, add to the CPU time of a small S3 request.

    python -m benchmarks.audit_log [--seconds N] [--requests N] [--method PUT] [--set NAME=VALUE] [--before COMMAND]

One cluster runs for each variant, with one node and one replica, which makes a request as cheap as it can be. The
clusters take turns at a batch of requests of 4 KiB, so that other load affects all equally. Between its turns a cluster
is frozen, so it behaves as under constant load. A turn is charged the CPU time of all processes of its cluster, which
includes writing and delivering the records. The output is the median time of a request, and the median ratio to the
first variant with a 95 % confidence interval.
"""

import argparse
import os
import random
import shlex
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack
from itertools import chain
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import cpu_s
from benchmarks.load import run
from benchmarks.s3 import BODY, Site
from tests.support.cluster import TODAY, Cluster, until
from tests.support.events import Webhook

KEYS = 100
VARIANTS: Mapping[str, Sequence[str]] = {
    "everything off": ("usage=no",),
    "usage": ("usage=yes",),
    "audit file": ("audit_file=audit.log",),
    "audit webhook": ("audit_target=hook",),
}


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.audit_log", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--seconds", type=float, default=120, help="the duration of the measurement")
    parser.add_argument("--requests", type=int, default=2000, help="per turn; fewer suit a busy machine")
    parser.add_argument("--method", choices=("GET", "PUT"), default="GET")
    parser.add_argument(
        "--set", action="append", default=[], help="a further setting of the variants with an audit log"
    )
    parser.add_argument("--before", metavar="COMMAND", help="the objstore command of another commit, as a variant")
    options = parser.parse_args(argv)
    with ExitStack() as stack:
        folder, hook = Path(stack.enter_context(tempfile.TemporaryDirectory())), stack.enter_context(Webhook())
        variants = {**VARIANTS, **({"other commit": ()} if options.before else {})}
        sites = {}
        for number, (name, settings) in enumerate(variants.items()):
            # With TODAY itself, Cluster would start these clusters in another way than that of another commit.
            program = shlex.split(options.before) if name == "other commit" else list(TODAY)
            cluster = Cluster(folder / str(number), nodes=1, replicas=1, program=program, reads_drives=True)
            if settings:
                _command(cluster.init(), "config", "set", *settings, *options.set)
            sites[name] = Site(stack.enter_context(cluster), 1.0)
        _command(sites["audit webhook"].cluster, "events", "add", "hook", hook.url)
        for site in sites.values():
            run(site.s3("PUT", _names(KEYS), BODY))
        until(lambda: hook.audit_records, "the webhook receives records")
        costs = _measured(sites, options.method, options.requests, options.seconds)
        count = options.requests * len(costs["audit webhook"])
        until(lambda: len(hook.audit_records) >= count, "the webhook has received all records")
    first = next(iter(costs.values()))
    print(f"{options.method} of 4 KiB, {len(first)} turns of {options.requests} requests", file=stdout)
    for name, own in costs.items():
        # The interval is rank-based, so turns that another process has disturbed do not move the median.
        ranked, half = sorted(100 * (one / other - 1) for one, other in zip(own, first, strict=True)), len(own) / 2
        margin = min(0.98 * len(own) ** 0.5, half - 1)
        median, least, most = (ranked[int(rank)] for rank in (half, half - margin, half + margin))
        change = "" if own is first else f"  {median:+5.1f} %  ({least:+.1f} to {most:+.1f})"
        print(f"{name:15} {statistics.median(own):6.0f} us{change}", file=stdout)
    return 0


def _command(cluster: Cluster, command: str, action: str, *words: str) -> None:
    code, _, error = cluster.objstore(command, action, cluster.directory.root, *words)
    assert code == 0, error


def _names(count: int) -> list[str]:
    return [f"/small/{number % KEYS:04d}" for number in range(count)]


def _measured(sites: Mapping[str, Site], method: str, count: int, seconds: float) -> dict[str, list[float]]:
    """Returns the microseconds of CPU time for a request, in each turn of each variant."""
    pids = {name: site.cluster.pids() for name, site in sites.items()}
    loads = {name: site.s3(method, _names(count), BODY if method == "PUT" else b"") for name, site in sites.items()}
    readings: dict[str, list[float]] = {name: [] for name in sites}
    until_s = time.monotonic() + seconds
    try:
        _signal(chain(*pids.values()), signal.SIGSTOP)
        while time.monotonic() < until_s or min(map(len, readings.values())) < 4:
            for name, load in random.sample(list(loads.items()), len(loads)):
                readings[name].append(sum(map(cpu_s, pids[name])))
                _signal(pids[name], signal.SIGCONT)
                run(load)
                _signal(pids[name], signal.SIGSTOP)
    finally:
        _signal(chain(*pids.values()), signal.SIGCONT)
    # The first turn is a warm-up.
    return {
        name: [(after - before) / count * 1e6 for before, after in zip(own[1:], own[2:], strict=False)]
        for name, own in readings.items()
    }


def _signal(pids: Iterable[int], number: int) -> None:
    for pid in pids:
        os.kill(pid, number)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
