"""The age of the oldest verification by the auditors, as the field `verification` of a status report.

    {"age_s": null, "known_age_s": 7200, "drives": 3, "unverified": ["n2/d1"], "unknown": ["n5"], "is_local": false}

`age_s` is null unless every drive with data is known to be verified, and `known_age_s` covers only the `drives` that
are. `unverified` has the drives with data that no audit has covered yet. `unknown` has the drives and nodes that did
not report. `is_local` is true if the report leaves out the cluster's other machines.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from objstore.cluster.health.rules import ClusterSnapshot, duration
from objstore.cluster.strict_json import BadFields, Fields

_NAMED = 3


class VerificationSummary(NamedTuple):
    known_age_s: int | None = None
    drives: int = 0
    unverified: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()
    is_local: bool = False

    def to_json(self) -> dict[str, Any]:
        lists = {"unverified": list(self.unverified), "unknown": list(self.unknown)}
        return {"age_s": None if self.unverified or self.unknown else self.known_age_s, **self._asdict(), **lists}


def local_verification(facts: ClusterSnapshot) -> VerificationSummary:
    """Returns the summary of this machine's drives."""
    found = {f"{disk.node}/{disk.device}": disk.verification for disk in facts.disks}
    ages = [each.age_s for each in found.values() if each is not None and each.age_s is not None]
    unavailable = [f"{disk.node}/{disk.device}" for disk in facts.disks if disk.problem]
    return VerificationSummary(
        math.ceil(max(ages)) if ages else None,
        len(ages),
        tuple(name for name, each in found.items() if each is not None and each.age_s is None),
        (*unavailable, *facts.uninspected),
        facts.others.count > 0 or facts.others.lost is None,
    )


def verification_in(report: Fields) -> VerificationSummary:
    """Parses the summary in a node's report. Raises BadFields."""
    own = report.object("verification")
    age_s = None if own.plain().get("known_age_s") is None else own.number("known_age_s")
    return VerificationSummary(age_s, own.number("drives"), _names(own, "unverified"), _names(own, "unknown"))


def combined_verification(parts: Sequence[VerificationSummary]) -> VerificationSummary:
    """Returns the summary of a cluster, given those of all its machines."""
    return VerificationSummary(
        max((each.known_age_s for each in parts if each.known_age_s is not None), default=None),
        sum(each.drives for each in parts),
        tuple(sorted(name for each in parts for name in each.unverified)),
        tuple(sorted(name for each in parts for name in each.unknown)),
    )


def verification_lines(report: Mapping[str, Any]) -> Iterator[str]:
    """Formats the field `verification`, or yields nothing for a report of an earlier release."""
    if (found := report.get("verification")) is None:
        return
    here = " on this machine" if found["is_local"] else ""
    parts = [f"not yet on {_listed(found['unverified'])}"] if found["unverified"] else []
    parts += [f"unknown for {_listed(found['unknown'])}"] if found["unknown"] else []
    if found["known_age_s"] is not None:
        subject = f"{found['drives']} other drive{'s' * (found['drives'] > 1)}" if parts else "all data"
        parts.append(f"{subject}{here} within the last {duration(found['known_age_s'])}")
    yield f"Verified: {'; '.join(parts) or f'there is no data{here} yet'}"


def _listed(names: Sequence[str]) -> str:
    return ", ".join(names[:_NAMED]) + (f" and {len(names) - _NAMED} more" if len(names) > _NAMED else "")


def _names(fields: Fields, key: str) -> tuple[str, ...]:
    names = fields.plain().get(key)
    if not isinstance(names, list) or not all(isinstance(name, str) and name.isprintable() for name in names):
        raise BadFields(f"verification: {key}: expected a list of names")
    return tuple(names)
