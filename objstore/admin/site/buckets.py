"""The items of the ledger for the settings of accounts and buckets. Swift's containers are buckets too."""

import math
import re
import secrets
from collections.abc import Callable
from functools import partial
from typing import Any

from objstore.admin.reports.stored_buckets import cluster_buckets
from objstore.admin.site.ledger import FieldValues
from objstore.admin.site.store import SiteConflict, SiteError, SiteStore
from objstore.core.account_names import short_account
from objstore.core.entries import HAS_ENTRIES, null_name
from objstore.core.info import AccountInfo, ContainerInfo
from objstore.core.names import RESERVED
from objstore.core.object_lock import BUCKET_LOCK
from objstore.core.site import BUCKET_ID, HAS_VERSIONS, followed_headers
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import hidden_container
from objstore.core.version_names import versions_container
from objstore.core.wire import container_info
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED, OPEN_EXPIRED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import BUCKET_NAMES, BucketNames
from objstore.proxy.authz.object_lock import BYPASSES, LIFTED_HOLD
from objstore.proxy.object_layer.replicas.holds import lifted_hold
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

_SYSMETA = "x-container-sysmeta-"
ID_FIELD, NAME_FIELD, _POLICY_FIELD = _SYSMETA + BUCKET_ID, "has-name", "policy"
_ENTRIES, _LOCK = _SYSMETA + HAS_ENTRIES, _SYSMETA + BUCKET_LOCK
_RECEIVED = "objstore-replication-received"
"""The standby_period in which a standby has created a bucket. It is local to a site, as all names with its prefix."""
_PIECE = re.compile(r"(x-\w+-sysmeta-.*?)(-ids)?(-\d+)?")
"""The pieces of a long value are one field, and so are a policy and the IDs of its principals."""
_REMOVED_AT_ONCE, _PURGE_ATTEMPTS = 8, 3


class AppliedDifferently(SiteError):
    """An item was applied with a difference, which the message describes."""


class AccountItems:
    """The items `account/ACCOUNT`."""

    def __init__(self, store: SiteStore) -> None:
        self._store = store

    def names(self) -> tuple[set[str], list[str]]:
        """Returns the items of the accounts that have buckets, and notes about the drives that were not read."""
        stored = cluster_buckets(self._store.directory)
        return {f"account/{name.partition('/')[0]}" for name in stored.creators}, stored.notes

    def read(self, name: str, known: FieldValues) -> FieldValues | None:
        info = green.in_hub(lambda: self._store.proxy.infos.account({}, name.partition("/")[2], fresh=True))
        return None if _checked(info).status == HTTPStatus.NOT_FOUND else _fields(info)

    def write(self, name: str, before: FieldValues, after: FieldValues) -> None:
        green.in_hub(partial(self._store.send, "POST", name.partition("/")[2], _differences(before, after)))


class BucketItems:
    """The items `bucket/ACCOUNT/BUCKET`.

    infos: What read() has last found for each bucket that exists.
    purge_before_s: If the other site has deleted a bucket, the objects from before this time are deleted with it.
    shared_before_s: As in SitePairing.
    standby_period: Names the time since this site was last active, or is "" while it is. A bucket that it has received
    in this time has no objects of its own, so all of them are deleted with it.
    keep_lease: Is called during long work, and raises if this node may not go on.
    """

    def __init__(self, store: SiteStore, keep_lease: Callable[[], None] = lambda: None) -> None:
        self._store = store
        self._keep_lease = keep_lease
        self._names: BucketNames = green.in_hub(store.client.services)[BUCKET_NAMES]
        self.infos: dict[str, ContainerInfo] = {}
        self.purge_before_s = self.shared_before_s = 0.0
        self.standby_period = ""

    def names(self, account: str) -> list[str]:
        def listed() -> list[str]:
            if not _checked(self._store.proxy.infos.account({}, account)).exists:
                return []
            rows = (row for page in self._store.client.pages(f"/v1/{account}") for row in page.rows)
            return [f"bucket/{account}/{row['name']}" for row in rows if not row["name"].startswith(RESERVED)]

        return green.in_hub(listed)

    def read(self, name: str, known: FieldValues) -> FieldValues | None:
        """Returns {} for a bucket that was deleted, and None for one that is absent without such evidence."""
        return green.in_hub(partial(self._read, name, known))

    def _read(self, name: str, known: FieldValues) -> FieldValues | None:
        (_, account, bucket), infos = name.split("/"), self._store.proxy.infos
        self.infos.pop(name, None)
        if infos.account({}, account).status == HTTPStatus.GONE:
            return self._deleted(known, account)
        info = _checked(infos.container_now({}, account, bucket))
        if not info.exists:
            return self._deleted(known, account, bucket) if info.was_deleted else None
        if info.was_deleted:
            raise SiteError("its deletion is not decided yet")
        if BUCKET_ID not in info.sysmeta:
            if known and not container_info.deleted_at(infos.container_head({}, account, bucket)[1]).is_set():
                return None  # The database was lost, and a client has created an empty one.
            self._store.send("POST", f"{account}/{bucket}", {ID_FIELD: secrets.token_hex(8)})
            return self._read(name, {})
        self.infos[name], fields = info, _fields(info, bucket)
        if fields[ID_FIELD] == known.get(ID_FIELD):
            fields |= {key: known[key] for key in (NAME_FIELD, _POLICY_FIELD) if key in known}
        if NAME_FIELD not in fields and self._names.owner({}, bucket) == account:
            fields[NAME_FIELD] = True
        if policy := self._store.cluster.policies.by_index(info.policy_index):
            fields.setdefault(_POLICY_FIELD, policy.name)
        return fields

    def _deleted(self, known: FieldValues, account: str, bucket: str = "") -> FieldValues:
        """A deletion that is new to the ledger needs proof, because the other site then removes its objects."""
        if known:
            self._store.require_deleted(account, bucket)
        return {}

    def write(self, name: str, before: FieldValues, after: FieldValues) -> None:
        _, account, bucket = name.split("/")
        info = self.infos.pop(name, None)
        if before and before[ID_FIELD] != after.get(ID_FIELD):
            is_received = info is not None and info.sysmeta.get(_RECEIVED) == self.standby_period != ""
            before_s = math.inf if is_received else self.purge_before_s
            is_gone = self._remove(account, bucket, before_s, is_replaced=ID_FIELD in after)
            if ID_FIELD not in after:
                if not is_gone:
                    raise AppliedDifferently(
                        "the other site has deleted it, but it has objects from after the recovery point and was kept"
                    )
                return
            if not is_gone:  # The remaining versions need their settings.
                after = {key: before[key] for key in before if "-versions-" in key or key == _LOCK} | after
        if ID_FIELD in after:
            green.in_hub(partial(self._store_settings, account, bucket, before, after))

    def _store_settings(self, account: str, bucket: str, before: FieldValues, after: FieldValues) -> None:
        """Writes all settings in one request, which comes last."""
        store, headers, owner = self._store, _differences(before, after), account
        info = _checked(store.proxy.infos.container_now({}, account, bucket))
        policies = store.cluster.policies
        named = policies.by_index(info.policy_index) if info.exists else policies.by_name(after.get(_POLICY_FIELD, ""))
        placed = {"x-storage-policy": named.name} if named and not named.is_deprecated else {}
        if NAME_FIELD in after and (NAME_FIELD not in before or not info.exists):
            if (claimed := self._names.claim({}, bucket, account)) is None:
                raise SiteError("its name cannot be claimed now")
            owner = claimed
        if HAS_VERSIONS in after:
            headers.pop(HAS_VERSIONS, None)
            headers |= {} if info.has_versions else {_ENTRIES: "true"}
        elif HAS_VERSIONS in headers and info.has_versions:
            headers |= {_ENTRIES: ""}
        if not info.exists:
            headers |= placed | {_SYSMETA + _RECEIVED: self.standby_period}
        store.send("POST" if info.exists else "PUT", f"{account}/{bucket}", headers)
        if owner != account:
            raise AppliedDifferently(
                f"S3 clients find the bucket of {owner} under its name at this site; rename one of them"
            )

    def _remove(self, account: str, bucket: str, before_s: float, *, is_replaced: bool) -> bool:
        """Deletes the objects that the other site had. Returns whether none remain.

        is_replaced: The other site has a new bucket of this name, so the visible container stays.
        """
        containers = (bucket, versions_container(bucket), hidden_container(bucket))
        if not all([self._purge(f"{account}/{each}", before_s) for each in containers]):
            return False
        for container in reversed(containers[is_replaced:]):
            if green.in_hub(partial(self._store.send, "DELETE", f"{account}/{container}", {}, 404, 409)) == 409:
                return False
        if not is_replaced:
            green.in_hub(partial(self._names.release, bucket, account))
        return True

    def _purge(self, container: str, before_s: float) -> bool:
        purge, infos = partial(self._purge_object, before_s), self._store.proxy.infos
        info = _checked(green.in_hub(partial(infos.container_now, {}, *container.split("/"))))
        if info.has_links:
            raise SiteError("the upgrade has not converted its versions")
        pages, is_empty = self._store.client.pages(f"/v1/{container}", is_of_versions=info.has_versions), True
        while page := green.in_hub(lambda: next(pages, None)):
            for start in range(0, len(page.rows), 100):
                self._keep_lease()
                names = [row["name"] for row in page.rows[start : start + 100]]
                names = [null_name(name) if info.has_versions and RESERVED not in name else name for name in names]
                paths = [f"{container}/{name}" for name in names]
                is_empty &= all(green.in_hub(partial(bounded_map, _REMOVED_AT_ONCE, purge, paths)))
        return is_empty

    def _purge_object(self, before_s: float, path: str) -> bool:
        """Returns whether the object is gone. The removal of an entry may change the one below it meanwhile."""
        for _ in range(_PURGE_ATTEMPTS):
            if (is_gone := self._try_purge(before_s, path)) is not None:
                return is_gone
        return False

    def _try_purge(self, before_s: float, path: str) -> bool | None:
        """Returns None if the object has changed after it was read."""
        found = self._store.client.request("HEAD", f"/v1/{path}", headers={OPEN_EXPIRED: "true"})
        found.discard()
        if not found.is_success and found.status != HTTPStatus.NOT_FOUND:
            raise SiteError(f"an object cannot be read (status {found.status})")
        changed = timestamp_in(found.headers, CHANGED)
        if not changed.is_set() or changed.seconds >= before_s:
            return not found.is_success
        # A tombstone of the present would hide the objects of a new bucket of this name, which arrive later.
        stamp = {"x-timestamp": Timestamp(changed.ticks + 1).internal}
        # The other site has deleted the version before its bucket, so the same locks yield as to that deletion.
        lifted = {BYPASSES: True, LIFTED_HOLD: lifted_hold(found.headers, "", self.shared_before_s)}
        status = self._store.send("DELETE", path, stamp, 403, 404, 409, facts=lifted)
        if status == HTTPStatus.FORBIDDEN:
            if math.isinf(before_s):
                raise SiteConflict("the other site has deleted it, but object lock still protects versions here")
            return False
        return None if status == HTTPStatus.CONFLICT else True


def _fields(info: AccountInfo | ContainerInfo, bucket: str = "") -> FieldValues:
    fields: dict[str, Any] = {}
    for name, value in followed_headers(info, bucket).items():
        piece = _PIECE.fullmatch(name)
        fields.setdefault(piece[1] if piece else name, {})[name] = value
    return fields


def _differences(before: FieldValues, after: FieldValues) -> dict[str, str]:
    """Returns the headers that turn one set of fields into the other."""
    old, new = (
        {k: v for key in each if key.startswith("x-") for k, v in each[key].items()} for each in (before, after)
    )
    return {name: new.get(name, "") for name in old | new if old.get(name) != new.get(name)}


def _checked[Info: (AccountInfo, ContainerInfo)](info: Info) -> Info:
    if not info.exists and info.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
        raise SiteError(f"too few of its servers responded (status {info.status})")
    return info


def with_short_account(label: str) -> str:
    """Returns a label such as "bucket ACCOUNT/NAME" as users read it."""
    kind, space, path = label.partition(" ")
    return kind + space + short_account(path)
