"""Changes the traffic mode of a running cluster in stages, so that any two nodes work together at every moment.

The change begins only if every node responds. If it is interrupted, the cluster keeps working, and repeating the
command completes it. core/traffic.py explains the modes.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S, AgentRpc, peer_of
from objstore.cluster.agent.service import own_membership
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.peer_allowlist import foreign_hosts
from objstore.cluster.local.servers import scan_servers
from objstore.cluster.local.traffic_settings import (
    TrafficSettings,
    give_to_owner,
    networks_text,
    read_settings,
    settings_of,
    write_mode,
)
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.trust.cluster_key import KEY_FILE, ClusterKey, ClusterKeyStore, new_key
from objstore.core.errors import DomainError
from objstore.core.traffic import TrafficMode
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

STAGE_PAUSE_S = 2.0
"""The time for connections that were opened under the previous stage to deliver their first request."""
THIS_MACHINE = "this machine"
_PATH = "/v1/traffic"

NodeSettings = Mapping[str, TrafficSettings]
"""The settings by node name."""


class TrafficChangeRefused(DomainError):
    """The change would cut a host off, or a node does not respond."""


@dataclass(frozen=True, slots=True)
class TrafficStage:
    nodes: tuple[str, ...]
    mode: TrafficMode


def stages(current: Mapping[str, TrafficSettings], target: TrafficMode) -> list[TrafficStage]:
    """Returns the stages that lead to the target. Each must be complete on all of its nodes before the next begins."""

    def conflicts(mode: TrafficMode) -> bool:
        return TrafficMode.OPEN in (mode, target) and (mode.requires_key or target.requires_key)

    first = tuple(name for name, own in current.items() if conflicts(own.mode))
    between = [TrafficStage(first, TrafficMode.OPTIONAL)] if first else []
    return [*between, TrafficStage(tuple(current), target)]


class TrafficAdmin:
    """The traffic settings of the cluster that a directory belongs to. Methods raise DomainError, ConfigError or
    OSError."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory
        self._others: dict[str, ClusterMember] = {}
        self._own_name = THIS_MACHINE
        if is_multi_node(directory):
            membership, _ = own_membership(directory.etc, Fs())
            assert membership.me is not None, "found by its certificate"
            self._own_name = membership.me.name
            self._others = {node.name: node for node in membership.members.nodes if node.id != membership.node_id}
            self._calls = AgentRpc(ClusterKeyStore(directory.etc, Fs()).signing, membership.node_id)

    def read(self) -> NodeSettings:
        """Returns the settings of every node, beginning with this one."""
        return {self._own_name: read_settings(self._directory), **self._on_others(list(self._others), self._read_other)}

    def check(self, current: NodeSettings, target: TrafficMode, *, are_guests_ready: bool) -> None:
        """Raises TrafficChangeRefused if the target would cut off a host that can connect now."""
        admitting = [own for own in current.values() if not own.mode.requires_key]
        if are_guests_ready or not (target.requires_key and admitting):
            return
        guests = networks_text(tuple(host for own in admitting for host in own.guests)).split()
        if hosts := " ".join(dict.fromkeys([*guests, *self._non_members()])):
            raise TrafficChangeRefused(
                f"the storage servers admit hosts that are no members: {hosts}; on each, copy "
                "cluster.key and run: objstore traffic --conf /etc/swift optional; then repeat this command with --yes"
            )

    def change(self, current: NodeSettings, target: TrafficMode, report: Callable[[TrafficStage], None]) -> None:
        """Brings every node to the target, and reports each stage when it is complete."""
        if target is not TrafficMode.OPEN and not is_multi_node(self._directory):
            self._create_key()
        for number, stage in enumerate(stages(current, target)):
            if number:
                time.sleep(STAGE_PAUSE_S)
            if self._own_name in stage.nodes:
                write_mode(self._directory.etc, stage.mode, Fs())
            others = [name for name in stage.nodes if name != self._own_name]
            self._on_others(others, partial(self._write_other, TrafficSettings(stage.mode)))
            report(stage)

    def _non_members(self) -> list[str]:
        """Returns the hosts that are in the rings but belong to no member, so that no agent changes their mode."""
        members = [(node.ip, port) for node in self._others.values() for port in node.ports.values()]
        own = [each.address for each in scan_servers(self._directory)]
        return sorted(foreign_hosts(self._directory.etc, [*members, *own]))

    def _create_key(self) -> None:
        """Creates the key that a single-machine cluster of an earlier release lacks."""
        path = self._directory.etc / KEY_FILE
        if not presence.exists(path):
            Fs().replace_file(str(path), f"{ClusterKey(new_key()).text()}\n".encode(), 0o600)
            give_to_owner(path, self._directory.swift_conf.stat())

    def _read_other(self, node: ClusterMember) -> TrafficSettings:
        return settings_of(self._calls.body_of(peer_of(node), "GET", _PATH, timeout_s=REQUEST_TIMEOUT_S))

    def _write_other(self, settings: TrafficSettings, node: ClusterMember) -> None:
        self._calls.body_of(peer_of(node), "PUT", _PATH, settings.to_json(), timeout_s=REQUEST_TIMEOUT_S)

    def _on_others[T](self, names: Sequence[str], call: Callable[[ClusterMember], T]) -> dict[str, T]:
        """Calls all of these nodes at once. Raises TrafficChangeRefused unless every call succeeds."""
        results: dict[str, T] = {}

        def visit(name: str) -> str:
            try:
                results[name] = call(self._others[name])
            except DomainError as error:
                return str(error)
            return ""

        errors = call_with_timeout({name: partial(visit, name) for name in names}, REQUEST_TIMEOUT_S + 1)
        if failed := [f"{name}: {why}" for name in names if (why := errors.get(name, "no response"))]:
            raise TrafficChangeRefused(
                f"{'; '.join(failed)}; start the node and repeat the command, or remove the node with: "
                "objstore node remove --cluster DIR NODE --lost"
            )
        return {name: results[name] for name in names}
