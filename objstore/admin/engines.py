"""Converts the policies of a running cluster to another storage engine, in stages (cluster/local/engine_settings.py).

The stages are stored in each node's swift.conf, and each node converts its own drives (node/converter.py). If the
command is interrupted, the cluster keeps working and the drives keep converting. Repeating it completes the change.
"""

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial

from objstore.admin.native_buckets import NativeBucket, native_buckets, refuse_native
from objstore.admin.reloads import ENGINES_PATH, POLL_S, ClusterEngines, ClusterMachines, MachineRequest
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.engine_settings import LEAVING_PACKED, EngineStage, stages_to
from objstore.cluster.local.engine_state import EngineChangeRefused, encode_stages, enter_stages
from objstore.config.cluster import load_cluster
from objstore.core.entries import ENTRIES_FORMAT
from objstore.core.policy import FILE_ENGINE, PACKED_ENGINE
from objstore.ring.formats.ring_file import load
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

POLL_MAX_S = 2.0

BucketConversion = Callable[[Sequence[NativeBucket]], None]


def _refuse(buckets: Sequence[NativeBucket]) -> None:
    refuse_native(buckets, "leaving the packed engine")


class EngineAdmin:
    """The engines of the cluster that a directory belongs to. Methods raise DomainError, ConfigError or OSError."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory
        self._machines = ClusterMachines(directory)

    def read(self) -> ClusterEngines:
        """Returns the state of every machine, beginning with this one."""
        return self._machines.read()

    def convert(
        self,
        policies: Collection[int],
        target: str,
        on_stage: Callable[[EngineStage], None],
        on_progress: Callable[[ClusterEngines], None],
        *,
        waits: bool = True,
        convert_buckets: BucketConversion = _refuse,
    ) -> bool:
        """Brings some policies to an engine on every machine. Returns False if the conversion is still running.

        on_stage: Is called before the machines enter a stage.
        on_progress: Is called repeatedly while objects are being converted.
        waits: Whether to wait until all objects are converted.
        convert_buckets: Converts native buckets to Swift's format, before any machine loses the packed engine.
        """
        *converting, last = stages_to(target)
        # The loop repeats for a node that has joined meanwhile, with a copy of an earlier stage.
        while behind := self._behind(found := self._machines.settled(), policies, last):
            self._check_powers()
            if target == FILE_ENGINE and self._leave_native_format(found, policies, on_stage, convert_buckets):
                continue
            for position, stage in enumerate(converting):
                # A machine that has the packed engine keeps it on the way back, because native buckets may remain.
                later = converting[position + 1 :]
                ahead = [*later, LEAVING_PACKED] if later else []
                stages = {
                    name: {index: stage for index in indexes if found.states[name].stages[index] not in ahead}
                    for name, indexes in behind.items()
                }
                self._enter(stage, {name: own for name, own in stages.items() if own}, on_stage)
            if not self._wait_for_objects(behind, converting[-1], on_progress, waits):
                return False
            members = self._machines.settled().states
            self._enter(
                last, {name: dict.fromkeys(own, last) for name, own in behind.items() if name in members}, on_stage
            )
        return True

    def _leave_native_format(
        self,
        found: ClusterEngines,
        policies: Collection[int],
        on_stage: Callable[[EngineStage], None],
        convert_buckets: BucketConversion,
    ) -> bool:
        """Takes one step towards policies without native buckets. Returns False if they have none and can get none."""
        cluster = load_cluster(self._directory.etc)
        accepting = {
            name: {index: LEAVING_PACKED for index in policies if state.stages[index] == EngineStage(PACKED_ENGINE)}
            for name, state in found.states.items()
        }
        if cluster.stored_format >= ENTRIES_FORMAT and any(accepting.values()):
            self._enter(LEAVING_PACKED, {name: own for name, own in accepting.items() if own}, on_stage)
            return True
        packed = [i for i in policies if any(each.stages[i].engine == PACKED_ENGINE for each in found.states.values())]
        if buckets := native_buckets(cluster, packed) if packed else []:
            convert_buckets(buckets)
            _refuse(native_buckets(cluster, packed))
        return bool(buckets)

    def _check_powers(self) -> None:
        """Raises EngineChangeRefused while a partition power is being raised, which would renumber the converter's
        work."""
        for ring in map(load, presence.matching(self._directory.etc, "object*.ring.gz")):
            if ring.next_part_power is not None or ring.wanted_part_power is not None:
                raise EngineChangeRefused("the partition power is being raised; wait until that has finished")

    def _behind(self, found: ClusterEngines, policies: Collection[int], last: EngineStage) -> dict[str, list[int]]:
        """Returns the policies that have not reached the last stage, for each machine that has any."""
        behind = {}
        for name, state in found.states.items():
            if missing := [index for index in policies if index not in state.stages]:
                raise EngineChangeRefused(f"{name}: swift.conf has no policy {missing[0]}; copy the file to all nodes")
            behind[name] = [index for index in policies if state.stages[index] != last or index in state.stranded]
        return {name: indexes for name, indexes in behind.items() if indexes}

    def _enter(
        self,
        stage: EngineStage,
        stages: Mapping[str, Mapping[int, EngineStage]],
        on_stage: Callable[[EngineStage], None],
    ) -> None:
        """Makes machines enter a stage, and waits until none of them has a process of the previous one."""
        if stages:
            on_stage(stage)
            self._machines.reload({name: self._request(own) for name, own in stages.items()}.get)

    def _request(self, stages: Mapping[int, EngineStage]) -> MachineRequest:
        here = partial(enter_stages, self._directory, stages, Fs())
        return MachineRequest(here, "PUT", ENGINES_PATH, encode_stages(stages))

    def _wait_for_objects(
        self,
        behind: Mapping[str, Collection[int]],
        stage: EngineStage,
        on_progress: Callable[[ClusterEngines], None],
        waits: bool,
    ) -> bool:
        """Waits for as long as the conversion takes, also while nodes restart. Returns whether it is complete."""
        started = time.monotonic()
        while True:
            found = self.read()
            on_progress(found)
            pairs = [(name, index) for name in behind.keys() & found.states.keys() for index in behind[name]]
            for name, index in pairs:
                if (current := found.states[name].stages.get(index)) not in (stage, EngineStage(stage.convert_to)):
                    raise EngineChangeRefused(f"{name}: policy {index} is now {current}; another command changed it")
            if not found.obstacles and not any(
                found.states[name].stages[index] == stage and not found.states[name].is_converted(index)
                for name, index in pairs
            ):
                return True
            if not waits:
                return False
            time.sleep(min(POLL_MAX_S, POLL_S + (time.monotonic() - started) / 20))
