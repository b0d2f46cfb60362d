"""Measures the memory (PSS) and CPU of every process of an idle cluster, and the time to restore a lost replica.

    python -m benchmarks.idle                    starts a default cluster in a temporary directory
    python -m benchmarks.idle --objects 100000 --deleted 100000 --containers 10000
                                                 fills it first, and waits until it has converged
    python -m benchmarks.idle DIR --seconds 60   measures a running cluster
    python -m benchmarks.idle --json

PSS counts a page that N processes share as 1/N of a page for each (/proc/PID/smaps_rollup). CPU is the user plus system
time divided by the duration of the measurement. The budgets are 700 MB and 3 % of one core for all processes including
the daemons, whether the cluster is empty or filled. In a filled cluster, the directory of one container is then removed
from a drive, and must be restored within a minute. many_objects.py measures the loss of an object.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from benchmarks.cpu import cpu_s
from benchmarks.fill import Contents, fill
from objstore.backend.daemon import recon
from objstore.cluster.directory import DEVICE, ClusterDirectory
from objstore.runtime.process import control

BUDGET_MB = 700
BUDGET_PERCENT = 3.0
BUDGET_BACK_S = 60.0
# The first seconds are start-up: pools open, caches fill and the daemons make their first pass.
_SETTLE_S = 12.0
_SETTLE_MAX_S = 3600.0
_JOBS_AT_REST = {"account-replicator": 3, "container-replicator": 3, "object-replicator": 3, "container-updater": 20}
"""The most jobs per pass once nearly all partitions are known to be in sync and all containers are reported."""


def pss_mb(pid: int) -> float:
    for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
        if line.startswith("Pss:"):
            return int(line.split()[1]) / 1024
    raise RuntimeError(f"cannot read the PSS of process {pid}")


def measure(directory: Path, seconds: float) -> list[dict[str, object]]:
    """Returns one row per process: pid, role, node, pss_mb, cpu_percent."""
    programs = control.send_command(directory / "run", {"do": "status"})["processes"]
    pids = dict.fromkeys(row["pid"] for row in programs)
    # A process with several programs is shown under the first one.
    processes = [next(row for row in programs if row["pid"] == pid) for pid in pids]
    before = {row["pid"]: cpu_s(row["pid"]) for row in processes}
    begin = time.monotonic()
    time.sleep(seconds)
    elapsed = time.monotonic() - begin
    return [
        {
            "pid": row["pid"],
            "role": row["role"],
            "node": row["node"],
            "pss_mb": round(pss_mb(row["pid"]), 1),
            "cpu_percent": round((cpu_s(row["pid"]) - before[row["pid"]]) / elapsed * 100, 3),
        }
        for row in processes
    ]


def settle(directory: ClusterDirectory) -> float:
    """Waits until the daemons have nothing left to compare or report. Returns the seconds that this took."""
    begin = time.monotonic()
    while time.monotonic() - begin < _SETTLE_MAX_S:
        time.sleep(_SETTLE_S)
        files = [recon.recon_file(directory.cache(node), recon.DAEMONS) for node in directory.node_names()]
        passes = [(recon.read(file).get(name, {}), most) for file in files for name, most in _JOBS_AT_REST.items()]
        if all(each.get("is_complete") and each["jobs"] <= most for each, most in passes):
            return time.monotonic() - begin
    raise SystemExit(f"the cluster has not converged after {_SETTLE_MAX_S:.0f} s")


def back_after(directory: ClusterDirectory) -> float:
    """Removes a container from a drive of the first node. Returns the seconds until its files are restored."""
    lost = next(directory.nodes.glob(f"{directory.node_names()[0]}/{DEVICE}/containers/*/*/*"))
    expected = {name for name in os.listdir(lost) if name.endswith(".db")}
    shutil.rmtree(lost)
    begin = time.monotonic()
    while not lost.exists() or not expected <= set(os.listdir(lost)):
        if time.monotonic() - begin > 10 * BUDGET_BACK_S:
            raise SystemExit(f"{lost} was not restored")
        time.sleep(0.2)
    return time.monotonic() - begin


def report(rows: list[dict[str, object]], as_json: bool) -> None:
    total = {
        "pss_mb": round(sum(float(str(row["pss_mb"])) for row in rows), 1),
        "cpu_percent": round(sum(float(str(row["cpu_percent"])) for row in rows), 2),
    }
    if as_json:
        print(json.dumps({"processes": rows, "total": total, "budget": [BUDGET_MB, BUDGET_PERCENT]}, indent=2))
        return
    print(f"{'role':18} {'node':5} {'pid':>7} {'PSS MB':>8} {'CPU %':>7}")
    for row in rows:
        print(f"{row['role']:18} {row['node']:5} {row['pid']:>7} {row['pss_mb']:>8} {row['cpu_percent']:>7}")
    print(f"{'all':32} {total['pss_mb']:>8} {total['cpu_percent']:>7}   (budget {BUDGET_MB}, {BUDGET_PERCENT})")


def main() -> int:
    parser = argparse.ArgumentParser(description="Measures the memory and CPU use of an idle cluster.")
    parser.add_argument(
        "directory",
        nargs="?",
        type=Path,
        metavar="DIR",
        help="directory of a running cluster (default: start a new one)",
    )
    parser.add_argument(
        "--seconds", type=float, default=60.0, help="duration of the measurement (default: %(default)s)"
    )
    parser.add_argument("--objects", type=int, default=0, help="number of 1 KiB objects to create first")
    parser.add_argument("--deleted", type=int, default=0, help="number of tombstones to create first")
    parser.add_argument("--containers", type=int, default=0, help="number of containers for the objects and tombstones")
    parser.add_argument("--json", action="store_true")
    arguments = parser.parse_args()
    if arguments.directory is not None:
        report(measure(arguments.directory.resolve(), arguments.seconds), arguments.json)
        return 0
    command = [sys.executable, "-m", "objstore.cli.main"]
    contents = Contents(arguments.objects, arguments.deleted, arguments.containers)
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name) / "cluster"
        if contents.containers:
            init = [*command, "init", str(directory), "--port", "0"]
            subprocess.run(init, check=True, stdout=subprocess.DEVNULL)
            fill(ClusterDirectory(directory), contents)
        up = [*command, "up", str(directory), "--detach", *([] if contents.containers else ["--port", "0"])]
        begin = time.monotonic()
        subprocess.run(up, check=True, stdout=subprocess.DEVNULL)
        ready_s = time.monotonic() - begin
        try:
            if contents.containers:
                print(f"converged after {settle(ClusterDirectory(directory)):.0f} s", file=sys.stderr)
            else:
                time.sleep(_SETTLE_S)
            report(measure(directory, arguments.seconds), arguments.json)
            if contents.containers:
                back_s = back_after(ClusterDirectory(directory))
                print(f"container lost: restored after {back_s:.0f} s (budget {BUDGET_BACK_S:.0f})", file=sys.stderr)
        finally:
            subprocess.run([*command, "down", str(directory)], check=True, stdout=subprocess.DEVNULL)
    print(f"start-up time: {ready_s:.2f} s", file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main())
