"""Runs daemon passes on all nodes of a cluster at once, so that tests can repair a cluster without waiting.

    python -m tests.support.rounds DIR [--nodes n1,n2] < names of daemons, one per line

The program imports once and forks one process per node, which runs a pass of each daemon as `objstore-<daemon> CONF
--once` does. For each input line it prints one line of JSON: node → {"is_complete": …, "jobs": …, "counts": …}. A
daemon starts only when the previous one has finished on all nodes, so the result of a round does not depend on the
machine's speed. The cluster must have been started with --no-daemons, or passes would overlap.
"""

import argparse
import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from objstore.admin.node import daemons
from objstore.admin.node.serve import open_log
from objstore.backend.daemon.pass_ import PassScope
from objstore.backend.daemon.runner import Runner
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import ServerFile, read_servers
from objstore.runtime import green
from objstore.runtime.process import current

ORDER = (
    "object-updater",
    "container-updater",
    "object-replicator",
    "object-reconstructor",
    "container-replicator",
    "account-replicator",
    "object-auditor",
    "container-auditor",
    "account-auditor",
    "object-expirer",
    "container-reconciler",
    "account-reaper",
)
MENDING = ("object-updater", "container-updater", "object-replicator", "container-replicator", "account-replicator")
"""The daemons that deliver replicas and rows. They suffice if nothing is corrupt, expired or deleted."""
PATIENCE_S = 600.0
_ROOT = Path(__file__).parents[2]


@dataclass(frozen=True, slots=True)
class Report:
    """The result of one pass."""

    is_complete: bool
    jobs: int
    counts: Mapping[str, int]


Reports = Mapping[str, Mapping[str, Report]]
"""node → daemon → report."""


@dataclass(frozen=True, slots=True)
class Part:
    """Nodes of one directory, by default all of them. within: A command prefix to run their passes under."""

    directory: Path
    nodes: tuple[str, ...] = ()
    within: tuple[str, ...] = ()


class Rounds:
    """The daemons of some nodes, for the duration of a `with` block. They keep their state between rounds."""

    def __init__(self, parts: Sequence[Part]) -> None:
        self._parts = parts
        self._stack = ExitStack()
        self._running: list[subprocess.Popen[str]] = []

    def __enter__(self) -> Rounds:
        with ExitStack() as stack:
            self._running = [stack.enter_context(_started(part)) for part in self._parts]
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def run(self, wanted: Iterable[str] = ()) -> Reports:
        """Runs one pass of each wanted daemon, or of every daemon, on all nodes."""
        names = [name for name in ORDER if not wanted or name in wanted]
        assert set(wanted) <= set(ORDER), wanted
        found: dict[str, dict[str, Report]] = {}
        for name in names:
            for each in self._running:
                assert each.stdin is not None
                each.stdin.write(f"{name}\n")
                each.stdin.flush()
            for each in self._running:
                assert each.stdout is not None
                line = each.stdout.readline()
                assert line, f"{name}: its passes broke off; see the daemons' logs"
                for node, report in json.loads(line).items():
                    found.setdefault(node, {})[name] = Report(**report)
        return found


@contextmanager
def _started(part: Part) -> Iterator[subprocess.Popen[str]]:
    command = [*part.within, sys.executable, "-m", "tests.support.rounds", str(part.directory)]
    command += ["--nodes", ",".join(part.nodes)]
    with subprocess.Popen(command, cwd=_ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as running:
        try:
            yield running
        finally:
            assert running.stdin is not None
            running.stdin.close()
            try:
                running.wait(PATIENCE_S)
            except subprocess.TimeoutExpired:
                running.kill()


def _main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description="Passes of a cluster's daemons, as standard input names them.")
    parser.add_argument("directory", type=Path, metavar="DIR")
    parser.add_argument("--nodes", type=_names, default=(), metavar="A,B")
    arguments = parser.parse_args(argv)
    directory = ClusterDirectory(arguments.directory)
    by_node: dict[str, list[ServerFile]] = {}
    for server in read_servers(directory):
        if server.node != "-" and (not arguments.nodes or server.node in arguments.nodes):
            by_node.setdefault(server.node, []).append(server)
    running = {node: _Worker(files, directory.log) for node, files in by_node.items()}
    for line in sys.stdin:
        for worker in running.values():
            worker.say(line)
        print(json.dumps({node: json.loads(worker.heard()) for node, worker in running.items()}), flush=True)
    return 0


def _names(text: str) -> tuple[str, ...]:
    return tuple(name for name in text.split(",") if name)


class _Worker:
    """The process of one node. It reads a daemon's name per line, writes that daemon's report, and exits at end of
    input.

    Like every process, it is forked before any hub exists.
    """

    def __init__(self, files: Sequence[ServerFile], log: Path) -> None:
        ours, theirs = socket.socketpair()
        parent = os.getpid()
        if current.fork():
            theirs.close()
            self._stream = ours.makefile("rw")
            return
        try:
            ours.close()
            current.die_with_parent(parent)
            open_log(files[0], log, "daemons")
            stream = theirs.makefile("rw")
            runners: dict[str, Runner[Any]] = {}
            while name := stream.readline().strip():
                green.patch_sockets()
                if name not in runners:
                    (plan,) = daemons.plans(files, [name])
                    runners[name] = daemons.runner(plan)
                stream.write(json.dumps(_one_pass(runners[name], name)) + "\n")
                stream.flush()
        finally:
            os._exit(1)

    def say(self, line: str) -> None:
        self._stream.write(line)
        self._stream.flush()

    def heard(self) -> str:
        line = self._stream.readline()
        assert line, "a node's passes broke off; see its daemons' log"
        return line


def _one_pass(runner: Runner[Any], name: str) -> dict[str, object]:
    # Without is_once, the replicator leaves out a container that has just been written to, for up to five minutes.
    report = runner.run_once(PassScope(is_once=name == "container-replicator"))
    return {"is_complete": report.is_complete, "jobs": report.job_count, "counts": dict(report.counts)}


if __name__ == "__main__":
    sys.exit(_main(sys.argv[1:]))
