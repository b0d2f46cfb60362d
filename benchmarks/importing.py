"""Measures the CPU time and the memory of `objstore import` from MinIO.

    python -m benchmarks.importing MINIO_PROGRAM [--objects 5000] [--bytes 4096] [--versioned]

It runs the first pass, a pass without changes, and the final pass. The cluster has one node with one replica.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import by_role
from tests.s3.minio import running_minio
from tests.support.importing import KEY, VERSIONING, Importer, import_cluster, ok, put_setting, s3_client


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.importing", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("minio", metavar="MINIO_PROGRAM")
    parser.add_argument("--objects", type=int, default=5000)
    parser.add_argument("--bytes", type=int, default=4096)
    parser.add_argument("--versioned", action="store_true")
    arguments = parser.parse_args(argv)
    with (
        tempfile.TemporaryDirectory(prefix="import-") as folder,
        running_minio(arguments.minio, Path(folder), ("root", KEY), "localhost") as address,
        import_cluster(Path(folder) / "cluster") as cluster,
    ):
        old, body = s3_client(address, "root"), os.urandom(arguments.bytes)
        ok(old.put("/measured"))
        if arguments.versioned:
            put_setting(old, "/measured?versioning", VERSIONING.format("Enabled"))
        for number in range(arguments.objects):
            ok(old.put(f"/measured/{number % 100}/{number}", body))
        importer = Importer(cluster, "http://{}:{}".format(*address), Path(folder), "root")
        for name, options in (("first", ()), ("unchanged", ()), ("final", ("--final",))):
            before_s = sum(by_role(cluster.pids_by_role()).values())
            command, environ = importer.command(*options), os.environ | importer.environ
            with subprocess.Popen(command, env=environ, stdout=subprocess.DEVNULL) as process:
                memory_kib = _peak_memory_kib(process.pid)
                _, status, usage = os.wait4(process.pid, 0)
            if status:
                print(f"import: the {name} pass failed", file=stderr)
                return 1
            command_s = usage.ru_utime + usage.ru_stime
            cluster_s = sum(by_role(cluster.pids_by_role()).values()) - before_s
            rate = f"{arguments.objects / command_s:.0f} objects per CPU-second"
            used = f"command {command_s:.1f} s and {memory_kib >> 10} MiB, cluster {cluster_s:.1f} s"
            print(f"{name}: {rate} ({used})", file=stdout)
    return 0


def _peak_memory_kib(pid: int) -> int:
    """Waits until a child has exited. Its ru_maxrss would include the memory that it had before exec."""
    peak_kib = 0
    while found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text()):
        peak_kib = int(found[1])
        time.sleep(0.05)
    return peak_kib


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
