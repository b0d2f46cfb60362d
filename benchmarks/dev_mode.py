"""Reports the start-up time and the idle memory of `objstore up --dev`: python -m benchmarks.dev_mode

Run it on an idle machine. Other Python processes share libraries with the store, which lowers its PSS.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
import time
from pathlib import Path

from objstore.runtime.process import control

_IDLE_S = 5


def main() -> None:
    objstore = [sys.executable, "-m", "objstore.cli.main"]
    with tempfile.TemporaryDirectory() as root:
        began = time.monotonic()
        subprocess.run([*objstore, "up", root, "--dev", "--port", "0", "--detach"], check=True, capture_output=True)
        try:
            print(f"ready after {time.monotonic() - began:.2f} s")
            time.sleep(_IDLE_S)
            rows = control.send_command(Path(root) / "run", {"do": "status"})["processes"]
            print(f"{sum(_pss_kib(row['pid']) for row in rows) / 1024:.0f} MiB PSS in {len(rows)} processes")
        finally:
            subprocess.run([*objstore, "down", root], check=True, capture_output=True)


def _pss_kib(pid: int) -> int:
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Pss:"))


if __name__ == "__main__":
    main()
