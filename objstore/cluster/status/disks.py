"""The drives that share a disk, as the field `shared_disks` of a status report. This module does no I/O.

    [{"drives": ["n1/d1", "n1/d2"], "is_known": true, "is_everything": false}]

`is_known` is false if the drives count as one only because the disks of some are unknown. `is_everything` is true if
the store has no other drive. A shared disk lowers the stated tolerance, but does not affect the health.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from objstore.cluster.health.availability import DrivePlace, ProbedDisks
from objstore.cluster.strict_json import Fields
from objstore.core.disks import DriveDisks, disk_groups
from objstore.ring.model import Device

_GROUPS_SHOWN, _DRIVES_NAMED = 3, 4
_DRIVES_MAX, _TEXT_MAX = 10_000, 16_384


def disks_to_json(probed: ProbedDisks) -> dict[str, Any]:
    """Returns a row of the field `disks` of a node's report."""
    node, ((ip, port), drive), (host, names) = probed
    return {"node": node, "ip": ip, "port": port, "drive": drive, "host": host, "names": " ".join(sorted(names))}


def disks_in(report: Fields) -> Iterator[ProbedDisks]:
    """Parses the field `disks` of a node's report. Raises BadFields."""
    for each in report.objects("disks", _DRIVES_MAX) if "disks" in report else ():
        disks = DriveDisks(each.text("host"), frozenset(each.text("names", _TEXT_MAX).split()))
        yield ProbedDisks(each.text("node"), ((each.text("ip"), each.number("port")), each.text("drive")), disks)


def disks_by_id(devices: Iterable[Device | None], disks: Mapping[DrivePlace, DriveDisks]) -> dict[int, DriveDisks]:
    places = {each.id: ((each.ip, each.port), each.device) for each in devices if each is not None}
    return {id: disks[place] for id, place in places.items() if place in disks}


def shared_disk_rows(probed: Iterable[ProbedDisks], *, is_complete: bool) -> list[dict[str, Any]]:
    """is_complete: Whether all drives of the cluster have responded."""
    by_drive = {f"{each.node}/{each.place[1]}": each for each in probed}
    disks = {drive: each.disks for drive, each in by_drive.items()}
    groups = disk_groups({drive: each.place[0][0] for drive, each in by_drive.items()}, disks)
    return [
        {
            "drives": group,
            "is_known": all(disks[each].names for each in group),
            "is_everything": is_complete and len(group) == len(disks),
        }
        for group in sorted(map(sorted, groups))
    ]


def shared_disk_sentences(rows: Sequence[Mapping[str, Any]]) -> list[str]:
    """Returns what the failure of each shared disk costs, in a few sentences."""
    more = (
        [f"The drives of {len(rows) - _GROUPS_SHOWN} more groups share a disk too"] if len(rows) > _GROUPS_SHOWN else []
    )
    return [*map(_sentence, rows[:_GROUPS_SHOWN]), *more]


def shared_disk_lines(report: Mapping[str, Any]) -> list[str]:
    return [f"Disks:    {text[0].lower()}{text[1:]}" for text in shared_disk_sentences(report.get("shared_disks", ()))]


def _sentence(row: Mapping[str, Any]) -> str:
    drives = row["drives"]
    rest = f" and {len(drives) - _DRIVES_NAMED} more" if len(drives) > _DRIVES_NAMED else ""
    named = "The drives " + ", ".join(drives[:_DRIVES_NAMED]) + rest
    if not row["is_known"]:
        return f"{named} count as one drive, because their file systems do not show which disks they use"
    if row["is_everything"]:
        return f"{named} share one file system or disk; their data does not survive its failure"
    return f"{named} share one file system or disk, and count as one drive"
