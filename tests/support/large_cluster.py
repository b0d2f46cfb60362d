"""A cluster of up to 1,000 nodes, of which two are real: the ring coordinator and one other node.

    with LargeCluster(tmp_path, nodes=100, part_power=8) as cluster:
        with cluster.traffic() as traffic:
            cluster.coordinator.round()

The two have directories, drives and agents. All other agents, the storage servers and the supervisors are simulated in
memory, and respond like the real node's. The last member has no drives in the rings until add_node().
"""

import json
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from unittest.mock import patch

from objstore.client.exchange import BoundedResponse, exchange_once
from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.rebalance.changes import AddDrives, NewDrive
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.node_addresses import address_of
from objstore.cluster.setup import drives
from objstore.cluster.setup.new_rings import WEIGHT, NewNode, RingPlan, devices_of, first_builder
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.state.node_state import ClusterView, encode_cluster_view
from objstore.cluster.state.ring_install import InstalledRings
from objstore.cluster.status import wrong_servers
from objstore.cluster.trust import channel
from objstore.core.wire.consistency.times import CONSISTENCY, STRONG
from objstore.core.wire.identity import CLUSTER
from objstore.core.wire.protocol import OWN_PROTOCOL, PROTOCOL_HEADER
from objstore.ring.builder.file import save_builder
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import save
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import control
from tests.support.agents import Agents

DRIVES = tuple(f"d{number}" for number in range(1, 11))
ZONES = 10
_OF_AGENT = {PROTOCOL_HEADER: OWN_PROTOCOL[1]}
_REAL = ("127.0.0.1", "127.0.0.2")


@dataclass
class Traffic:
    """The requests, and the bytes of their bodies and responses, by "METHOD target"."""

    requests: Counter[str] = field(default_factory=Counter)
    bytes: Counter[str] = field(default_factory=Counter)


class LargeCluster:
    """down: The addresses of simulated nodes that refuse connections."""

    def __init__(self, root: Path, nodes: int, part_power: int, builder: RingBuilder | None = None) -> None:
        """builder: The result of build_ring() for the same size, if the caller has it already."""
        self.agents = Agents(root)
        self.down: set[str] = set()
        self.states: dict[str, dict] = {}
        """The NodeState of each simulated agent as JSON values, by address."""
        self._builder = builder or build_ring(nodes, part_power)
        self._count = nodes
        self._traffic = Traffic()
        self._lock = threading.Lock()
        self._responses: dict[str, bytes] = {}
        self._stack = ExitStack()

    def __enter__(self) -> LargeCluster:
        with ExitStack() as stack:
            stack.enter_context(self.agents)
            for module in (channel, wrong_servers):
                stack.enter_context(patch.object(module, "exchange_once", self._exchange))
            stack.enter_context(patch.object(control, "send_command", _supervisor))
            self._found()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    @property
    def members(self) -> Members:
        return self.coordinator.agent.membership.members

    @contextmanager
    def traffic(self) -> Iterator[Traffic]:
        self._traffic = Traffic()
        yield self._traffic
        self._traffic = Traffic()

    def prepare_report(self, name: str) -> None:
        """Computes the report that all simulated nodes return now, instead of while they are all being asked."""
        self._responses[f"/v1/reports/{name}"] = self.agents.blocking(self.node.agent.report, name)

    def add_node(self) -> None:
        """Adds the drives of the last member to the rings, as a join does."""
        node, planner = self.members.nodes[-1], RingCoordinator(self.coordinator.etc)
        change = AddDrives(address_of(node), node.zone_number, tuple(NewDrive(name, WEIGHT) for name in DRIVES))
        planner.apply(change, planner.version())

    def _found(self) -> None:
        root = self.agents.root
        self.coordinator = self.agents.first()
        self.node = self.agents.join(drives=drives.prepare_drives([root / "m2" / name for name in DRIVES], Fs()))
        for name in DRIVES[1:]:
            (root / "m1" / name).mkdir()
        first, second = self.members.nodes
        nodes = first, second, *(_member(number, second) for number in range(3, self._count + 1))
        self.coordinator.agent.membership.change(lambda now: replace(now, version=now.version + 1, nodes=nodes))
        ports = {node.ip: node.ports for node in nodes}
        for kind in STORAGE_KINDS:
            devices = [
                replace(each, port=ports[each.ip][kind], replication_port=ports[each.ip][kind])
                for each in self._builder.devices
            ]
            builder = replace(self._builder, devices=devices)
            save_builder(builder, self.coordinator.etc / f"{kind}.builder")
            save(builder.to_ring(), self.coordinator.etc / f"{kind}.ring.gz")
        self._installed = InstalledRings(self.coordinator.etc, Fs())
        RingCoordinator(self.coordinator.etc).version()  # This adopts the new files.
        state = json.loads(self.agents.blocking(self.node.agent.receive_round, _EMPTY_VIEW))
        current = {"members": list(self.members.term_and_version), "rings": self._installed.state().to_json()}
        self.states = {node.ip: state | current for node in nodes[2:]}
        for _ in range(2):
            self.coordinator.round()

    def _exchange(self, address, method, target, headers, body=b"", **options) -> BoundedResponse:
        ip, port = address
        if ip in self.down:
            raise ConnectionRefusedError("Connection refused")
        if port != self.agents.port:
            response = BoundedResponse(200, b"", ip, {CONSISTENCY: STRONG, CLUSTER: "simulated"})
        elif ip in _REAL:
            response = exchange_once(address, method, target, headers, body, **options)
        else:
            response = BoundedResponse(200, self._respond(ip, method, target, body), ip, _OF_AGENT)
        with self._lock:
            self._traffic.requests[f"{method} {target}"] += 1
            self._traffic.bytes[f"{method} {target}"] += len(body) + len(response.body)
        if len(response.body) > options["body_max"]:
            raise OSError(f"the response has more than {options['body_max']} bytes")
        return response

    def _respond(self, ip: str, method: str, target: str, body: bytes) -> bytes:
        state, agent = self.states[ip], self.node.agent
        match method, target:
            case ("POST", "/v1/round") | ("GET", "/v1/state"):
                return json.dumps(state).encode()
            case "PUT", "/v1/members":
                state["members"] = list(self.members.term_and_version)
            case "PUT", "/v1/rings":
                with _ONE_AT_A_TIME:
                    state["rings"] = self._installed.state().to_json()
            case "GET", "/v1/members":
                return self._like_node(target, lambda: agent.members(b""))
            case "GET", "/v1/rings":
                return self._like_node(target, lambda: agent.rings(b""))
            case "POST", "/v1/config":
                return self._like_node(target, lambda: agent.exchange_config(body))
            case "GET", _ if target.startswith("/v1/reports/"):
                report = self._responses[target]
                return report.replace(b'"n2"', f'"{name_of(ip)}"'.encode())
        return b""

    def _like_node(self, target: str, respond) -> bytes:
        """Returns the real node's response, which is computed once."""
        with _ONE_AT_A_TIME:
            if target not in self._responses:
                self._responses[target] = respond()
        return self._responses[target]


_ONE_AT_A_TIME = threading.Lock()
_EMPTY_VIEW = encode_cluster_view(ClusterView("n1", 0, {}, ()))


def ip_of(number: int) -> str:
    """Returns the loopback address of the node n<number>."""
    return f"127.0.{(number - 1) // 250}.{(number - 1) % 250 + 1}"


def name_of(ip: str) -> str:
    _, _, high, low = map(int, ip.split("."))
    return f"n{250 * high + low}"


def build_ring(nodes: int, part_power: int) -> RingBuilder:
    """Returns the builder of all nodes but the last."""
    new = [NewNode(f"n{number}", _zone_of(number), ip_of(number), 6200, DRIVES) for number in range(1, nodes)]
    return first_builder("object", RingPlan(3, part_power), devices_of(new, "object"))


def _zone_of(number: int) -> int:
    return (number - 1) % ZONES + 1


def _member(number: int, model: ClusterMember) -> ClusterMember:
    zone = _zone_of(number)
    names = {"id": f"{number:016x}", "name": f"n{number}", "fingerprint": f"{number:064x}"}
    return replace(model, **names, zone=f"z{zone}", zone_number=zone, ip=ip_of(number))


def _supervisor(run: Path, command: object, *_: object, **__: object) -> dict:
    """Returns the status of a supervisor whose storage servers are all ready."""
    node = f"n{run.parent.name.removeprefix('c')}"
    rows = [{"role": f"{kind}-server", "node": node, "state": "ready", "pid": 0} for kind in STORAGE_KINDS]
    return {"ok": True, "processes": rows}
