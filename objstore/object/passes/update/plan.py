"""The updater's decisions: which rows are batched, and what happens to a row after the replicas have responded.
Pure."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from objstore.core.entries import entry_id
from objstore.core.errors import BadRequest
from objstore.core.wire.container_update import UNSHARDED, ContainerUpdate, Redirect, decode
from objstore.core.wire.request import POLICY_INDEX
from objstore.core.wire.shard_range import may_hold_rows
from objstore.object.updates.delivery import MAX_ROWS
from objstore.object.updates.held_rows import HOLD_S
from objstore.storage.outbox.pending import DeferredUpdate
from objstore.storage.outbox.pending_scan import AsyncPending


def container_of(update: DeferredUpdate) -> str:
    """Returns the account/container of the database that currently receives the row."""
    return update.container_path or f"{update.account}/{update.container}"


def is_new_version(row: AsyncPending, now_s: float, age_s: float) -> bool:
    """Returns whether a row is that of a version which was changed within `age_s`."""
    is_version = row.update.op == "PUT" and entry_id(row.update.obj) is not None
    return is_version and abs(now_s - row.timestamp.seconds) < age_s


def is_held(row: AsyncPending, now_s: float) -> bool:
    """Returns whether a row is that of a version whose proxy is probably still deciding on its id."""
    return is_new_version(row, now_s, HOLD_S)


def groups(waiting: Iterable[AsyncPending]) -> list[tuple[str, tuple[AsyncPending, ...]]]:
    """Groups rows by account/container, with at most MAX_ROWS per group.

    Rows are ordered oldest first, and the group with the oldest row comes first.
    """
    found: dict[str, list[AsyncPending]] = {}
    for item in sorted(waiting, key=lambda item: item.timestamp):
        found.setdefault(container_of(item.update), []).append(item)
    return [
        (path, tuple(items[start : start + MAX_ROWS]))
        for path, items in found.items()
        for start in range(0, len(items), MAX_ROWS)
    ]


def row_for_many(update: DeferredUpdate, policy_index: int) -> ContainerUpdate | None:
    """Returns the row for an UPDATE request, or None if it needs its own request.

    That applies to a sharded container whose shard was unknown, because UPDATE does not support redirects.
    """
    if update.container_path is None and (update.db_state or "") not in UNSHARDED:
        return None
    try:
        index = int(update.headers.get(POLICY_INDEX, policy_index))
        return decode(update.op, (update.account, update.container, update.obj), update.headers.get, index)
    except BadRequest, ValueError:
        return None


@dataclass(frozen=True, slots=True)
class UpdateDecision:
    """The action for a pending file.

    update: The file's new content, or None to remove the file.
    is_redirected: Whether to try the row's new target once in this pass.
    """

    update: DeferredUpdate | None
    is_redirected: bool = False


_DONE = UpdateDecision(None)


def decide(
    update: DeferredUpdate,
    nodes: Collection[int],
    accepted: Collection[int],
    redirects: Mapping[int, Redirect],
    *,
    is_missing: bool = False,
) -> UpdateDecision:
    """Decides what happens to a pending update after it has been sent.

    nodes: The ring IDs of the container's primaries.
    accepted: The IDs of those that have just accepted the row.
    redirects: The redirects, by ID.
    is_missing: Whether a replica lacks the database. A shard may have been retired, so its root gets the row instead.

    A row is done only when all primaries have it, no matter how often it is refused. A redirect to a target that the
    row has already visited is a loop, and restarts the row at the root container. A redirect into an unrelated account
    is ignored.
    """
    root = f"{update.account}/{update.container}"
    redirects = {node: redirect for node, redirect in redirects.items() if may_hold_rows(redirect.container_path, root)}
    if not redirects and len(accepted) == len(nodes) > 0:
        return _DONE
    here = container_of(update)
    if redirects:
        newest = max(redirects.values(), key=lambda redirect: redirect.timestamp)
        if newest.container_path in (here, *update.redirect_history):
            return UpdateDecision(replace(update, container_path=None, successes=(), redirect_history=()))
        history = (*update.redirect_history, newest.container_path)
        return UpdateDecision(
            replace(update, container_path=newest.container_path, successes=(), redirect_history=history), True
        )
    if is_missing and update.container_path is not None:
        return UpdateDecision(
            replace(update, container_path=None, db_state=None, successes=(), redirect_history=()), True
        )
    successes = {*update.successes, *accepted}
    if nodes and successes.issuperset(nodes):
        return _DONE
    if successes == set(update.successes):
        return UpdateDecision(update)
    return UpdateDecision(replace(update, successes=tuple(sorted(successes))))
