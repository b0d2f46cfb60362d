"""Looks for large objects that a bucket's trash and snapshots could not keep, before it gets its first protection.

The protection is first announced in the bucket's metadata. From then on, segment_guard.py and
proxy/middleware/objects/segment_placement.py refuse new such objects. The search begins when the writes that were
admitted before have ended. One that stalls for longer notices the announcement afterwards, and is not acknowledged.
"""

import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import islice
from urllib.parse import unquote

from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath, quoted
from objstore.core.segment_names import HAS_MANIFESTS, MARKS_SEGMENTS, PROTECTING, SUFFIX
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.segment_guard import is_protected
from objstore.proxy.adapter.segment_users import FoundManifest, SegmentUsers
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.concurrency.bounded_map import bounded_map

_READS_MAX, _CONCURRENCY = 10_000, 8
"""After this many segments, only the first one of each object is read. Clients give all of them the same expiry."""
_ANNOUNCED_S = 600
"""The announcement of a request that has crashed ends after this time."""
_WRITE_S = 2.0
"""The time from a write's last check until it is listed."""
_UNCHECKED = "The large objects of the bucket could not be checked."


class _Announcement:
    """Each request has an item of its own, so that a concurrent one cannot withdraw it."""

    def __init__(self, store: BoundStore, bucket: ClientPath) -> None:
        self._store, self._bucket = store, bucket
        self._name = PROTECTING + secrets.token_hex(6)
        self._made_s = 0.0

    def make(self) -> None:
        made_s, until_s = green.monotonic(), int(SystemClock().now().seconds) + _ANNOUNCED_S
        if not self._store.set_sysmeta(self._bucket, {self._name: str(until_s)}):
            raise StoreUnavailable(_UNCHECKED)
        self._made_s = made_s

    def keep(self) -> None:
        """Renews the announcement in time. Raises StoreUnavailable if it has expired."""
        age_s = green.monotonic() - self._made_s
        if age_s > _ANNOUNCED_S * 0.9:
            raise StoreUnavailable(_UNCHECKED)
        if age_s > _ANNOUNCED_S / 2:
            self.make()

    def withdraw(self) -> None:
        self._store.set_sysmeta(self._bucket, {self._name: ""})


@contextmanager
def protecting(store: BoundStore, bucket: ClientPath) -> Iterator[str]:
    """Provides why a bucket cannot get a trash or snapshots, or "" if the block may add them.

    Raises StoreUnavailable."""
    if not (info := store.info(bucket)).exists or is_protected(info):
        yield ""
        return
    announcement, problem = _Announcement(store, bucket), ""
    try:
        announcement.make()
        if (info := store.info(bucket)).sysmeta.get(HAS_MANIFESTS) or MARKS_SEGMENTS not in info.sysmeta:
            _await_writes()
            problem = _problem(store, bucket, store.info(bucket), announcement.keep)
        announcement.keep()
        yield problem
    finally:
        announcement.withdraw()


def _await_writes() -> None:
    green.sleep(_WRITE_S)


def _problem(store: BoundStore, bucket: ClientPath, info: ContainerInfo, on_progress: Callable[[], None]) -> str:
    if not info.exists:
        raise StoreUnavailable(_UNCHECKED)
    own, reads_left = bucket._replace(container=f"{bucket.container}{SUFFIX}", obj=None), _READS_MAX
    for large in SegmentUsers().large_objects(store, bucket, info, on_progress):
        if not (why := _misplacement(large, f"/{own.container}/")):
            names = _names(store, own, large, max(reads_left, 1))
            reads_left, why = reads_left - len(names), _segment_problem(store, own, names)
        if why:
            return (
                f"A trash or a snapshot could not keep the large object {quoted(large.key)}, because {why}. "
                "Upload it again as a multipart object, and delete its earlier versions."
            )
    return ""


def _misplacement(large: FoundManifest, root: str) -> str:
    if large.prefix and not large.prefix.startswith(place := f"{root}{large.key}/"):
        return f"its prefix does not begin with {quoted(place[1:])}"
    if not all(path.startswith(root) for path in large.segments):
        return f"it has segments outside {quoted(root[1:-1])}"
    return ""


def _names(store: BoundStore, own: ClientPath, large: FoundManifest, most: int) -> list[str]:
    root = f"/{own.container}/"
    if large.prefix:
        return [row["name"] for row in islice(store.rows(own, large.prefix.removeprefix(root)), most)]
    return [path.removeprefix(root) for path in sorted(large.segments)[:most]]


def _segment_problem(store: BoundStore, own: ClientPath, names: list[str]) -> str:
    states = bounded_map(_CONCURRENCY, lambda name: store.head(own._replace(obj=name)), names)
    for name, state in zip(names, states, strict=True):
        if state.is_there and "x-delete-at" in state.headers:
            return f"its segment {quoted(name)} has an expiry"
        if (target := state.headers.get("x-symlink-target")) and not unquote(target).startswith(f"{own.container}/"):
            return f"its segment {quoted(name)} is a symlink to another container"
    return ""
