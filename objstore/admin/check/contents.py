"""Finds damage inside the replicas of a database: in their files, in their settings, and in the contents of rows.

Replicas that have a value with the same timestamp must have the same value. If they differ, the object decides about
the size and the ETag of its row, and the majority of the replicas about everything else.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any
from zlib import crc32

from objstore.admin.check.context import CheckContext
from objstore.admin.check.copies import ObjectCopies
from objstore.admin.check.drives import RingDrive
from objstore.admin.check.facts import ObjectFacts
from objstore.admin.check.findings import CheckFinding, FindingKind
from objstore.admin.check.listings import ListingState
from objstore.admin.check.references import MANIFEST_FLAG, OVERRIDES
from objstore.admin.check.repairs import push_database
from objstore.admin.check.spool import SuspectKind
from objstore.admin.check.subjects import CheckSubject, subject_of
from objstore.backend.consistency.quorum import majority
from objstore.core.bucket_move import MOVE_HEADER
from objstore.core.stubs import STUB
from objstore.core.wire.check import CheckOperation, DatabaseDescription, ListedRow, ReplicaDescription, RowContents
from objstore.core.wire.container_update import listing_values

_AUDIT_S = 3600.0
"""The audit of a large file gives way to clients."""
_MISCOUNT = "a replica's counts or current versions do not match its rows"

# Files


def audit_replicas(context: CheckContext, drive: RingDrive, replicas: Iterable[DatabaseDescription]) -> None:
    """Suspects the databases whose replicas on a drive do not pass an audit."""
    options = context.options
    paths = [each.path for each in replicas if options.covers(*subject_of(each.root)[:2])]
    for path, problems in zip(paths, _audit(context, drive, paths), strict=False):
        if any(problems):
            context.spool.suspect(SuspectKind.LISTING, path, reads=True)


def file_findings(context: CheckContext, listing: ListingState, subject: CheckSubject) -> Iterator[CheckFinding]:
    results = context.drives.each(listing.replicas, lambda drive: next(_audit(context, drive, [listing.path]), None))
    is_lost = all(damage for damage, _ in results.values()) and len(results) == len(listing.replicas)
    for drive, (damage, miscount) in results.items():
        if damage or miscount:
            kind = FindingKind.CORRUPT if is_lost else FindingKind.CORRUPT_COPY
            # The details of a miscount change with every write.
            detail = f"a replica is damaged: {damage.splitlines()[-1]}" if damage else _MISCOUNT
            yield CheckFinding(kind, subject, detail, [drive.label], "", partial(_repair_file, context, listing, drive))


def _audit(
    context: CheckContext, drive: RingDrive, paths: Sequence[str], *, repairs: bool = False
) -> Iterator[Sequence[str]]:
    """Yields the damage and the miscount of each replica, unless the drive falls silent."""
    call = partial(context.drives.call, drive, CheckOperation.AUDIT, response_s=_AUDIT_S, repairs=repairs)
    while paths:
        results = call(paths=paths, is_thorough=bool(context.options.read_share))
        yield from results or ()
        paths = paths[len(results) :] if results else ()


def _repair_file(context: CheckContext, listing: ListingState, drive: RingDrive) -> None:
    list(_audit(context, drive, [listing.path], repairs=True))
    push_database(context, listing.path, listing.replicas.keys() - {drive})


# Settings


def setting_findings(context: CheckContext, listing: ListingState, subject: CheckSubject) -> Iterator[CheckFinding]:
    """Two kinds of tie are no evidence of damage: a removal wins, and so does the greater record of a move.

    A third kind looks like damage: two proxies have chosen the same timestamp, and a replica has missed one write. The
    majority is right then too, because it has the greater value if that was acknowledged.
    """
    values = defaultdict[tuple[str, str], dict[RingDrive, str]](dict)
    for drive, replica in listing.replicas.items():
        for name, (value, timestamp) in replica.metadata.items():
            if value and name != MOVE_HEADER.lower():
                values[name, timestamp][drive] = value
    for (name, timestamp), own in values.items():
        if len(set(own.values())) > 1:
            right = _of_majority(own.values(), len(context.listings.members(listing.path)))
            wrong = [drive for drive, value in own.items() if value != right]
            arguments = {"path": listing.path, "name": name, "value": right, "timestamp": timestamp}
            repair = partial(_correct, context, CheckOperation.CORRECT_SETTING, dict.fromkeys(wrong, arguments))
            detail = f"its replicas have different values of {name}" + "; set it again" * (right is None)
            labels = [each.label for each in wrong]
            yield CheckFinding(FindingKind.CORRUPT_COPY, subject, detail, labels, timestamp, repair if right else None)


# Rows


def row_digest(row: ListedRow) -> int | None:
    """Returns what the spool keeps of a row's size and ETag."""
    return _digest(*row.contents[:2]) if row.contents else None


def compare_with_row(context: CheckContext, copies: ObjectCopies, path: str) -> None:
    """Suspects a described object if the scan has found its row with another size or ETag."""
    query = "SELECT 1 FROM rows WHERE hash = ? AND policy = ? AND timestamp = ? AND contents != ?"
    if (expected := _listed_values(copies.description)) is not None and context.spool.value(
        query, bytes.fromhex(copies.hash_hex), copies.policy.index, copies.timestamp, _digest(*expected)
    ):
        context.spool.suspect(SuspectKind.OBJECT, copies.hash_hex, path)


def content_findings(context: CheckContext, facts: ObjectFacts) -> Iterator[CheckFinding]:
    if (state := facts.state) is None or not state.is_live:
        return
    of_copies = {_listed_values(each) for each in state.descriptions.values() if not each.problem}
    of_object = of_copies.pop() if len(of_copies) == 1 else None
    for path, replicas in facts.rows.items():
        stored = {
            drive: RowContents(*row.contents)
            for drive, rows in replicas.items()
            for row in rows
            if row.contents and (row.timestamp, row.policy_index) == (state.timestamp, state.policy.index)
        }
        count = len(context.listings.members(path))
        right = {drive: _right_contents(own, stored.values(), of_object, count) for drive, own in stored.items()}
        if wrong := {drive: contents for drive, contents in right.items() if contents != stored[drive]}:
            row = {"path": path, "name": facts.name, "policy": state.policy.index}
            corrections = {drive: {**row, "contents": contents} for drive, contents in wrong.items() if contents}
            repair = partial(_correct, context, CheckOperation.CORRECT_ROW, corrections) if corrections else None
            detail, labels = "it is listed with a wrong size, ETag or content type", [each.label for each in wrong]
            yield CheckFinding(
                FindingKind.OUTDATED_ROW, subject_of(facts.path), detail, labels, state.timestamp, repair
            )


def _right_contents(
    own: RowContents, rows: Collection[RowContents], of_object: tuple[int, str] | None, replica_count: int
) -> RowContents | None:
    """Returns what a replica's row should have, or None if nothing decides that."""
    data = of_object or _of_majority([(each.size, each.etag) for each in rows], replica_count)
    content_type = _of_majority([each.content_type for each in rows if each.times == own.times], replica_count)
    return None if data is None or content_type is None else RowContents(*data, content_type, own.times)


def _listed_values(found: ReplicaDescription | None) -> tuple[int, str] | None:
    """Returns the size and the ETag of an object's row, or None if only its PUT has had them."""
    if found is None or found.problem or MANIFEST_FLAG in found.headers or STUB in found.headers:
        return None
    overrides = {name: value for name, value in found.headers.items() if name in OVERRIDES}
    size, _, etag = listing_values(found.size, {"etag": found.etag, **overrides})
    return (size, etag) if etag.isascii() else None


def _digest(size: int, etag: str) -> int:
    return crc32(f"{size} {etag}".encode())


def _of_majority[T](values: Collection[T], replica_count: int) -> T | None:
    """Returns the value that all of these have, or else that of most of a database's replicas, or None."""
    ((value, count),) = Counter(values).most_common(1)
    return value if count == len(values) or count >= majority(replica_count) else None


def _correct(context: CheckContext, operation: CheckOperation, calls: Mapping[RingDrive, Mapping[str, Any]]) -> None:
    for drive, arguments in calls.items():
        context.drives.call(drive, operation, **arguments)
