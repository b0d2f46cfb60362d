"""The storage engine of each policy.

Only this module and inspection.py may import an engine's package (tests/unit/test_architecture.py).
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from objstore.core.hashing import HashSecrets
from objstore.core.policy import MEMORY_ENGINE, PACKED_ENGINE, Policies
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import NO_RESERVE, Devices, Reserve
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.idle_files import IDLE_S
from objstore.storage.engine import CachedReader, Engine, Engines, WriteSettings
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
    prepares_space: Whether volumes get prepared space (runtime/disk/prepared.py). Only the object server's writes gain.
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
    prepares_space: bool = False


def engines_for(policies: Policies, context: EngineContext) -> Engines:
    """Returns the engine of each policy. It does not touch any drive.

    Policies of one kind share an instance, and with it the accounting of free space.
    """
    context = replace(context, erasure_coded=frozenset(policy.index for policy in policies if policy.erasure))
    made = {name: _ENGINES[name](context) for name in {policy.engine for policy in policies}}
    return {policy.index: made[policy.engine] for policy in policies}


def local_readers_for(policies: Policies, fs: Fs | None = None) -> dict[int, Callable[[str, int], CachedReader]]:
    """Returns a factory for each policy whose engine supports local reads, by the policy's index.

    A factory takes the path of a drive and the index of the policy. It does not touch the drive.

    fs: The file system for the reads that may have to wait for a drive.
    """
    return {policy.index: partial(PackedReader, log_fs=fs) for policy in policies if policy.engine == PACKED_ENGINE}


def _packed_engine(context: EngineContext) -> Engine:
    return PackedEngine(
        context.devices,
        context.secrets,
        context.clock,
        context.part_power,
        fs=context.fs,
        reserve=context.reserve,
        reclaim_age_s=context.reclaim_age_s,
        settings=context.writes,
        erasure_coded=context.erasure_coded,
        idle_s=IDLE_S,
        prepares_space=context.prepares_space,
        horizon=context.horizon,
    )


def _memory_engine(context: EngineContext) -> Engine:
    return MemoryEngine(context.devices, context.clock, context.reclaim_age_s, context.fs, context.horizon)


_ENGINES = {PACKED_ENGINE: _packed_engine, MEMORY_ENGINE: _memory_engine}
