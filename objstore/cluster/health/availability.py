"""The results of probing drives (cluster/status/drive_probes.py), and the problems that they show. This module does no
I/O."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from objstore.runtime.net.listen import Address, format_address

DrivePlace = tuple[Address, str]
"""The address of a server and the name of one of its drives. The name "" stands for all drives of the server."""


class DriveAccess(enum.Enum):
    WRITABLE = enum.auto()
    READ_ONLY = enum.auto()
    """The drive is full or mounted read-only."""
    UNAVAILABLE = enum.auto()
    """The server responds, but cannot use the drive."""
    UNREACHABLE = enum.auto()
    """The server does not respond, or refuses this machine."""


class ProbeResult(NamedTuple):
    access: DriveAccess
    reason: str = ""
    has_timed_out: bool = False

    @property
    def is_lost(self) -> bool:
        return self.access in (DriveAccess.UNAVAILABLE, DriveAccess.UNREACHABLE)


class ProbeFailure(NamedTuple):
    """A node or a drive that has failed its probes. The fields are those of HealthProblem."""

    what: str
    node: str
    text: str


def probe_failures(results: Mapping[DrivePlace, ProbeResult], names: Mapping[Address, str]) -> Iterator[ProbeFailure]:
    """Yields one failure for each node with a server that is unreachable, and one for each other drive that failed.

    names: The node of each server. A foreign node is named by its host.
    """
    by_node: dict[str, dict[DrivePlace, ProbeResult]] = {}
    for place, result in results.items():
        by_node.setdefault(names.get(place[0], place[0][0]), {})[place] = result
    for node, own in by_node.items():
        responding = {address for (address, _), result in own.items() if result.access is not DriveAccess.UNREACHABLE}
        silent = {address: result.reason for (address, _), result in own.items() if address not in responding}
        if silent:
            servers = ", ".join(map(format_address, silent))
            how = "partly unreachable" if responding else "unreachable"
            yield ProbeFailure("unreachable", node, f"node {node} is {how} ({servers}: {min(silent.values())})")
        failed = {
            drive: result
            for (address, drive), result in sorted(own.items(), key=lambda pair: pair[1].is_lost)
            if address in responding and result.access is not DriveAccess.WRITABLE
        }
        for drive, result in failed.items():
            how = "is unavailable" if result.is_lost else "refuses writes"
            reason = f" ({result.reason})" if result.reason else ""
            yield ProbeFailure("unusable", node, f"drive {node}/{drive} {how}{reason}")
