"""Chooses the versions of a key from what each drive of an erasure set has. The module is pure.

A drive that was offline has stale versions, and a crash leaves a write on only some drives. A version counts if as many
drives agree on it as its body has data shards, or for a delete marker half of them. With fewer, it is a remnant, unless
the drives that cannot be read might complete MinIO's write quorum. It may then have been acknowledged, and is reported.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from objstore.migrate.importing.drives.erasure_sets import half_of
from objstore.migrate.importing.drives.xl_meta import XlVersion

UNKNOWN = ""
"""The id of the placeholder for versions of which nothing is known."""
DriveVersions = Sequence[XlVersion] | str
"""The versions that a drive has, or the reason why they cannot be read."""


class AgreedVersions(NamedTuple):
    """positions: The drives that have each version, which may have a refusal."""

    positions: dict[XlVersion, list[int]]
    has_remnant: bool


def agreed_versions(drives: Sequence[DriveVersions]) -> AgreedVersions:
    reasons = [each for each in drives if isinstance(each, str)]
    if len(drives) - len(reasons) < half_of(drives):
        return AgreedVersions({unknown_versions(Counter(reasons).most_common(1)[0][0]): []}, has_remnant=False)
    states: dict[str, dict[XlVersion, list[int]]] = defaultdict(lambda: defaultdict(list))
    for position, versions in enumerate(drives):
        for version in () if isinstance(versions, str) else versions:
            states[version.id][version].append(position)
    found, has_remnant = {}, False
    for of_id in states.values():
        ranked = sorted(of_id.items(), key=lambda each: (len(each[1]), each[0].time_ns), reverse=True)
        chosen = next((each for each in ranked if len(each[1]) >= _read_quorum(each[0], drives)), None)
        version, positions = chosen or ranked[0]
        if chosen:
            found[version] = positions
        elif sum(map(len, of_id.values())) + len(reasons) >= _write_quorum(version, drives):
            needed = _read_quorum(version, drives)
            why = f"only {len(positions)} of {len(drives)} drives agree on it, and {needed} are needed"
            found[replace(version, refusal=why)] = []
        else:
            has_remnant = True
    return AgreedVersions(found, has_remnant)


def unknown_versions(reason: str) -> XlVersion:
    return XlVersion(UNKNOWN, 0, refusal=reason)


def _read_quorum(version: XlVersion, drives: Sequence[DriveVersions]) -> int:
    return version.layout.data_count if version.layout else half_of(drives)


def _write_quorum(version: XlVersion, drives: Sequence[DriveVersions]) -> int:
    return max(_read_quorum(version, drives), len(drives) // 2 + 1)
