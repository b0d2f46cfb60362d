"""A bucket: the versions of its keys under each state of versioning, and the rules that protect them."""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from tests.model.spec.values import (
    ENABLED,
    NEVER,
    S3,
    SWIFT,
    Moment,
    Refused,
    Retention,
    Rule,
    Trash,
    Unspecified,
    Upload,
    Version,
)

_MANIFEST_BYTES_MAX = 2000
"""The manual does not say whether the list of an object's parts counts towards a quota."""


class Removal(NamedTuple):
    """A permanent deletion. covers: The time up to which it deletes the null version of another site too."""

    version: Version
    at: Moment
    covers: Moment
    is_expiry: bool = False


@dataclass
class Key:
    """versions: Oldest first.
    current: The version that a read returns, which is never a marker.
    restored: When the Swift API made an old version current without adding one, which only a link can.
    has_links: As in Store.
    """

    versions: list[Version] = field(default_factory=list)
    current: Version | None = None
    restored: Moment | None = None
    removed: list[Removal] = field(default_factory=list)
    has_links: bool = False

    @property
    def null(self) -> Version | None:
        return next((each for each in self.versions if each.is_null), None)

    def latest(self, api: str) -> Version | None:
        """Without a current version, S3 prefers the newest delete marker. Swift needs that to be the newest of all."""
        markers = [
            each for each in (self.versions if api == S3 and self.has_links else self.versions[-1:]) if each.is_marker
        ]
        return self.current or next(reversed(markers or self.versions * (api == S3 and self.has_links)), None)

    @property
    def shows_newest(self) -> bool:
        return self.current is self._newest_object()

    def find(self, label: str) -> Version | None:
        return next((each for each in self.versions if each.label == label), None)

    def at(self, moment: Moment) -> Version | None:
        """Returns the object that was current then, as far as the remaining versions show."""
        if self.restored and self.restored <= moment:
            return self.current
        found = next((each for each in reversed(self.versions) if each.written <= moment), None)
        return None if found is None or found.is_marker else found

    def remove(self, version: Version, now: Moment, *, is_expiry: bool = False, covers: Moment | None = None) -> None:
        self.versions.remove(version)
        self.removed.append(Removal(version, now, covers or now, is_expiry))
        if version is self.current:
            self.current = self.restored = None

    def promote(self) -> None:
        self.current, self.restored = self._newest_object(), None

    def _newest_object(self) -> Version | None:
        return self.versions[-1] if self.versions and not self.versions[-1].is_marker else None


@dataclass
class Bucket:
    """versioning: ENABLED, SUSPENDED, or "" if it has never been set.
    default_retention: The mode and the days.
    snapshots: For each name, the label of each key's version.
    """

    created: Moment = NEVER
    versioning: str = ""
    has_lock: bool = False
    is_replicated: bool = False
    has_links: bool = False
    default_retention: tuple[str, int] | None = None
    quota_bytes: int | None = None
    quota_count: int | None = None
    rules: list[Rule] = field(default_factory=list)
    trash: Trash | None = None
    keys: dict[str, Key] = field(default_factory=dict)
    uploads: list[Upload] = field(default_factory=list)
    snapshots: dict[str, dict[str, str]] = field(default_factory=dict)

    def key(self, name: str) -> Key:
        return self.keys.setdefault(name, Key(has_links=self.has_links))

    def set_format(self, *, has_links: bool) -> None:
        """Converts the keys that have links if the store no longer has any, and gives the null versions their ids."""
        self.has_links = has_links
        for key in () if has_links else self.keys.values():
            if key.has_links:
                self._upgrade(key)
            # The null version has the id null in the Swift API whenever it is current.
            for version in key.versions:
                version.is_plain = version.is_null and version is key.current
            if key.null:
                key.null.posted = NEVER  # Its position is the time of its PUT.

    def _upgrade(self, key: Key) -> None:
        current = key.current
        if current and current is not key.versions[-1]:
            key.current = self.restored_copy(current, f"{current.label} at {key.restored.tick}", key.restored)
            key.versions.append(key.current)
        key.has_links, key.restored = False, None
        for version in key.versions:
            version.shares_body = False

    def all_versions(self) -> Iterator[tuple[str, Version]]:
        return ((name, each) for name, key in sorted(self.keys.items()) for each in key.versions)

    def current_objects(self) -> dict[str, Version]:
        return {name: key.current for name, key in self.keys.items() if key.current}

    def snapshot_objects(self, snapshot: str) -> dict[str, Version]:
        return {name: self.keys[name].find(label) for name, label in self.snapshots[snapshot].items()}

    # Writes

    def add(self, name: str, version: Version, api: str, *, is_expiry: bool = False) -> None:
        """Makes a new version or delete marker the latest one."""
        key = self.key(name)
        self.unlink(key, api, version.written)
        if self.versioning != ENABLED and not (version.is_marker and api == SWIFT):
            if not key.has_links and api == SWIFT and key.null and not (key.null.is_plain or key.null.is_marker):
                key.null.is_null = False  # It keeps the id under which the Swift API has listed it.
            if key.null:
                key.remove(key.null, version.written, is_expiry=is_expiry)
            version.is_null, version.is_plain = True, not version.is_marker
        self.retain_by_default(version)
        key.versions.append(version)
        key.promote()

    def retain_by_default(self, version: Version) -> None:
        if self.default_retention and not (version.is_marker or version.retention or "retention" in version.changed):
            mode, days = self.default_retention
            version.retention = Retention(mode, Moment(version.written.day + days, version.written.tick))

    def unlink(self, key: Key, api: str, now: Moment) -> None:
        """Ends the time of the current version, which stays as a version if the bucket keeps it."""
        current = key.current
        if current and key.restored and current is not key.versions[-1]:
            copy = self.restored_copy(current, f"{current.label} at {key.restored.tick}", key.restored)
            key.versions.append(copy)
        elif current and current.is_plain and self.versioning == ENABLED:
            current.is_plain, current.archived = False, now
            current.is_null = api != SWIFT or not key.has_links or bool(self.snapshots) or self.is_replicated
        key.current = key.restored = None

    def restored_copy(self, source: Version, label: str, written: Moment) -> Version:
        """A restored version has the data, metadata, tags and class of its source, but not its lock or its origin."""
        own = {"retention": None, "hold": False, "is_null": False, "is_plain": False, "is_replica": False}
        return replace(source, label=label, written=written, restores=source.label, changed={}, **own)

    # Protection

    def is_in_snapshot(self, name: str, version: Version) -> bool:
        return any(each.get(name) == version.label for each in self.snapshots.values())

    def is_protected(self, name: str, version: Version, now: Moment, *, bypass: bool = False) -> bool:
        return version.is_locked(now, bypass=bypass) or self.is_in_snapshot(name, version)

    def check_quota(self, api: str, name: str | None, size: int) -> None:
        """Versions and parts count, and an object that the write replaces does not. A part has no `name`."""
        refusal = Refused(400, "EntityTooLarge") if api == S3 else Refused(413)
        replaced = self.key(name).current if name is not None else None
        freed = replaced if replaced and replaced.is_plain and self.versioning != ENABLED else None
        kept = [each for _, each in self.all_versions() if each is not freed]
        if self.quota_bytes is not None:
            used = sum(each.size for each in kept) + sum(len(p) for each in self.uploads for p in each.parts.values())
            shared = sum(each.size for each in kept if each.shares_body or (each.restores and each.part_sizes))
            manifests = len(self.uploads) + sum(bool(each.part_sizes) for _, each in self.all_versions())
            if used - shared + size > self.quota_bytes:
                raise refusal
            if used + manifests * _MANIFEST_BYTES_MAX + size > self.quota_bytes:
                raise Unspecified
        if self.quota_count is not None and len(kept) + 1 > self.quota_count:
            if self.versioning or name is None:  # The manual does not say how versions, markers and parts count.
                raise Unspecified
            raise refusal
