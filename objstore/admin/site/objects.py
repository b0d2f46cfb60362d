"""Lets bucket replication copy the objects: the other site is one of its targets, and each bucket has a rule for it."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from objstore.admin.site.buckets import AccountItems, BucketItems
from objstore.admin.site.store import SiteError, SiteStore
from objstore.core.bucket_replication.rules import (
    Destination,
    ReplicationRule,
    ReplicationRules,
    replication_sysmeta,
    stored_replication,
)
from objstore.core.bucket_replication.targets import OBJSTORE, ReplicationTarget
from objstore.core.info import ContainerInfo
from objstore.core.site import SITE_MARK, site_mark
from objstore.core.timestamp import Timestamp
from objstore.core.wire import container_info
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_change import POSTED
from objstore.http.wsgi.replication_targets import REPLICATION_TARGETS, ReplicationTargetService
from objstore.proxy.bucket_replication.service import replication_of
from objstore.runtime import green
from objstore.runtime.config.site import SitePairing

_SYSMETA = "x-container-sysmeta-"
_UNSHARED = "unshared"
"""The mark of a standby's bucket that the active site did not have, until its objects are released."""


class BucketProgress(NamedTuple):
    """point_s: The other site has every earlier change of the bucket's objects."""

    point_s: float | None = None
    backlog: str = ""
    problem: str = ""
    pending_bytes: int = 0


class SiteObjects:
    """The methods block, and raise DomainError."""

    def __init__(self, store: SiteStore) -> None:
        self._store = store
        environ = green.in_hub(store.client.services)
        self._replication = replication_of(environ)
        self._targets: ReplicationTargetService = environ[REPLICATION_TARGETS]

    def register(self, pairing: SitePairing) -> None:
        name, url = pairing.target, pairing.other_url
        if name not in green.in_hub(self._targets.all):
            # The key names the recipient, so that a request cannot be reflected to its sender.
            key, secret, authorities = pairing.other_cluster, pairing.secret, pairing.authorities
            authorities = authorities if url.startswith("https:") else ""
            target = ReplicationTarget(name, OBJSTORE, url, key, secret, authorities=authorities, is_site=True)
            green.in_hub(partial(self._targets.change, lambda targets: targets.setdefault(name, target)))

    def limit(self, pairing: SitePairing, bytes_per_s: int) -> None:
        def change(targets: dict[str, ReplicationTarget]) -> None:
            targets[pairing.target] = replace(targets[pairing.target], bytes_per_s=bytes_per_s)

        self.register(pairing)
        green.in_hub(partial(self._targets.change, change))

    def bandwidth(self, pairing: SitePairing) -> int:
        """Returns the limit in bytes per second, or 0."""
        target = green.in_hub(self._targets.all).get(pairing.target)
        return target.bytes_per_s if target else 0

    def mark_unshared(self, pairing: SitePairing, path: str, info: ContainerInfo) -> None:
        """Makes the first copy of a bucket include its replicas, which a standby otherwise does not send."""
        is_followed = any(rule.target == pairing.target for rule in _rules(info).rules)
        if not is_followed and info.sysmeta.get(SITE_MARK) != _UNSHARED:
            green.in_hub(partial(self._store.send, "POST", path, {_SYSMETA + SITE_MARK: _UNSHARED}))

    def follow(
        self, pairing: SitePairing, path: str, info: ContainerInfo, *, may_send: bool, refills: bool
    ) -> BucketProgress:
        """Returns the progress of the bucket ACCOUNT/BUCKET.

        may_send: The other site has the settings in `info`.
        refills: Request a comparison that copies what is missing.
        """
        if refills and any(rule.target == pairing.target for rule in _rules(info).rules):
            account, _, bucket = path.partition("/")
            green.in_hub(partial(self._replication.resync, account, bucket, Destination(pairing.target, bucket)))
        return green.in_hub(partial(self._follow, pairing, path, info, may_send))

    def _follow(self, pairing: SitePairing, path: str, info: ContainerInfo, may_send: bool) -> BucketProgress:
        account, _, bucket = path.partition("/")
        if not any(rule.target == pairing.target for rule in _rules(info).rules):
            if not may_send:
                return BucketProgress()
            rule = ReplicationRule("site", pairing.target, bucket, copies_existing=True, is_site=True)
            self._set_rules(path, [replace(rule, copies_markers=True, copies_deletions=True)])
        if may_send and info.sysmeta.get(SITE_MARK) != (mark := site_mark(pairing.id, info)):
            if info.sysmeta.get(SITE_MARK) == _UNSHARED:
                self._replication.resync(account, bucket, Destination(pairing.target, bucket))
            self._store.send("POST", path, {_SYSMETA + SITE_MARK: mark})
        for status in self._replication.status(account, bucket):
            if status.destination.target == pairing.target:
                backlog = f"{status.pending_count} changes of objects are waiting" if status.pending_count else ""
                backlog = "existing objects are being compared and copied" if status.copying else backlog
                failures = (
                    f"{status.failed_count} failed, such as {each.key}: {each.reason}" for each in status.failures
                )
                return BucketProgress(
                    status.recovery_point_s, backlog, next(failures, status.error), status.pending_bytes
                )
        return BucketProgress()

    def withdraw(self, keep_lease: Callable[[], None]) -> None:
        """Removes the rules and the target, so that the buckets stop keeping their deletions for the other site."""
        buckets = BucketItems(self._store)
        for account in AccountItems(self._store).names()[0]:
            for name in buckets.names(account.partition("/")[2]):
                keep_lease()
                green.in_hub(partial(self._set_rules, name.partition("/")[2], []))

        def remove(targets: dict[str, ReplicationTarget]) -> None:
            for name in [name for name, target in targets.items() if target.is_site]:
                del targets[name]

        green.in_hub(partial(self._targets.change, remove))

    def _set_rules(self, path: str, of_site: list[ReplicationRule]) -> None:
        account, _, bucket = path.partition("/")
        status, headers = self._store.proxy.infos.container_head({}, account, bucket)
        info = container_info.decode(status, headers)
        if not info.exists:
            raise SiteError(f"{path} cannot be read (status {status})")
        former = _rules(info)
        rules = ReplicationRules([*(rule for rule in former.rules if not rule.is_site), *of_site], former.role)
        if rules != former:
            # The rule was deleted with an earlier bucket of this name, whose last deletions may not have been sent.
            is_new = info.sysmeta.get(SITE_MARK) in (None, _UNSHARED)
            has_returned = is_new and container_info.deleted_at(headers).is_set()
            self._replication.prepare(account, bucket, rules, with_past=has_returned)
            items = {_SYSMETA + name: text for name, text in replication_sysmeta(rules, info.sysmeta).items()}
            # With this timestamp, rules that a user is storing meanwhile win, and the next round adds the site's again.
            latest = max(timestamp_in(headers, POSTED), container_info.put_at(headers))
            self._store.send("POST", path, items | {"x-timestamp": Timestamp(latest.ticks + 1).internal})


def _rules(info: ContainerInfo) -> ReplicationRules:
    try:
        return stored_replication(info.sysmeta) or ReplicationRules([])
    except ValueError as error:
        raise SiteError(str(error)) from None
