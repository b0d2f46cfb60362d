"""The state of a container: the headers of a container server's response to HEAD and GET.

    X-Backend-Timestamp             the creation of the database; these four are internal timestamps
    X-Backend-Put-Timestamp         the last PUT of the container
    X-Backend-Delete-Timestamp      the last DELETE
    X-Backend-Status-Changed-At     the last change of its existence or its policy
    X-Backend-Storage-Policy-Index

A 404 has these headers too. They describe the deleted container, or are all zero, with policy 0, if there is no
database. A HEAD that asks for the digest (consistency/times.py) also learns whether the deleted container has rows:

    X-Backend-Objstore-Has-Rows: yes         they have arrived too late, or the time of the deletion is damaged

Every other response also has:

    X-Container-Object-Count, X-Container-Bytes-Used, X-Timestamp, X-Put-Timestamp
    X-Container-Read, -Write, -Sync-Key, -Sync-To, X-Versions-Location, X-Container-Meta-…, X-Container-Sysmeta-…
    X-Backend-Objstore-Entry-Count           in a bucket with entries: all live rows, whether or not they are listed
    X-Backend-Objstore-Had-Entries: yes      a deleted bucket with native versions exists only because of late rows
    X-Backend-Sharding-State                 unless this is unsharded, rows may be in the databases of shards
    X-Backend-Objstore-Has-Shards: yes       this replica's state is unsharded, but sharding has begun elsewhere
    X-Backend-Record-Type                    in a listing: object, or shard for ranges
    X-Backend-Record-Storage-Policy-Index    in a listing: the policy of the listed objects
    X-Backend-Objstore-Policy-Usage          during a move to another policy: index=objects/bytes of each, as in
                                             0=12/4096 1=3/512
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from objstore.core.bucket_move import MOVE_HEADER, parse_move
from objstore.core.entries import HAS_ENTRIES
from objstore.core.http.headers import title
from objstore.core.info import SHARDED_STATES, ContainerInfo
from objstore.core.timestamp import ZERO, Timestamp, http_date
from objstore.core.wire.account_update import AccountUpdate
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_change import POSTED, is_confirmed
from objstore.core.wire.container_update import UNSHARDED
from objstore.core.wire.header_values import count, headers_with_prefix
from objstore.core.wire.incomplete import LACKS_ROWS
from objstore.core.wire.request import DAMAGED, POLICY_INDEX, of_policy

SHARDING_STATE = "x-backend-sharding-state"
HAS_SHARDS = "x-backend-objstore-has-shards"
SHARD_GENERATION = "x-backend-objstore-shard-generation"
ENTRY_COUNT = "x-backend-objstore-entry-count"
ENTRIES_HEADER = f"x-container-sysmeta-{HAS_ENTRIES}"
"""The metadata of a bucket whose versions have the native format."""
HAD_ENTRIES = "x-backend-objstore-had-entries"
HAS_ROWS = "x-backend-objstore-has-rows"
UNUSED = "x-backend-objstore-unused"
"""The proxy adds this header to the result of a quorum read in which all members have reported no database."""
_CREATED, _PUT = "x-backend-timestamp", "x-backend-put-timestamp"
DELETED = "x-backend-delete-timestamp"
_POLICY_USAGE = "x-backend-objstore-policy-usage"
_USAGE_ITEM = re.compile(r"([0-9]{1,18})=([0-9]{1,20})/([0-9]{1,20})")
_MOVE = MOVE_HEADER.lower()
RECORD_TYPE = "x-backend-record-type"
RECORD_POLICY = "x-backend-record-storage-policy-index"


class ContainerTimestamps(NamedTuple):
    """The timestamps and policy that one replica has for a container. Timestamps are in internal form, as text."""

    created_at: str = ZERO.internal
    put_timestamp: str = ZERO.internal
    delete_timestamp: str = ZERO.internal
    status_changed_at: str = ZERO.internal
    policy_index: int = 0

    def headers(self) -> dict[str, str]:
        return {
            _CREATED: self.created_at,
            _PUT: self.put_timestamp,
            DELETED: self.delete_timestamp,
            "x-backend-status-changed-at": self.status_changed_at,
            POLICY_INDEX: str(self.policy_index),
        }


NO_DATABASE = ContainerTimestamps()


def usage(object_count: int, bytes_used: int) -> dict[str, str]:
    return {"x-container-object-count": str(object_count), "x-container-bytes-used": str(bytes_used)}


def policy_usage(counts: Mapping[int, tuple[int, int]]) -> dict[str, str]:
    """Returns the header for the (objects, bytes) of each policy."""
    return {_POLICY_USAGE: " ".join(f"{index}={objects}/{size}" for index, (objects, size) in counts.items())}


def usage_by_policy(headers: Mapping[str, str]) -> dict[int, tuple[int, int]]:
    """Returns the (live rows, bytes) of each policy in which the container has objects."""
    if _POLICY_USAGE not in headers:
        info = decode(0, headers)
        return {info.policy_index: (info.entry_count, info.bytes_used)}
    found = _USAGE_ITEM.findall(headers[_POLICY_USAGE])
    return {int(index): (int(objects), int(size)) for index, objects, size in found}


def decode(status: int, headers: Mapping[str, str]) -> ContainerInfo:
    return ContainerInfo(
        status=status,
        object_count=count(headers, "x-container-object-count"),
        bytes_used=count(headers, "x-container-bytes-used"),
        policy_index=count(headers, POLICY_INDEX),
        read_acl=headers.get("x-container-read"),
        write_acl=headers.get("x-container-write"),
        sync_key=headers.get("x-container-sync-key"),
        sync_to=headers.get("x-container-sync-to"),
        versions=headers.get("x-versions-location"),
        sharding_state=sharding_state(headers),
        was_deleted=was_deleted(headers),
        meta=headers_with_prefix(headers, "x-container-meta-"),
        sysmeta=headers_with_prefix(headers, "x-container-sysmeta-"),
        move=parse_move(headers.get(_MOVE)),
        shard_generation=headers.get(SHARD_GENERATION, ""),
        entry_count=count(headers, ENTRY_COUNT),
        had_entries=HAD_ENTRIES in headers,
        is_unused=UNUSED in headers,
        is_damaged=DAMAGED in headers,
        lacks_rows=LACKS_ROWS in headers,
        last_put=headers.get(_PUT, "").partition("_")[0],
        last_deletion=headers.get(DELETED, "").partition("_")[0],
        is_deletion_confirmed=is_confirmed(headers.get(DELETED, "")),
    )


def was_deleted(headers: Mapping[str, str]) -> bool:
    """Returns whether the container's last DELETE is later than its last PUT."""
    return headers.get(DELETED, "") > headers.get(_PUT, "")


def last_modified(headers: Mapping[str, str]) -> str | None:
    """Returns the HTTP date of the last POST if that followed the last PUT; None if Last-Modified is already right."""
    if POSTED not in headers:
        return None
    posted = timestamp_in(headers, POSTED)
    return http_date(posted.ceil_seconds) if posted > put_at(headers) else None


def created_at(headers: Mapping[str, str]) -> Timestamp:
    return timestamp_in(headers, _CREATED)


def put_at(headers: Mapping[str, str]) -> Timestamp:
    return timestamp_in(headers, _PUT)


def deleted_at(headers: Mapping[str, str]) -> Timestamp:
    return timestamp_in(headers, DELETED)


def row(headers: Mapping[str, str]) -> AccountUpdate:
    """Returns the container's row for its account."""
    info = decode(0, headers)
    put, deleted = put_at(headers), deleted_at(headers)
    never_or_when = deleted.internal if deleted.is_set() else "0"
    # An account takes a deleted container without objects for gone.
    object_count = info.object_count or int(info.entry_count > 0 and info.was_deleted)
    return AccountUpdate(put.internal, never_or_when, object_count, info.bytes_used, info.policy_index)


def settings(info: ContainerInfo) -> list[tuple[str, str]]:
    """Returns the headers of a PUT that restores all of the container's settings."""
    values = {
        "X-Container-Read": info.read_acl,
        "X-Container-Write": info.write_acl,
        "X-Container-Sync-Key": info.sync_key,
        "X-Container-Sync-To": info.sync_to,
        "X-Versions-Location": info.versions,
    }
    return [
        *((name, value) for name, value in values.items() if value is not None),
        *((title(f"x-container-meta-{name}"), value) for name, value in info.meta.items()),
        *((title(f"x-container-sysmeta-{name}"), value) for name, value in info.sysmeta.items() if name != "closed"),
        of_policy(info.policy_index),
    ]


def known_policy(headers: Mapping[str, str]) -> int | None:
    """Returns the container's policy, or None if the server has no database or does not report the policy."""
    index = headers.get(POLICY_INDEX, "")
    has_database = headers.get(_CREATED, ZERO.internal) != ZERO.internal
    return int(index) if has_database and index.isascii() and index.isdigit() and len(index) < 10 else None


def sharding_state(headers: Mapping[str, str]) -> str:
    """Returns the state of the container as a whole, which can be ahead of that of the responding replica."""
    return "sharding" if HAS_SHARDS in headers else headers.get(SHARDING_STATE, "unsharded")


def is_sharded(headers: Mapping[str, str]) -> bool:
    """Returns whether the rows are in the databases of shards, or are being moved there."""
    return sharding_state(headers) in SHARDED_STATES


def may_be_sharded(headers: Mapping[str, str]) -> bool:
    return sharding_state(headers) not in UNSHARDED


def lists_objects_of(headers: Mapping[str, str], policy_index: int) -> bool:
    """Returns whether a listing contains objects of this policy. A missing header counts as a match."""
    policy = headers.get(RECORD_POLICY, str(policy_index))
    return headers.get(RECORD_TYPE, "object") == "object" and policy == str(policy_index)
