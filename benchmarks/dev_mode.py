"""Reports the start-up time and the idle memory of `objstore up --dev`: python -m benchmarks.dev_mode

Run it on an idle machine. Other Python processes share libraries with the store, which lowers its PSS.
"""

from __future__ import annotations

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
            print(f"{sum(map(_pss_kib, pids)) * 1024 / 1e6:.0f} MB PSS in {len(pids)} processes")
            print(f"{sum(map(_cpu_s, pids)) + command_s:.2f} s of CPU time for the start and {_IDLE_S} idle seconds")
        finally:
            subprocess.run([*objstore, "down", root], check=True, capture_output=True)


def _pss_kib(pid: int) -> int:
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Pss:"))


def _cpu_s(pid: int) -> float:
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    main()
