"""Turns rows into nominations, and decides what the rules want of a version that has been read. The module is pure."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from dataclasses import replace
from urllib.parse import parse_qsl

from objstore.consistency.object_forms import original_timestamp
from objstore.copying.version import ObjectVersion, VersionKind
from objstore.core.bucket_replication.progress import Nomination
from objstore.core.bucket_replication.rules import BucketChange, ChangeKind, ReplicationRules
from objstore.core.timestamp import Timestamp, decode
from objstore.core.version_names import EXPIRED_PARAMETER, NULL, is_expiry, parse_version_name
from objstore.wire.row_feed import FeedRow


def nominations_of(rows: Iterable[FeedRow], rules: ReplicationRules, *, has_versions: bool) -> Iterator[Nomination]:
    """Yields the nominations of the rows that a rule may want. What lifecycle rules have done is left out."""
    for row in rows:
        key, version_id = parse_version_name(row.name) or (row.name, NULL)
        written, _, changed = decode(row.created_at)
        if not rules.for_key(key) or EXPIRED_PARAMETER in row.content_type:
            continue
        # The removal of a link has an offset. Its cause has a row among the versions.
        is_unlinking = has_versions and version_id == NULL and original_timestamp(written).offset > 0
        if not (row.is_deleted and (is_unlinking or is_expiry(written))):
            is_new = original_timestamp(written) == written  # A move to another policy rewrites every row.
            times = written.internal, changed.internal
            yield Nomination(key, version_id, row.size_bytes, *times, bool(row.is_deleted), is_new)


def is_behind_row(version: ObjectVersion | None, nomination: Nomination) -> bool:
    """Returns whether a read may have missed the change of a row, which can arrive before its write has a quorum."""
    if not nomination.changed:
        return False
    if version is None:
        return True
    stamps = version.time, *(each.changed for each in (version.tags, version.acl, version.retention, version.hold))
    return max(stamps).ticks < Timestamp.parse(nomination.changed).ticks


def deletion_of(nomination: Nomination) -> ObjectVersion:
    """Returns the deletion that a row records, for when the object's own tombstone has been reclaimed."""
    kind = VersionKind.MARKER if nomination.version_id == NULL else VersionKind.REMOVAL
    return ObjectVersion(*nomination[:2], original_timestamp(Timestamp.parse(nomination.written)), kind)


def wanted_form(version: ObjectVersion, nomination: Nomination, rules: ReplicationRules) -> ObjectVersion | None:
    """Returns what to send of a version, or None. `rules` are those of one destination."""
    if version.is_withdrawn:
        return version  # The destination may have received it before its write was refused.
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
    at_s = math.inf if nomination.is_new else version.time.seconds
    is_resync = nomination.is_new and not nomination.changed
    is_replica = version.is_replica and not is_resync
    for rule in rules.wanting(BucketChange(kind, version.key, at_s, tags, is_replica)).values():
        is_update = is_replica and not rule.copies(BucketChange(ChangeKind.VERSION, "", at_s, {}, True))
        storage_class = rule.storage_class or (version.storage_class if rule.is_site else "")
        return replace(version, storage_class=storage_class, is_update=is_update)
    return None
