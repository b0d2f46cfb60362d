"""Audit watchers: plug-ins that inspect every object that the auditor has found intact.

A watcher is an entry point of the group objstore.object_audit_watcher:

    class Mine:
        def __init__(self, options: Mapping[str, str], context: WatcherContext) -> None: ...
        def start(self, mode: str) -> None: ...              # A pass begins. The mode is "ALL".
        def see(self, seen: SeenObject) -> str | None: ...   # Returns KEEP (or None), DELETE or QUARANTINE.
        def end(self) -> None: ...                           # The pass has ended.

`watchers = dist#mine` in [object-auditor] enables it, and [object-auditor:watcher:dist#mine] holds its options.

DELETE writes a tombstone, which also deletes the replicas on other nodes. Its timestamp is just after the object's, so
later writes survive. For an older object, it is set so that the tombstone is reclaimed only after one more day.

A watcher runs in a green thread of the auditor, for one object at a time per drive, and may wait. If it raises an
exception, the auditor logs it and keeps the object, because a failing plug-in must not cause data loss.
"""

import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from importlib.metadata import entry_points
from pathlib import Path
from typing import Protocol

from objstore.core.hashing import HashSecrets
from objstore.core.timestamp import Timestamp
from objstore.runtime.clock import Clock
from objstore.storage.address import ObjectAddress

GROUP = "objstore.object_audit_watcher"
KEEP, DELETE, QUARANTINE = "keep", "delete", "quarantine"
_OURS = frozenset({"objstore", "swift"})
_log = logging.getLogger("objstore.object.auditor")


@dataclass(frozen=True, slots=True)
class SeenObject:
    """An object as a watcher sees it.

    address: The object's address, including its name.
    headers: Its effective metadata, with lower-case names.
    directory: The directory that holds its files. If the policy's engine has no directory for each object, this is a
    path that identifies the object and does not exist, as if the object had just been removed. objstore-object-info
    accepts it.
    is_recent: Returns whether the drive may have received the object within so many seconds. The timestamp does not
    show that, because imports, replicas and moves keep an object's original time. It reads the object's partition.
    """

    address: ObjectAddress
    timestamp: Timestamp
    size_bytes: int
    headers: Mapping[str, str]
    directory: str
    is_recent: Callable[[float], bool] = lambda age_s: False


@dataclass(frozen=True, slots=True)
class WatcherContext:
    """The resources that a watcher may use.

    devices_root: The directory that holds one directory for each drive.
    """

    swift_dir: Path
    devices_root: str
    secrets: HashSecrets
    clock: Clock


class Watcher(Protocol):
    def start(self, mode: str) -> None: ...

    def see(self, seen: SeenObject) -> str | None: ...

    def end(self) -> None: ...


class UnknownWatcher(ValueError):
    """A name in `watchers` that no installed distribution provides."""


def split_name(text: str) -> tuple[str, str]:
    """Splits dist#name into the distribution and the name. A missing distribution and "swift" both mean objstore."""
    distribution, mark, name = text.strip().partition("#")
    if not mark:
        return "objstore", distribution
    return ("objstore" if distribution in _OURS else distribution), name


def load_watchers(
    names: Iterable[str], options_of: Callable[[str], Mapping[str, str]], context: WatcherContext
) -> list[Watcher]:
    """Loads the watchers of a `watchers` setting. `options_of` returns the keys of a watcher's section.

    Raises UnknownWatcher, or ValueError if a watcher rejects its options.
    """
    return [Guarded(text, _factory(text)(options_of(text), context)) for text in names]


def _factory(text: str) -> Callable[[Mapping[str, str], WatcherContext], Watcher]:
    distribution, name = split_name(text)
    for point in entry_points(group=GROUP, name=name):
        if point.dist is not None and point.dist.name == distribution:
            found: Callable[[Mapping[str, str], WatcherContext], Watcher] = point.load()
            return found
    raise UnknownWatcher(f"watchers = {text}: no installed distribution has {name!r} in {GROUP}")


class Guarded:
    """A wrapper that logs a watcher's exceptions instead of propagating them."""

    def __init__(self, name: str, watcher: Watcher) -> None:
        self._name = name
        self._watcher = watcher

    def start(self, mode: str) -> None:
        try:
            self._watcher.start(mode)
        except Exception:  # The plug-in boundary.
            _log.exception("watcher=%s: failed at the start of a pass", self._name)

    def see(self, seen: SeenObject) -> str:
        try:
            action = self._watcher.see(seen)
        except Exception:  # The plug-in boundary: a failure never removes an object.
            _log.exception("watcher=%s name=%r: failed; the object is kept", self._name, seen.address.name)
            return KEEP
        if action not in (None, KEEP, DELETE, QUARANTINE):
            _log.error("watcher=%s: returned the invalid action %r; the object is kept", self._name, action)
        return action if action in (DELETE, QUARANTINE) else KEEP

    def end(self) -> None:
        try:
            self._watcher.end()
        except Exception:  # The plug-in boundary.
            _log.exception("watcher=%s: failed at the end of a pass", self._name)


def guarded(watchers: Sequence[Watcher]) -> list[Guarded]:
    """Wraps the watchers that do not come from load_watchers()."""
    return [
        watcher if isinstance(watcher, Guarded) else Guarded(type(watcher).__name__, watcher) for watcher in watchers
    ]
