"""Adds what an object's damage markers say to its findings, and offers to accept its loss.

An acceptance writes no tombstone and no row of a deletion. Daemons would pass these on to a replication target or the
second site, which may have the last copy, and would take them as proof that parts can be freed. It moves the unusable
remains to quarantine, replaces the rows, and only then ends the markers, so that it can be repeated after a crash.
Every step names a timestamp, so a client's later write stays untouched.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from objstore.admin.check.consequences import consequence_of
from objstore.admin.check.context import CheckContext
from objstore.admin.check.copies import ObjectCopies
from objstore.admin.check.drives import RingDrive
from objstore.admin.check.facts import ObjectFacts, read_facts
from objstore.admin.check.findings import AcceptableLoss, CheckFinding, FindingKind
from objstore.admin.check.lost_writes import MarkedWrite, fragments_of, lost_writes, prepared_count
from objstore.admin.check.markers import DriveMarkers, create_markers, end_markers, marker_of_data
from objstore.admin.check.repairs import restore_copies, row_for
from objstore.admin.check.subjects import CheckSubject, subject_of
from objstore.admin.check.unidentified import unidentified_finding
from objstore.admin.check.unmoved import is_placeholder
from objstore.backend.consistency.quorum import majority
from objstore.core.timestamp import Timestamp
from objstore.core.wire.check import CheckOperation
from objstore.runtime.disk.damage_markers import UNKNOWN_HASH
from objstore.storage.resolve import DATA, META, TOMBSTONE

_UNREADABLE = (FindingKind.LOST, FindingKind.CORRUPT, FindingKind.UNREACHABLE)
_OF_ROWS = (FindingKind.UNLISTED, FindingKind.OUTDATED_ROW)
_OF_COPIES = (FindingKind.MISSING_COPY, FindingKind.OUTDATED_COPY)
_WRITE_NAMES = {DATA: "its last write", META: "the last change of its metadata", TOMBSTONE: "its deletion"}
_ROUNDS_MAX = 5
"""A replicator can bring a copy, a row or a marker back to one drive while the next one is being cleared."""


def with_markers(context: CheckContext, facts: ObjectFacts, findings: Sequence[CheckFinding]) -> list[CheckFinding]:
    """Returns all findings about an object, given those that its copies, rows and references show."""
    if facts.hash_hex == UNKNOWN_HASH:
        return [unidentified_finding(context, facts.markers)] if facts.markers else []
    found, lost = list(findings), _lost_writes(facts)
    if lost:  # Until the loss is accepted, the rows are the last record of it.
        found = [each for each in found if each.kind not in _OF_ROWS]
    if (facts.markers or lost) and not any(each.kind in _UNREADABLE for each in found):
        own = _marker_finding(context, facts, lost)
        found = [own, *(each for each in found if own.repair is None or each.kind not in _OF_COPIES)]
    # The repair of a corrupt copy creates its marker, and has to end it too.
    restore = partial(_restore, context, facts)
    found = [
        replace(each, repair=restore) if each.kind is FindingKind.CORRUPT_COPY and each.repair else each
        for each in found
    ]
    found = [_judged(context, facts, each) if each.kind in _UNREADABLE else each for each in found]
    if not any(each.kind in _UNREADABLE for each in found):
        found = [
            replace(each, loss=loss_of_dependent(context, facts))
            if each.kind is FindingKind.BROKEN_REFERENCE and each.loss is None
            else each
            for each in found
        ]
    return [replace(each, hash_hex=facts.hash_hex) for each in found]


def loss_of_dependent(context: CheckContext, facts: ObjectFacts) -> AcceptableLoss | None:
    """Offers to give up an intact object that cannot be read because it needs a lost one."""
    return None if context.drives.has_stale_drives() else _loss(context, facts, is_unusable=True, is_dependent=True)


def _lost_writes(facts: ObjectFacts) -> list[MarkedWrite]:
    """No read meets a marker in a policy that the bucket does not use."""
    policies, row = facts.container.policies, facts.row
    own = (each for index, some in facts.markers.items() if not policies or index in policies for each in some)
    names = [name for each in own for name in each.names] + [facts.listed_post + META] * bool(facts.listed_post)
    return lost_writes(names, facts.state, is_listed=row is not None and not row.is_deleted)


def _marker_finding(context: CheckContext, facts: ObjectFacts, lost: Sequence[MarkedWrite]) -> CheckFinding:
    subject = subject_of(facts.path) if facts.path else CheckSubject(item=f"object with the hash {facts.hash_hex}")
    labels, evidence = sorted({each.drive.label for each in facts.all_markers}), repr(lost)
    if not lost:
        detail = "some drives have lost their copy, and replication restores it from the others"
        if facts.state is None or not facts.state.is_live:
            detail = "some drives have lost a record of it that no read needs"
        return CheckFinding(FindingKind.DAMAGED_COPY, subject, detail, labels, "", partial(_restore, context, facts))
    if any(
        each.needed_count > 1 and prepared_count(each, lost[-1].timestamp) >= each.needed_count for each in facts.forms
    ):
        detail = "the commit of its last write is lost, and the reconstructor completes it from the fragments"
        return CheckFinding(FindingKind.DAMAGED_COPY, subject, detail, labels, evidence)
    what = _WRITE_NAMES[DATA if any(each.kind == DATA for each in lost) else lost[-1].kind]
    return CheckFinding(FindingKind.LOST, subject, f"every drive that had {what} has lost it", labels, evidence)


def _judged(context: CheckContext, facts: ObjectFacts, finding: CheckFinding) -> CheckFinding:
    """Makes a finding about an unreadable object acceptable, unless a silent or stale drive leaves a doubt."""
    finding = replace(finding, has_marker=bool(facts.markers))
    if finding.kind is FindingKind.UNREACHABLE:
        return finding
    if finding.kind is FindingKind.LOST and is_placeholder(facts.row):
        finding = replace(finding, detail="it has not been moved out of MinIO's files", is_unmoved=True)
    drives, indexes = context.drives, {*facts.container.policies, *facts.markers}
    for policy in (each for each in drives.cluster.policies if not indexes or each.index in indexes):
        if doubt := drives.doubt_about(policy.ring_name, facts.hash_hex):
            return replace(finding, kind=FindingKind.UNREACHABLE, detail=f"{finding.detail}; {doubt}")
    state = facts.state
    is_unusable = state is not None and state.is_live and not state.is_readable
    remember = partial(_remember, context, facts) if finding.kind is FindingKind.LOST else None
    return replace(finding, loss=_loss(context, facts, is_unusable=is_unusable), remember=remember)


def _remember(context: CheckContext, facts: ObjectFacts) -> bool:
    """Creates markers for a lost write on the primaries that have neither it nor a marker of it."""
    state, row, drives = facts.state, facts.row, context.drives
    if row is not None and not row.is_deleted and (state is None or row.timestamp > state.timestamp):
        index, timestamp = row.policy_index, row.timestamp
        # The commit of an erasure-coded PUT carries its row, so that of a failed one can be listed for a while.
        if any(each.has_prepared for each in facts.forms) or not _has_majority(context, facts):
            return False
    elif state is not None and state.is_live and not state.is_readable:
        index, timestamp = state.policy.index, state.timestamp
    elif state is not None and (post := MarkedWrite(facts.listed_post, META)) in _lost_writes(facts):
        return _remember_post(context, facts, state, post)
    else:
        return False
    policy = drives.cluster.policies.by_index(str(index))
    if policy is None:
        return False
    write, holders = MarkedWrite(timestamp, DATA), state.holders if state and state.timestamp == timestamp else {}
    marked = {each.drive for each in facts.markers.get(index, ()) if write in map(MarkedWrite.of, each.names)}
    lacking = [each for each in drives.members(policy.ring_name, facts.hash_hex) if each not in {*marked, *holders}]
    datadir, name_on = policy.directory("objects"), partial(marker_of_data, context, policy, facts.hash_hex)
    markers = (
        DriveMarkers(each, datadir, facts.hash_hex, [name_on(each, Timestamp.parse(timestamp))]) for each in lacking
    )
    return create_markers(context, markers)


def _remember_post(context: CheckContext, facts: ObjectFacts, state: ObjectCopies, post: MarkedWrite) -> bool:
    marked = {each.drive for each in facts.all_markers if post in map(MarkedWrite.of, each.names)}
    datadir, names = state.policy.directory("objects"), [post.timestamp + META]
    lacking = (each for each in context.drives.members(state.ring, facts.hash_hex) if each not in marked)
    return create_markers(context, (DriveMarkers(each, datadir, facts.hash_hex, names) for each in lacking))


def _has_majority(context: CheckContext, facts: ObjectFacts) -> bool:
    """Returns whether a majority of a listing's replicas has the row, as it has that of every acknowledged write."""
    drives, row = context.drives, facts.row
    assert row is not None
    for path, replicas in facts.rows.items():
        own = (facts.listed_row(rows) for rows in replicas.values())
        count = sum(each is not None and (each.timestamp, each.is_deleted) == (row.timestamp, False) for each in own)
        if count >= majority(drives.replica_count("container", drives.hash_of(path))):
            return True
    return False


def _restore(context: CheckContext, facts: ObjectFacts) -> None:
    """Pushes the object to its members, and then ends the markers that no copy is going to replace."""
    drives = context.drives
    if facts.state is not None and facts.path:
        restore_copies(context, facts.state, facts.path)
    (now,) = read_facts(context, {facts.hash_hex: facts.path})
    state = now.state
    if drives.silent or _lost_writes(now) or _timestamp_of(state) != _timestamp_of(facts.state):
        return
    if state is None:
        is_safe = not any(drives.doubt_about(each.ring_name, now.hash_hex) for each in drives.cluster.policies)
    elif state.is_live:
        is_safe = state.count(state.current) >= drives.replica_count(state.ring, state.hash_hex)
    else:  # A tombstone without a name cannot be pushed, and is not needed where nothing older is left.
        is_safe = not state.holders
    if is_safe:
        end_markers(context, now.all_markers)


def _timestamp_of(state: ObjectCopies | None) -> str:
    return "" if state is None else state.timestamp


# Acceptance


def _loss(
    context: CheckContext, facts: ObjectFacts, *, is_unusable: bool, is_dependent: bool = False
) -> AcceptableLoss | None:
    """is_unusable: Whether the newest data on the drives is given up too."""
    if context.options.bucket and not facts.path:
        return None
    state, row, lost = facts.state, facts.row, _lost_writes(facts)
    listed = row.timestamp if row is not None and (not row.is_deleted or lost) else ""
    until = max(_timestamp_of(state), listed, *(each.timestamp for each in lost))
    given_up = _timestamp_of(state) if is_unusable else ""
    is_body_lost = is_unusable or not lost or any(each.kind == DATA for each in lost)
    text = consequence_of(context, facts, DATA if is_body_lost else lost[-1].kind, _remaining(state, given_up))
    return AcceptableLoss(text, f"{until} {given_up}", partial(_accept, context, facts, until, given_up, is_dependent))


def _remaining(state: ObjectCopies | None, given_up: str) -> ObjectCopies | None:
    """Returns the readable object that is left without a write."""
    if state is not None and given_up:
        others = {drive: each for drive, each in state.holdings.items() if drive not in state.holders}
        state = ObjectCopies.of(state.policy, state.hash_hex, others)
    return state if state is not None and state.is_live and state.is_readable else None


def _accept(context: CheckContext, facts: ObjectFacts, until: str, given_up: str, is_dependent: bool) -> None:
    """given_up: The timestamp of the stored write that is given up, or "".
    is_dependent: Whether that write is given up although it is intact.

    If only a POST was corrupt, its drive keeps the body. The POST's new marker then needs an acceptance of its own.
    """
    drives = context.drives
    for number in range(_ROUNDS_MAX):
        (facts,) = read_facts(context, {facts.hash_hex: facts.path}, [facts.hash_hex])
        markers = _markers_until(facts, until)
        if drives.silent:
            return
        if remains := _unusable_copies(facts, until, given_up, is_dependent):
            for copies, drive, timestamp, index in remains:
                item = copies.hash_hex, timestamp, index
                drives.call(drive, CheckOperation.SET_ASIDE, policy=copies.policy.index, item=item)
            continue
        if number and not markers and _is_listed_as_stored(facts):
            return
        _replace_rows(context, facts, until)
        if not drives.silent:
            end_markers(context, markers)


def _unusable_copies(
    facts: ObjectFacts, until: str, given_up: str, is_dependent: bool
) -> list[tuple[ObjectCopies, RingDrive, str, int | None]]:
    """Returns the drive, the timestamp and the fragment index of each copy that an acceptance moves to quarantine.

    A drive that cannot read the commit of a fragment gives up only the commit at first.
    """
    state = facts.state
    if state is not None and state.is_live and state.timestamp <= until:
        if (is_dependent and state.timestamp == given_up) or not state.is_readable:
            return [(state, drive, state.timestamp, index) for drive, index in state.holders.items()]
    if _timestamp_of(state) >= given_up:
        return []
    return [(each, drive, given_up, index) for each in facts.forms for drive, index in fragments_of(each, given_up)]


def _markers_until(facts: ObjectFacts, until: str) -> list[DriveMarkers]:
    """The POSTs of a write that was given up have later timestamps than the write."""

    def is_covered(write: MarkedWrite) -> bool:
        return write.timestamp <= until or (write.kind == META and not facts.is_live)

    own = (each._replace(names=[n for n in each.names if is_covered(MarkedWrite.of(n))]) for each in facts.all_markers)
    return [each for each in own if each.names]


def _is_listed_as_stored(facts: ObjectFacts) -> bool:
    listed = "" if facts.row is None or facts.row.is_deleted else facts.row.timestamp
    return listed == (_timestamp_of(facts.state) if facts.is_live else "")


def _replace_rows(context: CheckContext, facts: ObjectFacts, until: str) -> None:
    state, row = facts.state, None
    if state is not None and state.is_live:
        row = row_for(state, facts.path).item()
    elif facts.row is None or facts.row.is_deleted:
        return
    for path, replicas in facts.rows.items():
        for drive in replicas:
            context.drives.call(drive, CheckOperation.REPLACE_ROW, path=path, name=facts.name, until=until, row=row)
