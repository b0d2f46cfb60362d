"""Examines suspected databases: their replicas, their rows in their accounts, and their shards."""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from objstore.admin.check.contents import file_findings, setting_findings
from objstore.admin.check.context import CheckContext
from objstore.admin.check.drives import database_ring
from objstore.admin.check.findings import CheckFinding, FindingKind
from objstore.admin.check.listings import ListingState, ReplicaRows, newest_row
from objstore.admin.check.repairs import push_database, report_to_account
from objstore.admin.check.spool import Suspect
from objstore.admin.check.subjects import CheckSubject, subject_of
from objstore.core.names import SHARDS_PREFIX, SYSTEM_ACCOUNT
from objstore.core.wire.check import DatabaseDescription


def examine_databases(context: CheckContext, suspects: Sequence[Suspect]) -> dict[str, list[CheckFinding]]:
    """A suspected account has the path of one of its containers, if it seems to have no database."""
    listings, paths = context.listings, [each.key for each in suspects]
    states = listings.states([*paths, *(each.path for each in suspects if each.path), *map(_account_of, paths)])
    states |= listings.states({states[path].root for path in paths} - states.keys())
    rows = listings.rows_of((states[_account_of(path)], path.partition("/")[2]) for path in paths if "/" in path)
    found = {}
    for suspect in suspects:
        listing, (account, _, name) = states[suspect.key], suspect.key.partition("/")
        findings = [*file_findings(context, listing, _subject(listing))] if suspect.reads else []
        findings += setting_findings(context, listing, _subject(listing))
        # The repair of an outdated replica is a push, which would spread a damaged one.
        findings = findings or [*_replica_findings(context, listing)]
        findings += _shard_findings(context, listing, states[listing.root])
        if name:
            findings += _account_findings(context, listing, states[account], rows[account, name])
        elif not listing.replicas and suspect.path and _is_settled(context, states[suspect.path]):
            findings += _lost(context, listing, "it has buckets")
        found[suspect.key] = (
            [] if (name and states[account].is_deleted) or context.is_rebuilt(suspect.key) else findings
        )
    return found


def _account_of(path: str) -> str:
    return path.partition("/")[0]


def _subject(listing: ListingState) -> CheckSubject:
    subject = subject_of(listing.root)
    what = f"listing of {subject.item}" if subject.item else "listing"
    return subject._replace(item=what if listing.root == listing.path else f"shard of the {what}")


def _changed_at(found: DatabaseDescription) -> str:
    return max(found.put_timestamp, found.delete_timestamp)


def _is_settled(context: CheckContext, listing: ListingState) -> bool:
    return listing.newest is not None and context.is_settled(_changed_at(listing.newest))


def _lost(context: CheckContext, listing: ListingState, why: str) -> Iterator[CheckFinding]:
    drives = context.drives
    if context.is_rebuilt(listing.path):
        return
    is_certain = not drives.count_silent(drives.of_ring(database_ring(listing.path)))
    kind = FindingKind.LOST_LISTING if is_certain else FindingKind.UNREACHABLE
    yield CheckFinding(kind, _subject(listing), f"{why}, but no drive {'' if is_certain else 'that responds '}has it")


def _replica_findings(context: CheckContext, listing: ListingState) -> Iterator[CheckFinding]:
    newest, drives = listing.newest, context.drives
    # The system's containers are created by their first rows, which need not reach all replicas.
    if newest is None or (listing.path.startswith(SYSTEM_ACCOUNT) and not _is_settled(context, listing)):
        return
    members = context.listings.members(listing.path)
    wanted = drives.replica_count(database_ring(listing.path), drives.hash_of(listing.path))
    repair = partial(push_database, context, listing.path, list(listing.replicas))
    evidence, absent = _changed_at(newest), [each for each in members if each not in listing.replicas]
    if listing.is_live and len(listing.replicas) + drives.count_silent(absent) < wanted:
        lacking = [each.label for each in absent if each.label not in drives.silent]
        detail = f"it has {len(listing.replicas)} of its {wanted} replicas"
        yield CheckFinding(FindingKind.MISSING_COPY, _subject(listing), detail, lacking, evidence, repair)
    outdated = [drive for drive, each in listing.replicas.items() if _is_outdated(each, listing)]
    if len(listing.replicas) - len(outdated) < wanted and (
        labels := [each.label for each in outdated if each in members]
    ):
        detail = (
            "some replicas lack the last change of its settings"
            if listing.is_live
            else "it is deleted, but some replicas still exist"
        )
        evidence = repr((evidence, sorted(listing.metadata.items()), newest.generation))
        yield CheckFinding(FindingKind.OUTDATED_COPY, _subject(listing), detail, labels, evidence, repair)


def _is_outdated(replica: DatabaseDescription, listing: ListingState) -> bool:
    if not listing.is_live:
        return not replica.is_deleted
    return (
        replica.is_deleted
        or {name: value for name, (value, _) in replica.metadata.items() if value} != listing.metadata
    )


def _account_findings(
    context: CheckContext, listing: ListingState, account: ListingState, replicas: ReplicaRows
) -> Iterator[CheckFinding]:
    """Compares a container with its rows in the replicas of its account."""
    newest, row = listing.newest, newest_row(row for rows in replicas.values() for row in rows)
    if newest is None:
        # A shard counts only if its root has it.
        if row is not None and not row.is_deleted and not listing.path.startswith(SHARDS_PREFIX):
            yield from _lost(context, listing, "its account lists it")
        return
    members = context.listings.members(account.path)
    is_listed: Mapping[str, bool] = {
        drive.label: any(not row.is_deleted for row in rows) for drive, rows in replicas.items() if drive in members
    }
    outdated = [label for label, value in is_listed.items() if value != listing.is_live]
    is_proven = (listing.is_live or listing.is_deleted) and not context.is_rebuilt(account.path)
    # An account that is younger than its container has been created again, and no report is on its way.
    is_recreated = not any(replicas.values()) and account.is_live and _created_after(account, newest)
    if outdated and is_proven and (is_recreated or _is_settled(context, listing)):
        repair, evidence = partial(report_to_account, context, newest), _changed_at(newest)
        if not listing.is_live:
            kind, detail = FindingKind.OUTDATED_ROW, "it is deleted, but its account still lists it"
        elif any(is_listed.values()) or context.drives.count_silent(members):
            kind, detail = FindingKind.OUTDATED_ROW, "some replicas of its account do not list it"
        else:
            kind, detail = FindingKind.UNLISTED, "its account does not list it"
        yield CheckFinding(kind, _subject(listing), detail, outdated, evidence, repair)


def _created_after(account: ListingState, container: DatabaseDescription) -> bool:
    is_later = all(each.put_timestamp > container.put_timestamp for each in account.replicas.values())
    return is_later and not account.path.startswith(SYSTEM_ACCOUNT)


def _shard_findings(context: CheckContext, listing: ListingState, root: ListingState) -> Iterator[CheckFinding]:
    newest = listing.newest
    if newest is None or not listing.is_live:
        return
    if root.path != listing.path:
        is_unknown = root.replicas and listing.path not in root.known_shards
        if is_unknown and _is_settled(context, listing) and not context.drives.silent:
            yield CheckFinding(FindingKind.UNUSED, _subject(listing), "its bucket does not refer to it")
        return
    if not listing.is_listed and (gap := _first_gap(listing)) is not None:
        detail = f"no shard has the names after {gap!r}"
        yield CheckFinding(FindingKind.LOST_LISTING, _subject(listing), detail, (), newest.generation)
    bounds = {each.path: each for each in listing.shards}
    for path, shard in context.listings.states(bounds).items():
        if not shard.is_live and not context.is_rebuilt(path):
            _, lower, upper = bounds[path]
            why = f"a shard lists the names after {lower!r}" + (f" up to {upper!r}" if upper else "")
            yield from _lost(context, listing, why)


def _first_gap(root: ListingState) -> str | None:
    """Returns the name after which the shards leave a gap, or None if they cover all names."""
    covered = ""
    for shard in root.shards:
        if shard.lower > covered:
            break
        if not shard.upper:
            return None
        covered = max(covered, shard.upper)
    return covered
