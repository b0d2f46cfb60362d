"""Identifies the writes that a drive has lost without knowing which, if too few other drives can make up for them.

Such a drive stays stale, and reads are compared with the listings (replication/losses/). This step makes the same
comparison for every row, creates a marker for each lost write, and then ends the drive's general marker. If a listing
has lost rows too, or a drive with listings was replaced, the comparison is incomplete. An operator must accept that.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial

from objstore.admin.check.context import CheckContext, StepProgress
from objstore.admin.check.copies import ObjectCopies, look_up
from objstore.admin.check.drives import ACCOUNT_RING, CONTAINER_RING, datadir_of
from objstore.admin.check.findings import AcceptableLoss, CheckFinding, FindingKind
from objstore.admin.check.listings import PAGE_ROWS, ListingState
from objstore.admin.check.lost_writes import last_post, prepared_count
from objstore.admin.check.markers import (
    OF_OBJECTS,
    DriveMarkers,
    create_markers,
    end_markers,
    marker_of_data,
    note_markers,
    read_markers,
)
from objstore.admin.check.references import has_objects
from objstore.admin.check.subjects import CheckSubject
from objstore.backend.consistency.quorum import majority, vouching_count
from objstore.core.policy import Policy
from objstore.core.timestamp import Timestamp
from objstore.core.wire.check import CheckOperation, RowTimes
from objstore.runtime.disk.damage_markers import UNKNOWN_HASH
from objstore.storage.resolve import DATA, data_name, meta_name, tombstone_name

_SUBJECT = CheckSubject(item="writes that a drive cannot identify")
_LACKS_ROWS = f"SELECT 1 FROM damaged_listings UNION ALL SELECT 1 FROM markers WHERE hash = ? AND NOT ({OF_OBJECTS})"


def identify_losses(context: CheckContext) -> Iterator[StepProgress]:
    """The step may be repeated from its start."""
    drives, spool = context.drives, context.spool
    if context.options.bucket or spool.value("SELECT 1 FROM markers WHERE hash = ?", UNKNOWN_HASH) is None:
        return
    for ring in (ACCOUNT_RING, CONTAINER_RING):
        markers = read_markers(context, datadir_of(ring), [UNKNOWN_HASH])[UNKNOWN_HASH]
        context.state.unidentified += [(ring, each.drive.label) for each in markers]
    for policy in drives.cluster.policies:
        markers = read_markers(context, policy.directory("objects"), [UNKNOWN_HASH])[UNKNOWN_HASH]
        if not (partitions := _unvouched(context, policy, markers)):
            continue
        context.state.unidentified += [(policy.ring_name, each.drive.label) for each in markers]
        is_complete = spool.value(_LACKS_ROWS, UNKNOWN_HASH) is None and not _has_stale_listings(context)
        for (path,) in list(spool.rows("SELECT DISTINCT path FROM replicas WHERE path LIKE '%/%'")):
            if (listing := context.scanned(path)).is_listed and has_objects(listing.root):
                for rows in _agreed_rows(context, listing):
                    _mark_lost(context, policy, partitions, {f"{listing.root}/{each.name}": each for each in rows})
                    yield StepProgress()
        if is_complete and not drives.silent:
            end_markers(context, markers)


def unidentified_finding(context: CheckContext, markers: Mapping[int, Sequence[DriveMarkers]]) -> CheckFinding:
    """markers: Those that identify_losses() has left, by policy index."""
    every = [each for some in markers.values() for each in some]
    labels, policies = sorted({each.drive.label for each in every}), context.drives.cluster.policies
    if not any(_unvouched(context, policy, markers.get(policy.index, ())) for policy in policies):
        detail = "the drive has lost a part of its log, and the backfill restores it from the others"
        return CheckFinding(FindingKind.DAMAGED_COPY, _SUBJECT, detail, labels, has_marker=True)
    detail = "drives were replaced or have lost a part of their logs, and the listings cannot show all that they had"
    if context.drives.silent or context.options.bucket:
        return CheckFinding(FindingKind.UNREACHABLE, _SUBJECT, detail, labels, has_marker=True)
    text = (
        "In the buckets whose listings are damaged too, recent writes may be gone without a report. Their keys then "
        "get 404 or older contents, deleted objects return, and changes of metadata such as legal holds are undone."
    )
    loss = AcceptableLoss(text, "", lambda: end_markers(context, every))
    return CheckFinding(FindingKind.LOST, _SUBJECT, detail, labels, loss=loss, has_marker=True)


def _has_stale_listings(context: CheckContext) -> bool:
    """Returns whether so many replicas of some listings are being filled that a row may be on no majority."""
    drives = context.drives
    counts = Counter(each for own in drives.stale_partitions(CONTAINER_RING).values() for each in own)
    ring = drives.ring(CONTAINER_RING)
    return any(count >= majority(len(ring.primaries(partition))) for partition, count in counts.items())


def _unvouched(context: CheckContext, policy: Policy, markers: Sequence[DriveMarkers]) -> set[int]:
    """Returns the stale partitions of these drives whose in-sync members do not have every acknowledged write.

    Those that are moving count as stale, because a source is never backfilled, and its destination waits for this step.
    """
    stale, ring = dict(context.drives.stale_partitions(policy.ring_name)), context.drives.ring(policy.ring_name)
    for drive in {each.drive for each in markers}.intersection(stale):
        stale[drive] = stale[drive].union(each for each, move in ring.moves.items() if drive.id in move)
    counts = Counter(each for own in stale.values() for each in own)

    def is_vouched(partition: int) -> bool:
        count = len(ring.primaries(partition))
        return count - counts[partition] >= vouching_count(count, policy.erasure)

    return {each for marker in markers for each in stale.get(marker.drive, ()) if not is_vouched(each)}


def _agreed_rows(context: CheckContext, listing: ListingState) -> Iterator[list[RowTimes]]:
    """Yields pages of the rows that a majority of the replicas has, as it has those of all acknowledged writes."""
    drives, first = context.drives, ""
    needed = majority(drives.replica_count(CONTAINER_RING, drives.hash_of(listing.path)))
    while True:
        query = listing.path, first, PAGE_ROWS
        asked = {query: listing.replicas}
        pages = drives.scatter(CheckOperation.ROW_TIMES, "queries", asked)[query].values()
        last = min((page[-1][0] for page in pages if len(page) == PAGE_ROWS), default=None)
        counts = Counter(RowTimes(*row) for page in pages for row in page if last is None or row[0] <= last)
        yield [row for row, count in counts.items() if count >= needed]
        if last is None:
            return
        first = last


def _mark_lost(
    context: CheckContext, policy: Policy, partitions: Collection[int], rows: Mapping[str, RowTimes]
) -> None:
    """A row follows its write, so a write that is missing after its row has been read is not merely under way."""
    drives, ring = context.drives, policy.ring_name
    own = {drives.hash_of(path): path for path, row in rows.items() if row.policy_index == policy.index}
    paths = {each: path for each, path in own.items() if drives.partition(ring, each) in partitions}
    found = {each.hash_hex: each for each in look_up(drives, policy, list(paths))} if paths else {}
    for hash_hex, path in paths.items() if not drives.silent else ():
        copies = found.get(hash_hex) or ObjectCopies(policy, hash_hex, {})
        if names := _lost_names(rows[path], copies):
            holders = copies.holders if names == [copies.timestamp + DATA] else {}
            lacking = [each for each in drives.members(ring, hash_hex) if each not in holders]
            markers = [DriveMarkers(each, policy.directory("objects"), hash_hex, names) for each in lacking]
            if names[0].endswith(DATA):
                written = Timestamp.parse(names[0].removesuffix(DATA))
                name_on = partial(marker_of_data, context, policy, hash_hex, written=written)
                markers = [each._replace(names=[name_on(each.drive)]) for each in markers]
            create_markers(context, markers)
            note_markers(context, markers, path)


def _lost_names(row: RowTimes, copies: ObjectCopies) -> list[str]:
    """Offsets are ignored, because daemons add them to the copies that they make."""
    written, changed = Timestamp.parse(row.written), Timestamp.parse(row.changed)
    stored = Timestamp.parse(copies.timestamp).ticks if copies.timestamp else 0
    if row.is_deleted:
        return [tombstone_name(written)] * (copies.is_live and written.ticks > stored)
    if written.ticks > stored:
        return [data_name(written)] * (prepared_count(copies, row.written) < copies.needed_count)
    if not copies.is_live or written.ticks < stored:
        return []
    if not copies.is_readable:
        return [data_name(Timestamp.parse(copies.timestamp))]
    posted = Timestamp.parse(last_post(copies) or copies.timestamp).ticks
    return [meta_name(changed, None)] * (changed.ticks > posted)
