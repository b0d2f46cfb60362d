"""The operations of clients and operators. Each returns the facts of its response, or raises Refused or Unspecified.

An operation's first argument says where it is sent. `version`, `upload` and `snapshot` count from the newest one that
exists, so that a step keeps a meaning when others are removed from its program.
"""

import math
from dataclasses import replace
from functools import partial
from hashlib import md5
from typing import NamedTuple

from tests.model.spec import lifecycle, listings, replication
from tests.model.spec.bucket import Bucket, Key, Removal
from tests.model.spec.replication import Flow
from tests.model.spec.values import (
    COMPLIANCE,
    ENABLED,
    NEVER,
    S3,
    STANDARD,
    SUSPENDED,
    SWIFT,
    Id,
    Moment,
    Refused,
    Retention,
    Rule,
    Trash,
    Unspecified,
    Upload,
    Version,
    body_of,
)

GONE = -1
"""As `version`, the one that was deleted last."""
PART_BYTES_MIN = 1000
_DENIED = 403, "AccessDenied"
_BAD_STATE = 409, "InvalidBucketState"


class Place(NamedTuple):
    site: int
    api: str
    bucket: str
    key: str


class Store:
    """sites: The buckets of both clusters.
    flows: The replication rules, by the site and the name of their bucket.
    active: The site that accepts writes if the sites are paired.
    marks: The moments that reads and restores can name.
    has_links: An earlier release keeps the versions as links. tests/promises sets it until it upgrades the store.
    """

    def __init__(self) -> None:
        self.now = Moment(0, 0)
        self.sites: tuple[dict[str, Bucket], dict[str, Bucket]] = ({}, {})
        self.flows: dict[tuple[int, str], Flow] = {}
        self.is_paired = False
        self.active = 0
        self.marks: list[Moment] = []
        self.has_links = False

    def tick(self) -> None:
        self.now = Moment(self.now.day, self.now.tick + 1)
        for site, buckets in enumerate(self.sites):
            for name, bucket in buckets.items():
                bucket.is_replicated = self.is_replicated(Place(site, S3, name, ""))
                bucket.set_format(has_links=self.has_links)

    # Finding what a step refers to

    def bucket(self, at: Place, *, writes: bool = False) -> Bucket:
        if writes and self.is_paired and at.site != self.active:
            raise Refused(403, "StandbySite")
        if at.bucket not in self.sites[at.site]:
            raise Refused(404, "NoSuchBucket")
        return self.sites[at.site][at.bucket]

    def version(self, at: Place, number: int) -> Version:
        key = self._existing(at).key(at.key)
        if number == GONE:
            gone = [each.version for each in key.removed if not each.version.is_null]
            return _nth(gone, 0)
        return _nth(key.versions, number)

    def upload(self, at: Place, number: int) -> Upload:
        return _nth(self._existing(at).uploads, number)

    def snapshot(self, at: Place, number: int) -> str:
        return _nth(list(self._existing(at).snapshots), number)

    def is_replicated(self, at: Place) -> bool:
        return self.is_paired or (at.site, at.bucket) in self.flows

    def _existing(self, at: Place) -> Bucket:
        if at.bucket not in self.sites[at.site]:
            raise Unspecified
        return self.sites[at.site][at.bucket]

    def _named(self, at: Place, version: int | None) -> Version:
        """Returns the current or a named version, for a read or a change of its attributes."""
        key = self.bucket(at).key(at.key)
        found = key.current if version is None else key.find(self.version(at, version).label)
        if found is None:
            raise Refused(404, "NoSuchKey" if version is None else "NoSuchVersion")
        if found.is_marker:
            raise Refused(405, "MethodNotAllowed") if at.api == S3 else Refused(404)
        return found

    def _new(self, body: bytes | None = None, name: str = "", **attributes: object) -> Version:
        return Version(f"v{self.now.tick}{name}", self.now, body, **attributes)

    def _retention(self, retain: list | None) -> Retention | None:
        """A client names the first hour of a day."""
        return retain and Retention(retain[0], Moment(self.now.day + retain[1], 0))

    # Buckets

    def create_bucket(self, at: Place, lock: bool = False) -> dict:
        if self.is_paired and at.site != self.active:
            raise Refused(403, "StandbySite")
        if at.bucket in self.sites[at.site]:
            raise Unspecified  # AWS's response depends on the region.
        self.sites[at.site][at.bucket] = Bucket(self.now, ENABLED if lock else "", has_lock=lock)
        return {}

    def delete_bucket(self, at: Place) -> dict:
        bucket = self.bucket(at, writes=True)
        if any(bucket.all_versions()):
            raise Refused(409)
        if bucket.snapshots:
            raise Refused(409)
        if bucket.uploads or (1 - at.site, at.bucket) in self.flows:
            raise Unspecified
        del self.sites[at.site][at.bucket]
        self.flows.pop((at.site, at.bucket), None)
        return {}

    def list_buckets(self, at: Place) -> dict:
        return {"names": sorted(self.sites[at.site])}

    def settings(self, at: Place) -> dict:
        bucket = self.bucket(at)
        trash = bucket.trash.days if bucket.trash and bucket.trash.until is None else None
        return {"versioning": bucket.versioning, "trash": trash, "quota_bytes": bucket.quota_bytes}

    def set_versioning(self, at: Place, enabled: bool) -> dict:
        bucket = self.bucket(at, writes=True)
        trash = bucket.trash
        if not enabled and (self._needs_versioning(at) or (trash and trash.until is None)):
            raise Refused(*_BAD_STATE)
        if not enabled and not bucket.versioning and (at.api == SWIFT or (at.site, at.bucket) in self.flows):
            raise Unspecified
        if enabled and trash and trash.owns_versioning:
            trash.owns_versioning, trash.until = False, trash.until and self.now
        bucket.versioning = ENABLED if enabled else SUSPENDED
        return {}

    def _needs_versioning(self, at: Place) -> bool:
        bucket = self.bucket(at)
        is_source = (at.site, at.bucket) in self.flows and bucket.versioning == ENABLED
        return bucket.has_lock or bool(bucket.snapshots) or is_source

    def set_trash(self, at: Place, days: int) -> dict:
        """The trash enables versioning. If it has, it suspends that again unless something else needs it."""
        bucket = self.bucket(at, writes=True)
        trash, is_enabled = bucket.trash, bucket.versioning == ENABLED
        if days:
            if trash and (trash.until is None or (trash.owns_versioning and not is_enabled)):
                trash.days, trash.until = days, None
            else:
                bucket.trash = Trash(days, self.now if bucket.versioning else NEVER, owns_versioning=not is_enabled)
            bucket.versioning = ENABLED
        elif trash and trash.until is None:
            trash.until = self.now
            if trash.owns_versioning and not self._needs_versioning(at):
                bucket.versioning = SUSPENDED
        return {}

    def set_lock(self, at: Place, default: list | None = None) -> dict:
        bucket = self.bucket(at, writes=True)
        if bucket.versioning != ENABLED:
            raise Refused(*_BAD_STATE)
        bucket.has_lock, bucket.default_retention = True, default and tuple(default)
        return {}

    def set_quota(self, at: Place, size: int | None = None, count: int | None = None) -> dict:
        bucket = self.bucket(at, writes=True)
        if (1 - at.site, at.bucket) in self.flows:
            raise Unspecified  # The order in which replicas arrive would decide which of them are refused.
        bucket.quota_bytes, bucket.quota_count = size, count
        return {}

    def set_lifecycle(self, at: Place, rules: list[dict]) -> dict:
        self.bucket(at, writes=True).rules = [Rule(**each) for each in rules]
        return {}

    # Writing objects

    def put(
        self, at: Place, data: int, size: int = 20, tag: str | None = None, storage_class: str = STANDARD,
        retain: list | None = None, hold: bool = False, condition: str | None = None,
    ) -> dict:  # fmt: skip
        attributes = {"meta": str(data), "tag": tag, "storage_class": storage_class, "hold": hold}
        version = self._new(body_of(data, size), retention=self._retention(retain), **attributes)
        return self._write(at, version, condition, size)

    def _write(self, at: Place, version: Version, condition: str | None, size: int | None) -> dict:
        """size: The bytes that the quota does not count yet, or None if it is not checked."""
        bucket = self.bucket(at, writes=True)
        checks = [lambda: _check_condition(bucket.key(at.key), at.api, condition)]
        checks += [lambda: bucket.check_quota(at.api, at.key, size)] * (size is not None)
        checks += [lambda: _check_lock_enabled(bucket)] * bool(version.retention or version.hold)
        _check_all(checks)
        bucket.add(at.key, version, at.api)
        shown = {"id": version.id(at.api)} if bucket.versioning == ENABLED else {}
        return shown | ({"etag": version.etag} if at.api == S3 else {})

    def copy(self, at: Place, source: list, version: int | None = None, storage_class: str = STANDARD) -> dict:
        """A copy has the data, metadata and tags of its source, in one part."""
        origin = at._replace(bucket=source[0], key=source[1])
        if at.bucket not in self.sites[at.site] or origin.bucket not in self.sites[at.site]:
            raise Unspecified
        self.bucket(at, writes=True)
        if version not in (None, GONE) and self.version(origin, version).is_marker:
            raise Refused(400, "InvalidRequest") if at.api == S3 else Refused(404)
        found = self._named(origin, version)
        copy = self._new(found.body, meta=found.meta, tag=found.tag, storage_class=storage_class)
        return self._write(at, copy, None, copy.size)

    def post(self, at: Place, data: int) -> dict:
        """Replaces the metadata through the Swift API."""
        bucket = self.bucket(at, writes=True)
        found = self._named(at, None)
        if found.is_locked(self.now):
            raise Refused(*_DENIED)
        if bucket.has_lock and bucket.is_in_snapshot(at.key, found):  # The releases differ.
            raise Unspecified
        if (at.site, at.bucket) in self.flows:  # A locked replica would refuse the change.
            target = self.bucket(at._replace(site=1 - at.site))
            replica = target.key(at.key).find(found.label)
            if replica.is_locked(self.now) if replica else target.default_retention:
                raise Unspecified
        return self._set(found, "meta", str(data))

    def tag(self, at: Place, tag: str | None, version: int | None = None) -> dict:
        self.bucket(at, writes=True)
        return self._set(self._named(at, version), "tag", tag)

    def hold_version(self, at: Place, on: bool, version: int | None = None) -> dict:
        return self._set(self._lockable(at, version), "hold", on)

    def retain(self, at: Place, retain: list | None, version: int | None = None, bypass: bool = False) -> dict:
        """Anyone may extend a retention. Only the bypass shortens one or changes its mode, and only in governance."""
        found, new = self._lockable(at, version), self._retention(retain)
        if found.is_retained(self.now):
            old = found.retention
            is_extension = new is not None and new.mode == old.mode and new.until >= old.until
            if not is_extension and (old.mode == COMPLIANCE or not bypass):
                raise Refused(*_DENIED)
        return self._set(found, "retention", new)

    def _lockable(self, at: Place, version: int | None) -> Version:
        bucket = self.bucket(at, writes=True)
        _check_all([lambda: _check_lock_enabled(bucket), lambda: self._named(at, version)])
        return self._named(at, version)

    def _set(self, version: Version, name: str, value: object) -> dict:
        setattr(version, name, value)
        version.changed[name] = self.now
        version.is_plain &= name not in ("hold", "retention")  # A lock needs a version.
        version.posted = self.now if version.is_plain else version.posted
        return {}

    # Deleting

    def delete(self, at: Place, condition: str | None = None) -> dict:
        bucket = self.bucket(at, writes=True)
        key = bucket.key(at.key)
        if condition and key.current is None:
            raise Unspecified
        _check_condition(key, at.api, condition)
        was_there = key.current is not None
        if bucket.versioning == ENABLED or (bucket.versioning and at.api == S3):
            bucket.add(at.key, marker := self._new(name=at.key), at.api)
            if at.api == SWIFT:
                return {} if was_there else {"status": 404}  # As in Swift, the marker is added nevertheless.
            return {"id": marker.id(S3), "is_marker": True}
        if was_there:
            self._unlink(at, bucket, key)
        elif not bucket.versioning:  # A destination may have the key.
            key.removed.append(Removal(self._new(is_null=True), self.now, self.now))
        return {} if was_there or at.api == S3 else {"status": 404}

    def _unlink(self, at: Place, bucket: Bucket, key: Key) -> None:
        """Frees a name through the Swift API. A replicated bucket records that with a delete marker."""
        if key.current.is_plain:
            key.remove(key.current, self.now)
        elif self.is_replicated(at):
            bucket.add(at.key, self._new(), SWIFT)
        else:
            bucket.unlink(key, SWIFT, self.now)
        if self.is_replicated(at) and not key.shows_newest:
            raise Unspecified

    def delete_version(self, at: Place, version: int, bypass: bool = False) -> dict:
        """In the S3 API the previous version becomes current, and in the Swift API only in a replicated bucket."""
        named, bucket = self.version(at, version), self.bucket(at, writes=True)
        key = bucket.key(at.key)
        flow = self.flows.get((at.site, at.bucket))
        if flow and flow.deletions:
            self._require_removable(at._replace(site=1 - at.site), named)
        if key.find(named.label) is None:
            if at.api == SWIFT:
                raise Unspecified if flow and flow.deletions else Refused(404)
            key.removed.append(Removal(named, self.now, self.now))  # A destination may still have the version.
            return {}
        if bucket.is_protected(at.key, named, self.now, bypass=bypass):
            raise Refused(*_DENIED)
        was_latest = named is key.current or (key.current is None and named is key.versions[-1] and named.is_marker)
        key.remove(named, self.now, covers=named.written if bucket.versioning and at.api == S3 else None)
        if was_latest and (at.api == S3 or self.is_replicated(at)):
            key.promote()
        return {"is_marker": named.is_marker} if at.api == S3 else {}

    def _require_removable(self, at: Place, version: Version) -> None:
        """A deletion that the destination refuses would hold the recovery point back."""
        bucket = self.bucket(at)
        replica = bucket.key(at.key).find(version.label)
        if bucket.is_protected(at.key, replica, self.now, bypass=True) if replica else bucket.default_retention:
            raise Unspecified

    def delete_many(self, at: Place, keys: list[str]) -> dict:
        self.bucket(at, writes=True)
        for key in keys:
            self.delete(at._replace(key=key))
        return {"deleted": sorted(keys)}

    # Multipart uploads

    def begin_upload(self, at: Place, data: int, tag: str | None = None, storage_class: str = STANDARD) -> dict:
        version = self._new(meta=str(data), tag=tag, storage_class=storage_class)
        bucket = self.bucket(at, writes=True)
        _require_room(bucket, at.key)
        bucket.uploads.append(Upload(f"u{self.now.tick}", at.key, version))
        return {"upload": Id(f"u{self.now.tick}")}

    def put_part(self, at: Place, upload: int, number: int, data: int, size: int) -> dict:
        found, bucket = self.upload(at, upload), self.bucket(at, writes=True)
        if number in found.parts:
            _require_room(bucket, None, size)
        bucket.check_quota(S3, None, size)
        found.parts[number] = body_of(data, size)
        return {"etag": md5(found.parts[number]).hexdigest()}

    def complete(self, at: Place, upload: int, skip: int = 0, condition: str | None = None) -> dict:
        """Joins the parts, except for the first `skip`."""
        found, bucket = self.upload(at, upload), self.bucket(at, writes=True)
        parts = [body for _, body in sorted(found.parts.items())][skip:]
        if not parts:
            raise Unspecified
        _require_room(bucket, found.key)
        if any(len(each) < PART_BYTES_MIN for each in parts[:-1]):
            if condition:
                raise Unspecified
            raise Refused(400, "EntityTooSmall")
        new = self._new(b"".join(parts))
        sizes = tuple(map(len, parts))
        version = replace(found.version, label=new.label, written=new.written, body=new.body, part_sizes=sizes)
        facts = self._write(at._replace(key=found.key), version, condition, None)
        bucket.uploads.remove(found)
        return facts

    def abort(self, at: Place, upload: int) -> dict:
        found = self.upload(at, upload)
        self.bucket(at, writes=True).uploads.remove(found)
        return {}

    def list_uploads(self, at: Place, page: int = 1000) -> dict:
        uploads = sorted(self.bucket(at).uploads, key=lambda each: each.key.encode())
        return {"uploads": {(each.key, Id(each.label)) for each in uploads}}

    def list_parts(self, at: Place, upload: int, page: int = 1000) -> dict:
        parts = sorted(self.upload(at, upload).parts.items())
        return {"parts": [[number, len(body), md5(body).hexdigest()] for number, body in parts]}

    # Reading

    def get(
        self, at: Place, version: int | None = None, snapshot: int | None = None, mark: int | None = None,
        span: list | None = None, head: bool = False,
    ) -> dict:  # fmt: skip
        if snapshot is None and mark is None:
            found = self._named(at, version)
        elif (found := self._state(at, snapshot, mark).get(at.key)) is None:
            raise Refused(404, "NoSuchKey")
        facts = listings.content(found, at.api) | {"meta": found.meta}
        if span is not None:
            if span[0] >= found.size:
                raise Refused(416, "InvalidRange") if found.size else Unspecified
            facts["size"] = len(found.body[span[0] : span[1] + 1])
        if not head:
            facts["body"] = found.body if span is None else found.body[span[0] : span[1] + 1]
        if at.api == S3:
            facts |= {"tag_count": int(found.tag is not None), "hold": found.hold}
            facts["retention"] = found.retention and [found.retention.mode, found.retention.until.day]
        if self.bucket(at).versioning == ENABLED and snapshot is None and not found.is_null:
            facts["id"] = found.id(at.api)
        return facts

    def get_tag(self, at: Place, version: int | None = None) -> dict:
        return {"tag": self._named(at, version).tag}

    def list_objects(
        self, at: Place, prefix: str = "", delimiter: str = "", after: str = "", page: int = 1000, style: int = 0,
        snapshot: int | None = None, mark: int | None = None,
    ) -> dict:  # fmt: skip
        """style: 1 is the first version of S3's ListObjects, and the Swift API's reverse order."""
        if after and (delimiter or (style and at.api == SWIFT)):
            raise Unspecified
        entries = listings.objects(self._state(at, snapshot, mark), at.api, prefix, delimiter, after)
        return {"entries": entries[::-1] if style and at.api == SWIFT else entries}

    def list_versions(self, at: Place, prefix: str = "", delimiter: str = "", page: int = 1000) -> dict:
        return {"entries": listings.versions(self.bucket(at), at.api, prefix, delimiter)}

    def _state(self, at: Place, snapshot: int | None, mark: int | None) -> dict[str, Version]:
        """Returns the objects of a snapshot, of a marked moment, or of the present."""
        if snapshot is not None:
            return self._existing(at).snapshot_objects(self.snapshot(at, snapshot))
        if mark is None:
            return self.bucket(at).current_objects()
        moment, bucket = _nth(self.marks, mark), self._existing(at)
        if not bucket.versioning or any(not (key.shows_newest or key.restored) for key in bucket.keys.values()):
            raise Unspecified  # The Swift API's removal of a current version leaves no history.
        return {name: found for name, key in bucket.keys.items() if (found := key.at(moment))}

    # Undo

    def mark(self, at: Place) -> dict:
        self.marks.append(self.now)
        return {}

    def create_snapshot(self, at: Place, name: str) -> dict:
        bucket = self.bucket(at, writes=True)
        if bucket.versioning != ENABLED:
            raise Refused(*_BAD_STATE)
        bucket.snapshots[name] = {key: each.label for key, each in bucket.current_objects().items()}
        return {}

    def delete_snapshot(self, at: Place, snapshot: int) -> dict:
        name = self.snapshot(at, snapshot)
        del self.bucket(at, writes=True).snapshots[name]
        return {}

    def restore(self, at: Place, version: int, adds: bool = False) -> dict:
        """The Swift API's PUT ?version-id. With `adds`, replication or a default retention, it adds a version."""
        named, bucket = self.version(at, version), self.bucket(at, writes=True)
        key = bucket.key(at.key)
        if key.find(named.label) is None or named.is_marker or named.is_plain or named is key.current:
            raise Unspecified
        if bucket.versioning != ENABLED:
            raise Unspecified
        if adds or not key.has_links or self.is_replicated(at) or bucket.default_retention:
            self._add_again(at, named)
        else:
            _require_room(bucket, at.key, named.size)
            bucket.unlink(key, SWIFT, self.now)
            key.current, key.restored = named, self.now
        return {}

    def _add_again(self, at: Place, source: Version) -> None:
        bucket = self.bucket(at)
        copy = bucket.restored_copy(source, self._new(name=at.key).label, self.now)
        copy.shares_body = bucket.quota_bytes is None
        if source.part_sizes:
            _require_room(bucket, at.key, source.size)
        self._write(at, copy, None, copy.size)

    def rewind(self, at: Place, snapshot: int | None = None, mark: int | None = None) -> dict:
        """Does what `objstore restore --to` does."""
        wanted, bucket = self._state(at, snapshot, mark), self._undoable(at)
        changes = []
        for name, key in sorted(bucket.keys.items()):
            if name not in wanted and key.current:
                changes.append([name, "delete"])
                self.delete(at._replace(key=name))
            elif name in wanted and not _shows(key, wanted[name]):
                changes.append([name, "revert" if key.current else "undelete"])
                self._add_again(at._replace(key=name), wanted[name])
        return {"changes": changes}

    def undelete(self, at: Place) -> dict:
        """Does what `objstore trash restore` does: it brings back the last version that a key has lost."""
        key = self._undoable(at).key(at.key)
        lost = [each for each in key.versions if not each.is_marker and not _shows(key, each)]
        if not lost:
            return {"changes": []}
        changes = [[at.key, "revert" if key.current else "undelete"]]
        self._add_again(at, lost[-1])
        return {"changes": changes}

    def _undoable(self, at: Place) -> Bucket:
        bucket = self._existing(at)
        has_quota = bucket.quota_bytes is not None or bucket.quota_count is not None
        if bucket.versioning != ENABLED or has_quota or (self.is_paired and at.site != self.active):
            raise Unspecified
        return bucket

    # Time

    def pass_days(self, at: Place, days: int | None) -> dict:
        """The lifecycle daemon runs afterwards, and only makes transitions at a standby. None takes no time."""
        self.now = Moment(self.now.day + (days or 0), self.now.tick)
        today = self.now.day if days else math.inf
        for site, buckets in enumerate(self.sites):
            for bucket in buckets.values():
                if self.is_paired and site != self.active:
                    lifecycle.apply_transitions(bucket, today)
                else:
                    lifecycle.apply(bucket, self.now, today, partial(self._lifecycle_marker, bucket))
        return {}

    def _lifecycle_marker(self, bucket: Bucket) -> Version:
        self.tick()
        return self._new(is_expiry=bucket.is_replicated)

    # The second cluster

    def replicate(
        self, at: Place, prefix: str = "", existing: bool = True, markers: bool = True, deletions: bool = True
    ) -> dict:
        """Replicates a bucket to its namesake at the other site."""
        source, target = self._existing(at), self._existing(at._replace(site=1 - at.site))
        is_alike = (source.versioning, source.has_lock) == (target.versioning, target.has_lock)
        is_limited = target.quota_bytes is not None or target.quota_count is not None or target.snapshots
        if self.is_replicated(at) or not is_alike or is_limited or source.versioning == SUSPENDED:
            raise Unspecified
        _require_newest([source, target])
        self.flows[at.site, at.bucket] = Flow(self.now, prefix, existing, markers, deletions)
        return {}

    def stop_replication(self, at: Place) -> dict:
        self.bucket(at, writes=True)
        self.flows.pop((at.site, at.bucket), None)
        return {}

    def pair(self, at: Place) -> dict:
        if self.is_paired or self.flows or self.sites[1]:
            raise Unspecified
        _require_newest(self.sites[0].values())
        self.is_paired = True
        return {}

    def fail_over(self, at: Place) -> dict:
        if not self.is_paired or any(each.snapshots or each.uploads for each in self.sites[self.active].values()):
            raise Unspecified  # These would stay at the standby, and keep it from following.
        self.active = 1 - self.active
        return {}

    def sync(self, at: Place) -> dict:
        """The recovery points pass the present."""
        if self.is_paired:
            replication.follow(self.sites[self.active], self.sites[1 - self.active])
        for (site, name), flow in self.flows.items():
            replication.deliver(flow, self.sites[site][name], self.sites[1 - site][name], self.now)
        return {}


def _nth(items: list, number: int):
    if not items:
        raise Unspecified
    return items[-1 - number % len(items)]


def _shows(key: Key, version: Version) -> bool:
    return key.current is not None and version.label in (key.current.label, key.current.restores)


def _check_condition(key: Key, api: str, condition: str | None) -> None:
    """`absent` is If-None-Match: *. `same` and `other` are If-Match with the current ETag and with another."""
    if condition in ("same", "other") and key.current is None:
        raise Refused(404, "NoSuchKey") if api == S3 else Refused(412)
    if condition == "same" and api == SWIFT and key.current.part_sizes:
        raise Unspecified
    if condition == "other" or (condition == "absent" and key.current is not None):
        raise Refused(412, "PreconditionFailed")


def _check_lock_enabled(bucket: Bucket) -> None:
    if not bucket.has_lock:
        raise Refused(400, "InvalidRequest")


def _check_all(checks: list) -> None:
    """If a request breaks several rules, any of their responses would be right."""
    refusals = []
    for check in checks:
        try:
            check()
        except Refused as refusal:
            refusals.append(refusal)
    if refusals:
        raise refusals[0] if len(refusals) == 1 else Unspecified


def _require_room(bucket: Bucket, name: str | None, size: int = 0) -> None:
    """The manual does not say whether a full bucket refuses a step that may add no bytes."""
    try:
        bucket.check_quota(S3, name, size + 2000)
    except Refused:
        raise Unspecified from None


def _require_newest(buckets) -> None:
    """What only changes which version is current does not travel (decision 62)."""
    if not all(key.shows_newest and not key.restored for each in buckets for key in each.keys.values()):
        raise Unspecified
