"""The requests with which a check starts the ordinary repairs. None of them removes the last copy of anything.

The results are ignored, because the check examines the suspect again afterwards.
"""

from collections.abc import Iterable, Sequence

from objstore.admin.check.context import CheckContext
from objstore.admin.check.copies import ObjectCopies
from objstore.admin.check.drives import ACCOUNT_RING, CONTAINER_RING, RESPONSE_S, RingDrive
from objstore.backend.peers.account_rows import AccountRows
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.queue_rows import QueueRows
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.wire.account_update import AccountUpdate
from objstore.core.wire.check import CheckOperation, DatabaseDescription
from objstore.core.wire.consistency.times import SPREAD, TO, devices_in
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.incomplete import NEEDS_NOTHING
from objstore.core.wire.request import of_policy

_PUSH_S = 10 * RESPONSE_S
_PUSHES_MAX = 3
"""A server gives a push the short timeout of a client's read, which a busy drive can miss."""


def restore_copies(context: CheckContext, copies: ObjectCopies, path: str) -> None:
    """Quarantines the corrupt copies of an object, and pushes an intact one to the members, as a read repair does.

    The caller has read all copies, and has found enough intact ones.
    """
    drives, policy = context.drives, copies.policy.index
    intact = [each for each in (copies.current or copies.holders) if each not in copies.corrupt]
    for drive in copies.corrupt:
        item = copies.hash_hex, copies.data_timestamp, copies.holders[drive]
        drives.call(drive, CheckOperation.QUARANTINE, response_s=_PUSH_S, policy=policy, item=item)
    targets = [each for each in drives.members(copies.ring, copies.hash_hex) if each not in copies.current]
    targets += copies.corrupt
    # If no drive has both the newest data and the newest POST, each one that has a part pushes it.
    sources = intact[:1] if intact and intact[0] in copies.current else [*copies.holdings]
    for source in (each for each in sources if each not in copies.corrupt):
        _push(context, source, path, targets, [of_policy(policy)])


def push_database(context: CheckContext, path: str, replicas: Iterable[RingDrive]) -> None:
    for source in replicas:
        _push(context, source, path, context.listings.members(path), [NEEDS_NOTHING])


def send_row(context: CheckContext, copies: ObjectCopies, name: str, databases: Iterable[str]) -> None:
    """Sends the row of an object or a tombstone to the databases that list it, as the object updater does."""
    for path in databases:
        _queue_rows(context).add(row_for(copies, f"{path}/{name}"))


def row_for(copies: ObjectCopies, path: str) -> ContainerUpdate:
    """Returns the row of an object or a tombstone."""
    (account, container, name), found = path.split("/", 2), copies.description
    row = ContainerUpdate("DELETE", account, container, name, copies.policy.index, Timestamp.parse(copies.timestamp))
    if not copies.is_live:
        return row
    assert found is not None, "only an object with intact metadata is listed again"
    size, content_type, etag, *times = found.row
    typed_at, posted_at = (each and Timestamp.parse(each) for each in times)
    return ContainerUpdate("PUT", *row[1:6], size, content_type, etag, typed_at, posted_at)


def report_to_account(context: CheckContext, found: DatabaseDescription) -> None:
    """Sends a container's row to its account, as the container updater does."""
    drives, (account, container) = context.drives, found.path.split("/", 1)
    counts = (0, 0) if found.is_deleted else (found.object_count, found.bytes_used)
    update = AccountUpdate(found.put_timestamp, found.delete_timestamp, *counts, found.policy_index)
    partition = drives.partition(ACCOUNT_RING, drives.hash_of(account))
    for drive in context.listings.members(account):
        AccountRows(drives.client).report(drives.location(drive), partition, account, container, update.headers())


def delete_later(context: CheckContext, paths: Sequence[str]) -> bool:
    """Queues objects for the expirer, which waits for their readers. Returns whether all are queued."""
    now = context.clock.now()
    names = [path.split("/", 2) for path in paths]
    rows = [context.expiry_queue.deletion(now, (account, container, obj), now, 0) for account, container, obj in names]
    return _queue_rows(context).add_many(rows)


def _push(
    context: CheckContext,
    source: RingDrive,
    path: str,
    targets: Iterable[RingDrive],
    headers: list[tuple[str, str]],
) -> None:
    drives = context.drives
    ids = {each.id for each in targets if each != source and each.label not in drives.silent}
    target = quoted(f"/{drives.partition(source.ring, drives.hash_of(path))}/{path}")
    for _ in range(_PUSHES_MAX):
        if not ids:
            return
        lines = [*headers, (title(TO), ",".join(map(str, sorted(ids))))]
        reply = drives.client.request(drives.location(source), SPREAD, target, lines, answer_s=_PUSH_S)
        if isinstance(reply, NodeFailure):
            return
        ids -= set(devices_in(reply.headers.get(TO)))


def _queue_rows(context: CheckContext) -> QueueRows:
    drives = context.drives
    return QueueRows(drives.client, lambda: drives.ring(CONTAINER_RING), drives.cluster.secrets)
