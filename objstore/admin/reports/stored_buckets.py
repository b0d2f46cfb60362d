"""The size and the creator of every bucket, from the container databases on all nodes.

Of the replicas of a database, the one with the latest creation or deletion counts, and among those the median size. The
sizes follow the objects with the delay of the container updater, which merges the pending rows.
"""

import time
from collections import Counter
from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import unquote

from objstore.admin.fan_out import query_other_nodes
from objstore.admin.reports.stored_totals import GRACE_S, RESPONSE_TIMEOUT_S, SCAN_S, local_drives
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.policy import STANDARD_CLASS
from objstore.core.rate_limits import BUCKET, USER
from objstore.core.stubs import BODIES_ACCOUNT, BodyContainer
from objstore.core.usage import CLASS, CREATOR_SYSMETA, StoredSize, summed
from objstore.proxy.authz.request_parser import visible_container
from objstore.proxy.authz.s3_acl import owner_of
from objstore.runtime.clock import SystemClock
from objstore.runtime.concurrency.timed_calls import call_on_drives
from objstore.runtime.disk import presence
from objstore.storage.db import metadata, on_disk
from objstore.storage.db.container.stat import read_totals
from objstore.storage.db.location import CONTAINERS, Location
from objstore.storage.db.replication.summary import unbuilt_stat_of
from objstore.storage.db.scanner import DatabaseScanner, UnreadableDatabase, read_file
from objstore.storage.db.usage_ledger import UsageRows

_BUSY_TIMEOUT_S = 0.5
_OWN_SCAN_S = 10.0
"""The deadline for the caller's own drives. A command has no earlier results, unlike the agents of other nodes."""
_REPORTED_MAX = 20_000
"""The most containers that a node reports, so that its response stays within the limit of an agent's report."""


class ContainerSize(NamedTuple):
    """One replica of a container's database. `changed` is the timestamp of its latest creation or deletion."""

    account: str
    container: str
    changed: str
    is_deleted: bool
    stored_bytes: int
    objects: int
    creator: str


class StoredBuckets(NamedTuple):
    """The StoredSize by kind and name, the creator of each bucket, and what is not included."""

    sizes: UsageRows
    creators: dict[str, str]
    notes: list[str]
    classes: Mapping[str, Mapping[str, int]]
    """The bytes of each bucket that has any in the policies of storage classes, by class."""


def cluster_buckets(directory: ClusterDirectory) -> StoredBuckets:
    """Raises DomainError, ConfigError or OSError if the nodes cannot be determined."""
    others = query_other_nodes(
        directory, lambda client, node: _parsed(client.report(node, "buckets")), RESPONSE_TIMEOUT_S
    )
    reports = [_local(directory, _OWN_SCAN_S), *others.good.values()]
    notes = [f"The drives of node {name} are not included: {problem}" for name, problem in others.problems.items()]
    if not all(is_complete for _, is_complete in reports):
        notes.append("Not all databases could be read in time, so stored sizes may be missing.")
    return buckets_of(each for replicas, _ in reports for each in replicas)._replace(notes=notes)


def buckets_of(replicas: Iterable[ContainerSize]) -> StoredBuckets:
    """Combines replicas. The bytes of a hidden container, such as that of versions, count for its bucket."""
    by_name: dict[tuple[str, str], list[ContainerSize]] = {}
    for each in replicas:
        by_name.setdefault((each.account, each.container), []).append(each)
    rows, creators = [], {}
    classes: dict[str, Counter[str]] = {}
    for (account, container), known in by_name.items():
        latest = max(each.changed for each in known)
        current = sorted(each for each in known if each.changed == latest)
        chosen, bucket = current[len(current) // 2], visible_container(container)
        if chosen.is_deleted:
            continue
        if account == BODIES_ACCOUNT:  # The rows of the stubs have counted these bytes for the bucket.
            held = BodyContainer.parse(container)
            if chosen.stored_bytes:
                classes.setdefault(f"{held.account}/{bucket}", Counter())[held.storage_class] += chosen.stored_bytes
            continue
        name = f"{account}/{bucket}"
        rows.append((name, StoredSize(chosen.stored_bytes, chosen.objects if bucket == container else 0)))
        if bucket == container:
            creators[name] = max(each.creator for each in known if not each.is_deleted) or owner_of(account)
    buckets = summed(row for row in rows if row[0] in creators)
    users = summed((creators[name], size) for name, size in buckets.items())
    placed = [(name, (size,)) for own in classes.values() for name, size in own.items()]
    rest = [
        (STANDARD_CLASS, (max(0, size[0] - sum(classes.get(name, {}).values())),)) for name, size in buckets.items()
    ]
    return StoredBuckets({BUCKET: buckets, USER: users, CLASS: summed(placed + rest)}, creators, [], classes)


def buckets_report(directory: ClusterDirectory) -> dict[str, Any]:
    """Returns the report that this node sends to other nodes."""
    replicas, is_complete = _local(directory, SCAN_S)
    largest = sorted(set(replicas), key=lambda each: -each.stored_bytes)
    return {"containers": largest[:_REPORTED_MAX], "is_complete": is_complete and len(largest) <= _REPORTED_MAX}


def _parsed(report: Fields) -> tuple[list[ContainerSize], bool]:
    """Parses the result of buckets_report(). Raises BadFields."""
    try:
        replicas = [
            ContainerSize(str(account), str(name), str(changed), bool(is_deleted), int(size), int(count), str(creator))
            for account, name, changed, is_deleted, size, count, creator, *_ in report.plain()["containers"]
        ]
    except KeyError, TypeError, ValueError:
        raise BadFields("buckets: expected seven values for each container") from None
    return replicas, report.truth("is_complete")


def _local(directory: ClusterDirectory, scan_s: float) -> tuple[list[ContainerSize], bool]:
    drives, until_s = local_drives(directory, "container"), time.monotonic() + scan_s
    results = call_on_drives({str(each): partial(_of_drive, each, until_s) for each in drives}, scan_s + GRACE_S)
    is_complete = len(results) == len(set(drives)) and all(is_complete for _, is_complete in results.values())
    return [each for replicas, _ in results.values() for each in replicas], is_complete


def _of_drive(drive: Path, until_s: float) -> tuple[list[ContainerSize], bool]:
    found: list[ContainerSize] = []
    is_complete = True
    try:
        for partition in on_disk.partitions(str(drive), CONTAINERS):
            for location in on_disk.locations(str(drive), CONTAINERS, partition):
                if time.monotonic() > until_s:
                    return found, False
                try:
                    found += filter(None, [_scanner.result(location)])
                except UnreadableDatabase:
                    is_complete = False
        return found, is_complete and presence.is_usable_dir(drive)
    except OSError:
        return found, False


def _size_of(location: Location) -> ContainerSize | None:
    """Returns None for a container of the system that has no bodies. Raises UnreadableDatabase or OSError."""
    if (info := unbuilt_stat_of(location)) is None:
        if not (files := location.files()):
            return None
        info = read_file(files[0], read_totals, _BUSY_TIMEOUT_S)  # During sharding, the older file has the rows.
    if info.account.startswith(".") and info.account != BODIES_ACCOUNT:
        return None
    try:
        stored = {name.lower(): value for name, value in metadata.live(metadata.parse(info.metadata))}
    except ValueError as error:
        raise UnreadableDatabase(f"{location.directory}: {error}") from None
    changed, creator = max(info.put_timestamp, info.delete_timestamp), unquote(stored.get(CREATOR_SYSMETA, ""))
    return ContainerSize(
        info.account, info.container, changed, info.is_deleted, info.bytes_used, info.listed_count, creator
    )


_scanner = DatabaseScanner(_size_of, SystemClock())
"""A process that reports repeatedly opens only the databases that have changed."""
