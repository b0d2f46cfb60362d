"""What a machine's drives hold, and what its conversion costs. It only reads, so an earlier release may be running.

The counts come from the listings. Rows that are not merged yet are missing from them.
"""

import os
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import apsw

from objstore.core.bucket_move import MOVE_HEADER, parse_move
from objstore.core.info import ContainerInfo
from objstore.core.names import VERSIONS_PREFIX
from objstore.http.status import HTTPStatus
from objstore.migrate.upgrade.machine import Machine, MachineDrive
from objstore.migrate.upgrade.versions import needs_conversion
from objstore.ring.model import Ring
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import location, metadata

START_S = 10.0
"""The time that any upgrade takes.

It and the following rates allow twice the time that benchmarks/upgrade.py measures with three replicas on two cores.
"""
_DATABASES_PER_S = 100
_CHECKED_PER_S = 5000
_VERSIONS_PER_S = 75
_BYTES_PER_S = 45 << 20
_PACKED_BYTES_MAX = 1 << 20
_LARGEST_BYTES = 5 << 30
_BUSY_S = 5.0
_SYSMETA = "x-container-sysmeta-"
_STAT = (
    "SELECT account, container, metadata, object_count, bytes_used, storage_policy_index FROM container_stat "
    "WHERE put_timestamp > delete_timestamp"
)


class _Container(NamedTuple):
    account: str
    name: str
    sysmeta: Mapping[str, str]
    object_count: int
    size_bytes: int
    policy_index: int


@dataclass(frozen=True, slots=True)
class StoreSurvey:
    """The numbers are this machine's share of the cluster's, so each replica of a listing counts as a fraction.

    buckets: The buckets with versions as links, as ACCOUNT/NAME.
    moving: Those of them that are being moved to another policy.
    needed_bytes: The free space that the conversion needs on each drive of a policy, by the name of its ring.
    """

    usable: Sequence[MachineDrive]
    buckets: frozenset[str]
    moving: frozenset[str]
    database_count: float
    object_count: float
    version_count: float
    version_bytes: float
    needed_bytes: Mapping[str, int]

    @property
    def copying_s(self) -> float:
        return self.version_count / _VERSIONS_PER_S + self.version_bytes / _BYTES_PER_S

    @property
    def downtime_s(self) -> float:
        """This machine's share, without START_S. It is an upper bound if another machine has the links."""
        checking_s = self.object_count / _CHECKED_PER_S if self.buckets else 0.0
        return self.database_count / _DATABASES_PER_S + checking_s + self.copying_s


def has_links(sysmeta: Mapping[str, str]) -> bool:
    """Returns whether a bucket with this system metadata needs the conversion of its versions."""
    return needs_conversion(ContainerInfo(HTTPStatus.NO_CONTENT, sysmeta=sysmeta))


def survey(machine: Machine) -> StoreSurvey:
    """Raises ConfigError, RingFileError or OSError."""
    usable, rings, policies = machine.usable_drives(), machine.rings(), machine.cluster.policies
    found = [each for drive in usable for each in _containers(drive.path)]
    share = 1 / len(rings["container"].rows)
    linked = [each for each in found if has_links(each.sysmeta)]
    moves = ((each, parse_move(each.sysmeta.get(MOVE_HEADER.lower().removeprefix(_SYSMETA)))) for each in linked)
    # The name of a shard begins with that of its root.
    hidden = [each for each in found if each.name.startswith(VERSIONS_PREFIX)]
    stored = Counter[str]()
    for each in {(each.account, each.name): each for each in hidden}.values():
        if (policy := policies.by_index(each.policy_index)) is not None:
            # The space of an old copy returns at once, unless it was packed.
            size_bytes = min(each.size_bytes, each.object_count * _PACKED_BYTES_MAX + _LARGEST_BYTES)
            stored[policy.ring_name] += size_bytes // (policy.erasure.data_fragments if policy.erasure else 1)
    return StoreSurvey(
        usable,
        frozenset(f"{each.account}/{each.name}" for each in linked),
        frozenset(f"{each.account}/{each.name}" for each, move in moves if move and move.is_running),
        share * len(found),
        share * sum(each.object_count for each in found),
        share * sum(each.object_count for each in hidden),
        share * sum(each.size_bytes for each in hidden),
        {name: _per_drive(rings[name], size_bytes) for name, size_bytes in stored.items()},
    )


def free_bytes(drive: MachineDrive) -> int:
    """Returns the space that objects may use."""
    status = os.statvfs(drive.path)
    size_bytes = status.f_blocks * status.f_frsize
    reserves = (each.reserve.bytes_of(size_bytes) for each in drive.servers if each.role == "object-server")
    return max(0, int(status.f_bavail * status.f_frsize - max(reserves, default=0)))


def _per_drive(ring: Ring, size_bytes: int) -> int:
    return size_bytes * len(ring.rows) // max(len(ring.rows), ring.device_count)


def _containers(drive: Path) -> Iterator[_Container]:
    for partition in location.partitions(str(drive), location.CONTAINERS):
        for each in location.locations(str(drive), location.CONTAINERS, partition):
            if (path := each.current()) is not None:
                yield from _read(path)


def _read(path: str) -> list[_Container]:
    """Returns nothing for a container that is deleted, or whose file is damaged."""
    # Only a writer could roll back the journal of a crash.
    for mode in ("ro", "immutable"):
        try:
            with closing(Connection(path, mode, _BUSY_S)) as connection:
                rows = connection.execute(_STAT).fetchall()
            return [_Container(account, name, _sysmeta(text), *counts) for account, name, text, *counts in rows]
        except apsw.Error, ValueError:
            continue
    return []


def _sysmeta(text: str) -> dict[str, str]:
    items = ((name.lower(), value) for name, value in metadata.live(metadata.parse(text)))
    return {name.removeprefix(_SYSMETA): value for name, value in items if name.startswith(_SYSMETA)}
