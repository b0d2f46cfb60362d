"""Converts the arguments of earlier releases, for the rows of ARGUMENTS in moved_names.py.

Those releases had one engine for all policies, and passed the directories of its partitions (`places`) beside it.
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from tempfile import TemporaryDirectory
from typing import Any

from objstore.core.part_power import partition_at
from objstore.object_access.store import ObjectStore
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from objstore.storage.drive import ReplicationSlots
from objstore.storage.engine import Engines
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.files.relinking import link
from objstore.storage.files.writer import AnonymousFile
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.reclaim import RECLAIM_AGE_S, CleaningRules

_Given = Mapping[str, Any]


def current_arguments(given: _Given, parameters: Collection[str]) -> dict[str, Any]:
    """Returns a value for each current parameter that was given, or that follows from the released arguments."""
    found = {name: given[name] for name in parameters if name in given}
    found |= {name: _DERIVED[name](given) for name in parameters if name in _DERIVED and name not in given}
    if "devices" in given:
        found["devices"] = _TemporaryDevices(given["devices"])
    return found


def link_ahead(writer: Any, args: Sequence[Any], kwargs: _Given, next_part_power: int) -> None:
    """Makes the second link that a write with the released parameter `next_part_power` made."""
    if isinstance(writer, PolicyDrive):
        writer = writer.files
    if hasattr(writer, "link_ahead"):
        writer.link_ahead(args[0] if args else kwargs["address"], next_part_power)
    elif isinstance(file := getattr(writer, "_file", writer), AnonymousFile):
        _, partition, policy_index, _, hash_hex = file.address
        target, rules = (
            partition_at(hash_hex, next_part_power),
            CleaningRules.of(SystemClock().now(), RECLAIM_AGE_S, 0.0),
        )
        link(file.fs, file.layout.data(policy_index), int(partition), hash_hex, target, rules)
    else:
        writer._engine.link_ahead(writer._address, next_part_power)


class _TemporaryDevices(Devices):
    """Empty drives with the given names. MemoryEngine used to take only names."""

    def __init__(self, names: Iterable[str]) -> None:
        self._directory = TemporaryDirectory()
        for name in names:
            os.mkdir(f"{self._directory.name}/{name}")
        super().__init__(self._directory.name, mount_check=False)

    def __del__(self) -> None:
        self._directory.cleanup()


def _engines(given: _Given) -> Engines:
    if "engine" in given:
        return defaultdict(lambda: given["engine"])
    devices = Devices(os.path.dirname(given["layout"].path), mount_check=False)
    return engines_for(given["policies"], EngineContext(devices, given["secrets"], SystemClock(), given["fs"]))


_DERIVED: dict[str, Callable[[_Given], object]] = {
    "device": lambda given: os.path.basename(given["layout"].path),
    "devices": lambda given: given["places"].devices,
    "engines": _engines,
    "fs": lambda given: given["places"].fs if "places" in given else None,
    "outbox": lambda given: given["engine"],  # An engine still has defer() and mark(), through ATTRIBUTES.
    "slots": lambda given: ReplicationSlots(given["places"].devices, given["places"].fs),
    "store": lambda given: ObjectStore(given["app"], SystemClock()),
}
