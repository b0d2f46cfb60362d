"""Finds the databases that have damage markers or no replica, although something shows that they should exist.

The scan does so before it reads the objects, and notes the times of the markers, because its results can repair only an
earlier loss. It looks again afterwards, when the objects have revealed further names.
"""

import json
from collections.abc import Iterator
from functools import partial
from itertools import islice

from objstore.admin.check.context import CheckContext, StepProgress
from objstore.admin.check.drives import database_ring, datadir_of
from objstore.admin.check.lost_settings import salvaged_settings
from objstore.admin.check.markers import OF_OBJECTS, scan_markers
from objstore.admin.check.spool import SuspectKind
from objstore.admin.check.subjects import subject_of
from objstore.core.names import SHARDS_PREFIX
from objstore.core.wire.check import CheckOperation

_LOOK_UPS_AT_ONCE = 250
_NAMELESS = f"SELECT DISTINCT datadir, hash FROM markers WHERE path = '' AND NOT ({OF_OBJECTS})"


def find_damaged_listings(context: CheckContext) -> Iterator[StepProgress]:
    """Lists the markers again, because reading the databases may have revealed their damage."""
    paths = (path for (path,) in context.spool.rows("SELECT DISTINCT path FROM replicas"))
    short = (each for each in paths if set(context.listings.members(each)) - set(context.scanned(each).replicas))
    while context.state.cursor is None and (some := list(islice(short, _LOOK_UPS_AT_ONCE))):
        context.listings.states(some)  # A server notices a database that has vanished only when it is asked for it.
    yield from scan_markers(context)
    note_damaged_listings(context)
    needs_objects = context.spool.value("SELECT 1 FROM damaged_listings") or context.spool.value(_NAMELESS)
    context.state.scans_drives = not context.options.bucket or bool(needs_objects)


def find_new_damage(context: CheckContext) -> Iterator[StepProgress]:
    """Finds the databases that the verification has quarantined. Only the next check can rebuild them."""
    yield from scan_markers(context)
    note_damaged_listings(context, is_late=True)


def note_damaged_listings(context: CheckContext, *, is_late: bool = False) -> None:
    """Fills the table `damaged_listings`, and suspects these databases."""
    spool = context.spool
    has_markers = spool.value(f"SELECT 1 FROM markers WHERE NOT ({OF_OBJECTS})") is not None
    for path, root, is_expected in _named_databases(context):
        hash_hex = context.drives.hash_of(path)
        is_marked = has_markers and spool.run("UPDATE markers SET path = ? WHERE hash = ?", path, hash_hex)
        if is_marked or (is_expected and not context.scanned(path).replicas):
            note_damaged_listing(context, path, root)
    for datadir, hash_hex in list(spool.rows(_NAMELESS)):
        if (found := salvaged_settings(context, datadir, hash_hex)) is not None:
            spool.run("UPDATE markers SET path = ? WHERE hash = ?", found.path, hash_hex)
            note_damaged_listing(context, found.path, found.path)
    for (path,) in list(spool.rows("SELECT path FROM damaged_listings WHERE marker_times IS NULL")):
        _inspect(context, path, is_late=is_late)


def suspect_markers(context: CheckContext) -> None:
    """Suspects the objects with markers, and the databases with markers whose names are unknown."""
    spool, options = context.spool, context.options
    for datadir, hash_hex in spool.rows(_NAMELESS) if not options.bucket else ():
        spool.suspect(_kind_of(datadir), hash_hex)
    for hash_hex, path in spool.rows(f"SELECT hash, max(path) FROM markers WHERE {OF_OBJECTS} GROUP BY hash"):
        if options.covers(*subject_of(path)[:2]) if path else context.state.scans_drives:
            spool.suspect(SuspectKind.OBJECT, hash_hex, path, reads=True)


def note_damaged_listing(context: CheckContext, path: str, root: str) -> None:
    if context.spool.value("SELECT 1 FROM damaged_listings WHERE path = ? AND ? IN (root, path)", path, root):
        return
    if context.options.covers(*subject_of(root)[:2]) and ("/" in path or not context.options.bucket):
        statement = "INSERT INTO damaged_listings (path, root) VALUES (?, ?) ON CONFLICT (path) DO UPDATE"
        context.spool.run(f"{statement} SET root = excluded.root WHERE root = path", path, root)
        context.spool.suspect(_kind_of(datadir_of(database_ring(path))), context.drives.hash_of(path), path)


def _inspect(context: CheckContext, path: str, *, is_late: bool) -> None:
    """Lets the drives restore the settings from their second copies, and notes what they have then."""
    drives, spool = context.drives, context.spool
    asked = drives.of_ring(database_ring(path))
    hash_hex, repairs = drives.hash_of(path), context.options.repairs
    reads = spool.value("SELECT 1 FROM markers WHERE hash = ?", hash_hex) is None
    call = partial(drives.call, operation=CheckOperation.INSPECT, hash_hex=hash_hex, reads=reads, repairs=repairs)
    found = drives.each(asked, call)
    times = {drive.label: own for drive, (own, _) in found.items() if own and not is_late}
    unreadable = [drive.label for drive, (_, is_unreadable) in found.items() if is_unreadable]
    statement = "UPDATE damaged_listings SET marker_times = ?, unreadable = ? WHERE path = ?"
    spool.run(statement, json.dumps(times), json.dumps(unreadable), path)
    replicas = context.listings.states([path])[path].replicas
    rows = ((path, json.dumps(drive), json.dumps(each)) for drive, each in replicas.items())
    spool.run_many("INSERT OR REPLACE INTO replicas VALUES (?, ?, ?)", rows)
    context.scanned.cache_clear()


def _kind_of(datadir: str) -> SuspectKind:
    return SuspectKind.DAMAGED_ACCOUNT if datadir == "accounts" else SuspectKind.DAMAGED_CONTAINER


def _named_databases(context: CheckContext) -> Iterator[tuple[str, str, bool]]:
    """Yields each database that something names, with its root and whether it has to exist. Some are repeated."""
    spool = context.spool
    for (path,) in spool.rows("SELECT DISTINCT path FROM replicas"):
        listing = context.scanned(path)
        yield path, listing.root, False
        if "/" in path:
            account = path.partition("/")[0]
            yield account, account, listing.is_live
        if listing.root == path:
            used = {each.path for each in listing.shards if listing.is_live}
            yield from ((each, path, each in used) for each in sorted(listing.known_shards - {path}))
    for (path,) in spool.rows("SELECT path FROM containers"):
        yield path, path, not path.startswith(SHARDS_PREFIX)
    for (path,) in spool.rows("SELECT path FROM used_containers"):
        account = path.partition("/")[0]
        yield from ((path, path, True), (account, account, False))
