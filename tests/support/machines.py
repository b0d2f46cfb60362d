"""Multi-machine clusters as `objstore init --zone` and `join` create them, with one loopback address per machine.

    with Machines(tmp_path) as machines:
        first = machines.add()                  created and started
        second = machines.add(zone="z2")
        second.request("PUT", "/c")

A Machine is a Cluster (tests/support/cluster.py) of one node, with its own status, processes, requests and
configuration.
"""

import re
from pathlib import Path
from typing import Any

from objstore.cluster.agent.client import CoordinatorClient, connect
from objstore.cluster.state.node_state import differing_rings
from tests.support.cluster import Cluster, until
from tests.support.ports import PortBlock

_PROXY, _AGENT, _NODE = 0, 1, 10


class Machine(Cluster):
    """One node. via: A member to join through, or None for the first node. token: The join token; "" requests one."""

    def __init__(
        self,
        directory: Path,
        number: int,
        ports: PortBlock,
        via: Machine | None,
        token: str = "",
        drive_count: int = 1,
        **options: Any,
    ) -> None:
        super().__init__(directory / "etc", **options)
        self.number = number
        self.ip = f"127.0.0.{number}"
        self.zone = f"z{number}"
        self.drives = [directory / "drives" / f"d{drive}" for drive in range(1, drive_count + 1)]
        self._block = ports
        self._via = via
        self._token = token
        self._init_options = [*options.get("options", ())]

    def init(self) -> Machine:
        """Runs init or join unless the directory exists. Does not start the node."""
        if self.directory.exists:
            return self
        first = self._block.first
        common = ["--zone", self.zone, "--drives", *self.drives, "--ip", self.ip, "--agent-port", first + _AGENT]
        common += ["--node-port", first + _NODE, "--port", first + _PROXY]
        if self._via is None:
            common += self._init_options
            code, output, error = self.objstore("init", self.directory.root, *common, "--part-power", 6)
            assert code == 0, error
            found = re.search(r"--token (\S+)", output)
            assert found
            self.token_printed = found[1]
        else:
            address, token = f"{self._via.ip}:{first + _AGENT}", self._token or self._via.join_token()
            self.join_output = self.join(address, token, *common)
        return self

    def join(self, address: str, token: str, *common: object) -> str:
        code, output, error = self.objstore(
            "join", address, "--token", token, "--dir", self.directory.root, "--proxy-workers", 1, "--no-up", *common
        )
        assert code == 0, error
        return output

    def join_token(self) -> str:
        code, output, error = self.objstore("node", "token", self.directory.root)
        assert code == 0, error
        return output.strip()

    @property
    def name(self) -> str:
        return self.directory.node_names()[0]

    @property
    def client(self) -> CoordinatorClient:
        return connect(self.directory)

    @property
    def address(self) -> tuple[str, int]:
        return self.ip, self._block.first + _PROXY

    def device_path(self, node: str, device: str = "d1") -> Path:
        return self.drives[0].parent / device

    def ring_digests(self) -> dict[str, bytes]:
        return {path.name: path.read_bytes() for path in sorted(self.directory.etc.glob("*.ring.gz"))}


class Machines:
    def __init__(self, root: Path) -> None:
        self._root = root
        self._ports = PortBlock()
        self.all: list[Machine] = []

    def __enter__(self) -> Machines:
        return self

    def __exit__(self, *_: object) -> None:
        for machine in self.all:
            machine.close()
        self._ports.release()

    def add(self, via: Machine | None = None, *, is_started: bool = True, **options: Any) -> Machine:
        """Adds a machine that joins through `via`, by default the first. options: As for Machine or Cluster."""
        number = len(self.all) + 1
        via = via or (self.all[0] if self.all else None)
        machine = Machine(self._root / f"m{number}", number, self._ports, via, **options)
        self.all.append(machine)
        return machine.start() if is_started else machine.init()

    def wait_for_rings(self) -> None:
        """Waits until the ring coordinator reports that every running machine has its rings and members."""
        running = [machine for machine in self.all if machine.status() is not None]

        def is_even() -> bool:
            facts = running[0].client.facts()
            heard = [node for node in facts.nodes if not node.problem and node.age_s is not None]
            return len(heard) == len(running) and not list(differing_rings(facts))

        until(is_even, "every node has the same rings")
