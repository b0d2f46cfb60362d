"""The dark-data watcher, which finds objects that appear in no listing, so that no client can find or delete them.

Dark data arises when a delete reached the container but not this replica, and the tombstone was reclaimed before this
drive returned. But an object looks the same if its row has not arrived yet, if the container's databases were lost or
are being rebuilt, or if this node is partitioned from the others. An object therefore counts as dark only if all of
these hold:

- Every primary of its container has responded from an existing database, and none has the row.
- These databases are older than the object, or record a later deletion. Otherwise they may replace lost ones.
- The object is older than grace_age, and has been on this drive for that long.
- No update for it is pending on this drive.

A 404 without timestamps means that there is no database, which is not evidence. In a sharded container, the same
must hold for the object's shard, which must not be changing. In any doubt, the object is kept. It is deleted or
quarantined only if the same process has also found it dark at least grace_age earlier.
"""

import json
import logging
import os
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from urllib.parse import quote

from objstore.backend.daemon.orphans import OrphanTimes
from objstore.backend.peers.failure import NodeFailure, name_of
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.backend.peers.queue_rows import direct_client
from objstore.backend.peers.shard_lookup import ShardLookup, ShardsUnknown
from objstore.core.errors import BadRequest
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_info import (
    SHARDING_STATE,
    created_at,
    deleted_at,
    known_policy,
    lists_objects_of,
    may_be_sharded,
    put_at,
    sharding_state,
)
from objstore.core.wire.request import of_policy
from objstore.core.wire.shard_range import ShardState
from objstore.http.client.peer_identity import current_identity
from objstore.http.status import HTTPStatus
from objstore.object.passes.watchers import DELETE, KEEP, QUARANTINE, SeenObject, WatcherContext
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime.config.settings import Settings, choice, decimal, setting
from objstore.runtime.confirmed_time import confirmed_s
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.storage.address import ObjectAddress
from objstore.storage.db.container.broker import SHARDED, UNSHARDED
from objstore.storage.drive import DriveDirectories

_CHANGING = "its shard is unknown, or is being split or merged"
_log = logging.getLogger("objstore.object.auditor")


@dataclass(frozen=True)
class DarkDataSettings(Settings):
    """[object-auditor:watcher:objstore#dark_data]"""

    action: str = setting(
        "log", choice("log", "delete", "quarantine"), "Action for an object that appears in no listing."
    )
    grace_age: float = setting("604800", decimal(0), "Age in seconds below which objects are not checked.")


class DarkData:
    """The watcher. Tests pass their own `calls` and `ring`."""

    settings_class = DarkDataSettings

    def __init__(
        self,
        options: Mapping[str, str],
        context: WatcherContext,
        *,
        calls: NodeClient | None = None,
        ring: Callable[[], Ring] | None = None,
    ) -> None:
        """Creates the watcher. Raises ValueError for invalid options."""
        self._settings, problems = DarkDataSettings.from_pairs(options)
        if problems:
            raise ValueError("; ".join(f"{item.key} = {item.value!r}: expected {item.expected}" for item in problems))
        self._context = context
        self._calls = calls or direct_client(current_identity(), "object-auditor")
        self._ring = ring or _container_ring(context)
        self._counts: Counter[str] = Counter()
        self._orphans = OrphanTimes(self._settings.grace_age)
        self._threads = DeviceThreads(1, context.devices_root)

    def start(self, mode: str) -> None:
        self._counts.clear()
        self._orphans.current(confirmed_s(self._context.clock.now().seconds))

    def see(self, seen: SeenObject) -> str:
        age_s = confirmed_s(self._context.clock.now().seconds) - seen.timestamp.seconds
        if age_s < self._settings.grace_age:
            self._counts["young"] += 1
            return KEEP
        account, container, obj = seen.address.name.split("/", 3)[1:]
        is_dark, why = self._classify(f"{account}/{container}", obj, seen)
        if is_dark and self._threads.read(
            seen.address.device, _is_row_waiting, self._context.devices_root, seen.address
        ):
            is_dark, why = False, "its row is waiting to be sent"
        if is_dark and self._settings.grace_age and seen.is_recent(self._settings.grace_age):
            is_dark, why = False, "it has arrived recently, so its row may still be on its way"
        orphan = f"{seen.address.device}/{seen.address.hash_hex}/{seen.timestamp.internal}"
        if not is_dark:
            self._orphans.forget(orphan)
            self._counts["listed" if not why else "undecided"] += 1
            if why:
                _log.debug("name=%r: cannot determine whether it is dark data: %s", seen.address.name, why)
            return KEEP
        self._counts["dark"] += 1
        action = self._settings.action
        if action != "log":
            if self._orphans.has_waited(orphan, confirmed_s(self._context.clock.now().seconds)):
                self._orphans.forget(orphan)
            else:
                action = "wait"
        _log.warning(
            "dark data: device=%s partition=%s hash=%s name=%r age_s=%.0f action=%s",
            seen.address.device, seen.address.partition, seen.address.hash_hex, seen.address.name, age_s, action,
        )  # fmt: skip
        return {"delete": DELETE, "quarantine": QUARANTINE}.get(action, KEEP)

    def end(self) -> None:
        _log.info("dark data: %s", " ".join(f"{name}={count}" for name, count in sorted(self._counts.items())))

    def _classify(self, root: str, obj: str, seen: SeenObject) -> tuple[bool, str]:
        """Returns the same as classify_object(), for a container and its shards."""
        policy_index = seen.address.policy_index
        replies = self._query_listings(root, obj, policy_index)
        verdict = self._classify_rows(replies, root, obj, policy_index)
        if verdict[0] and not any(_covers(each.headers, seen.timestamp) for each in replies if isinstance(each, Reply)):
            return False, "it is older than the databases of its container"
        return verdict

    def _classify_rows(
        self, replies: Sequence[Reply | NodeFailure], root: str, obj: str, policy_index: int
    ) -> tuple[bool, str]:
        """replies: The listings of the root."""
        if not all(isinstance(each, Reply) and sharding_state(each.headers) == SHARDED for each in replies):
            return classify_object(replies, obj, policy_index)
        if (shard := self._only_shard(root, obj)) is None:
            return False, _CHANGING
        # The root comes first, because it forwards its rows to the shard.
        evidence = [
            replace(each, headers={**each.headers, SHARDING_STATE: UNSHARDED})
            for each in replies
            if isinstance(each, Reply)
        ]
        in_shard = self._query_listings(shard, obj, policy_index)
        verdict = classify_object([*evidence, *in_shard], obj, policy_index)
        has_rows = all(isinstance(each, Reply) and each.is_success for each in in_shard)
        return (False, _CHANGING) if verdict[0] and not (has_rows and self._only_shard(root, obj) == shard) else verdict

    def _only_shard(self, root: str, obj: str) -> str | None:
        """Returns the shard of a name if all primaries of the root know no other, and otherwise None."""
        try:
            known = ShardLookup(self._calls, self._ring, self._context.secrets).of(root)
        except ShardsUnknown:
            return None
        covering = [each for each in known.ranges if each.covers(obj)]
        return covering[0].name if known.has_all and [each.state for each in covering] == [ShardState.ACTIVE] else None

    def _query_listings(self, database: str, obj: str, policy_index: int) -> list[Reply | NodeFailure]:
        ring = self._ring()
        partition = ring.partition(self._context.secrets.digest(*database.split("/")))
        name = quote(obj.encode("utf-8", "surrogateescape"), safe="")
        path = f"/{partition}/{quoted(database)}?format=json&{OF_VERSIONS}=true&limit=1&prefix={name}"
        headers = [of_policy(policy_index), ("X-Timestamp", self._now)]
        return self._calls.request_all(ring.primaries(partition), "GET", path, headers)

    @property
    def _now(self) -> str:
        return self._context.clock.now().internal


def classify_object(replies: Sequence[Reply | NodeFailure], obj: str, policy_index: int) -> tuple[bool, str]:
    """Returns whether the object is dark, and the reason if that cannot be determined. Pure.

    replies: Listings with the object's name as the prefix and a limit of 1. If the object has a row, that row is the
    one listed.
    """
    if not replies:
        return False, "its container has no primaries"
    unsure = ""
    for reply in replies:
        names, problem = _listed(reply, policy_index)
        if obj in names:
            return False, ""
        unsure = unsure or problem
    return not unsure, unsure


def _covers(headers: Mapping[str, str], written: Timestamp) -> bool:
    """Returns whether a container's database existed at a time, or records a deletion of the container since then."""
    return min(created_at(headers), put_at(headers)) <= written or deleted_at(headers) > written


def _listed(reply: Reply | NodeFailure, policy_index: int) -> tuple[list[object], str]:
    """Returns the names in a listing, and the reason if the response is not evidence."""
    if isinstance(reply, NodeFailure):
        return [], reply.reason
    where = name_of(reply.node)
    headers = reply.headers
    if reply.status == HTTPStatus.NOT_FOUND:
        known = known_policy(headers)
        if known is None:
            return [], f"{where} has no database of its container"
        if known != policy_index:
            return [], f"{where} reports its container as deleted in another policy"
        return [], ""
    if not reply.is_success:
        return [], f"{where}: {reply.status}"
    if may_be_sharded(headers):
        return [], f"{where}: its container is being sharded"
    if not lists_objects_of(headers, policy_index):
        return [], f"{where}: no listing of its policy's objects"
    try:
        return _names(reply.body), ""
    except BadRequest as error:
        return [], f"{where}: {error.reason}"


def _names(body: bytes) -> list[object]:
    """Returns the names in a JSON listing. Raises BadRequest if the body is not one."""
    try:
        found = json.loads(body or b"[]")
    except ValueError, RecursionError:
        raise BadRequest("the response is not JSON") from None
    if not isinstance(found, list) or not all(isinstance(item, dict) for item in found):
        raise BadRequest("the response is not a listing")
    return [item.get("name") for item in found]


def _is_row_waiting(devices_root: str, address: ObjectAddress) -> bool:
    """Returns whether the object has an async pending on its drive. Returns True if that cannot be determined."""
    directory = f"{DriveDirectories(f'{devices_root}/{address.device}').pending(address.policy_index)}/{address.suffix}"
    try:
        return any(name.startswith(address.hash_hex) for name in os.listdir(directory))
    except FileNotFoundError, NotADirectoryError:
        return False
    except OSError:
        return True


def _container_ring(context: WatcherContext) -> Callable[[], Ring]:
    ring = ReloadingRing(context.swift_dir / "container.ring.gz")
    return lambda: ring.current
