"""Compares the references in the spool with the holdings, in both directions, and notes the suspects."""

from collections.abc import Iterator

from objstore.admin.check.context import CheckContext, StepProgress
from objstore.admin.check.damaged_listings import note_damaged_listings, suspect_markers
from objstore.admin.check.references import ReferenceKind
from objstore.admin.check.space import SpaceUse
from objstore.admin.check.spool import SuspectKind
from objstore.admin.check.subjects import subject_of

_SAME_WRITE = "rows.hash = objects.hash AND rows.policy = objects.policy AND rows.timestamp = objects.timestamp"
_ROWS_WITHOUT_OBJECTS = f"SELECT hash, path FROM rows WHERE NOT EXISTS (SELECT 1 FROM objects WHERE {_SAME_WRITE})"
_OBJECTS_WITHOUT_ROWS = f"SELECT hash, path FROM objects WHERE NOT EXISTS (SELECT 1 FROM rows WHERE {_SAME_WRITE})"
_ROWS_WITHOUT_POSTS = "SELECT hash, path FROM posts"
"""The scan of the objects has removed each POST that it has found."""
_BROKEN_REFERENCES = f"""
SELECT source, '' FROM refs WHERE CASE kind
    WHEN {ReferenceKind.NEEDS:d} THEN NOT EXISTS (
        SELECT 1 FROM objects WHERE hash = target
        AND (objects.size IS NULL OR refs.size IS NULL OR (objects.size, objects.etag) = (refs.size, refs.etag)))
    WHEN {ReferenceKind.PINS:d} THEN NOT EXISTS (SELECT 1 FROM objects WHERE hash = target OR alias = target)
    ELSE refs.size IS NOT NULL AND refs.size > (SELECT total(part_bytes) FROM objects WHERE alias = target)
END"""
_USE_CURRENT_ENTRIES = f"UPDATE objects SET use = {SpaceUse.CURRENT:d} WHERE hash IN (SELECT current FROM latest)"
_REFER_TO_CURRENT_ENTRIES = f"""
UPDATE refs SET target = (SELECT current FROM latest WHERE key = target)
WHERE kind = {ReferenceKind.NEEDS:d} AND target IN (SELECT key FROM latest)"""
_INHERITED_USES = """
INSERT INTO inherited SELECT target, min(use) FROM refs JOIN objects ON hash = source GROUP BY target"""
_INHERIT = """
UPDATE objects SET use = (SELECT use FROM inherited WHERE target = objects.{0})
WHERE {0} IN (SELECT target FROM inherited) AND use > (SELECT use FROM inherited WHERE target = objects.{0})"""


def compare(context: CheckContext) -> Iterator[StepProgress]:
    """Runs the comparisons. Each may be repeated after an interruption."""
    spool = context.spool
    spool.run("CREATE INDEX IF NOT EXISTS objects_by_alias ON objects (alias) WHERE alias IS NOT NULL")
    spool.run(_USE_CURRENT_ENTRIES)
    spool.run(_REFER_TO_CURRENT_ENTRIES)
    note_damaged_listings(context)
    suspect_markers(context)
    _compare_accounts(context)
    queries = _ROWS_WITHOUT_OBJECTS, _ROWS_WITHOUT_POSTS, _OBJECTS_WITHOUT_ROWS, _BROKEN_REFERENCES
    for done, query in enumerate(queries, 1):
        for digest, path in spool.rows(query):
            if query != _OBJECTS_WITHOUT_ROWS or not context.lacks_rows_of(path):
                spool.suspect(SuspectKind.OBJECT, digest.hex(), path)
        yield StepProgress(None, done / (len(queries) + 1))
    _pass_uses_on(context)
    unused = f"SELECT coalesce(alias, hash) FROM objects WHERE use = {SpaceUse.UNEXPLAINED:d}"
    for (digest,) in spool.rows(unused):
        spool.suspect(SuspectKind.UNUSED, digest.hex())
    yield StepProgress(None, 1.0)


def _compare_accounts(context: CheckContext) -> None:
    spool = context.spool
    for (path,) in spool.rows("SELECT path FROM containers"):
        if not context.scanned(path).is_live:
            spool.suspect(SuspectKind.LISTING, path)
    for (path,) in spool.rows("SELECT DISTINCT path FROM replicas WHERE path NOT IN (SELECT path FROM containers)"):
        listing = context.scanned(path)
        if "/" in path and listing.is_live and context.options.covers(*subject_of(listing.root)[:2]):
            spool.suspect(SuspectKind.LISTING, path)
            if not context.scanned(account := path.partition("/")[0]).replicas:
                spool.suspect(SuspectKind.LISTING, account, path)


def _pass_uses_on(context: CheckContext) -> None:
    """Gives each object the earliest use of all that refer to it, directly or through others."""
    spool = context.spool
    spool.run("CREATE TABLE IF NOT EXISTS inherited (target BLOB PRIMARY KEY, use INTEGER) WITHOUT ROWID")
    changed = 1
    while changed:
        spool.run("DELETE FROM inherited")
        spool.run(_INHERITED_USES)
        changed = spool.run(_INHERIT.format("hash")) + spool.run(_INHERIT.format("alias"))
