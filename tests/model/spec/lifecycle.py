"""What lifecycle rules and the trash remove or move (doc/s3-lifecycle.md, doc/s3-undo.md)."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from tests.model.spec.bucket import Bucket, Key
from tests.model.spec.values import ENABLED, S3, Moment, Rule, Version

COLD = "COLD"
_TRANSITION_BYTES_MIN = 128 * 1024


def apply(bucket: Bucket, now: Moment, today: float, new_marker: Callable[[], Version]) -> None:
    """Scans the bucket until nothing more is due on the day `today`."""
    for upload in list(bucket.uploads):
        rules = [each for each in bucket.rules if upload.key.startswith(each.prefix)]
        if any(_is_due(upload.version.written, each.abort, today) for each in rules):
            bucket.uploads.remove(upload)
    for name, key in sorted(bucket.keys.items()):
        while _remove_versions(bucket, name, key, now, today) or _expire(bucket, name, key, now, today, new_marker):
            pass
    apply_transitions(bucket, today)


def apply_transitions(bucket: Bucket, today: float) -> None:
    for name, key in bucket.keys.items():
        _transition(bucket, name, key, today)


def _is_due(since: Moment, days: int | None, today: float) -> bool:
    """Days are rounded up to midnight. With 0 days, the next scan acts."""
    return days is not None and (days == 0 or today > since.day + days)


def _rules(bucket: Bucket, name: str, version: Version) -> list[Rule]:
    return [
        each
        for each in bucket.rules
        if name.startswith(each.prefix)
        and each.tag in (None, version.tag)
        and (each.larger_than is None or version.size > each.larger_than)
    ]


def _noncurrent(key: Key) -> Iterator[tuple[Version, Moment, int]]:
    """Yields each noncurrent version, the time at which it was replaced, and the number of newer noncurrent objects.

    If the Swift API has removed the current version without a marker, the newest remaining one is kept.
    """
    replaced, newer_count = key.restored, 0
    for version in reversed(key.versions):
        if replaced is not None and version is not key.current:
            yield version, replaced, newer_count
            newer_count += not version.is_marker
        replaced = version.written


def _remove_versions(bucket: Bucket, name: str, key: Key, now: Moment, today: float) -> bool:
    due = [
        version
        for version, replaced, newer_count in _noncurrent(key)
        if not bucket.is_protected(name, version, now)
        and any(
            newer_count >= (rule.keep or 0) and _is_due(replaced, rule.noncurrent or 0, today)
            for rule in _removing_rules(bucket, name, version, replaced)
        )
    ]
    for version in due:
        key.remove(version, now, is_expiry=True)
    return bool(due)


def _removing_rules(bucket: Bucket, name: str, version: Version, replaced: Moment) -> list[Rule]:
    """The trash extends shorter rules, and yields to longer ones for their prefix."""
    rules, trash = [each for each in _rules(bucket, name, version) if each.noncurrent or each.keep], bucket.trash
    if trash is None:
        return rules
    if trash.until is None:
        rules = [replace(each, noncurrent=max(each.noncurrent or 0, trash.days)) for each in rules]
    for_key = (each for each in bucket.rules if name.startswith(each.prefix))
    yields = any(each.keep or (each.noncurrent or 0) > trash.days for each in for_key)
    return rules + [Rule(noncurrent=trash.days)] * (not yields and _is_in_trash(bucket, version, replaced))


def _is_in_trash(bucket: Bucket, version: Version, replaced: Moment) -> bool:
    trash = bucket.trash
    if trash is None or max(version.written, version.posted) < trash.since:
        return False
    return trash.until is None or replaced < trash.until or (trash.owns_versioning and bucket.versioning != ENABLED)


def _expire(bucket: Bucket, name: str, key: Key, now: Moment, today: float, new_marker: Callable[[], Version]) -> bool:
    """Expires the current version, or removes a delete marker that hides nothing."""
    if (current := key.current) is not None:
        if not any(_is_due(current.written, each.expire, today) for each in _rules(bucket, name, current)):
            return False
        if bucket.versioning:
            bucket.add(name, new_marker(), S3, is_expiry=True)
        else:
            key.remove(current, now, is_expiry=True)
        return True
    if not key.versions:
        return False
    newest = key.versions[-1]
    if not newest.is_marker:  # The trash counts the time of such a version from a marker that it adds after a day.
        if _is_in_trash(bucket, newest, newest.written) and today > newest.written.day:
            bucket.add(name, new_marker(), S3, is_expiry=True)
            return True
    elif len(key.versions) == 1 and (
        any(each.markers or _is_due(newest.written, each.expire, today) for each in _rules(bucket, name, newest))
        or _is_in_trash(bucket, newest, newest.written)
    ):
        key.remove(newest, now, is_expiry=True)
        return True
    return False


def _transition(bucket: Bucket, name: str, key: Key, today: float) -> None:
    ages = [(version, replaced, "noncurrent_transition") for version, replaced, _ in _noncurrent(key)]
    ages += [(key.current, key.current.written, "transition")] if key.current else []
    for version, since, action in ages:
        for rule in [] if version.is_marker else _rules(bucket, name, version):
            is_large = rule.larger_than is not None or version.size >= _TRANSITION_BYTES_MIN
            if is_large and _is_due(since, getattr(rule, action), today):
                version.storage_class = COLD
