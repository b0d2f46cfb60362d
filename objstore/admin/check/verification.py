"""Examines each suspect in rounds, and records a finding only if two rounds in a row agree on it.

A round reads everything about a suspect afresh, and the next begins `settle_s` after it. A write in progress has
finished by then, or has changed the timestamps. A suspect that changes in every round is being written, and is dropped.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from objstore.admin.check.context import CheckContext, StepProgress
from objstore.admin.check.databases import examine_databases
from objstore.admin.check.dependents import dependent_findings, note_unreadable
from objstore.admin.check.facts import FACTS_AT_ONCE
from objstore.admin.check.findings import CheckFinding, FindingKind, FindingSeverity
from objstore.admin.check.listing_losses import examine_damaged_listings
from objstore.admin.check.objects import examine_objects
from objstore.admin.check.spool import Suspect, SuspectKind
from objstore.admin.check.subjects import CheckSubject
from objstore.admin.check.unused import examine_unused
from objstore.core.sizes import describe_size
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.storage.db.location import ACCOUNTS, CONTAINERS

ROUNDS_MAX = 4
_REPAIRS_AT_ONCE = 8
EXAMINERS: Mapping[SuspectKind, Callable[[CheckContext, Sequence[Suspect]], dict[str, list[CheckFinding]]]] = {
    SuspectKind.LISTING: examine_databases,
    SuspectKind.OBJECT: examine_objects,
    SuspectKind.UNUSED: examine_unused,
    SuspectKind.DAMAGED_CONTAINER: partial(examine_damaged_listings, datadir=CONTAINERS),
    SuspectKind.DAMAGED_ACCOUNT: partial(examine_damaged_listings, datadir=ACCOUNTS),
}
_NEXT = "SELECT key, path, reads, seen FROM suspects WHERE kind = ? AND key > ? AND round = ? ORDER BY key LIMIT ?"


def verify(context: CheckContext, kinds: Sequence[SuspectKind]) -> Iterator[StepProgress]:
    """Verifies the suspects of some kinds, and removes each from the spool when it is decided."""
    spool, of_kinds = context.spool, f"kind IN ({', '.join(f'{kind:d}' for kind in kinds)})"
    while (number := spool.value(f"SELECT min(round) FROM suspects WHERE {of_kinds}")) is not None:
        if number:
            green.sleep(context.options.settle_s)
        context.is_queue_current = False
        context.drives.forget_sync_states()
        total, done = spool.value(f"SELECT count(*) FROM suspects WHERE {of_kinds} AND round = ?", number), 0
        for kind in kinds:
            last = ""
            while batch := list(map(Suspect._make, spool.rows(_NEXT, kind, last, number, FACTS_AT_ONCE))):
                _examine(context, kind, batch, number)
                last, done = batch[-1].key, done + len(batch)
                yield StepProgress(None, min(number + done / total, 2) / 2)


def record_the_rest(context: CheckContext) -> Iterator[StepProgress]:
    """Records what needs no second look: the consequences of verified damage, and stray files, which are old."""
    for suspect, finding in dependent_findings(context):
        _note_loss(context, SuspectKind.OBJECT, suspect, finding)
        _record(context, finding, False)
    for mount, path, size_bytes in context.spool.rows("SELECT drive, path, used_bytes FROM strays"):
        detail = f"the store does not use it ({describe_size(size_bytes)})"
        _record(context, CheckFinding(FindingKind.STRAY_FILE, CheckSubject(item=f"{mount}/{path}"), detail), False)
    context.spool.run("DELETE FROM strays")
    yield StepProgress()


def _examine(context: CheckContext, kind: SuspectKind, batch: Sequence[Suspect], number: int) -> None:
    spool, found, confirmed = context.spool, EXAMINERS[kind](context, batch), {}
    for suspect in batch:
        findings, seen = found[suspect.key], json.loads(suspect.seen)
        agreed = [each for each in findings if each.fingerprint in seen]
        if len(agreed) < len(findings) and number + 1 < ROUNDS_MAX:
            fingerprints = json.dumps([each.fingerprint for each in findings])
            spool.run(
                "UPDATE suspects SET round = round + 1, seen = ? WHERE kind = ? AND key = ?",
                fingerprints,
                kind,
                suspect.key,
            )
        else:
            spool.run("DELETE FROM suspects WHERE kind = ? AND key = ?", kind, suspect.key)
            confirmed[suspect] = agreed
    repaired = {suspect for suspect, findings in confirmed.items() if any(each.repair for each in findings)}
    after: Mapping[str, Sequence[CheckFinding]] = {}
    if context.options.repairs and repaired:
        some = [suspect for suspect in batch if suspect in repaired]
        bounded_map(_REPAIRS_AT_ONCE, lambda each: [one.repair() for one in confirmed[each] if one.repair], some)
        after = EXAMINERS[kind](context, some)
    for suspect, findings in confirmed.items():
        # A repair counts if the next examination finds nothing that a repair could cure.
        is_cured = suspect.key in after and all(each.repair is None and each in findings for each in after[suspect.key])
        for finding in findings:
            if finding.remember is not None and finding.remember():
                finding = replace(finding, has_marker=True)
            _note_loss(context, kind, suspect, finding)
            if kind is SuspectKind.OBJECT and finding.kind.severity is FindingSeverity.DAMAGED:
                note_unreadable(context, suspect.key, finding.subject)
            _record(
                context,
                finding,
                is_cured and finding.repair is not None and not context.drives.silent.keys() & set(finding.drives),
            )


def _note_loss(context: CheckContext, kind: SuspectKind, suspect: Suspect, finding: CheckFinding) -> None:
    if finding.loss is not None:
        values = kind, *suspect[:3], finding.loss.identity, finding.kind is FindingKind.BROKEN_REFERENCE
        context.spool.run("INSERT INTO losses VALUES (?, ?, ?, ?, ?, ?)", *values)


def _record(context: CheckContext, finding: CheckFinding, is_repaired: bool) -> None:
    values = finding.kind.severity, finding.kind, *finding.subject[:4], finding.repair is not None, is_repaired
    text = json.dumps(finding.to_json(is_repaired=is_repaired))
    context.spool.run("INSERT INTO findings VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", *values, text)
