"""What the drives of a cluster hold of imported keys, beyond what its API shows. It uses the readers of the check.

Only `objstore server` needs this, because only it imports into a cluster that has no other clients.
"""

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from objstore.admin.check.context import CheckContext
from objstore.admin.check.options import CheckOptions
from objstore.admin.check.run import context_of
from objstore.admin.check.spool import CheckSpool, CheckState
from objstore.client.errors import ClientError
from objstore.cluster.local.identity import identity_of
from objstore.core.entries import key_of, whole_key
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import AFTER_IDS
from objstore.http.client.peer_identity import calling_as
from objstore.runtime.config.cluster import Cluster


class StoredKeys:
    """All methods raise ClientError if a drive does not respond, because what it does not show proves nothing."""

    def __init__(self, thread: ThreadPoolExecutor, context: CheckContext) -> None:
        self._thread, self._context = thread, context

    def has_deleted_bucket(self, account: str, bucket: str) -> bool:
        """Returns whether a bucket of this name has been deleted within reclaim_age, even if it exists again."""

        def read(context: CheckContext) -> bool:
            (state,) = context.listings.states([f"{account}/{bucket}"]).values()
            return any(Timestamp.parse(each.delete_timestamp).is_set() for each in state.replicas.values())

        return self.run(read)

    def deleted_keys(self, account: str, bucket: str, keys: Sequence[str]) -> set[str]:
        """Returns those of some sorted keys that have been deleted within reclaim_age, wholly or in a version."""

        def read(context: CheckContext) -> set[str]:
            listings, found = context.listings, set[str]()
            (root,) = listings.states([f"{account}/{bucket}"]).values()
            for state in listings.states(
                {root.path, *(path for key in keys for path in root.databases_of(key))}
            ).values():
                first: str | None = keys[0]
                while first is not None:
                    replicas, first = listings.page(state.path, state.replicas, first, whole_key(keys[-1]) + AFTER_IDS)
                    found |= {key_of(row.name) for rows in replicas.values() for row in rows if row.is_deleted}
            return found.intersection(keys)

        return self.run(read) if keys else set()

    def run[T](self, work: Callable[[CheckContext], T]) -> T:
        silent = self._context.drives.silent
        silent.clear()
        result = self._thread.submit(work, self._context).result()
        for label, reason in sorted(silent.items()):
            raise ClientError(f"the drive {label} does not respond: {reason}")
        return result


@contextmanager
def stored_keys(cluster: Cluster) -> Iterator[StoredKeys]:
    """The green threads get a native thread of their own, because this process will fork the servers afterwards."""
    resources = ExitStack()

    def begin() -> CheckContext:
        resources.enter_context(calling_as(identity_of(cluster)))
        spool = resources.enter_context(closing(CheckSpool.open(Path(":memory:"))))
        context = context_of(cluster, CheckOptions(), CheckState("", 0.0, 0), spool, None)
        resources.callback(context.drives.client.close)
        return context

    with ThreadPoolExecutor(1, thread_name_prefix="stored keys") as thread:
        try:
            yield StoredKeys(thread, thread.submit(begin).result())
        finally:
            thread.submit(resources.close).result()
