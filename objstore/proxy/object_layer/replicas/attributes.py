"""The rules that merge two states of one version. The module does no I/O.

Tags, the ACL, the retention, the legal hold and the other metadata each have the time of their last change. The later
change wins, and the greater value breaks a tie, so two clusters reach the same state in any order.
"""

from collections.abc import Callable
from dataclasses import replace

from objstore.client.copying.version import ObjectVersion, Stamped
from objstore.core.object_lock import COMPLIANCE, Retention
from objstore.core.timestamp import Timestamp
from objstore.proxy.object_layer.replicas.headers import posted_entries


def content_rank(version: ObjectVersion) -> tuple[Timestamp, str, str, int]:
    """Returns the sort key under which the greatest of several writes of one name wins."""
    return version.time, version.kind.value, version.etag, version.size_bytes


def merged(own: ObjectVersion, other: ObjectVersion, is_binding: Callable[[Retention], bool]) -> ObjectVersion:
    """Returns `own` with the attributes that are newer in `other`.

    is_binding: Returns whether the sender is bound by a stored retention, as a client would be.
    """
    if _metadata(other) > _metadata(own):
        native = {name: value for name, value in own.native.items() if name not in posted_entries(own)}
        own = replace(own, headers=other.headers, metadata=other.metadata, metadata_changed=other.metadata_changed)
        own = replace(own, native=native | posted_entries(other))
    return replace(
        own,
        tags=_later(own.tags, other.tags),
        acl=_later(own.acl, other.acl),
        hold=_later(own.hold, other.hold),
        retention=_retention(own.retention, other.retention, is_binding),
    )


def _later(own: Stamped[str], other: Stamped[str]) -> Stamped[str]:
    return max(own, other, key=lambda each: (each.changed, each.value))


def _metadata(version: ObjectVersion) -> tuple[Timestamp, list[list[tuple[str, str]]]]:
    values = (version.headers, version.metadata, posted_entries(version))
    return version.metadata_changed, [sorted(each.items()) for each in values]


def _retention(
    own: Stamped[Retention | None], other: Stamped[Retention | None], is_binding: Callable[[Retention], bool]
) -> Stamped[Retention | None]:
    """Returns the later retention, unless that would weaken one that is binding.

    A retention that stays then gets a later time, so that the other cluster adopts it. If neither retention covers the
    other, each cluster keeps its own.
    """
    is_later = (other.changed, _strength(other.value)) > (own.changed, _strength(own.value))
    if not (is_later and other.changed.is_set()):  # An initial retention can be the default of the other bucket.
        return own
    if own.value is None or _covers(other.value, own.value) or not is_binding(own.value):
        return other
    return Stamped(own.value, Timestamp(other.changed.ticks + 1)) if _covers(own.value, other.value) else own


def _strength(retention: Retention | None) -> tuple[bool, int]:
    return (False, -1) if retention is None else (retention.mode == COMPLIANCE, retention.until_ms)


def _covers(one: Retention | None, other: Retention | None) -> bool:
    return all(first >= second for first, second in zip(_strength(one), _strength(other), strict=True))
