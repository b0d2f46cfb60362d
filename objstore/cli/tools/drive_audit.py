"""objstore-drive-audit CONF: unmounts drives that have errors in the kernel log. It is meant for root's crontab.

The cluster then sees a missing drive, which it can work around. A drive that responds slowly or incorrectly does more
harm. If most drives of the node have errors, the likely cause is a controller, a cable or a wrong pattern, and nothing
is unmounted.
"""

import argparse
import glob
import json
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from pathlib import Path

from objstore.backend.daemon import recon
from objstore.cli.terminal import FAILED, OK, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.runtime.config.drive_audit import DriveAuditSettings, load_drive_audit
from objstore.runtime.disk import presence
from objstore.runtime.host import procfs
from objstore.runtime.host.kernel_log import recent_lines

_EXAMPLE = """\
examples:
  objstore-drive-audit /etc/swift/drive-audit.conf
  objstore-drive-audit /etc/swift/drive-audit.conf --dry-run --json

crontab: */10 * * * * root objstore-drive-audit /etc/swift/drive-audit.conf
Exit codes: 0 no bad drives; 1 bad drives were found, or a read or an unmount failed; 78 CONF cannot be used.
"""
UNMOUNT_WITHIN_S = 60.0
_BLOCK = Path("/sys/class/block")


@dataclass(slots=True)
class MountedDrive:
    """A mounted drive.

    path: The mount point.
    kernel_name: The name of the block device, such as sdb1 or dm-0.
    errors: The number of errors within the configured time window.
    """

    path: str
    kernel_name: str
    errors: int = 0
    is_bad: bool = False
    is_unmounted: bool = False


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser("objstore-drive-audit", "Unmount drives that have errors in the kernel log.", _EXAMPLE)
    parser.add_argument(
        "conf", type=Path, metavar="CONF", help="an ini file with a [drive-audit] section; see the sample in etc/"
    )
    parser.add_argument("--dry-run", action="store_true", help="do not unmount drives or update the recon cache")
    parser.add_argument("--json", action="store_true", help="print JSON")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    settings, patterns = load_drive_audit(arguments.conf)
    now = datetime.now().astimezone()
    try:
        booted = now - timedelta(seconds=procfs.uptime_s())
        mounts = procfs.mounts()
    except OSError as error:
        terminal.report_problem(f"{error.filename}: cannot be read ({error.strerror})")
        return FAILED
    disks = drives_below(settings.device_dir, mounts)
    counts, unreadable = count_errors(settings, patterns, now, booted)
    may_unmount = settings.unmount_failed_device and not arguments.dry_run
    problems = [*unreadable, *evaluate_drives(disks, counts, settings.error_limit, unmount if may_unmount else None)]
    if not arguments.dry_run:
        problems += _write_recon(Path(settings.recon_cache_path), disks)
    if arguments.json:
        terminal.say(json.dumps({"disks": [asdict(disk) for disk in disks], "problems": problems}, indent=2))
    else:
        for disk in disks:
            if disk.errors:
                state = "unmounted" if disk.is_unmounted else "bad" if disk.is_bad else "below the limit"
                terminal.say(f"{disk.path} ({disk.kernel_name}): {disk.errors} errors, {state}")
    for problem in problems:
        terminal.report_problem(problem)
    return FAILED if problems or any(disk.is_bad for disk in disks) else OK


def drives_below(device_dir: str, mounts: Iterable[tuple[str, str]]) -> list[MountedDrive]:
    """Returns the mounts directly below device_dir, sorted by path. Links such as /dev/mapper/… are resolved."""
    root = Path(device_dir).resolve()
    return sorted(
        (MountedDrive(where, Path(device).resolve().name) for device, where in mounts if Path(where).parent == root),
        key=lambda disk: disk.path,
    )


def count_errors(
    settings: DriveAuditSettings, patterns: Sequence[re.Pattern[str]], now: datetime, booted: datetime
) -> tuple[Counter[str], list[str]]:
    """Returns the error count for each kernel device name, and the problems with reading the logs.

    A log line counts at most once for each name.
    """
    counts: Counter[str] = Counter()
    problems = []
    since = now - timedelta(minutes=settings.minutes)
    files = sorted(glob.glob(settings.log_file_pattern))
    if not files:
        problems.append(f"{settings.log_file_pattern}: no log file matches; check log_file_pattern")
    for file in files:
        try:
            for line in recent_lines(Path(file), since, now, booted):
                counts.update({found[1] for pattern in patterns if (found := pattern.search(line)) and found[1]})
        except OSError as error:
            problems.append(f"{file}: cannot be read ({error.strerror})")
    return counts, problems


def evaluate_drives(
    disks: Sequence[MountedDrive],
    counts: Mapping[str, int],
    limit: int,
    unmount: Callable[[str], str] | None,
    is_part_of: Callable[[str, str], bool] = lambda part, disk: presence.is_dir(_BLOCK / disk / part),
) -> list[str]:
    """Records the error counts in `disks`, unmounts the bad drives, and returns the problems that occurred.

    unmount(path): Returns the reason for a failure, or "". If it is None, nothing is unmounted.
    is_part_of("sdb1", "sdb"): Whether a partition is on a block device, whose errors count for all its partitions.
    """
    for disk in disks:
        disk.errors = sum(
            count for name, count in counts.items() if name == disk.kernel_name or is_part_of(disk.kernel_name, name)
        )
        disk.is_bad = disk.errors >= limit
    bad = [disk for disk in disks if disk.is_bad]
    if unmount is None or not bad:
        return []
    if len(bad) > max(1, len(disks) // 2):
        return [
            f"{len(bad)} of {len(disks)} drives have errors, so none was unmounted; check the controller and cables"
        ]
    problems = []
    for disk in bad:
        why = unmount(disk.path)
        disk.is_unmounted = not why
        if why:
            problems.append(f"{disk.path}: cannot be unmounted ({why})")
    return problems


def unmount(path: str) -> str:
    """Unmounts a drive and returns the reason for a failure, or "". The unmount is lazy, so open files stay usable."""
    try:
        done = subprocess.run(
            ["umount", "-fl", "--", path], capture_output=True, text=True, timeout=UNMOUNT_WITHIN_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)
    return "" if done.returncode == 0 else done.stderr.strip() or f"exit code {done.returncode}"


def _write_recon(directory: Path, disks: Sequence[MountedDrive]) -> list[str]:
    """Writes the results to the recon cache.

    Swift's tools read the sum in drive_audit_errors; the other key is our own.
    """
    entries = {
        "drive_audit_errors": sum(disk.errors for disk in disks),
        "drive_audit_devices": [asdict(disk) for disk in disks if disk.errors],
    }
    try:
        recon.merge(recon.recon_file(directory, "drive"), entries)
    except OSError as error:
        return [f"{directory}: cannot write the error count to the recon cache ({error.strerror})"]
    return []


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
