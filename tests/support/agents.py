"""Cluster nodes whose agents run in this process's hub and serve TLS on loopback addresses. No other service runs.

    with Agents(tmp_path) as agents:
        first = agents.first()
        second = agents.join("z2")
        first.round()

Blocking calls run in native threads, as in the real process, while the test's hub serves requests.
"""

import logging
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from objstore.admin.configuration import replica
from objstore.admin.configuration.settings import node_values
from objstore.admin.reports.node_report import peer_report
from objstore.admin.reports.request_history import day_report
from objstore.cluster.agent import join, service
from objstore.cluster.agent.app import AgentApp
from objstore.cluster.agent.client import CoordinatorClient, connect
from objstore.cluster.agent.join import JoinPlan
from objstore.cluster.agent.protocol_check import ProtocolCheck
from objstore.cluster.agent.rpc import AgentRpc, peer_of
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.endpoint import PeerEndpoint, member_state
from objstore.cluster.formation.secret import PeerKey
from objstore.cluster.local.servers import proxy_exposure
from objstore.cluster.setup import drives, first_node
from objstore.cluster.setup.first_node import FirstNode
from objstore.cluster.setup.init import InitPlan
from objstore.cluster.trust import join_token
from objstore.cluster.trust.certificate import CERTIFICATE_FILE, KEY_FILE
from objstore.cluster.trust.channel import AgentPeer
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.http.server.listener import Server
from objstore.http.transport.tls import server_context
from objstore.runtime import green
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import listen
from tests.support.http import PATIENCE_S, LogLines
from tests.support.ports import PortBlock

_PROXY, _NODE = 1, 10


class Node:
    """A node's directory and, between start() and stop(), its agent."""

    def __init__(self, agents: Agents, directory: ClusterDirectory, ip: str) -> None:
        self.directory = directory
        self.ip = ip
        self.agent: service.Agent | None = None
        self._agents = agents
        self._ended: Callable[[], None] = lambda: None

    @property
    def etc(self) -> Path:
        return self.directory.etc

    @property
    def id(self) -> str:
        return service.own_membership(self.etc, Fs())[0].node_id

    @property
    def peer(self) -> AgentPeer:
        me = service.own_membership(self.etc, Fs())[0].me
        assert me is not None
        return peer_of(me)

    @property
    def calls(self) -> AgentRpc:
        """Returns a client that calls other agents as this node."""
        return AgentRpc(ClusterKeyStore(self.etc, Fs()).signing, self.id, round_s=PATIENCE_S)

    def client(self) -> CoordinatorClient:
        return connect(self.directory)

    def start(self, fs: Fs | None = None) -> Node:
        """fs: The agent's file system, for tests that inject faults."""
        self.agent = service.open_agent(
            self.directory,
            call_with_timeout,
            fs=fs,
            round_s=PATIENCE_S,
            reports={
                "status": partial(peer_report, self.directory),
                "requests": partial(day_report, self.directory),
                "proxy": partial(proxy_exposure, self.directory),
                "config": partial(node_values, self.directory),
            },
            configure=partial(replica.receive, self.directory),
        )
        app = AgentApp(self.agent, self._agents.blocking)
        if (key := self._agents.peer_key) is not None:
            state = partial(member_state, self.directory, self.agent.membership, key)
            app = PeerEndpoint(key, self.ip, self.peer.fingerprint, state, self._agents.blocking, app)
        self._ended = self._agents.serve(self.ip, app, self.etc)
        return self

    def stop(self) -> None:
        ended, self._ended, self.agent = self._ended, lambda: None, None
        ended()

    def round(self) -> None:
        """Runs one round, as the agent process does every few seconds."""
        assert self.agent is not None
        self._agents.blocking(self.agent.round)

    def begin_rotation(self) -> None:
        """Makes this coordinator announce a new key, which only its rounds distribute."""
        assert self.agent is not None
        self.agent._rotation.begin(self.agent.membership.members, self.agent._distribution.key_versions())

    def ring(self, name: str = "object") -> bytes:
        return (self.etc / f"{name}.ring.gz").read_bytes()


class Agents:
    """The nodes of one cluster. A joining node sends its requests through `exchange`, which tests can intercept."""

    def __init__(self, root: Path, peer_key: PeerKey | None = None) -> None:
        """peer_key: Makes the agents respond to peers, as after `objstore up --peers`."""
        self.root = root
        self.peer_key = peer_key
        self.nodes: list[Node] = []
        self.token: join_token.Token | None = None
        self.log = LogLines()
        self.logger = logging.getLogger("objstore.agent")
        self._ports = PortBlock()
        self._pool = green.ThreadPool(16)

    def __enter__(self) -> Agents:
        self._level = self.logger.level
        self.logger.addHandler(self.log)
        self.logger.setLevel(logging.DEBUG)
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.stop()
        self.logger.removeHandler(self.log)
        self.logger.setLevel(self._level)
        self._ports.release()

    @property
    def port(self) -> int:
        """The port of every agent. Each agent has its own address."""
        return self._ports.first

    def blocking[T](self, call: Callable[..., T], *arguments: Any) -> T:
        """Runs a blocking call in a native thread while the hub keeps serving."""
        return self._pool.run(call, *arguments)

    def serve(self, ip: str, app: Any, identity: Path) -> Callable[[], None]:
        """Serves an application with the certificate in a folder, and returns the function that stops it."""
        listener = listen((ip, self.port))
        tls = server_context(str(identity / CERTIFICATE_FILE), str(identity / KEY_FILE))
        server = Server(listener, ProtocolCheck(app), logger=self.logger, tls=tls)
        task = green.spawn(server.serve)

        def end() -> None:
            server.drain(0.05)
            task.join()
            listener.close()

        return end

    def first(self, *, weight: int | None = None, ip: str = "127.0.0.1", **plan: Any) -> Node:
        """Creates the first node, which is the ring coordinator, and starts its agent."""
        directory = ClusterDirectory(self.root / "c1")
        found = drives.prepare_drives([self.root / "m1" / "d1"], Fs())
        first = FirstNode("z1", found, ip, self.port, weight=weight)
        fields = {"part_power": 4, "port": self.port + _PROXY, "base_port": self.port + _NODE, "ip": ip} | plan
        _, self.token = first_node.initialise(directory, InitPlan(**fields), first, Fs())
        return self._node(directory, ip)

    def plan(self, number: int, zone: str, **changes: Any) -> JoinPlan:
        fields: dict[str, Any] = {
            "host": "127.0.0.1",
            "port": self.port,
            "zone": zone,
            "drives": drives.prepare_drives([self.root / f"m{number}" / "d1"], Fs()),
            "ip": f"127.0.0.{number}",
            "agent_port": self.port,
            "base_port": self.port + _NODE,
            "proxy_port": self.port + _PROXY,
        }
        return JoinPlan(**(fields | changes))

    def join(self, zone: str = "", *, fs: Fs | None = None, **changes: Any) -> Node:
        """Joins another node with a new token and starts its agent. Raises the errors of joining.join."""
        number = len(self.nodes) + 1
        directory = ClusterDirectory(self.root / f"c{number}")
        plan = self.plan(number, zone or f"z{number}", **changes)
        self.blocking(join.join, directory, plan, self.new_token(), fs or Fs(), lambda _: None)
        return self._node(directory, plan.ip)

    def new_token(self) -> join_token.Token:
        """Returns the first node's initial token, and a new token on every later call."""
        if self.token is not None:
            found, self.token = self.token, None
            return found
        return join_token.parse(self.blocking(self.nodes[0].client().new_token))

    def _node(self, directory: ClusterDirectory, ip: str) -> Node:
        node = Node(self, directory, ip).start()
        self.nodes.append(node)
        return node
