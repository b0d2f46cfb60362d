"""Turns rows into nominations, and decides what the rules want of a version that has been read. The module is pure."""

import math
from collections.abc import Iterable, Iterator
from dataclasses import replace
from urllib.parse import parse_qsl

from objstore.backend.consistency.object_forms import original_timestamp
from objstore.client.copying.version import ObjectVersion, VersionKind
from objstore.core.bucket_replication.progress import Nomination
from objstore.core.bucket_replication.rules import BucketChange, ChangeKind, ReplicationRules
from objstore.core.encryption import SSE_KMS
from objstore.core.entries import entry_id, key_of
from objstore.core.replicas import (
    NULL_DELETION,
    deletion_time,
    is_converted,
    is_expiry,
    is_own_deletion,
    is_rollback,
    is_void,
)
from objstore.core.timestamp import ZERO, Timestamp, decode
from objstore.core.version_names import EXPIRED_PARAMETER, NULL, parse_version_name
from objstore.core.wire.row_feed import FeedRow


def nominations_of(rows: Iterable[FeedRow], rules: ReplicationRules, *, has_versions: bool) -> Iterator[Nomination]:
    """Yields the nominations of the rows that a rule may want. Only a site gets what lifecycle rules have done.

    The rows from before the upgrade count too, because they may be unsent. The tombstone that it leaves under an old
    name is no deletion, and neither is a void one, so their versions are only read.
    """
    is_site = is_for_site(rules)
    for row in rows:
        key, version_id = parse_version_name(row.name) or (key_of(row.name), entry_id(row.name) or NULL)
        written, _, changed = decode(row.created_at)
        is_expired = is_expiry(written) if row.is_deleted else EXPIRED_PARAMETER in row.content_type
        if not rules.for_key(key) or (is_expired and not is_site):
            continue
        if row.is_deleted and (is_converted(written) or is_void(written)):
            yield Nomination(key, version_id, 0, ZERO.internal, ZERO.internal, is_new=False)
            continue
        # The removal of a link before the upgrade has an offset. Its cause has a row among the versions.
        is_unlinking = has_versions and version_id == NULL and not is_own_deletion(written)
        if not (row.is_deleted and is_unlinking):
            is_new = original_timestamp(written) == written  # A move to another policy rewrites every row.
            times = written.internal, changed.internal
            yield Nomination(key, version_id, row.size_bytes, *times, bool(row.is_deleted), is_new)


def is_behind_row(version: ObjectVersion | None, nomination: Nomination) -> bool:
    """Returns whether a read may have missed the change of a row, which can arrive before its write has a quorum."""
    if not nomination.changed:
        return False
    return version is None or version.last_change.ticks < Timestamp.parse(nomination.changed).ticks


def deletion_of(nomination: Nomination, *, has_versions: bool) -> ObjectVersion:
    """Returns the deletion that a row records, for when the object's own tombstone has been reclaimed."""
    key, version_id, tombstone = *nomination[:2], Timestamp.parse(nomination.written)
    if version_id == NULL and not has_versions:
        return ObjectVersion(key, NULL, deletion_time(tombstone), VersionKind.MARKER, is_versioned=False)
    version_id = NULL if version_id == NULL_DELETION.normal else version_id
    is_withdrawn = version_id != NULL and is_rollback(tombstone)
    return ObjectVersion(key, version_id, deletion_time(tombstone), VersionKind.REMOVAL, is_withdrawn=is_withdrawn)


def wanted_form(
    version: ObjectVersion, nomination: Nomination, rules: ReplicationRules, *, keeps_class: bool
) -> ObjectVersion | None:
    """Returns what to send of a version, or None. `rules` are those of one destination.

    keeps_class: The names of this cluster's storage classes have a meaning at the destination.
    """
    if version.is_withdrawn:
        return version  # The destination may have received it before its write was refused.
    if version.is_expired and not is_for_site(rules):
        return None  # Its own row is never nominated, but the tombstone of its old form leads to it.
    if version.kind is VersionKind.OBJECT:
        kind = ChangeKind.METADATA if version.is_modified else ChangeKind.VERSION
    elif version.kind is VersionKind.MARKER and version.is_versioned:
        kind = ChangeKind.MARKER
    else:
        kind = ChangeKind.DELETION
    # A deletion has a row of its own, which shows whether a lifecycle rule has made it.
    if nomination.is_deleted != (kind is ChangeKind.DELETION):
        return None
    tags = dict(parse_qsl(version.tags.value, keep_blank_values=True))
    at_s = _change_time_s(version, nomination)
    is_resync = nomination.is_new and not nomination.changed
    is_replica = version.is_replica and not (version.is_from_pair or is_resync or is_for_site(rules))
    uses_kms = version.encryption is not None and version.encryption.mode == SSE_KMS
    for rule in rules.wanting(BucketChange(kind, version.key, at_s, tags, is_replica, uses_kms)).values():
        storage_class = rule.storage_class or (version.storage_class if keeps_class else "")
        # A standby sends replicas back only if a comparison has found them missing (site.py).
        version = replace(version, is_replica=False) if is_resync and rule.is_site else version
        return replace(version, storage_class=storage_class, is_update=is_replica)
    return None


def _change_time_s(version: ObjectVersion, nomination: Nomination) -> float:
    """Returns the time that is compared with the age of a rule. Infinity means that the rule has seen the change."""
    if not nomination.is_new:
        # The row of a move or of the upgrade may have replaced that of a change.
        return (version.last_change if nomination.changed else version.time).seconds
    if nomination.changed and not version.is_replica:
        written, changed = Timestamp.parse(nomination.written), Timestamp.parse(nomination.changed)
        if changed.ticks > max(written, version.last_change).ticks:
            return version.last_change.seconds  # The store has renewed the row, as it does when it hides an entry.
    return math.inf


def is_for_site(rules: ReplicationRules) -> bool:
    """Returns whether the destination is the paired site, which gets every change, whatever has made it."""
    return any(rule.is_site for rule in rules.rules)
