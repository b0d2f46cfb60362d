"""Examines suspected objects: their copies, their rows, and the objects that they refer to."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from urllib.parse import unquote

from objstore.admin.check.contents import content_findings
from objstore.admin.check.context import CheckContext
from objstore.admin.check.copies import ObjectCopies
from objstore.admin.check.deletions import is_queued
from objstore.admin.check.facts import ObjectFacts, current_of, facts_about, history_of, read_facts
from objstore.admin.check.findings import CheckFinding, FindingKind
from objstore.admin.check.lost_pins import loss_of_pins
from objstore.admin.check.object_losses import with_markers
from objstore.admin.check.redundancy import copy_findings
from objstore.admin.check.references import ObjectReference, ReferenceKind, upload_alias
from objstore.admin.check.repairs import send_row
from objstore.admin.check.space import SpaceUse
from objstore.admin.check.spool import Suspect
from objstore.admin.check.subjects import CheckSubject, owner_of_body, subject_of
from objstore.core import uploads
from objstore.core.wire.check import ListedRow

Targets = Mapping[str, tuple[int | None, str]]
"""The size and the ETag, as in ObjectMeaning, of each target that exists."""


def examine_objects(context: CheckContext, suspects: Sequence[Suspect]) -> dict[str, list[CheckFinding]]:
    # Before a repair, all copies are read, so that it replaces none with a corrupt one and quarantines no intact one.
    reads = {each.key for each in suspects if each.reads or context.is_sampled(each.key) or context.options.repairs}
    found = read_facts(context, {each.key: each.path for each in suspects}, reads)
    targets = _read_targets(context, found)
    return {
        facts.hash_hex: [
            _with_key(context, facts, each)
            for each in with_markers(context, facts, list(_findings(context, facts, targets)))
        ]
        for facts in found
    }


def _findings(context: CheckContext, facts: ObjectFacts, targets: Targets) -> Iterator[CheckFinding]:
    if facts.bucket.is_account_deleted:
        return  # The reaper is deleting it.
    policies = facts.container.policies
    for form in facts.forms:
        if form is facts.state:
            yield from copy_findings(context, form, facts.path)
        elif form.is_live and policies and form.policy.index not in policies and form.age_s >= context.options.grace_s:
            detail = f"it is stored in the policy {form.policy.name}, where no read of its bucket finds it"
            yield CheckFinding(FindingKind.MISPLACED, subject_of(facts.path), detail, evidence=form.timestamp)
    if facts.path:
        yield from _row_findings(context, facts)
        yield from content_findings(context, facts)
        yield from _reference_findings(context, facts, targets)


# Rows


def _row_findings(context: CheckContext, facts: ObjectFacts) -> Iterator[CheckFinding]:
    state, row, subject = facts.state, facts.row, subject_of(facts.path)
    evidence = f"{state and state.timestamp} {row and row.timestamp}"
    if row is not None and not row.is_deleted and (state is None or _is_later(row, state)):
        if not any(form.timestamp >= row.timestamp for form in facts.forms):
            yield _lost(context, facts, evidence)
        return
    if state is None or not facts.is_listing_known or context.lacks_rows_of(facts.path):
        return
    if state.is_live and not facts.container.is_live:
        if not facts.container.is_deleted:
            detail = "its bucket's listing is on no drive"
            if facts.container.replicas:
                detail = "its bucket seems to be deleted, but nothing proves that; create the bucket again"
            yield CheckFinding(FindingKind.LOST_LISTING, subject, detail, (), evidence)
        elif state.age_s >= context.options.grace_s and not is_queued(context, facts.path):
            yield CheckFinding(FindingKind.UNUSED, subject, "its bucket is deleted", (), evidence)
            context.spool.run(
                "UPDATE objects SET use = ? WHERE hash = ?", SpaceUse.UNEXPLAINED, context.digest(facts.path)
            )
        return
    if state.is_live and row is not None and row.is_deleted and row.timestamp >= state.timestamp:
        detail = "its listing records a deletion that no drive has received"
        yield CheckFinding(FindingKind.UNLISTED, subject, detail, (), evidence)
        return
    # A row must not create a lost shard again, whose listing would then look complete.
    has_listing = bool(facts.rows) and all(facts.rows.values())
    can_repair = has_listing and (not state.is_live or state.description is not None)
    repair = partial(send_row, context, state, facts.name, list(facts.rows)) if can_repair else None
    if state.is_live and (row is None or row.is_deleted):
        yield CheckFinding(FindingKind.UNLISTED, subject, "it can be read, but no listing has it", (), evidence, repair)
    elif outdated := _outdated_replicas(context, facts, state):
        detail = "replicas of its listing lack its last write" if state.is_live else "it is deleted, but still listed"
        yield CheckFinding(FindingKind.OUTDATED_ROW, subject, detail, outdated, evidence, repair)


def _is_later(row: ListedRow, state: ObjectCopies) -> bool:
    """Compares a live row with a write. A move or a transition rewrites an object with only another offset."""
    return _time(row.timestamp) > _time(state.timestamp) if state.is_live else row.timestamp > state.timestamp


def _time(timestamp: str) -> str:
    return timestamp.partition("_")[0]


def _lost(context: CheckContext, facts: ObjectFacts, evidence: str) -> CheckFinding:
    drives, subject = context.drives, subject_of(facts.path)
    what = "its last write" if facts.is_live else "it"
    if any(drives.count_silent(drives.of_ring(policy.ring_name)) for policy in drives.cluster.policies):
        detail = f"it is listed, but none of the drives that respond has {what}"
        return CheckFinding(FindingKind.UNREACHABLE, subject, detail, (), evidence)
    return CheckFinding(FindingKind.LOST, subject, f"it is listed, but no drive has {what}", (), evidence)


def _outdated_replicas(context: CheckContext, facts: ObjectFacts, state: ObjectCopies) -> list[str]:
    """Returns the members whose listing differs from the object. A ring change may be filling one of them."""
    found = []
    for path, replicas in facts.rows.items():
        members, outdated = context.listings.members(path), []
        for drive, rows in replicas.items():
            row = facts.listed_row(rows)
            shown = None if row is None or row.is_deleted else _time(row.timestamp)
            if shown != (_time(state.timestamp) if state.is_live else None):
                outdated.append(drive)
        wanted = context.drives.replica_count("container", context.drives.hash_of(path))
        if len(replicas) - len(outdated) < wanted:
            found += [each.label for each in outdated if each in members]
    return found


# References


def _read_targets(context: CheckContext, sources: Sequence[ObjectFacts]) -> Targets:
    paths = {each.target for facts in sources for each in _needed(facts)}
    return {
        each.path: (found.meaning.size, found.meaning.etag) if found.meaning else (None, "")
        for each in facts_about(context, sorted(paths))
        if (found := current_of(context, each)) is not None
    }


def _needed(facts: ObjectFacts) -> list[ObjectReference]:
    references = () if facts.meaning is None else facts.meaning.references
    return [each for each in references if each.kind is not ReferenceKind.KEEPS]


def _reference_findings(context: CheckContext, facts: ObjectFacts, targets: Targets) -> Iterator[CheckFinding]:
    meaning, state = facts.meaning, facts.state
    if meaning is None or state is None or not facts.container.is_live:
        return
    problems = [problem for each in _needed(facts) if (problem := _target_problem(context, each, targets))]
    for each in meaning.references:
        if each.kind is ReferenceKind.KEEPS and each.size and (size := _part_bytes(context, facts, each)) < each.size:
            problems.append(f"its parts have {size} of its {each.size} bytes")
    if problems and not _is_garbage(context, facts):
        is_certain = not context.drives.silent
        kind = FindingKind.BROKEN_REFERENCE if is_certain else FindingKind.UNREACHABLE
        detail = problems[0] + (f", and {len(problems) - 1} more are missing or differ" if problems[1:] else "")
        missing = [
            each.target
            for each in _needed(facts)
            if each.kind is ReferenceKind.PINS and _target_problem(context, each, targets)
        ]
        loss = loss_of_pins(context, facts, missing) if missing and is_certain else None
        yield CheckFinding(kind, subject_of(facts.path), detail, (), state.timestamp, loss=loss)


def _is_garbage(context: CheckContext, facts: ObjectFacts) -> bool:
    """Returns whether nothing needs an object such as a nested manifest, whose parts are deleted in any order."""
    if facts.meaning is None or facts.meaning.use is not SpaceUse.UNEXPLAINED:
        return False
    use = context.spool.value("SELECT min(use) FROM objects WHERE hash = ?", bytes.fromhex(facts.hash_hex))
    return use is None or use >= SpaceUse.COMPACTION or is_queued(context, facts.path)


def _target_problem(context: CheckContext, reference: ObjectReference, targets: Targets) -> str:
    subject = subject_of(reference.target)
    if (found := targets.get(reference.target)) is not None:
        is_same = found[0] is None or reference.size is None or found == (reference.size, reference.etag)
        return "" if is_same else f"{_name_of(subject)} has another size or ETag than it expects"
    if reference.kind is ReferenceKind.PINS:
        history = history_of(context, *subject[:3])
        if any(each.meaning is not None and each.meaning.alias == reference.target for each in history):
            return ""
    return f"{_name_of(subject)} is missing"


def _name_of(target: CheckSubject) -> str:
    if target.item:
        return f"the {target.item}" if target.item.startswith(("body", "manifest")) else target.item
    return f"version {target.version_id}" if target.version_id else f"the segment {target.bucket}/{target.key}"


def _part_bytes(context: CheckContext, owner: ObjectFacts, reference: ObjectReference) -> int:
    """Returns the total size of the parts of an upload that the scan or a listing knows, as they are now."""
    paths = {
        path
        for (path,) in context.spool.rows("SELECT path FROM objects WHERE alias = ?", context.digest(reference.target))
    }
    account, bucket, *_ = subject_of(owner.path)
    container = f"{account}/{uploads.hidden_container(bucket)}"
    prefix = uploads.parts_prefix(reference.target.rpartition("/")[2])
    paths.update(f"{container}/{name}" for name in context.listings.names_with_prefix(container, prefix))
    return sum(each.meaning.part_bytes for each in facts_about(context, sorted(paths)) if each.meaning is not None)


# Names


def _with_key(context: CheckContext, facts: ObjectFacts, finding: CheckFinding) -> CheckFinding:
    """Adds the key and the version to a finding about a part, whose name has neither."""
    path = owner_of_body(facts.path) or facts.path
    upload = uploads.upload_of_part(path.split("/", 2)[2]) if path else None
    if upload is None or finding.subject.key:
        return finding
    context.spool.run("CREATE INDEX IF NOT EXISTS refs_by_target ON refs (target)")
    query = "SELECT path FROM refs JOIN objects ON hash = source WHERE target = ? ORDER BY use LIMIT 1"
    owner = context.spool.value(query, context.digest(upload_alias(finding.subject.account, upload)))
    if owner is not None:
        _, _, key, version_id, _ = subject_of(owner)
        return replace(finding, subject=finding.subject._replace(key=key, version_id=version_id))
    found = facts.state and facts.state.description
    return replace(finding, subject=finding.subject._replace(key=key_in(found.headers) if found else ""))


def key_in(headers: Mapping[str, str]) -> str:
    """Returns the key that is stored with a part, or ""."""
    return unquote(headers.get(uploads.KEY, ""))
