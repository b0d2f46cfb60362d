"""Selects the VersionHistory of a key. formats.py does the same for the operations that build on it."""

from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.object_access.bound import BoundStore
from objstore.object_layer.entries.key import KeyEntries
from objstore.object_layer.version_history import VersionHistory
from objstore.object_layer.versions.key import KeyVersions


def history_of(store: BoundStore, key: ClientPath, info: ContainerInfo) -> VersionHistory:
    """Returns the history of a key in a bucket with versions. `info` has the format of that key."""
    return KeyEntries(store, key) if info.has_entries else KeyVersions.of(store, key)


def stores_before_condition(info: ContainerInfo) -> bool:
    """Returns whether a PUT stores its version before its condition is decided, as it does in Swift's format."""
    return info.has_versions and not info.has_entries
