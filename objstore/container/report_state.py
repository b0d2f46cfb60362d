"""Pure rules that decide whether a container has to be reported to its account again.

The reported_* columns of a container's database, or the attribute that stands for them (db/container/acknowledged.py),
hold the last report that every replica of the account acknowledged. An account replica that was down has older counts,
and its replicator would push them to the others, which cannot tell which counts are newer. A container therefore keeps
reporting until all replicas have acknowledged.

A report that only some replicas may have stored sets the columns to IN_DOUBT. If the columns kept their values and the
container's counts returned to those values, no report would be due, and those replicas would keep the wrong counts
forever. See doc/formats/databases.md.

With strong consistency, an object that arrives in a deleted container is rolled back
(proxy/consistency/container_deletion.py). Its count would put the container into the account's listing meanwhile, so it
is reported only if the object remains.
"""

from __future__ import annotations

from typing import NamedTuple

from objstore.consistency.quorum import majority
from objstore.db.container.acknowledged import NEVER
from objstore.db.container.broker import ContainerStat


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


def is_acknowledged_by_all(successes: int, replicas: int) -> bool:
    return successes >= replicas


def is_acknowledged_by_majority(successes: int, replicas: int) -> bool:
    """Returns whether a majority has the report, so that no quorum read can miss it."""
    return successes >= majority(replicas)
