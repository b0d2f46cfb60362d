"""What a destination and a standby have at the recovery point (doc/s3-replication.md, operations/second-site.md)."""

from copy import deepcopy
from dataclasses import dataclass, replace

from tests.model.spec.bucket import Bucket, Key, Removal
from tests.model.spec.values import NEVER, Moment, Version

REMEMBERED_DAYS = 7


@dataclass
class Flow:
    """A replication rule. since: When it was stored. sent: The recovery point."""

    since: Moment
    prefix: str
    existing: bool
    markers: bool
    deletions: bool
    sent: Moment = NEVER


def deliver(flow: Flow, source: Bucket, target: Bucket, now: Moment) -> None:
    """Applies the changes since the flow's recovery point. The removals of lifecycle rules are not copied."""
    for name, key in source.keys.items():
        if not name.startswith(flow.prefix):
            continue
        theirs = target.key(name)
        before = [each.label for each in theirs.versions]
        for version, at, covers, is_expiry in key.removed:
            is_replaced = version.is_null and key.null is not None and key.null.written >= at
            if flow.deletions and at > max(flow.sent, flow.since) and not is_expiry and not is_replaced:
                _remove(theirs, version, at, covers)
        for version in key.versions:
            if _is_wanted(flow, version):
                _merge(target, theirs, version)
        if [each.label for each in theirs.versions] != before:
            theirs.promote()
            for each in theirs.versions:
                each.is_plain &= each is theirs.current
    flow.sent = now


def may_return(source: Bucket, target: Bucket, now: Moment) -> bool:
    """Returns whether the source has a version whose removal the target may have forgotten."""
    return any(
        now.day - each.at.day >= REMEMBERED_DAYS and name in source.keys and source.keys[name].find(each.version.label)
        for name, key in target.keys.items()
        for each in key.removed
    )


def _is_wanted(flow: Flow, version: Version) -> bool:
    """A replica is not passed on, but a change of its attributes is. An existing object is sent once it changes."""
    if version.is_expiry:
        return False
    if version.is_replica:
        return max(version.changed.values(), default=NEVER) > max(flow.sent, flow.since)
    changed = max([version.written, version.archived, *version.changed.values()])
    return changed > flow.sent and (flow.existing or changed > flow.since) and (flow.markers or not version.is_marker)


def _remove(key: Key, version: Version, at: Moment, covers: Moment) -> None:
    """The id null is a register in which the later write or deletion wins. Swift may have kept it under another id."""
    found = (key.null if version.is_null else None) or key.find(version.label)
    if found is None:
        key.removed.append(Removal(version, at, covers))
    elif found.written <= covers:
        key.remove(found, at, covers=covers)


def _merge(bucket: Bucket, key: Key, version: Version) -> None:
    if (known := key.find(version.label)) is not None:
        for name, at in version.changed.items():
            if at > known.changed.get(name, NEVER):
                setattr(known, name, getattr(version, name))
                known.changed[name] = at
                known.is_plain &= name not in ("hold", "retention")
        if known.is_null and not version.is_null:
            known.is_null = known.is_plain = False
        return
    if version.is_null:
        ended = max((each.covers for each in key.removed if each.version.is_null), default=NEVER)
        if max(ended, key.null.written if key.null else NEVER) >= version.written:
            return
        if key.null:
            key.remove(key.null, version.written)
    elif any(each.version.label == version.label for each in key.removed):
        return
    is_plain = version.is_null and not version.is_marker and not bucket.versioning
    own = {"is_replica": True, "is_plain": is_plain, "restores": None, "shares_body": False}
    key.versions.append(replace(version, changed=dict(version.changed), **own))
    bucket.retain_by_default(key.versions[-1])
    key.versions.sort(key=lambda each: each.written)


def follow(active: dict[str, Bucket], standby: dict[str, Bucket]) -> None:
    """The standby gets all buckets with their settings and versions, but has its own snapshots, uploads and classes."""
    before = dict(standby)
    standby.clear()
    for name, bucket in active.items():
        own = before[name] if name in before and before[name].created == bucket.created else Bucket()
        known = {each.label: each for _, each in own.all_versions()}
        standby[name] = replace(deepcopy(bucket), snapshots=own.snapshots, uploads=own.uploads)
        for _, version in standby[name].all_versions():
            version.storage_class = known.get(version.label, version).storage_class
            version.restores = known[version.label].restores if version.label in known else None  # It is not sent.
