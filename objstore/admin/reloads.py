"""Changes of swift.conf on the machines of a running cluster, each of which ends with a reload of its processes."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S, AgentRpc, peer_of
from objstore.cluster.agent.service import own_membership
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.process_state import ProcessState, ReloadRefused, read_state, state_of
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.core.errors import DomainError
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.polling import polls

THIS_MACHINE = "this machine"
POLL_S = 0.25
RELOAD_S = 120.0
"""The time within which a node must have replaced its processes. The supervisor lets the old ones work for 30 s."""
_PATH = "/v1/processes"


@dataclass(frozen=True, slots=True)
class ClusterProcesses:
    """The state of each machine that has responded, and the problem with each of the others, by name."""

    states: dict[str, ProcessState] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)

    @property
    def obstacles(self) -> dict[str, str]:
        """The machines that cannot be reloaded now, each with the reason."""
        return {name: state.obstacle for name, state in self.states.items() if state.obstacle} | self.problems


class MachineRequest(NamedTuple):
    """An operation that returns a machine's state: as a call for this machine, and as a request to another's agent."""

    here: Callable[[], ProcessState]
    method: str
    path: str
    body: bytes = b""


class ClusterMachines:
    """The machines of the cluster that a directory belongs to. Methods raise DomainError, ConfigError or OSError."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory

    def read(self) -> ClusterProcesses:
        """Returns the state of every machine, beginning with this one."""
        return self.send(lambda _: MachineRequest(partial(read_state, self._directory), "GET", _PATH))

    def reload(self, request_for: Callable[[str], MachineRequest | None]) -> None:
        """Sends requests that begin a reload, and waits until those machines have none of their previous processes."""
        before = self.send(request_for)
        refuse(before.problems)
        self.settled(before.states)

    def settled(self, before: Mapping[str, ProcessState] | None = None) -> ClusterProcesses:
        """Waits until all processes are ready, and those of `before` have ended. Refuses a stopped node at once."""
        for _ in polls(RELOAD_S, POLL_S):
            found = self.read()
            waiting = found.obstacles
            for name, state in found.states.items():
                if before and name in before and state.pids & before[name].pids:
                    waiting.setdefault(name, "the reload has failed; see why with: objstore logs --process supervisor")
            is_reloading = before or not (found.problems or any(state.is_stopped for state in found.states.values()))
            if not (waiting and is_reloading):
                break
        refuse(waiting)
        return found

    def send(self, request_for: Callable[[str], MachineRequest | None]) -> ClusterProcesses:
        """Sends each current member the request for its name, unless that is None. The requests run at once."""
        calls = {
            name: partial(_outcome, call, request)
            for name, call in self._machines().items()
            if (request := request_for(name)) is not None
        }
        results = call_with_timeout(calls, REQUEST_TIMEOUT_S + 1)
        found = ClusterProcesses()
        for name in calls:
            result = results.get(name, "no response")
            if isinstance(result, str):
                found.problems[name] = result
            else:
                found.states[name] = result
        return found

    def _machines(self) -> dict[str, Callable[[MachineRequest], ProcessState]]:
        if not is_multi_node(self._directory):
            return {THIS_MACHINE: _call_here}
        membership, _ = own_membership(self._directory.etc, Fs())
        assert membership.me is not None, "found by its certificate"
        rpc = AgentRpc(ClusterKeyStore(self._directory.etc, Fs()).signing, membership.node_id)
        others = [node for node in membership.members.nodes if node.id != membership.node_id]
        return {membership.me.name: _call_here} | {node.name: partial(_call_agent, rpc, node) for node in others}


def refuse(problems: Mapping[str, str]) -> None:
    """Raises ReloadRefused if any machine has a problem."""
    if problems:
        listed = "; ".join(f"{name}: {problem}" for name, problem in problems.items())
        raise ReloadRefused(f"{listed}; then repeat this command")


def _outcome(call: Callable[[MachineRequest], ProcessState], request: MachineRequest) -> ProcessState | str:
    try:
        return call(request)
    except (DomainError, ConfigError, OSError) as error:
        return str(error)


def _call_here(request: MachineRequest) -> ProcessState:
    return request.here()


def _call_agent(rpc: AgentRpc, node: ClusterMember, request: MachineRequest) -> ProcessState:
    return state_of(rpc.body_of(peer_of(node), request.method, request.path, request.body, timeout_s=REQUEST_TIMEOUT_S))
