"""Sends the replicas of a database all rows that its objects or its containers imply.

Rows merge by their timestamps, so clients may write meanwhile. The scan has found the names, and it began when the
database already had its markers, so every later write has sent its own row.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from objstore.admin.check.context import CheckContext
from objstore.admin.check.copies import describe, look_up
from objstore.admin.check.drives import CONTAINER_RING, RESPONSE_S, RingDrive
from objstore.admin.check.listings import ListingState, ShardBounds
from objstore.admin.check.lost_claims import missing_claims
from objstore.admin.check.repairs import report_to_account, row_for
from objstore.backend.peers.node_client import Reply
from objstore.backend.peers.queue_rows import ROWS_AT_ONCE
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.wire.container_update import ContainerUpdate, update_request


def restore_object_rows(context: CheckContext, listing: ListingState, root: ListingState) -> bool:
    """Returns whether every replica of a container or a shard has stored every row."""
    if not listing.is_listed:
        return True
    bounds = ShardBounds(root.path, "", "") if listing.path == root.path else root.bounds_of(listing.path)
    if bounds is None:
        return True
    names = (each for each in context.spool.objects_in(root.path) if bounds.covers(each[2][len(root.path) + 1 :]))
    for some in _batches(names):
        for policy in (each for each in context.drives.cluster.policies if each.index in root.policies):
            paths = {digest.hex(): path for digest, index, path in some if index == policy.index}
            found = [each for each in look_up(context.drives, policy, list(paths)) if each.timestamp] if paths else []
            describe(context.drives, found, lambda _: False, is_thorough=True)
            if any(each.is_live and each.description is None and each.corrupt for each in found):
                return False
            # A live object without a description has just been replaced, and that write has sent its own row.
            rows = [row_for(each, paths[each.hash_hex]) for each in found if each.description or not each.is_live]
            if rows and not all(_send(context, listing.path, drive, rows) for drive in listing.replicas):
                return False
    return True


def restore_container_rows(context: CheckContext, account: ListingState) -> bool:
    """Returns whether every member of an account lists each of its containers."""
    query = "SELECT DISTINCT path FROM replicas WHERE path > ? AND path < ?"
    members = context.listings.members(account.path)
    for some in _batches(path for (path,) in context.spool.rows(query, f"{account.path}/", f"{account.path}0")):
        found = defaultdict[bool, list[str]](list)
        for path, listing in context.listings.states(some).items():
            if listing.newest is not None and (listing.is_live or listing.is_deleted):
                report_to_account(context, listing.newest)
                found[listing.is_live].append(path.partition("/")[2])
        stored = context.listings.rows_of((account, name) for name in found[True])
        if not all(replicas.get(drive) for replicas in stored.values() for drive in members):
            return False
    return True


def restore_claims(context: CheckContext, table: ListingState) -> bool:
    """Returns whether every replica of a table of bucket names has stored the missing claims."""
    batches = _batches(missing_claims(context, table.path))
    return all(_send(context, table.path, drive, rows) for rows in batches for drive in table.replicas)


def _send(context: CheckContext, path: str, drive: RingDrive, rows: Sequence[ContainerUpdate]) -> bool:
    drives, (headers, body) = context.drives, update_request(rows)
    target = quoted(f"/{drives.partition(CONTAINER_RING, drives.hash_of(path))}/{path}")
    lines = [(title(name), value) for name, value in headers.items()]
    reply = drives.client.request(drives.location(drive), "UPDATE", target, lines, body, answer_s=RESPONSE_S)
    return isinstance(reply, Reply) and reply.is_success


def _batches[T](items: Iterable[T]) -> Iterator[list[T]]:
    waiting = iter(items)
    while some := list(islice(waiting, ROWS_AT_ONCE)):
        yield some
