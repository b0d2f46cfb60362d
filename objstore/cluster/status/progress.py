"""The progress of drives that receive data, as status reports it: bytes, rate and remaining time.

The monitor of each directory (admin/reports/progress_monitor.py) writes it to progress.recon in the node's recon cache:

    {"drives": {"d1": {"kind": "rebuild", "done_bytes": 1048576, "total_bytes": 4194304, "bytes_per_s": 65536,
                       "left_s": 48}}, "expires": 1795238470}
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from objstore.backend.daemon import recon
from objstore.cluster.health.rules import DriveSnapshot, duration
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.sizes import describe_size

RECON_KIND = "progress"
REBUILD, REBALANCE = "rebuild", "rebalance"
_DRIVES_NAMED = 3


class FillProgress(NamedTuple):
    """The progress of one or more drives. A figure that is not known yet is None.

    kind: REBUILD if replicas are missing until it ends, or REBALANCE if they move here from other drives.
    done_bytes: The space that the awaited partitions occupy so far.
    total_bytes: An estimate of their final size, from the size of other partitions.
    """

    kind: str
    done_bytes: int
    total_bytes: int | None
    bytes_per_s: int | None
    left_s: int | None


def progress_of(fields: Fields) -> FillProgress:
    """Parses a FillProgress. Raises BadFields."""
    optional = (None if fields.plain().get(name) is None else fields.number(name) for name in FillProgress._fields[2:])
    return FillProgress(fields.text("kind", 32), fields.number("done_bytes"), *optional)


def drive_progress(
    caches: Mapping[str, Path], disks: Iterable[DriveSnapshot], now_s: float
) -> dict[tuple[str, str], FillProgress]:
    """Returns the progress by node and drive. `caches` has the recon cache directories of the running nodes.

    The drives were inspected more recently than the progress was written, so they decide whether it still applies.
    """
    written: dict[tuple[str, str], FillProgress] = {}
    for node, cache in caches.items():
        with suppress(OSError, BadFields):
            report = Fields(recon.read(recon.recon_file(cache, RECON_KIND)), RECON_KIND)
            drives = report.object("drives")
            if now_s < report.number("expires"):
                written |= {(node, name): progress_of(drives.object(name)) for name in drives.plain()}
    return {
        (disk.node, disk.device): progress
        for disk in disks
        if (progress := written.get((disk.node, disk.device))) is not None
        and not disk.problem
        and (progress.kind == REBUILD) == bool(disk.stale_partitions)
    }


def progress_rows(by_drive: Mapping[tuple[str, str], FillProgress]) -> list[dict[str, Any]]:
    """Returns the field `progress` of a status report: the sum of each kind, with the names of its `drives`."""
    rows = []
    for kind in (REBUILD, REBALANCE):
        found = {f"{node}/{name}": each for (node, name), each in by_drive.items() if each.kind == kind}
        if found:
            rows.append({**_sum(list(found.values()))._asdict(), "drives": sorted(found)})
    return rows


def _sum(parts: Sequence[FillProgress]) -> FillProgress:
    """Adds up drives that are filled at the same time. The slowest one determines the remaining time."""
    totals = [each.total_bytes for each in parts if each.total_bytes is not None]
    rates = [each.bytes_per_s for each in parts if each.bytes_per_s is not None]
    times = [each.left_s for each in parts if each.left_s is not None]
    return FillProgress(
        parts[0].kind,
        sum(each.done_bytes for each in parts),
        sum(totals) if len(totals) == len(parts) else None,
        sum(rates) if rates else None,
        max(times) if len(times) == len(parts) else None,
    )


def progress_lines(report: Mapping[str, Any]) -> Iterator[str]:
    """Formats the field `progress`, or yields nothing for a report of an earlier release."""
    for row in report.get("progress", ()):
        drives = ", ".join(row["drives"]) if len(row["drives"]) <= _DRIVES_NAMED else f"{len(row['drives'])} drives"
        # The line of the change has the time for all steps, and a second one would contradict it.
        shown = {**row, "left_s": None} if report.get("change") else row
        yield f"{row['kind'].capitalize() + ':':9} {drives}: {progress_text(shown)}"


def progress_text(row: Mapping[str, Any]) -> str:
    """Returns a text such as "1 GiB of about 4 GiB (25%), 50 MiB/s, about 61 s left"."""
    done, total, rate = row["done_bytes"], row["total_bytes"], row["bytes_per_s"]
    if total is not None and done >= total:
        return f"{describe_size(done)} copied, checking for the rest"
    size = describe_size(done) + (f" of about {describe_size(total)} ({100 * done // total}%)" if total else " copied")
    if not rate:
        return f"{size}, waiting for data"
    return f"{size}, {describe_size(rate)}/s" + (f", about {duration(row['left_s'])} left" if row["left_s"] else "")
