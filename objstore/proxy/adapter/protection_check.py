"""Looks for large objects that a bucket's trash and snapshots could not keep, before it gets its first protection.

The protection is first announced in the bucket's metadata. From then on, segment_guard.py and
proxy/middleware/objects/segment_placement.py refuse new such objects. The search has the limits of segment_users.py,
and what lies beyond them does not keep the rest of the bucket from being protected.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from urllib.parse import unquote

from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath, quoted
from objstore.core.segment_names import PROTECTING_UNTIL, SUFFIX
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.segment_guard import is_being_protected, is_protected
from objstore.proxy.adapter.segment_users import FoundManifest, SearchIncomplete, SegmentUsers
from objstore.runtime.clock import SystemClock
from objstore.runtime.concurrency.bounded_map import bounded_map

_READS_MAX, _CONCURRENCY = 10_000, 8
"""After this many segments, only the first one of each object is read. Clients give all of them the same expiry."""
_ANNOUNCED_S = 600
"""The announcement of a request that has crashed ends after this time."""
_UNCHECKED = "The large objects of the bucket could not be checked."


@contextmanager
def protecting(store: BoundStore, bucket: ClientPath) -> Iterator[str]:
    """Provides why a bucket cannot get a trash or snapshots, or "" if the block may add them.

    Raises StoreUnavailable."""
    if not (info := store.info(bucket)).exists or is_protected(info):
        yield ""
        return
    try:
        if not store.set_sysmeta(bucket, {PROTECTING_UNTIL: str(int(SystemClock().now().seconds) + _ANNOUNCED_S)}):
            raise StoreUnavailable(_UNCHECKED)
        problem = _problem(store, bucket, store.info(bucket))
        # The announcement may have expired, or a concurrent request may have withdrawn it.
        if not (problem or is_being_protected(info := store.info(bucket)) or is_protected(info)):
            raise StoreUnavailable(_UNCHECKED)
        yield problem
    finally:
        store.set_sysmeta(bucket, {PROTECTING_UNTIL: ""})


def _problem(store: BoundStore, bucket: ClientPath, info: ContainerInfo) -> str:
    own, reads_left = bucket._replace(container=f"{bucket.container}{SUFFIX}", obj=None), _READS_MAX
    with suppress(SearchIncomplete):
        for large in SegmentUsers().large_objects(store, bucket, info):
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
