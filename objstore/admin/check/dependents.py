"""Names the objects that cannot be read because they need a damaged one, directly or through others."""

from collections.abc import Iterator

from objstore.admin.check.context import CheckContext
from objstore.admin.check.facts import facts_about
from objstore.admin.check.findings import CheckFinding, FindingKind
from objstore.admin.check.object_losses import loss_of_dependent
from objstore.admin.check.references import ReferenceKind
from objstore.admin.check.spool import Suspect
from objstore.admin.check.subjects import CheckSubject, subject_of

_NEXT_SOURCES = f"""
SELECT source, path, timestamp, min(cause) FROM unreadable
JOIN refs ON target = unreadable.hash AND kind = {ReferenceKind.NEEDS:d} JOIN objects ON objects.hash = source
WHERE source NOT IN (SELECT hash FROM unreadable) GROUP BY source LIMIT 250"""
_FORGET = "DELETE FROM refs WHERE target IN (SELECT hash FROM unreadable) AND source = ?"


def note_unreadable(context: CheckContext, hash_hex: str, subject: CheckSubject) -> None:
    cause = f"{subject.bucket}/{subject.key}" + (f", version {subject.version_id}" if subject.version_id else "")
    context.spool.run("INSERT OR IGNORE INTO unreadable VALUES (?, ?)", bytes.fromhex(hash_hex), cause)


def dependent_findings(context: CheckContext) -> Iterator[tuple[Suspect, CheckFinding]]:
    """Yields a finding for each such object that has none. The caller records each before it continues."""
    spool = context.spool
    if spool.value("SELECT 1 FROM unreadable") is None:
        return
    spool.run("CREATE INDEX IF NOT EXISTS refs_by_target ON refs (target)")
    kind = FindingKind.UNREACHABLE if context.drives.silent else FindingKind.BROKEN_REFERENCE
    while sources := list(spool.rows(_NEXT_SOURCES)):
        now = {each.path: each for each in facts_about(context, [path for _, path, *_ in sources])}
        for digest, path, timestamp, cause in sources:
            state, subject = now[path].state, subject_of(path)
            if state is None or not state.is_live or state.timestamp != timestamp:
                spool.run(_FORGET, digest)  # It has been replaced since the scan.
                continue
            spool.run("INSERT INTO unreadable VALUES (?, ?)", digest, cause)
            loss = None if context.drives.silent else loss_of_dependent(context, now[path])
            detail = f"it needs {cause}, which cannot be read"
            finding = CheckFinding(kind, subject, detail, loss=loss, hash_hex=digest.hex())
            yield Suspect(digest.hex(), path, False, "[]"), finding
