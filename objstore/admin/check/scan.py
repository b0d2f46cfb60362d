"""The steps that read all databases, rows, objects and files into the spool, and note what looks wrong.

The cluster changes meanwhile, so the scan proves nothing: it only has to suspect everything that is wrong. Each step
continues at the state's cursor, and yields after each page.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from objstore.admin.check.contents import audit_replicas, compare_with_row, row_digest
from objstore.admin.check.context import CheckContext, StepProgress
from objstore.admin.check.copies import ObjectCopies, describe, look_up, merged_holdings
from objstore.admin.check.damaged_listings import note_damaged_listing
from objstore.admin.check.deletions import note_queue_entries
from objstore.admin.check.drives import ACCOUNT_RING, CONTAINER_RING, RingDrive
from objstore.admin.check.listings import ListingState, ReplicaRows, merged_rows
from objstore.admin.check.lost_writes import last_post, post_in
from objstore.admin.check.markers import name_markers
from objstore.admin.check.redundancy import copy_findings
from objstore.admin.check.references import has_objects, meaning_of
from objstore.admin.check.space import OF_FILES, SpaceUse
from objstore.admin.check.spool import SuspectKind
from objstore.admin.check.subjects import subject_of
from objstore.core.policy import Policy
from objstore.core.timestamp import Timestamp
from objstore.core.wire.check import PAGE_ITEMS_MAX, CheckOperation, DatabaseDescription
from objstore.storage.drive_space import FileUse

HOLDINGS_AT_ONCE = 30_000
"""The holdings of all drives that are in memory together."""
_HOLDINGS_PER_DRIVE_MIN = 200
OBJECTS_AT_ONCE = 2000
"""The objects whose metadata and manifests are in memory together."""
DATABASES_AT_ONCE = 500
_RECENT_ROWS_SUSPECTED = 50
"""The rows of a page that differ between replicas, and are verified although they were written during the check."""
_FIRST_HASH, _HASH_SPACE = "0" * 32, 1 << 32
_NO_ROWS = "0" * 32
_NOTE_ENTRY = """
INSERT INTO latest VALUES (?, ?, ?)
ON CONFLICT (key) DO UPDATE SET rank = excluded.rank, current = excluded.current WHERE excluded.rank >= rank"""
"""Keeps the latest entry of each key. `current` is its hash, or empty if it is a delete marker or hidden."""
_NOTE_CONTAINER = """
INSERT INTO used_containers VALUES (?, ?, ?)
ON CONFLICT (path, policy) DO UPDATE SET object_count = object_count + excluded.object_count"""


def contact_drives(context: CheckContext) -> Iterator[StepProgress]:
    drives, state = context.drives, context.state
    state.drives = sorted({drive.label for drive in drives.all()})
    for drive, reply in drives.each(drives.all(), lambda each: drives.call(each, CheckOperation.PING)).items():
        state.mounts[drive.label] = f"{drives.location(drive).device.ip}:{reply['path']}"
        state.expiry_queue = reply.get("expiry_queue", state.expiry_queue)
    yield StepProgress()


# Listings


def scan_databases(context: CheckContext) -> Iterator[StepProgress]:
    drives = context.drives
    every = [*drives.of_ring(ACCOUNT_RING), *drives.of_ring(CONTAINER_RING)]
    cursors = context.state.cursor or {drive.label: [] for drive in every}

    def read(drive: RingDrive) -> bool:
        page = drives.call(drive, CheckOperation.DATABASES, first=cursors[drive.label], limit=DATABASES_AT_ONCE)
        found, cursors[drive.label] = page or ((), None)
        rows = ((DatabaseDescription(*each).path, json.dumps(drive), json.dumps(each)) for each in found)
        context.spool.run_many("INSERT OR REPLACE INTO replicas VALUES (?, ?, ?)", rows)
        audit_replicas(context, drive, (DatabaseDescription(*each) for each in found))
        return True

    while drives.each([drive for drive in every if cursors.get(drive.label) is not None], read):
        yield StepProgress(cursors)


def scan_rows(context: CheckContext) -> Iterator[StepProgress]:
    """Reads the rows of one database after the other."""
    spool, state = context.spool, context.state
    total = spool.value("SELECT count(DISTINCT path) FROM replicas")
    path, first, done = state.cursor or ("", None, 0)
    while first is not None or (path := spool.value("SELECT min(path) FROM replicas WHERE path > ?", path)):
        listing = context.scanned(path)
        if first is None:
            first, done = "" if _note_database(context, listing) else None, done + 1
        if first is not None:
            rows, first = _read_page(context, listing, first)
            _note_rows(context, listing, rows)
        yield StepProgress([path, first, done], (done - (first is not None)) / total)


def _note_database(context: CheckContext, listing: ListingState) -> bool:
    """Counts and suspects a database, and returns whether its rows have to be read."""
    path, is_account = listing.path, "/" not in listing.path
    subject = subject_of(listing.root)
    is_covered = not context.options.bucket if is_account else context.options.covers(*subject[:2])
    if is_covered:
        context.state.count("databases", listing.is_live)
        context.state.count("buckets", listing.is_live and path == "/".join(subject[:2]) and has_objects(path))
        # The verification of a database is cheap, and few of them are not plainly in order.
        if not _is_plainly_in_order(context, listing):
            context.spool.suspect(SuspectKind.LISTING, path)
    is_queue = listing.root.partition("/")[0] == context.expiry_queue.account
    is_wanted = is_account or is_queue or (is_covered and has_objects(listing.root))
    return is_wanted and listing.is_listed and any(each.rows_digest != _NO_ROWS for each in listing.replicas.values())


def _is_plainly_in_order(context: CheckContext, listing: ListingState) -> bool:
    replicas = listing.replicas.values()
    if not listing.is_live:
        return all(each.is_deleted for each in replicas)
    states = {(each.is_deleted, each.generation, json.dumps(each.metadata, sort_keys=True)) for each in replicas}
    is_whole = set(context.listings.members(listing.path)) <= set(listing.replicas)
    if listing.root != listing.path:
        return is_whole and len(states) == 1 and listing.path in context.scanned(listing.root).known_shards
    return is_whole and len(states) == 1 and not listing.shards and (listing.is_listed or "/" not in listing.path)


def _read_page(context: CheckContext, listing: ListingState, first: str) -> tuple[ReplicaRows, str | None]:
    """Reads from one replica if all have the same rows, unless all data is to be read."""
    replicas = list(listing.replicas)
    if len({each.rows_digest for each in listing.replicas.values()}) == 1 and not context.options.read_share:
        one = replicas[context.digest(listing.path)[-1] % len(replicas)]
        rows, following = context.listings.page(listing.path, [one], first, None)
        if rows:
            return rows, following
    rows, following = context.listings.page(listing.path, replicas, first, None)
    if len(rows) < len(replicas):
        context.spool.suspect(SuspectKind.LISTING, listing.path)
        if not context.drives.silent:
            note_damaged_listing(context, listing.path, listing.root)
    return rows, following


def _note_rows(context: CheckContext, listing: ListingState, replicas: ReplicaRows) -> None:
    spool, root, merged = context.spool, listing.root, list(merged_rows(replicas))
    if "/" not in root:
        covered = (each for each in merged if context.options.covers(*subject_of(f"{root}/{each[0].name}")[:2]))
        for row, is_agreed in covered:
            if not row.is_deleted:
                spool.run("INSERT OR IGNORE INTO containers VALUES (?)", f"{root}/{row.name}")
            if not is_agreed:
                spool.suspect(SuspectKind.LISTING, f"{root}/{row.name}")
        return
    if not has_objects(root):
        note_queue_entries(context, (row.name for row, _ in merged if not row.is_deleted))
        return
    name_markers(context, (f"{root}/{row.name}" for row, _ in merged))
    live = [(f"{root}/{row.name}", row) for row, _ in merged if not row.is_deleted]
    spool.run_many(
        "INSERT INTO rows VALUES (?, ?, ?, ?, ?)",
        ((context.digest(path), row.policy_index, row.timestamp, path, row_digest(row)) for path, row in live),
    )
    spool.run_many(
        "INSERT OR REPLACE INTO posts VALUES (?, ?, ?)",
        ((context.digest(path), posted, path) for path, row in live if (posted := post_in(row))),
    )
    context.state.count("rows", len(live))
    started = Timestamp.from_seconds(context.state.started_s).internal
    differing = [row for row, is_agreed in merged if not is_agreed]
    recent = [row for row in differing if row.timestamp >= started][:_RECENT_ROWS_SUSPECTED]
    for row in (*recent, *(each for each in differing if each.timestamp < started)):
        spool.suspect(SuspectKind.OBJECT, context.drives.hash_of(f"{root}/{row.name}"), f"{root}/{row.name}")


def sort_rows(context: CheckContext) -> Iterator[StepProgress]:
    context.spool.run("CREATE INDEX IF NOT EXISTS rows_by_hash ON rows (hash, policy, timestamp)")
    yield StepProgress()


# Objects


def scan_objects(context: CheckContext) -> Iterator[StepProgress]:
    """Reads the holdings of all drives side by side, one range of hashes after the other."""
    policies = list(context.drives.cluster.policies)
    position, first = context.state.cursor or (0, _FIRST_HASH)
    while position < len(policies):
        read = _stored_page if context.state.scans_drives else _listed_page
        found, following = read(context, policies[position], first)
        for start in range(0, len(found), OBJECTS_AT_ONCE):
            end = start + OBJECTS_AT_ONCE
            _note_objects(context, found[start:end])
            if end < len(found):
                yield _object_progress(position, found[end].hash_hex, len(policies))
        position, first = (position + 1, _FIRST_HASH) if following is None else (position, following)
        yield _object_progress(position, first, len(policies))


def _object_progress(position: int, first: str, policy_count: int) -> StepProgress:
    return StepProgress([position, first], (position + int(first[:8], 16) / _HASH_SPACE) / policy_count)


def _stored_page(context: CheckContext, policy: Policy, first: str) -> tuple[list[ObjectCopies], str | None]:
    drives, every = context.drives, context.drives.of_ring(policy.ring_name)
    limit = max(_HOLDINGS_PER_DRIVE_MIN, HOLDINGS_AT_ONCE // max(1, len(every)))
    pages = drives.each(
        every, lambda drive: drives.call(drive, CheckOperation.HOLDINGS, policy=policy.index, first=first, limit=limit)
    )
    following = min((page[1] for page in pages.values() if page[1] is not None), default=None)
    return merged_holdings(policy, {drive: page[0] for drive, page in pages.items()}, following), following


def _listed_page(context: CheckContext, policy: Policy, first: str) -> tuple[list[ObjectCopies], str | None]:
    """Looks up the listed objects, which spares the check of one bucket a scan of all drives."""
    query = "SELECT DISTINCT hash FROM rows WHERE hash >= ? AND policy = ? ORDER BY hash LIMIT ?"
    hashes = [
        each.hex() for (each,) in context.spool.rows(query, bytes.fromhex(first), policy.index, OBJECTS_AT_ONCE + 1)
    ]
    following = hashes.pop() if len(hashes) > OBJECTS_AT_ONCE else None
    return look_up(context.drives, policy, hashes) if hashes else [], following


def _note_objects(context: CheckContext, batch: Sequence[ObjectCopies]) -> None:
    spool, state = context.spool, context.state
    describe(context.drives, batch, context.is_sampled, is_thorough=False)
    objects: list[tuple[object, ...]] = []
    references: list[tuple[object, ...]] = []
    containers = Counter[tuple[str, int]]()
    name_markers(context, (found.path[1:] for each in batch if (found := each.description)))
    for copies in batch:
        found = copies.description
        path = found.path[1:] if found else ""
        if path and not context.options.covers(*subject_of(path)[:2]):
            continue
        state.use(SpaceUse.COMPACTION.key, -sum(each.record_bytes for each in copies.holdings.values()))
        if any(True for _ in copy_findings(context, copies, path)):
            spool.suspect(SuspectKind.OBJECT, copies.hash_hex, path, reads=bool(copies.corrupt))
        if copies.has_prepared and copies.age_s >= context.options.grace_s:
            state.count("undecided")
        if not copies.is_live:
            state.use((SpaceUse.UPLOADS if copies.has_prepared else SpaceUse.COMPACTION).key, copies.used_bytes)
        elif found is None:  # It has just been replaced, or its metadata is damaged.
            state.use((SpaceUse.UNEXPLAINED if copies.corrupt else SpaceUse.CURRENT).key, copies.used_bytes)
        else:
            compare_with_row(context, copies, path)
            if posted := last_post(copies):
                spool.run("DELETE FROM posts WHERE hash = ? AND timestamp <= ?", bytes.fromhex(copies.hash_hex), posted)
            objects.append(_object_row(context, copies, path, references))
            _count(context, copies)
            containers["/".join(path.split("/", 2)[:2]), copies.policy.index] += 1
    spool.run_many(_NOTE_CONTAINER, ((*each, count) for each, count in containers.items()))
    spool.run_many("INSERT OR REPLACE INTO objects VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", objects)
    spool.run_many("INSERT INTO refs VALUES (?, ?, ?, ?, ?)", references)


def _object_row(
    context: CheckContext, copies: ObjectCopies, path: str, references: list[tuple[object, ...]]
) -> tuple[object, ...]:
    """Returns the row of a described object in the spool, and appends those of its references."""
    found, digest, subject = copies.description, bytes.fromhex(copies.hash_hex), subject_of(path)
    assert found is not None
    bucket = f"{subject.account}/{subject.bucket}"
    around = context.bucket_context(context.scanned(subject.account), context.scanned(bucket))
    meaning = meaning_of(found, copies.timestamp, copies.body, around)
    references += [
        (digest, each.kind, context.digest(each.target), each.size, each.etag) for each in meaning.references
    ]
    if meaning.is_opaque:
        context.state.count("opaque")
    if (entry := meaning.entry) is not None:
        context.spool.run(_NOTE_ENTRY, context.digest(entry.key), entry.rank, digest if entry.is_shown else b"")
    policies = context.scanned("/".join(path.split("/", 2)[:2])).policies
    if policies and copies.policy.index not in policies:
        context.spool.suspect(SuspectKind.OBJECT, copies.hash_hex, path)
    alias = meaning.alias and context.digest(meaning.alias)
    values = meaning.use, copies.used_bytes, alias, meaning.size, meaning.etag, meaning.part_bytes
    return digest, copies.policy.index, copies.timestamp, path, bucket, *values


def _count(context: CheckContext, copies: ObjectCopies) -> None:
    state = context.state
    state.count("objects")
    state.count("copies", len(copies.holders))
    if context.is_sampled(copies.hash_hex):
        state.count("read_objects")
        state.count("read_bytes", sum(copies.holdings[each].body_bytes for each in copies.descriptions))


# Files


def scan_files(context: CheckContext) -> Iterator[StepProgress]:
    """Measures each drive once, although up to three servers use it."""
    if context.options.bucket:
        return
    drives, state = context.drives, context.state
    by_mount = defaultdict[str, list[RingDrive]](list)
    for drive in drives.all():
        if drive.label in state.mounts and drive.label not in drives.silent:
            by_mount[state.mounts[drive.label]].append(drive)
    cursors = state.cursor or {mount: [] for mount in by_mount}

    def read(drive: RingDrive) -> bool:
        mount = state.mounts[drive.label]
        rings = {each.ring for each in drives.all() if state.mounts.get(each.label, mount) == mount}
        page = drives.call(
            drive,
            CheckOperation.SPACE,
            policies=[policy.index for policy in drives.cluster.policies if policy.ring_name in rings],
            first=cursors[mount],
            limit=PAGE_ITEMS_MAX,
            grace_s=context.options.grace_s,
        )
        used_bytes, strays, cursors[mount] = page or ({}, {}, None)
        for use, size_bytes in used_bytes.items():
            state.use(OF_FILES[FileUse(use)].key, size_bytes)
        _note_strays(context, mount, strays.items())
        return True

    while drives.each([each[-1] for mount, each in by_mount.items() if cursors.get(mount) is not None], read):
        yield StepProgress(cursors)


def _note_strays(context: CheckContext, mount: str, strays: Iterable[tuple[str, Any]]) -> None:
    context.spool.run_many(
        "INSERT INTO strays VALUES (?, ?, ?) ON CONFLICT (drive, path) "
        "DO UPDATE SET used_bytes = used_bytes + excluded.used_bytes",
        ((mount, path.encode("utf-8", "backslashreplace").decode(), size_bytes) for path, size_bytes in strays),
    )
