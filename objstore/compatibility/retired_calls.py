"""The released calls of the servers and daemons, for changed_calls.py, and the definitions that went with them."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Container, Mapping
from inspect import signature
from typing import Any
from urllib.parse import unquote

from objstore.client.exchange import BlockingResponse, StreamingResponse
from objstore.core.bucket_move import BucketMove
from objstore.core.events.rules import NotificationRule, matching_rules
from objstore.core.part_power import HASH_BITS
from objstore.db.account.broker import AccountPolicyUsage
from objstore.db.container.moved import move_in
from objstore.proxy.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.disk.sql import Connection
from objstore.storage.address import ObjectAddress
from objstore.storage.files.places import ObjectPlaces

_Current = Callable[..., Any]


def account_state(current: _Current, self: Any, info: Any, policies: Mapping[int, AccountPolicyUsage]) -> None:
    totals = (sum(getattr(each, name) for each in policies.values()) for name in AccountPolicyUsage.__match_args__)
    current(self, info, policies, AccountPolicyUsage(*totals))


def object_expirer(current: _Current, *args: Any, **kwargs: Any) -> None:
    call = signature(current).bind(*args, **kwargs)
    call.arguments["together"] = _UnshardedExpiry(call.arguments["together"])
    current(*call.args, **call.kwargs)


class _UnshardedExpiry:
    """Wraps a BatchExpiry that knows no shards. The expirer sends the tasks without a result through the proxy."""

    def __init__(self, released: Any) -> None:
        self._released = released

    def expire(self, tasks: Mapping[Any, int], now_s: float, sharded: Container[tuple[str, str]]) -> Any:
        unsharded = {task: policy for task, policy in tasks.items() if (task.account, task.container) not in sharded}
        return self._released.expire(unsharded, now_s)


def is_in_sync(current: _Current, self: Any, partition: str) -> Any:
    """Asks about the partition's first hash, as the drive's sync state numbers the partitions."""
    state = self._sync_state.ballot(self._name)
    first = (int(partition) << HASH_BITS) // state.count if state is not None and state.count else 0
    return current(self, ObjectAddress(self._name, partition, 0, "", f"{first:08x}"))


def is_in_doubt(
    current: _Current, services: Services, requests: Any, replies: Any, rows: RingLocation, *, is_shard: bool = False
) -> Any:
    if is_shard:
        services.refresh_members(rows)
    return current(services, requests, replies, rows)


def is_on_majority(services: Services, rows: RingLocation, with_row: Collection[ReplicaLocation]) -> bool:
    """Returns whether these members are all replicas of the database, or a quorum of those that count."""
    return len(with_row) >= len(rows.members) or services.is_row_quorum(rows, with_row)


def batchable_plan(
    current: _Current, self: Any, requests: Any, method: str, headers: Any, name: str, policy_index: int, rows: Any
) -> None:
    current(self, requests, method, headers, name, policy_index, {unquote(rows.path.split("/", 2)[2]): rows})


plan_rows = property(lambda plan: next(iter(plan.databases.values())))


def complete_row(current: _Current, self: Any, with_row: Any, stored: Any, etag: str, method: str = "") -> Any:
    return current(self, {next(iter(self._plan.databases)): with_row}, stored, etag, method)


def file_partition(
    current: _Current, self: Any, fs: Any, secrets: Any, clock: Any, path: str, address: Any, quarantine: Any, lock: Any
) -> None:
    places = ObjectPlaces(fs, clock, os.path.dirname(os.path.dirname(path)), address.policy_index, lambda: None)
    current(self, fs, secrets, clock, path, address, quarantine, lock, places)


def packed_writer(current: _Current, self: Any, engine: Any, drive: Any, address: Any, is_new: bool) -> None:
    """`is_new` was only a hint that saved a system call."""
    current(self, engine, drive, address)


def new_response(cls: type, *args: Any, **kwargs: Any) -> object:
    """StreamingResponse has become a protocol, and its released implementation is BlockingResponse."""
    return BlockingResponse(*args, **kwargs) if cls is StreamingResponse else object.__new__(cls)


def matching_rule(sysmeta: Mapping[str, str], event: str, key: str) -> NotificationRule | None:
    """Returns the first rule that an event matches. Raises ValueError if the stored rules are damaged."""
    return next(iter(matching_rules(sysmeta, event, key)), None)


def read_move(connection: Connection) -> BucketMove | None:
    row = connection.execute("SELECT metadata FROM container_info").fetchone()
    return None if row is None else move_in(row[0])


def is_growing(ring: Ring) -> bool:
    """Returns whether the partition power is being increased."""
    return ring.next_part_power is not None
