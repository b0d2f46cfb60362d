"""The expirer's interpretation of the responses about a queued object. Pure. See doc/formats/objects.md."""

from collections.abc import Mapping
from enum import Enum

from objstore.core.entries import SHOWN_HIDDEN
from objstore.core.uploads import bucket_of
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_info import known_policy, may_be_sharded
from objstore.core.wire.expiry_queue import ExpiryTask
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.status import HTTPStatus, is_success


class ExpiryResult(Enum):
    DONE = "success"
    """The object is gone, so the entry can be removed."""
    DROPPED = "dropped"
    """The object has been missing for longer than reclaim_age, so the entry can be removed."""
    LATER = "missing"
    """The object is missing or its expiry has changed, so the entry stays."""
    PROTECTED = "protected"
    """The removal check has refused the deletion (proxy/authz/removal.py), so the entry stays."""
    FAILED = "failures"
    DELETE = "delete"
    """The object exists and has expired, so it must be deleted."""


def result_of_head(
    task: ExpiryTask, status: int, headers: Mapping[str, str], age_s: float, reclaim_age_s: float
) -> ExpiryResult:
    """Interprets the newest replica's response to a HEAD that can see expired objects.

    A replica that missed a change of the expiry time would still accept the old one, and its tombstone would delete the
    object everywhere. The expirer therefore checks the newest replica before it deletes any.
    """
    if is_success(status):
        if timestamp_in(headers, WRITTEN) >= task.at:
            return ExpiryResult.DONE  # The object was overwritten. If the new one expires, it has its own entry.
        if task.is_unconditional or _seconds(headers.get("x-delete-at")) == task.at.ticks // 100_000:
            return ExpiryResult.DELETE
        return _missing(age_s, reclaim_age_s)
    if status == HTTPStatus.NOT_FOUND:
        if timestamp_in(headers, CHANGED) >= task.at:
            return ExpiryResult.DONE
        if task.is_unconditional and CHANGED in headers and bucket_of(task.container) is not None:
            return ExpiryResult.DONE  # Each version that shared a part has queued it, and an earlier entry has won.
        return _missing(age_s, reclaim_age_s)
    return ExpiryResult.FAILED


def result_of_entry_head(
    task: ExpiryTask, status: int, headers: Mapping[str, str], age_s: float, reclaim_age_s: float
) -> ExpiryResult:
    """Works like result_of_head() in a bucket with entries."""
    if task.is_unconditional and status == HTTPStatus.NOT_FOUND and CHANGED in headers:
        return ExpiryResult.DONE  # The task must not hide a version that becomes current again later.
    if not task.is_unconditional and is_success(status) and headers.get("x-delete-at") == _expiry_of(task):
        return ExpiryResult.DELETE  # An id can be ahead of the clock, and so of its version's expiry time.
    return result_of_head(task, status, headers, age_s, reclaim_age_s)


def has_hidden(task: ExpiryTask, headers: Mapping[str, str]) -> bool:
    """Returns whether an expirer has already hidden a version for this task. Its event may still be missing."""
    return not task.is_unconditional and headers.get(SHOWN_HIDDEN) == task.at.normal


def is_expirer_tombstone(task: ExpiryTask, headers: Mapping[str, str]) -> bool:
    """Returns whether a tombstone is the one that an expirer writes for this task.

    That expirer may have been interrupted before it removed the container's row, and no other process will remove it.
    """
    return timestamp_in(headers, CHANGED) == task.at


def result_of_delete(status: int, age_s: float, reclaim_age_s: float) -> ExpiryResult:
    """Interprets the response to a task's DELETE."""
    if is_success(status) or status == HTTPStatus.CONFLICT:
        return ExpiryResult.DONE
    if status in (HTTPStatus.NOT_FOUND, HTTPStatus.PRECONDITION_FAILED):
        return _missing(age_s, reclaim_age_s)
    return ExpiryResult.FAILED


def unsharded_policy(status: int, headers: Mapping[str, str]) -> int | None:
    """Returns a container's policy from its HEAD response, or None if it is unknown or the container may be sharded."""
    return known_policy(headers) if is_success(status) and not may_be_sharded(headers) else None


def _expiry_of(task: ExpiryTask) -> str:
    return str(int(task.at.seconds))


def _missing(age_s: float, reclaim_age_s: float) -> ExpiryResult:
    return ExpiryResult.DROPPED if age_s > reclaim_age_s else ExpiryResult.LATER


def _seconds(text: str | None) -> int | None:
    return int(text) if text is not None and text.isascii() and text.isdigit() else None
