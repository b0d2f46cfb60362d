"""The number of buckets, objects and bytes in the whole cluster, from the account databases on all nodes.

Each node reports totals by account partition. The replicas of a partition count once, with the largest of their totals.
The numbers follow the objects with the delay of the container updater.
"""

import time
from collections.abc import Iterable
from functools import partial, reduce
from pathlib import Path
from typing import Any

import apsw

from objstore.admin.fan_out import query_other_nodes
from objstore.admin.rings import RingAdmin
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.drive_contents import partitions_in
from objstore.cluster.strict_json import BadFields, Fields
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk import presence
from objstore.storage.db.account.totals import StoredTotals, account_totals
from objstore.storage.db.connection import Busy
from objstore.storage.db.errors import MissingStat

SCAN_S = 2.0
"""The deadline for reading the databases of a node. A node with more accounts reports those that it has read."""
RESPONSE_TIMEOUT_S = 4.0
"""The deadline for all other nodes together."""
GRACE_S = 1.0

Partitions = dict[str, StoredTotals]


def cluster_totals(directory: ClusterDirectory) -> dict[str, Any]:
    """Returns `buckets`, `objects`, `bytes`, and `is_complete`, which is false if any database was not read.

    Raises DomainError, ConfigError or OSError if the nodes cannot be determined.
    """
    others = query_other_nodes(
        directory, lambda client, node: _parsed(client.report(node, "totals")), RESPONSE_TIMEOUT_S
    )
    partitions, is_complete = _merged([_local(directory), *others.good.values()])
    total = reduce(StoredTotals.plus, partitions.values(), StoredTotals())
    return {**total._asdict(), "is_complete": is_complete and not others.problems}


def totals_report(directory: ClusterDirectory) -> dict[str, Any]:
    """Returns the report that this node sends to other nodes."""
    partitions, is_complete = _local(directory)
    return {"partitions": partitions, "is_complete": is_complete}


def _parsed(report: Fields) -> tuple[Partitions, bool]:
    """Parses the result of totals_report(). Raises BadFields."""
    try:
        rows = report.object("partitions").plain().items()
        return {name: StoredTotals(*map(int, numbers)) for name, numbers in rows}, report.truth("is_complete")
    except TypeError, ValueError:
        raise BadFields("totals: expected three numbers for each partition") from None


def local_drives(directory: ClusterDirectory, ring: str) -> list[Path]:
    """Returns this node's drives in a ring."""
    rings = RingAdmin(directory)
    return [
        server.devices / device.device
        for server in rings.servers
        for device in rings.rings[ring].devices
        if device is not None and (device.ip, device.port) == server.address
    ]


def _local(directory: ClusterDirectory) -> tuple[Partitions, bool]:
    """Reads the local drives of the account ring concurrently."""
    drives, until_s = local_drives(directory, "account"), time.monotonic() + SCAN_S
    results = call_with_timeout({drive: partial(_of_drive, drive, until_s) for drive in drives}, SCAN_S + GRACE_S)
    return _merged(results.get(drive, ({}, False)) for drive in drives)


def _of_drive(drive: Path, until_s: float) -> tuple[Partitions, bool]:
    found: Partitions = {}
    top, is_complete = drive / "accounts", True
    try:
        for name in partitions_in(top) if presence.is_dir(top) else ():
            for file in (top / name).glob("*/*/*.db"):
                if time.monotonic() > until_s:
                    return found, False
                try:
                    found[name] = found.get(name, StoredTotals()).plus(account_totals(str(file)))
                except apsw.Error, Busy, MissingStat:
                    is_complete = False
    except OSError:
        return found, False
    return found, is_complete and presence.is_usable_dir(drive)


def _merged(results: Iterable[tuple[Partitions, bool]]) -> tuple[Partitions, bool]:
    found: Partitions = {}
    all_complete = True
    for partitions, is_complete in results:
        all_complete &= is_complete
        for name, totals in partitions.items():
            found[name] = max(totals, found.get(name, totals))
    return found, all_complete
