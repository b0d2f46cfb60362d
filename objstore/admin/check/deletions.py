"""The objects whose deletion waits in the expiry queue. They are unused, but no leak."""

from collections.abc import Iterable

from objstore.admin.check.context import CheckContext
from objstore.core.wire.expiry_queue import task_of

_CLOCK_ERROR_S = 600
_QUEUES_PER_DAY = 100


def note_queue_entries(context: CheckContext, entries: Iterable[str]) -> None:
    """Notes the entries that delete their object in any case. Their times have decimals."""
    tasks = (task_of(each) for each in entries if "." in each.partition("-")[0])
    note_queued(context, (f"{each.account}/{each.container}/{each.obj}" for each in tasks if each is not None))


def note_queued(context: CheckContext, paths: Iterable[str]) -> None:
    context.spool.run_many("INSERT OR IGNORE INTO queued VALUES (?)", ((context.digest(each),) for each in paths))


def is_queued(context: CheckContext, path: str) -> bool:
    """Reads the newer part of the queue if that is necessary, but at most once in a round of the verification."""
    query = "SELECT 1 FROM queued WHERE hash = ?"
    if not context.spool.value(query, context.digest(path)) and not context.is_queue_current:
        _read_newer_entries(context)
    return bool(context.spool.value(query, context.digest(path)))


def _read_newer_entries(context: CheckContext) -> None:
    queue, listings, now_s = context.expiry_queue, context.listings, context.clock.now().seconds
    first_s, last_s = int(context.queue_read_s - _CLOCK_ERROR_S), int(now_s + _CLOCK_ERROR_S)
    days = range(first_s // queue.divisor_s * queue.divisor_s, last_s + 1, queue.divisor_s)
    paths = [f"{queue.account}/{day_s - spread:010d}" for day_s in days for spread in range(_QUEUES_PER_DAY)]
    for state in listings.states(paths).values():
        for each in (state, *listings.states(shard.path for shard in state.shards).values()):
            note_queue_entries(context, listings.live_names(each, f"{first_s:010d}", f"{last_s:010d}"))
    context.queue_read_s, context.is_queue_current = now_s, True
