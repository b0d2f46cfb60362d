"""Executes the removals that a scan has planned. See doc/decisions/0032-lifecycle.md.

A listing only nominates a version. Its DELETE is a conditional write through the proxy, so it passes the removal check.
The condition reads from quorums, and requires that

- the bucket still has the rules and the versioning state that the scan used,
- the object or version has exactly the timestamp of its listing row, so it was neither replaced nor retagged,
- its stored tags and size match a rule that is due,
- it is not waiting to be replicated,
- a noncurrent version is still noncurrent, and the newer versions that make it due still exist, and
- no drive has another entry below a delete marker that is removed because it hides nothing.

Without versioning, the tombstone of an object is backdated. An upload has the timestamp of its start, so one that is
still in progress then supersedes the tombstone, instead of being superseded by it. With versioning, expiry only adds a
delete marker, and the proxy orders the upload after that.
"""

import logging
from dataclasses import dataclass, field
from functools import partial

from objstore.backend.daemon.pass_ import FAILURES
from objstore.client.site_role_check import SiteRoleCheck
from objstore.core.bucket_replication.rules import BucketChange, ChangeKind, ReplicationRules
from objstore.core.bucket_replication.status import FAILED, PENDING
from objstore.core.encryption import uses_kms
from objstore.core.lifecycle import gaps
from objstore.core.lifecycle.plan import DueRemoval, LifecycleAction
from objstore.core.lifecycle.rules import LifecycleRule
from objstore.core.object_tags import stored_tags
from objstore.core.replicas import FROM_PAIR, REPLICA
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.core.version_names import (
    BACKDATE_MAX_S,
    EXPIRED_PARAMETER,
    NULL,
)
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed
from objstore.http.wsgi.response import Response
from objstore.jobs.lifecycle.bucket import BucketReader, LifecycleBucket, RulesNotApplied
from objstore.jobs.lifecycle.candidate import (
    CHANGED_SINCE,
    OTHER_TAGS,
    PROTECTED,
    UNREPLICATED,
    CandidateKept,
    Headers,
    StoredBucket,
    read_plain,
    stored_size,
)
from objstore.jobs.lifecycle.entries import EntryCandidate
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.order import Expiring
from objstore.proxy.authz.operation import S3Request
from objstore.proxy.authz.removal import REMOVAL_HEADER
from objstore.proxy.authz.request_parser import VERSION_PARAMETER
from objstore.proxy.bucket_replication.service import replication_of
from objstore.proxy.bucket_replication.state import ReplicationUnavailable
from objstore.proxy.object_layer.service import ObjectService, uploads_for_daemon
from objstore.runtime.clock import Clock
from objstore.runtime.config.site import SiteFile

_log = logging.getLogger("objstore.container-lifecycle")


@dataclass(frozen=True, slots=True)
class LifecycleRemover:
    """Removes objects, versions and uploads.

    client: A pipeline with the filters for large objects, versions and symlinks.
    listings: The bare proxy.
    backdate_s: The most by which a tombstone is backdated. It must be well below the time for which tombstones are
    kept, because a replica that is down has to receive the tombstone before it is reclaimed.
    site: The pairing with a second site. A standby removes nothing, because the active site's removals follow.
    """

    client: InternalClient
    listings: InternalClient
    buckets: BucketReader
    clock: Clock
    backdate_s: float = BACKDATE_MAX_S
    site: SiteFile | None = None
    _role_check: SiteRoleCheck = field(default_factory=SiteRoleCheck, init=False)

    def read_bucket(self, account: str, name: str, partition: int) -> LifecycleBucket | None:
        """Returns the bucket if it has enabled rules. Raises RulesNotApplied."""
        return self.buckets.read(self.client.services(), account, name, partition)

    def remove(self, bucket: LifecycleBucket, due: DueRemoval) -> str:
        """Removes a candidate if it is still due, and returns the name of the counter for the outcome."""
        if self.site is not None and self._role_check.refuses_writes(self.site.current()):
            return PROTECTED
        try:
            return self._remove(CandidateCheck(self, bucket, due))
        except CandidateKept as kept:
            return kept.counter
        except (RulesNotApplied, ListingFailed) as error:
            return _failed(bucket, due.key, str(error))

    def abort(self, bucket: LifecycleBucket, key: str, upload: str, rule: LifecycleRule) -> str:
        """Aborts an upload, and returns the name of the counter for the outcome.

        The object service keeps the parts of an upload that is being completed.
        """
        try:
            if self.read_bucket(bucket.account, bucket.name, bucket.partition) != bucket:
                return CHANGED_SINCE
            if not uploads_for_daemon(self.client, bucket.account, bucket.name).upload(key, upload).abort():
                return CHANGED_SINCE
        except (RulesNotApplied, StoreUnavailable) as error:
            return _failed(bucket, key, str(error))
        return _removed(bucket, key, upload, rule, LifecycleAction.ABORT_UPLOAD)

    def _remove(self, verification: CandidateCheck) -> str:
        bucket, due = verification.bucket, verification.due
        version_id = due.version.id if due.version is not None else ""
        # Replication recognizes these removals by a mark in their tombstones.
        is_marked = verification.replication() is not None
        # A backdated tombstone needs the object's timestamp. Otherwise the condition is enough, but a read is cheaper
        # than a refused write where many candidates are kept.
        if not bucket.has_versions or due.needs_tags or is_marked:
            verification.rule()
        order = (
            Expiring(Timestamp(due.version.changed + 1), 0.0, self.clock, True) if is_marked and due.version else None
        )
        if due.action is LifecycleAction.EXPIRE and bucket.has_versions:
            order, version_id = None, ""
        elif due.action is LifecycleAction.EXPIRE:
            order = Expiring(timestamp_in(verification.stored, CHANGED), self.backdate_s, self.clock, is_marked)
        if due.action is LifecycleAction.REMOVE_VERSION and due.successor is not None:
            self._note_expiry(verification)
        facts = {
            keys.OBJECT_CALL: partial(ObjectService.expire, order=order),
            keys.CONDITION: verification.refusal,
            keys.S3_REQUEST: S3Request("s3:DeleteObject", (), bucket.name, due.key, {}, {}, "", False, {}),
        }
        query = f"{VERSION_PARAMETER}={version_id}" if version_id else ""
        response = self.client.request("DELETE", f"{bucket.path}/{due.key}", query=query, facts=facts)
        response.discard()
        if response.is_success:
            return _removed(bucket, due.key, version_id, verification.deciding_rule, due.action)
        if REMOVAL_HEADER in response.headers:
            return PROTECTED
        if response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED):
            return CHANGED_SINCE
        return _failed(bucket, due.key, f"the DELETE got status {response.status}")

    def _note_expiry(self, verification: CandidateCheck) -> None:
        """Records the gap that the removal of a version or a marker leaves. Raises RulesNotApplied.

        The record has the gap's end as its timestamp, so the longest of concurrent ones wins. It needs the present time
        only if a deletion of the bucket or a second site has written that item later.
        """
        bucket, due, environ = verification.bucket, verification.due, verification.environ
        assert due.successor is not None
        lost_s, now_s = due.successor.written / TICKS_PER_SECOND, self.clock.now().seconds
        for is_backdated in (True, False):
            sysmeta = environ[keys.INFO].container(environ, bucket.account, bucket.name).sysmeta
            if (record := gaps.record_of(sysmeta, due.rules, bucket.trash, lost_s, now_s)) is None:
                return
            name, gap = record
            headers = {f"x-container-sysmeta-{name}": gap.dump()}
            headers |= {"x-timestamp": f"{gap.until_s:.5f}"} if is_backdated else {}
            response = self.listings.request("POST", bucket.path, headers=headers)
            response.discard()
            if not response.is_success:
                raise RulesNotApplied(f"the expiry could not be recorded in the bucket (status {response.status})")


class CandidateCheck:
    """The condition of one removal or transition.

    stored: The headers of the candidate, as they were last read.
    entry: The checks for a candidate that is a version.
    deciding_rule: The last result of rule().
    """

    def __init__(self, remover: LifecycleRemover, bucket: LifecycleBucket, due: DueRemoval) -> None:
        self.bucket = bucket
        self.due = due
        self.stored: Headers = {}
        self._remover = remover
        self.environ = remover.client.services()
        self._objects = StoredBucket(bucket, self.environ, remover.listings)
        self.entry = EntryCandidate(self._objects, due)
        self.deciding_rule = due.rules[0]

    def refusal(self) -> Response | None:
        """Returns a response that refuses the DELETE, or None. This is the callback for environ.CONDITION."""
        try:
            self.rule()
            self.check_bucket()
        except CandidateKept:
            return Response(HTTPStatus.PRECONDITION_FAILED)
        except RulesNotApplied, ListingFailed:
            return Response(HTTPStatus.SERVICE_UNAVAILABLE)
        return None

    def check_bucket(self) -> None:
        """Raises CandidateKept if the bucket's settings have changed since the scan began. Raises RulesNotApplied."""
        bucket = self.bucket
        if self._remover.buckets.read(self.environ, bucket.account, bucket.name, bucket.partition) != bucket:
            raise CandidateKept

    def rule(self) -> LifecycleRule:
        """Returns the rule that removes the candidate. Raises CandidateKept, RulesNotApplied or ListingFailed."""
        due = self.due
        self.stored = read_plain(self._objects, due) if due.version is None else self.entry.read()
        rule = due.deciding_rule(dict(stored_tags(self.stored.get)))
        if rule is None:
            raise CandidateKept(OTHER_TAGS)
        if rule.has_size_filter and not rule.matches_size(stored_size(self.stored)):
            raise CandidateKept
        self._check_replicated(self.stored)
        if due.action is LifecycleAction.REMOVE_VERSION:
            self.entry.check_noncurrent(rule)
        elif due.action is LifecycleAction.REMOVE_MARKER:
            self.entry.check_lone()
        self.deciding_rule = rule
        return rule

    def read(self, container: str, name: str) -> Headers:
        """Works like StoredBucket.read()."""
        return self._objects.read(container, name)

    def replication(self) -> ReplicationRules | None:
        """Returns the bucket's replication rules. Raises RulesNotApplied."""
        try:
            return replication_of(self.environ).read_bucket(self.bucket.account, self.bucket.name)[0]
        except ReplicationUnavailable as error:
            raise RulesNotApplied(str(error)) from None

    def _check_replicated(self, stored: Headers) -> None:
        """Raises CandidateKept while a destination still needs the candidate, which has these headers."""
        bucket, due, rules = self.bucket, self.due, self.replication()
        if rules is None or EXPIRED_PARAMETER in stored.get("content-type", ""):
            return
        version_id = due.version.id if due.version is not None else NULL
        kind = ChangeKind.MARKER if due.version is not None and due.version.is_marker else ChangeKind.VERSION
        at_s, tags = timestamp_in(stored, WRITTEN).seconds, dict(stored_tags(stored.get))
        is_replica = stored.get(REPLICA, FROM_PAIR) != FROM_PAIR
        change = BucketChange(kind, due.key, at_s, tags, is_replica, uses_kms(stored))
        changed = timestamp_in(stored, CHANGED)
        status = replication_of(self.environ).version_status(
            bucket.account, bucket.name, rules, change, version_id, changed
        )
        if status in (PENDING, FAILED):
            raise CandidateKept(UNREPLICATED)


def _removed(bucket: LifecycleBucket, key: str, item_id: str, rule: LifecycleRule, action: LifecycleAction) -> str:
    _log.info("bucket=%r key=%r id=%s rule=%r: %s", bucket.path, key, item_id or "-", rule.id, action.value)
    return action.value


def _failed(bucket: LifecycleBucket, key: str, problem: str) -> str:
    _log.warning("bucket=%r key=%r problem=%r: not removed; a later pass will retry", bucket.path, key, problem)
    return FAILURES
