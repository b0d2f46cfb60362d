"""Converts the policies of a running cluster to another storage engine, in stages (cluster/local/engine_settings.py).

The stages are stored in each node's swift.conf, and each node converts its own drives (node/converter.py). If the
command is interrupted, the cluster keeps working and the drives keep converting. Repeating it completes the change.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from functools import partial

from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S, AgentRefused, AgentRpc, peer_of
from objstore.cluster.agent.service import own_membership
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.engine_settings import EngineStage, stages_to
from objstore.cluster.local.engine_state import (
    EngineChangeRefused,
    EngineState,
    encode_stages,
    enter_stages,
    read_state,
    state_of,
)
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.config.errors import ConfigError
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk.fs import Fs

THIS_MACHINE = "this machine"
POLL_S = 0.25
POLL_MAX_S = 2.0
RELOAD_S = 120.0
"""The time within which a node must have replaced its processes. The supervisor lets the old ones work for 30 s."""
_PATH = "/v1/engines"


@dataclass(frozen=True, slots=True)
class ClusterEngines:
    """The state of each machine that has responded, and the problem with each of the others, by name."""

    states: dict[str, EngineState] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)

    @property
    def obstacles(self) -> dict[str, str]:
        """The machines that cannot enter another stage now, each with the reason."""
        return {name: state.obstacle for name, state in self.states.items() if state.obstacle} | self.problems


class EngineAdmin:
    """The engines of the cluster that a directory belongs to. Methods raise DomainError, ConfigError or OSError."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory

    def read(self) -> ClusterEngines:
        """Returns the state of every machine, beginning with this one."""
        return self._on_machines(None)

    def convert(
        self,
        policies: Collection[int],
        target: str,
        on_stage: Callable[[EngineStage], None],
        on_progress: Callable[[ClusterEngines], None],
        *,
        waits: bool = True,
    ) -> bool:
        """Brings some policies to an engine on every machine. Returns False if the conversion is still running.

        on_stage: Is called before the machines enter a stage.
        on_progress: Is called repeatedly while objects are being converted.
        waits: Whether to wait until all objects are converted.
        """
        *converting, last = stages_to(target)
        # The loop repeats for a node that has joined meanwhile, with a copy of an earlier stage.
        while behind := self._behind(found := self._settled(), policies, last):
            for position, stage in enumerate(converting):
                stages = {
                    name: {
                        index: stage
                        for index in indexes
                        if found.states[name].stages[index] not in converting[position + 1 :]
                    }
                    for name, indexes in behind.items()
                }
                self._enter(stage, {name: own for name, own in stages.items() if own}, on_stage)
            if not self._wait_for_objects(behind, converting[-1], on_progress, waits):
                return False
            members = self._settled().states
            self._enter(
                last, {name: dict.fromkeys(own, last) for name, own in behind.items() if name in members}, on_stage
            )
        return True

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
            before = self._on_machines(stages)
            _refuse(before.problems)
            self._settled(before.states)

    def _settled(self, before: Mapping[str, EngineState] | None = None) -> ClusterEngines:
        """Waits until all processes are ready, and those of `before` have ended. Refuses a stopped node at once."""
        deadline = time.monotonic() + RELOAD_S
        while True:
            found = self.read()
            waiting = found.obstacles
            for name, state in found.states.items():
                if before and name in before and state.pids & before[name].pids:
                    waiting.setdefault(name, "the reload has failed; see log/supervisor.log")
            if not waiting:
                return found
            is_reloading = before or not (found.problems or any(state.is_stopped for state in found.states.values()))
            if not is_reloading or time.monotonic() > deadline:
                _refuse(waiting)
            time.sleep(POLL_S)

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

    def _on_machines(self, stages: Mapping[str, Mapping[int, EngineStage]] | None) -> ClusterEngines:
        """Reads the state of all machines, or makes those in `stages` enter theirs. The calls run at once."""
        calls = self._machines()
        names = [name for name in calls if stages is None or name in stages]

        def visit(name: str) -> EngineState | str:
            try:
                return calls[name](None if stages is None else stages[name])
            except (DomainError, ConfigError, OSError) as error:
                return str(error)

        results = call_with_timeout({name: partial(visit, name) for name in names}, REQUEST_TIMEOUT_S + 1)
        found = ClusterEngines()
        for name in names:
            result = results.get(name, "no response")
            if isinstance(result, str):
                found.problems[name] = result
            else:
                found.states[name] = result
        return found

    def _machines(self) -> dict[str, Callable[[Mapping[int, EngineStage] | None], EngineState]]:
        """Returns a call for each current member, which reads its state or, given stages, makes it enter them."""
        if not is_multi_node(self._directory):
            return {THIS_MACHINE: self._call_here}
        membership, _ = own_membership(self._directory.etc, Fs())
        assert membership.me is not None, "found by its certificate"
        rpc = AgentRpc(ClusterKeyStore(self._directory.etc, Fs()).signing, membership.node_id)
        others = [node for node in membership.members.nodes if node.id != membership.node_id]
        return {membership.me.name: self._call_here} | {node.name: partial(_call_agent, rpc, node) for node in others}

    def _call_here(self, stages: Mapping[int, EngineStage] | None) -> EngineState:
        return read_state(self._directory) if stages is None else enter_stages(self._directory, stages, Fs())


def _call_agent(rpc: AgentRpc, node: ClusterMember, stages: Mapping[int, EngineStage] | None) -> EngineState:
    method, body = ("GET", b"") if stages is None else ("PUT", encode_stages(stages))
    try:
        return state_of(rpc.body_of(peer_of(node), method, _PATH, body, timeout_s=REQUEST_TIMEOUT_S))
    except AgentRefused as error:
        if error.status == HTTPStatus.NOT_FOUND:
            raise EngineChangeRefused("it runs an earlier release, which has only Swift's layout; upgrade it") from None
        raise


def _refuse(problems: Mapping[str, str]) -> None:
    if problems:
        listed = "; ".join(f"{name}: {problem}" for name, problem in problems.items())
        raise EngineChangeRefused(f"{listed}; then repeat this command")
