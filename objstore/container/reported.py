"""What an account knows of a container, and whether that has to be reported again. Pure.

The columns reported_* of a container's database hold what every replica of its account has acknowledged last. A replica
that was away has older counts, and its replicator would bring them to the others, who cannot tell which are newer. So a
container goes on reporting until all have acknowledged. A report that only some may have taken puts the columns in
doubt: if they stayed as they were, a container whose counts come back to them would need no report, and those few
replicas would keep the wrong ones for good. See doc/formats/databases.md.

Where consistency is strong, what comes into a deleted container is taken back (proxy/container_deletion.py). Its count
would bring the container into the account's listing meanwhile, so it is reported only when it has stayed.
"""

from __future__ import annotations

from typing import NamedTuple

from objstore.db.container import ContainerInfo


class Facts(NamedTuple):
    """(put, delete, object count, bytes used), the arguments of ContainerBroker.reported()."""

    put_timestamp: str
    delete_timestamp: str
    object_count: int
    bytes_used: int


IN_DOUBT = Facts("0", "0", 0, 0)
"""What no container that exists is like: it needs a report until everybody has acknowledged one."""


def facts(info: ContainerInfo) -> Facts:
    """As they are now."""
    return Facts(info.put_timestamp, info.delete_timestamp, info.object_count, info.bytes_used)


def reported(info: ContainerInfo) -> Facts:
    return Facts(
        info.reported_put_timestamp,
        info.reported_delete_timestamp,
        info.reported_object_count,
        info.reported_bytes_used,
    )


def needs_report(info: ContainerInfo) -> bool:
    return facts(info) != reported(info)


def is_in_doubt(info: ContainerInfo) -> bool:
    return reported(info) == IN_DOUBT


def is_acknowledged_by_all(successes: int, replicas: int) -> bool:
    return successes >= replicas


def is_acknowledged_by_majority(successes: int, replicas: int) -> bool:
    """So that no reader of a quorum misses it."""
    return successes * 2 > replicas
