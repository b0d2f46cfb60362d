"""Measures `objstore check` on a four-node cluster with three replicas, which is filled directly on disk (fill.py).

    python -m benchmarks.check                              a million objects of 16 bytes
    python -m benchmarks.check --objects 20000 200000

For each size it prints the elapsed time, the CPU time of the command and of the servers, the command's peak memory, the
largest peak of a server, and the size of the working file. The daemons are off. The exit status is 1 if a check does
not find exactly what was stored, or if a million objects take longer than five minutes.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from benchmarks.cpu import by_role
from benchmarks.fill import Contents
from benchmarks.many_objects import filled
from benchmarks.report import show
from objstore.admin.check.directory import CheckDirectory
from tests.support.cluster import TODAY, Cluster

TARGET_OBJECTS, TARGET_S = 1_000_000, 300.0
_OBJECTS_PER_BUCKET = 100_000
_POLL_S = 0.25
_MIB = 1 << 20


def measure(cluster: Cluster, objects: int) -> dict[str, float]:
    """Runs the command in a process of its own."""
    before, started_s = sum(by_role(cluster.pids_by_role()).values()), time.monotonic()
    spool, spool_bytes, peak_mib = CheckDirectory.of(cluster.directory).spool, 0, 0.0
    with tempfile.TemporaryFile() as output:
        process = subprocess.Popen([*TODAY, "check", str(cluster.directory.root), "--json"], stdout=output)
        while not (ended := os.wait4(process.pid, os.WNOHANG))[0]:
            with suppress(FileNotFoundError):
                peak_mib = max(peak_mib, _peak_mib(process.pid))
                spool_bytes = max(spool_bytes, sum(each.stat().st_size for each in spool.parent.glob("spool.db*")))
            time.sleep(_POLL_S)
        process.returncode, elapsed_s = os.waitstatus_to_exitcode(ended[1]), time.monotonic() - started_s
        output.seek(0)
        report = json.load(output)
    found = report["verdict"], report["checked"]["objects"], report["checked"]["rows"], report["findings"]
    assert found == ("ok", objects, objects, []), report
    pids = cluster.pids_by_role()
    return {
        "elapsed, s": elapsed_s,
        "command's CPU, s": ended[2].ru_utime + ended[2].ru_stime,
        "servers' CPU, s": sum(by_role(pids).values()) - before,
        "command's peak, MiB": peak_mib,
        "largest server's peak, MiB": max(_peak_mib(pid) for each in pids.values() for pid in each),
        "working file, MiB": spool_bytes / _MIB,
    }


def _peak_mib(pid: int) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) / 1024 for line in lines if line.startswith("VmHWM:")), 0.0)


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--objects", type=int, nargs="+", default=[TARGET_OBJECTS], metavar="N")
    parser.add_argument("--directory", type=Path, help="where to create the clusters (default: a temporary directory)")
    parser.add_argument("--json", action="store_true")
    arguments = parser.parse_args(argv)
    results = {}
    for objects in arguments.objects:
        contents = Contents(objects, containers=-(-objects // _OBJECTS_PER_BUCKET), object_bytes=16)
        with (
            tempfile.TemporaryDirectory(dir=arguments.directory) as folder,
            filled(Path(folder, "cluster"), contents) as cluster,
        ):
            results[f"{objects} objects"] = measure(cluster.start("--no-daemons"), objects)
    show(results, as_json=arguments.json, decimals=1)
    return int(results.get(f"{TARGET_OBJECTS} objects", {}).get("elapsed, s", 0.0) > TARGET_S)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
