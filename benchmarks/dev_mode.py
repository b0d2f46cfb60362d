"""Reports the start-up time and the idle memory of `objstore up --dev`: python -m benchmarks.dev_mode

The time needs an idle machine. The memory is the PSS of all processes. Other Python processes lower it by sharing their
libraries with the store, so the second figure counts the libraries in full.
"""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from objstore.runtime.process import control

_IDLE_S = 15
"""Most daemons run their first pass within this time."""


def main() -> None:
    objstore = [sys.executable, "-m", "objstore.cli.main"]
    with tempfile.TemporaryDirectory() as root:
        began = time.monotonic()
        subprocess.run([*objstore, "up", root, "--dev", "--port", "0", "--detach"], check=True, capture_output=True)
        try:
            print(f"ready after {time.monotonic() - began:.2f} s")
            command_s = os.times().children_user + os.times().children_system
            time.sleep(_IDLE_S)
            rows = control.send_command(Path(root) / "run", {"do": "status"})["processes"]
            pids = {row["pid"] for row in rows}
            sizes = [_sizes_mb(pid) for pid in pids]
            pss = sum(each["Pss"] for each in sizes)
            alone = sum(each["Pss_Anon"] for each in sizes) + max(each["Rss"] - each["Anonymous"] for each in sizes)
            print(f"{pss:.0f} MB in {len(pids)} processes, or {alone:.0f} MB with the libraries in full")
            print(f"{sum(map(_cpu_s, pids)) + command_s:.2f} s of CPU time for the start and {_IDLE_S} idle seconds")
        finally:
            subprocess.run([*objstore, "down", root], check=True, capture_output=True)


def _sizes_mb(pid: int) -> dict[str, float]:
    rows = (line.split() for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()[1:])
    return {name.rstrip(":"): int(kib) * 1024 / 1e6 for name, kib, _ in rows}


def _cpu_s(pid: int) -> float:
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    main()
