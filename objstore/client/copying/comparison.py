"""Compares the listings of one key in a source and in a target. The module is pure."""

from collections import Counter
from collections.abc import Sequence

from objstore.client.copying.stores import TargetFacts
from objstore.client.copying.version import ListedObject
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.core.version_names import NULL


def missing_from(
    held: Sequence[ListedObject], wanted: Sequence[ListedObject], facts: TargetFacts
) -> list[ListedObject]:
    """Returns the wanted versions that a target's listing does not show. Both sequences are newest first.

    A store with its own ids is compared by ETag and size. One that computes other ETags, as with SSE-KMS, therefore
    seems to lack versions, which apply() then reports as present.
    """
    if facts.keeps_ids:
        ids, null = {each.id for each in held}, next((each for each in held if each.id == NULL), None)
        return [each for each in wanted if not (each.id in ids if each.id != NULL else _covers(null, each))]
    # A target that has no object has nothing to hide.
    if all(each.is_marker for each in wanted) and all(each.is_marker for each in held):
        return []
    if not facts.is_versioned:
        wanted = wanted[:1]
        if wanted and wanted[0].is_marker:
            return list(wanted) if held else []
    left = Counter((each.etag, each.size_bytes) for each in held)
    missing: list[ListedObject] = []
    for version in reversed(wanted):
        match = version.etag, version.size_bytes
        if not left[match] and "-" in version.etag:
            # A large object gets another ETag in Swift, and in S3 if its parts had to change.
            match = next((each for each in +left if each[1] == version.size_bytes), match)
        if left[match]:
            left[match] -= 1
        else:
            missing.append(version)
    return missing[::-1]


def _covers(held: ListedObject | None, wanted: ListedObject) -> bool:
    """Returns whether a null version is the wanted one or a newer one. S3's listings have only whole seconds."""
    if held is None:
        return False
    lead_s = held.ticks // TICKS_PER_SECOND - wanted.ticks // TICKS_PER_SECOND
    return lead_s > 0 or (lead_s == 0 and held.etag == wanted.etag)
