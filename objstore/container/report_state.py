"""Pure rules that decide whether a container has to be reported to its account again.

The reported_* columns of a container's database, or the attribute that stands for them
(storage/db/container/acknowledged.py), hold the last report that every replica of the account acknowledged. An account
replica that was down has older counts, and its replicator would push them to the others, which cannot tell which counts
are newer. A container therefore keeps reporting until all replicas have acknowledged.

A report that only some replicas may have stored sets the columns to IN_DOUBT. If the columns kept their values and the
container's counts returned to those values, no report would be due, and those replicas would keep the wrong counts
forever. See doc/formats/databases.md.

With strong consistency, a deletion can be undone until its proxy has confirmed it, and an object that arrives meanwhile
is rolled back (proxy/server/consistency/container_deletion.py). Only the updater reports such a container, once its
proxy has had time to finish.
"""

from typing import NamedTuple

from objstore.backend.consistency.quorum import majority
from objstore.core.wire.container_change import is_confirmed
from objstore.storage.db.container.acknowledged import NEVER
from objstore.storage.db.container.shards import is_root
from objstore.storage.db.container.stat import ContainerStat


class ReportState(NamedTuple):
    """The values of a report, which are the arguments of ContainerBroker.reported()."""

    put_timestamp: str
    delete_timestamp: str
    object_count: int
    bytes_used: int


IN_DOUBT = ReportState(*NEVER)
"""A state that no existing container has, so a report stays due until all replicas have acknowledged one."""


def current_state(info: ContainerStat) -> ReportState:
    """Returns the values that the container would report now."""
    return ReportState(info.put_timestamp, info.delete_timestamp, info.count_to_report, info.bytes_used)


def reported(info: ContainerStat) -> ReportState:
    return ReportState(*info.last_report)


def needs_report(info: ContainerStat) -> bool:
    return current_state(info) != reported(info)


def is_in_doubt(info: ContainerStat) -> bool:
    return reported(info) == IN_DOUBT


def is_deletion_undecided(info: ContainerStat) -> bool:
    """Returns whether a container has a deletion that may not last. The deletion of a shard is never confirmed."""
    return info.is_revived or (info.was_deleted and not is_confirmed(info.delete_timestamp) and is_root(info))


def is_acknowledged_by_all(successes: int, replicas: int) -> bool:
    return successes >= replicas


def is_acknowledged_by_majority(successes: int, replicas: int) -> bool:
    """Returns whether a majority has the report, so that no quorum read can miss it."""
    return successes >= majority(replicas)
