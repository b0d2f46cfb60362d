"""Judges whether an object has all its replicas or fragments.

A copy counts on any drive, so data that a ring change or a handoff has yet to move is whole. A silent member is assumed
to have its copy.
"""

from collections.abc import Iterable, Iterator
from functools import partial

from objstore.admin.check.context import CheckContext
from objstore.admin.check.copies import ObjectCopies
from objstore.admin.check.drives import RingDrive
from objstore.admin.check.findings import CheckFinding, FindingKind
from objstore.admin.check.repairs import restore_copies
from objstore.admin.check.subjects import CheckSubject, subject_of


def copy_findings(context: CheckContext, copies: ObjectCopies, path: str) -> Iterator[CheckFinding]:
    """Yields what is wrong with the copies of an object. `path` is "" if no copy has a name."""
    drives, holders, corrupt = context.drives, copies.holders, copies.corrupt
    wanted = drives.replica_count(copies.ring, copies.hash_hex)
    if not holders or (copies.is_live and not corrupt and copies.count(copies.current) >= wanted):
        return
    members = drives.members(copies.ring, copies.hash_hex)
    subject = subject_of(path) if path else CheckSubject(item=f"object with the hash {copies.hash_hex}")
    repair = partial(restore_copies, context, copies, path) if path else None

    def finding(kind: FindingKind, detail: str, about: Iterable[RingDrive], *, repairs: bool = True) -> CheckFinding:
        labels = [each.label for each in about if each.label not in drives.silent]
        return CheckFinding(kind, subject, detail, labels, copies.timestamp, repair if repairs else None)

    if not copies.is_live:
        if outdated := [each for each in holders if each in members]:
            yield finding(FindingKind.OUTDATED_COPY, "it is deleted, but some drives still have it", outdated)
        return
    unit = "replicas" if copies.policy.erasure is None else "fragments"
    intact = copies.count([each for each in holders if each not in corrupt])
    silent = drives.count_silent(each for each in members if each not in holders)
    problem = next((copies.descriptions[each].problem for each in sorted(corrupt)), "")
    if intact < copies.needed_count:
        detail = f"{intact} of its {wanted} {unit} are intact, and a read needs {copies.needed_count}"
        kind = FindingKind.CORRUPT if corrupt else FindingKind.LOST
        if drives.count_silent(drives.of_ring(copies.ring)):
            kind, detail = FindingKind.UNREACHABLE, f"{detail}; a silent drive may have more"
        yield finding(kind, f"{detail} ({problem})" if problem else detail, corrupt, repairs=False)
    elif corrupt:
        yield finding(FindingKind.CORRUPT_COPY, f"{intact} of its {wanted} {unit} are intact ({problem})", corrupt)
    elif intact + silent < wanted:
        lacking = [each for each in members if each not in holders]
        yield finding(FindingKind.MISSING_COPY, f"it has {intact} of its {wanted} {unit}", lacking)
    elif copies.count(copies.current) + silent < wanted:
        outdated = [each for each in holders if each not in copies.current]
        yield finding(FindingKind.OUTDATED_COPY, "some drives lack the last change of its metadata", outdated)
