"""Runs passes of daemons on all nodes of a cluster, as if days had gone by. Only the daemons' own clock is ahead.

    python -m tests.support.late_daemons DIR DAYS DAEMON…

Each pass begins an hour after the previous one. The cluster must have been started with --no-daemons.
"""

import subprocess
import sys
from pathlib import Path

from objstore.admin.node import daemons
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import read_servers
from objstore.core.timestamp import Timestamp
from objstore.runtime import green
from objstore.runtime.clock import SystemClock


def run_late(directory, days, *names):
    """Runs the passes in a new process, and returns its log."""
    command = [sys.executable, "-m", __name__, str(directory), str(days), *names]
    done = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, timeout=600)
    assert done.returncode == 0 and "Traceback" not in done.stderr, done.stderr
    return done.stderr


class LateClock(SystemClock):
    """Wall time that runs some seconds ahead."""

    def __init__(self, ahead_s):
        self.ahead_s = ahead_s

    def now(self):
        return Timestamp.from_seconds(super().now().seconds + self.ahead_s)


def _main(directory, days, *names):
    green.patch_sockets()
    clock = LateClock(float(days) * 86400)
    daemons.SystemClock = lambda: clock
    servers = [each for each in read_servers(ClusterDirectory(Path(directory))) if each.node != "-"]
    for name in names:
        for server in servers:
            for plan in daemons.plans([server]):
                if plan.name == name:
                    daemons.runner(plan).run_once()
        clock.ahead_s += 3600


if __name__ == "__main__":
    _main(*sys.argv[1:])
