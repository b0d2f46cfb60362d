"""The table of storage engines, from which every process takes the engine of each policy.

Only this module and inspection.py may import an engine's package (tests/unit/test_architecture.py). A new engine needs
a row here, an inspector there, and a value of `diskfile_module` in config/cluster.py.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from objstore.core.hashing import HashSecrets
from objstore.core.policy import FILE_ENGINE, MEMORY_ENGINE, PACKED_ENGINE, UNPACKING_ENGINE, Policies
from objstore.core.stored_formats import PREPARED_SPACE_FORMAT
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import NO_RESERVE, Devices, Reserve
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.idle_files import IDLE_S
from objstore.storage.engine import CachedReader, Engine, Engines, WriteSettings
from objstore.storage.files.engine import DiskEngine
from objstore.storage.memory.engine import MemoryEngine
from objstore.storage.packed.engine import PackedEngine
from objstore.storage.packed.local_reader import PackedReader
from objstore.storage.reclaim import RECLAIM_AGE_S, no_horizon


@dataclass(frozen=True, slots=True)
class EngineContext:
    """The dependencies and settings of a process's engines.

    reclaim_age_s: How long tombstones are kept.
    reserve: The free space that uploads may not use.
    part_power: Returns the partition power of a policy's ring (ring/part_powers.py), or None without a ring.
    erasure_coded: The indexes of the erasure-coded policies. engines_for() sets it.
    horizon: Returns the reclaim horizon (storage/reclaim.py). A process that writes to a cluster's drives must pass it.
    stored_format: The cluster's setting. Only the object server passes it, because only its writes need prepared space.
    """

    devices: Devices
    secrets: HashSecrets
    clock: Clock
    fs: Fs
    reclaim_age_s: float = RECLAIM_AGE_S
    reserve: Reserve = NO_RESERVE
    writes: WriteSettings = WriteSettings()
    part_power: Callable[[int], int | None] = lambda policy_index: None
    erasure_coded: frozenset[int] = frozenset()
    horizon: Callable[[], float] = no_horizon
    stored_format: int = 4


@dataclass(frozen=True, slots=True)
class _Kind:
    """The factories of one kind of engine. An optional capability is None if the engine lacks it."""

    engine: Callable[[EngineContext], Engine]
    local_reader: Callable[[str, int, Fs | None], CachedReader] | None = None


def engines_for(policies: Policies, context: EngineContext) -> Engines:
    """Returns the engine of each policy. It does not touch any drive.

    Policies of one kind share an instance, and with it the accounting of free space.
    """
    context = replace(context, erasure_coded=frozenset(policy.index for policy in policies if policy.erasure))
    made = {name: _KINDS[name].engine(context) for name in {policy.engine for policy in policies}}
    return {policy.index: made[policy.engine] for policy in policies}


def local_readers_for(policies: Policies, fs: Fs | None = None) -> dict[int, Callable[[str, int], CachedReader]]:
    """Returns a factory for each policy whose engine supports local reads, by the policy's index.

    A factory takes the path of a drive and the index of the policy. It does not touch the drive.

    fs: The file system for the reads that may have to wait for a drive.
    """

    def with_fs(make: Callable[[str, int, Fs | None], CachedReader]) -> Callable[[str, int], CachedReader]:
        return lambda drive_path, policy_index: make(drive_path, policy_index, fs)

    return {policy.index: with_fs(make) for policy in policies if (make := _KINDS[policy.engine].local_reader)}


def _file_engine(context: EngineContext) -> Engine:
    return DiskEngine(
        context.devices,
        context.secrets,
        context.clock,
        fs=context.fs,
        reserve=context.reserve,
        reclaim_age_s=context.reclaim_age_s,
        settings=context.writes,
        erasure_coded=context.erasure_coded,
        horizon=context.horizon,
        part_power=context.part_power,
    )


def _packed_engine(context: EngineContext, *, is_packing: bool = True) -> Engine:
    return PackedEngine(
        context.devices,
        context.secrets,
        context.clock,
        context.part_power,
        is_packing=is_packing,
        fs=context.fs,
        reserve=context.reserve,
        reclaim_age_s=context.reclaim_age_s,
        settings=context.writes,
        erasure_coded=context.erasure_coded,
        idle_s=IDLE_S,
        prepares_space=context.stored_format >= PREPARED_SPACE_FORMAT,
        horizon=context.horizon,
    )


def _memory_engine(context: EngineContext) -> Engine:
    return MemoryEngine(context.devices, context.clock, context.reclaim_age_s, context.fs, context.horizon)


# One reader serves the engines between which a policy can be converted, so a proxy need not know the current one.
_KINDS = {
    FILE_ENGINE: _Kind(_file_engine, PackedReader),
    PACKED_ENGINE: _Kind(_packed_engine, PackedReader),
    UNPACKING_ENGINE: _Kind(partial(_packed_engine, is_packing=False), PackedReader),
    MEMORY_ENGINE: _Kind(_memory_engine),
}
