"""A round, in which a site records its own changes, applies those of the other site, and releases its buckets."""

import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Protocol

from objstore.admin.site import channel
from objstore.admin.site.buckets import ID_FIELD, AccountItems, AppliedDifferently, BucketItems, with_short_account
from objstore.admin.site.identities import ConfigurationItem, IamItems, is_key_field
from objstore.admin.site.ledger import (
    SHARD_COUNT,
    FieldValues,
    LedgerItem,
    LedgerShard,
    merged,
    observed,
    parse_shard,
    shard_of,
    values_of,
)
from objstore.admin.site.objects import BucketProgress, SiteObjects
from objstore.admin.site.safeguards import bucket_safeguards
from objstore.admin.site.store import SiteConflict, SiteStore
from objstore.core.errors import DomainError
from objstore.core.site import json_digest
from objstore.http.wsgi.internal_client import ListingFailed
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.site import STANDBY, SitePairing

USERS = "users"
FAILURES = (DomainError, ConfigError, ListingFailed, OSError)


class LeaseLost(Exception):
    """Another node may be running the rounds."""


class _Items(Protocol):
    def read(self, name: str, known: FieldValues) -> FieldValues | None:
        """Returns the item's fields, or None if it is absent although nothing shows that it was deleted."""

    def write(self, name: str, before: FieldValues, after: FieldValues) -> None: ...


@dataclass(slots=True)
class RoundResult:
    """point_s: As in SiteReport.
    has_applied: This site has everything in the other's ledger.
    has_reached_all: The replication of every bucket has responded.
    backlog_s: As in SiteReport.
    safeguards: Those of the buckets.
    """

    point_s: float | None
    has_applied: bool = True
    has_reached_all: bool = True
    has_changed: bool = False
    behind: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    backlog_s: float = 0.0
    safeguards: list[str] = field(default_factory=list)


class SiteRounds:
    """The ledgers of both sites, in the node that holds the lease. Methods raise one of FAILURES, or LeaseLost.

    digests, their_digests: Those of the stored shards, and of the other site's when they were fetched.
    item_count: The number of items that the last round has read.
    """

    def __init__(self, store: SiteStore, keep_lease: Callable[[], None]) -> None:
        self._store, self._keep_lease = store, keep_lease
        self._iam, self._accounts = IamItems(store), AccountItems(store)
        self._buckets, self._objects = BucketItems(store, keep_lease), SiteObjects(store)
        self._kinds: dict[str, _Items] = {
            USERS: ConfigurationItem(store),
            "iam": self._iam,
            "account": self._accounts,
            "bucket": self._buckets,
        }
        stored = [store.read(index) for index in range(SHARD_COUNT)]
        self._ours, self._etags = [parse_shard(each) for each, _ in stored], [etag for _, etag in stored]
        self._theirs: list[LedgerShard] = [{} for _ in stored]
        self._changed: set[int] = set()
        self.digests, self.their_digests = list(map(json_digest, self._ours)), list(map(json_digest, self._theirs))
        self.item_count = 0
        self._listed_s: float | None = None
        self._absent_s: dict[str, float] = {}
        """For a new bucket, a time at which it did not exist yet."""

    def fetch(self, pairing: SitePairing, digests: list[str]) -> None:
        for index, digest in enumerate(digests):
            if digest != self.their_digests[index]:
                self._theirs[index] = parse_shard(channel.call(pairing, {"do": "shard", "index": index}, 20.0)["shard"])
                self.their_digests[index] = json_digest(self._theirs[index])
                self._keep_lease()

    def run(self, pairing: SitePairing, *, is_first: bool, refills: bool) -> RoundResult:
        """is_first: The ledger is from an earlier pairing, and a bucket's deletion since then may have left no trace.
        refills: Request a comparison of every bucket's objects.
        """
        began_s = time.time()
        result = RoundResult(began_s)
        default_s = math.inf if pairing.role == STANDBY else 0.0
        self._buckets.purge_before_s = default_s if pairing.diverged_s is None else pairing.diverged_s
        self._buckets.shared_before_s = pairing.shared_before_s
        self._buckets.standby_period = f"{pairing.id} {pairing.active_epoch}" if pairing.role == STANDBY else ""
        current = self._observe(pairing, result, is_first)
        self._listed_s, self.item_count = result.point_s, len(current)
        # New keys come last, after every restriction that was recorded with them.
        may_add_keys = self._apply(current, result, with_keys=False)
        if may_add_keys:
            self._apply({name: current[name] for name in current if not name.startswith("bucket/")}, result)
        self._save(result)
        self._release(pairing, result, refills)
        result.safeguards = list(bucket_safeguards(self._buckets.infos))
        return result

    def _observe(self, pairing: SitePairing, result: RoundResult, is_first: bool) -> dict[str, FieldValues]:
        """Stamps this site's changes. Returns the fields of the items that could be read, with the identities first."""
        current = {}
        for name in self._names(result):
            item = self._ours[shard_of(name)].get(name, {})
            known, is_read = values_of(item), False
            with self._reporting(name, result):
                found, is_read = self._kinds[name.partition("/")[0]].read(name, known), True
            if not is_read:
                result.point_s = None
                result.has_applied &= merged(*self._items(name)) == item
                continue
            current[name] = found or {}
            found = current[name] if is_first and ID_FIELD in known else found
            if found is not None and found != known:
                if found.get(ID_FIELD) != known.get(ID_FIELD):
                    item = observed(item, {}, pairing.active_epoch)
                    self._absent_s[name] = (self._listed_s or 0.0) if ID_FIELD in found else 0.0
                self._put(name, observed(item, found, pairing.active_epoch))
        return current

    def _names(self, result: RoundResult) -> Iterator[str]:
        """Yields the identities before the listing of buckets, which thus has every setting that preceded a key."""
        known = sorted({name for shard in (*self._ours, *self._theirs) for name in shard})
        yield USERS
        yield from sorted({*self._iam.names(), *(name for name in known if name.startswith("iam/"))})
        accounts, notes = self._accounts.names()
        result.problems += notes
        accounts |= {f"account/{name.split('/')[1]}" for name in known if name.startswith(("account/", "bucket/"))}
        yield from sorted(accounts)
        buckets = {name for name in known if name.startswith("bucket/") and self._is_alive(name)}
        for account in accounts:
            listed = None
            with self._reporting(account, result):
                listed = self._buckets.names(account.partition("/")[2])
            buckets.update(listed or ())
            result.point_s = None if listed is None else result.point_s
        yield from sorted(buckets)

    def _is_alive(self, name: str) -> bool:
        ours, theirs = self._items(name)
        return bool(values_of(ours)) or merged(ours, theirs) != ours

    def _apply(self, current: dict[str, FieldValues], result: RoundResult, *, with_keys: bool = True) -> bool:
        """Applies the merge of both ledgers. Returns False if an item has failed that may succeed in the next round."""
        is_done = result.has_applied
        for name, before in current.items():
            ours, theirs = self._items(name)
            if not with_keys:
                theirs = {
                    key: each
                    for key, each in theirs.items()
                    if each.value is None or key in before or not is_key_field(key)
                }
            item, is_applied = merged(ours, theirs), False
            with self._reporting(name, result):
                try:
                    if (after := values_of(item)) != before:
                        result.has_changed = True
                        self._kinds[name.partition("/")[0]].write(name, before, after)
                except AppliedDifferently as difference:
                    result.notes.append(f"{_label(name)}: {difference}")
                except SiteConflict as error:
                    result.problems.append(f"{_label(name)}: {error}")
                    result.has_applied = False
                    continue
                current[name], is_applied = after, True
                self._put(name, item)
            is_done &= is_applied
        result.has_applied &= is_done
        return is_done

    def _save(self, result: RoundResult) -> None:
        for index in sorted(self._changed):
            self._keep_lease()
            self._etags[index] = self._store.write(index, self._ours[index], self._etags[index])
            self.digests[index], result.has_changed = json_digest(self._ours[index]), True
        self._changed.clear()

    def _release(self, pairing: SitePairing, result: RoundResult, refills: bool) -> None:
        """Lets the objects of each bucket follow whose settings the other site has, and finds their recovery point."""
        self._objects.register(pairing)
        bytes_per_s = self._objects.bandwidth(pairing)
        for name, ours in sorted(item for shard in self._ours for item in shard.items()):
            is_there = self._items(name)[1] == ours
            if not is_there:
                result.behind.append(f"{_label(name)}: changes are waiting")
            if not name.startswith("bucket/") or ID_FIELD not in values_of(ours):
                continue
            progress = None
            with self._reporting(name, result):
                if (info := self._buckets.infos.get(name)) is not None:
                    path = name.partition("/")[2]
                    if pairing.role == STANDBY and not self._items(name)[1]:
                        self._objects.mark_unshared(pairing, path, info)
                    progress = self._objects.follow(pairing, path, info, may_send=is_there, refills=refills)
            result.has_reached_all &= progress is not None
            point_s, backlog, problem, pending_bytes = progress or BucketProgress()
            result.backlog_s += pending_bytes / bytes_per_s if bytes_per_s else 0.0
            result.behind += [f"{_label(name)}: {backlog}"] if backlog else []
            result.problems += [f"{_label(name)}: {problem}"] if problem else []
            result.point_s = min(result.point_s or 0.0, max(point_s or 0.0, self._absent_s.get(name, 0.0))) or None

    def _items(self, name: str) -> tuple[LedgerItem, LedgerItem]:
        index = shard_of(name)
        return self._ours[index].get(name, {}), self._theirs[index].get(name, {})

    def _put(self, name: str, item: LedgerItem) -> None:
        if item != self._items(name)[0]:
            self._ours[shard_of(name)][name] = item
            self._changed.add(shard_of(name))

    @contextmanager
    def _reporting(self, name: str, result: RoundResult) -> Iterator[None]:
        """Records the failure of one item, which blocks no other."""
        self._keep_lease()
        try:
            yield
        except FAILURES as error:
            result.problems.append(f"{_label(name)}: {error}")


def _label(name: str) -> str:
    return "users and keys" if name == USERS else with_short_account(name.replace("/", " ", 1))
