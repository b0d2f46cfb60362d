"""The results of probing drives (cluster/status/drive_probes.py), and the problems that they show. This module does no
I/O."""

import enum
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from objstore.core.disks import DriveDisks
from objstore.core.policy import Policies
from objstore.core.sizes import describe_size
from objstore.core.wire.probe import DriveSpace
from objstore.ring.model import Ring
from objstore.runtime.net.listen import Address, format_address

DOWN_AFTER_S = 30.0
"""A node or a drive that is late counts as down after this time. It covers three rounds, or the spin-up of a drive."""
NEEDED_DOWN_AFTER_S = 10.0
"""The same if requests cannot succeed without it. They fail after this time with the default node_timeout."""
UPLOAD_MIN_BYTES = 5 << 20
"""A drive is full if it refuses an upload of this size, which is that of the smallest part of a multipart upload."""
COORDINATOR = "it is the ring coordinator"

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
    """`space` and `disks` are None if the server did not report them. `is_full` tells why a drive is READ_ONLY."""

    access: DriveAccess
    reason: str = ""
    has_timed_out: bool = False
    space: DriveSpace | None = None
    is_full: bool = False
    disks: DriveDisks | None = None

    @property
    def is_lost(self) -> bool:
        return self.access in (DriveAccess.UNAVAILABLE, DriveAccess.UNREACHABLE)


class ProbedDisks(NamedTuple):
    """The hardware that a server of `node` has reported for one of its drives."""

    node: str
    place: DrivePlace
    disks: DriveDisks


class ProbeFailure(NamedTuple):
    """A node or a drive that has failed its probes. The fields are those of HealthProblem."""

    what: str
    node: str
    text: str


def largest_uploads(
    results: Mapping[DrivePlace, ProbeResult], rings: Mapping[str, Ring], policies: Policies | None
) -> dict[DrivePlace, int]:
    """Returns for each drive of the object rings the largest upload that it has space for in all its policies."""
    found: dict[DrivePlace, int] = {}
    for policy in policies or ():
        if (ring := rings.get(policy.ring_name)) is None:
            continue
        places = (((each.ip, each.port), each.device) for each in ring.devices if each is not None)
        spaces = {each: space for each in places if each in results and (space := results[each].space) is not None}
        sharing = Counter((address[0], space.file_system) for (address, _), space in spaces.items())
        parts = policy.erasure.data_fragments if policy.erasure else 1
        for place, space in spaces.items():
            size_bytes = space.free_bytes * parts // min(len(ring.rows), sharing[place[0][0], space.file_system])
            found[place] = min(size_bytes, found.get(place, size_bytes))
    return found


def with_full_drives(
    results: Mapping[DrivePlace, ProbeResult], largest: Mapping[DrivePlace, int]
) -> dict[DrivePlace, ProbeResult]:
    """Marks the drives that have too little space for uploads. `largest` is the result of largest_uploads().

    A drive that uploads have filled stays slightly above its reserve, so its server still reports it as writable.
    """
    full = {
        place: ProbeResult(DriveAccess.READ_ONLY, f"only {describe_size(size_bytes)} fits", is_full=True)
        for place, size_bytes in largest.items()
        if size_bytes < UPLOAD_MIN_BYTES
    }
    return {**results, **full}


def late_probes(results: Mapping[DrivePlace, ProbeResult], names: Mapping[Address, str]) -> Iterator[ProbeFailure]:
    """Yields a failure for each node or drive in these results, which have timed out but do not count as down yet."""
    rule = f"it counts as down after {DOWN_AFTER_S:g} s without a response"
    found = {}
    for (address, drive), result in results.items():
        node = names.get(address, address[0])
        subject = f"node {node}" if result.access is DriveAccess.UNREACHABLE else f"drive {node}/{drive}"
        found[subject] = ProbeFailure("unknown", node, f"the state of {subject} is unknown ({result.reason}); {rule}")
    yield from found.values()


def removal_failure(node: str, obstacle: str) -> ProbeFailure:
    """Returns what stands for the probes of a removed node whose drives are still in the rings."""
    return ProbeFailure(
        "removed", node, f"node {node} was removed, but its drives cannot leave the rings yet: {obstacle}"
    )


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
            for (address, drive), result in sorted(own.items(), key=lambda pair: (pair[1].is_lost, pair[1].is_full))
            if address in responding and result.access is not DriveAccess.WRITABLE
        }
        for drive, result in failed.items():
            how = "is unavailable" if result.is_lost else "refuses writes"
            reason = f" ({result.reason})" if result.reason else ""
            if result.is_full:
                yield ProbeFailure(
                    "full", node, f"drive {node}/{drive} is full{reason} and refuses uploads; add drives"
                )
            else:
                yield ProbeFailure("unusable", node, f"drive {node}/{drive} {how}{reason}")
