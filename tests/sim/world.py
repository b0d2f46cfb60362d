"""The simulated cluster: nodes and their drives, rings, proxies, and the network between them."""

import shutil
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from objstore.core.policy import ErasureScheme
from objstore.proxy.server.write import body_budget
from objstore.ring import moves
from objstore.ring.builder.new_device import NewDevice
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import load, save
from objstore.ring.model import Ring
from objstore.runtime.config.cluster import load_cluster
from tests.sim.host import HOST, Process
from tests.sim.network import Network
from tests.sim.new_cluster import CONSISTENCY
from tests.sim.nodes import PORTS, Node, make_proxy
from tests.sim.stores import STORES, PackedStore

PART_POWER = 3
SWIFT_CONF = """[swift-hash]
swift_hash_path_suffix = simulated
[storage-policy:0]
name = gold
default = yes
"""
POLICIES = ("gold", "silver")
_SECOND_POLICY = """[storage-policy:1]
name = silver
storage_classes = COLD, COLDER
"""
_ERASURE_CODING = """policy_type = erasure_coding
ec_type = {0.ec_type}
ec_num_data_fragments = {0.data_fragments}
ec_num_parity_fragments = {0.parity_fragments}
ec_object_segment_size = {0.segment_size}
"""
SEGMENT_BYTES = 4096
"""So small that most objects of a run have several segments."""
SKEWS_S = (0.0, 0.0, 0.4, -0.7, 2.5)


class Proxy:
    """The process of a proxy server. Clients call it directly, without a socket."""

    def __init__(self, name: str, swift_dir: Path, skew_s: float) -> None:
        self.name = name
        self.swift_dir = swift_dir
        self.skew_s = skew_s
        self.wrap: Callable[[Any], Any] = lambda app: app
        self.on_start: Callable[[Proxy], None] = lambda proxy: None
        self.start()

    def start(self) -> None:
        self.process = Process(self.name, None, self.skew_s)
        self.app: Any = self.wrap(make_proxy(self.swift_dir))
        self.on_start(self)


class World:
    """A simulated cluster.

    root: An empty directory on a memory file system.
    policy_count: The number of POLICIES that are configured, starting with the first.
    skews_s: The possible offsets of the clocks.
    scheme: The erasure coding of the first policy. The cluster then has one node more than the scheme has fragments.
    beside: Another cluster on the same network. The nodes and proxies of this one are then numbered from 10.
    is_small: The cluster has one node and one replica, which costs a third of the CPU time.
    store: How every policy stores its objects, as a key of STORES.
    consistency: The value of that setting, unless start() is given another.
    replica_count: That of every replicated ring.
    """

    def __init__(
        self,
        root: Path,
        policy_count: int = 1,
        skews_s: Sequence[float] = SKEWS_S,
        scheme: ErasureScheme | None = None,
        beside: World | None = None,
        is_small: bool = False,
        store: str = "packed",
        consistency: str = CONSISTENCY,
        replica_count: int = 3,
    ) -> None:
        self.consistency = consistency
        self._first = 0 if beside is None else 10
        self.store = STORES[store]
        self.root = root = root if beside is None else root / "second"
        self.scheme = scheme
        self.on_put: Callable[[Proxy], None] = lambda proxy: None
        self._skews_s = skews_s
        self._replica_count = replica_count
        self.policy_count = policy_count
        self.network: Network = Network() if beside is None else beside.network
        chance = HOST.random
        node_count = chance.choice((4, 4, 5)) if scheme is None else scheme.fragment_count + 1
        self.nodes = [
            Node(
                root,
                self._first + number,
                [f"d{number}{letter}" for letter in "ab"[: chance.choice((1, 1, 2))]],
                self.network,
                self.store,
            )
            for number in range(1 if is_small else node_count)
        ]
        kinds = [*PORTS, "object-1"] if policy_count > 1 else [*PORTS]
        self.builders = {kind: RingBuilder.create(PART_POWER, 1 if is_small else replica_count, 0) for kind in kinds}
        if scheme is not None:
            self.builders["object"] = RingBuilder.create(PART_POWER, scheme.fragment_count, 0)
        self.proxies: list[Proxy] = []

    @property
    def width(self) -> int:
        """The number of drives that store an object of the first policy."""
        return self._replica_count if self.scheme is None else self.scheme.fragment_count

    def start(self, consistency: str = "") -> None:
        self.consistency = consistency or self.consistency
        self.network.install()
        body_budget.OBJECT_BYTES_MAX = 1 << 16  # The mixes stream bodies that are just above this size.
        if isinstance(self.store, PackedStore):
            self.store.install()
        for node in self.nodes:
            node.make()
            node.has_fragments = self.scheme is not None
            node.skew_s = HOST.random.choice(self._skews_s)
            for kind, builder in self.builders.items():
                for disk in node.disks:
                    port = PORTS[kind.partition("-")[0]]
                    builder.add_device(NewDevice(int(node.name[1:]) + 1, node.ip, port, disk, 100.0))
        self.rebalance()
        self.directories = {place.name: place.swift_dir for place in self.nodes}
        proxies = [f"p{self._first + number}" for number in range(2)]
        for name in proxies:
            self.directories[name] = self.root / name
            self.directories[name].mkdir()
        engine = f"diskfile_module = {self.store.diskfile_module}\n"
        conf = SWIFT_CONF.replace("simulated", "simulated" + "-second" * bool(self._first))
        conf += "" if self.scheme is None else _ERASURE_CODING.format(self.scheme)
        conf += engine + (_SECOND_POLICY + engine) * (self.policy_count - 1)
        conf += f"[objstore]\nconsistency = {self.consistency}\n"
        for name, directory in self.directories.items():
            (directory / "swift.conf").write_text(conf)
            self.push_rings(name)
        for node in self.nodes:
            node.start()
        self.proxies = [Proxy(name, self.directories[name], HOST.random.choice(self._skews_s)) for name in proxies]
        cluster = load_cluster(self.nodes[0].swift_dir)
        self.secrets, self.policies = cluster.secrets, cluster.policies

    def rebalance(self, *, lists_moves: bool = False, has_arrived: bool = False) -> None:
        """Builds new rings from the builders, without pushing them.

        lists_moves: List the moves, as the ring coordinator does and objstore-ring-builder does not.
        has_arrived: The moves of the previous rings are complete.
        """
        for kind, builder in self.builders.items():
            builder.rebalance(now_s=0, seed=HOST.random.getrandbits(32))
            ring = builder.to_ring()
            if lists_moves:
                before = self.ring(kind)
                ring = ring.with_moves(moves.moves_between(before, ring, {} if has_arrived else before.moves))
            save(ring, self.root / f"{kind}.ring.gz")

    def push_rings(self, name: str) -> None:
        """Copies the newest rings to one node or proxy, which checks for new rings periodically."""
        for kind in self.builders:
            target = self.directories[name] / f"{kind}.ring.gz"
            temporary = target.with_suffix(".new")
            shutil.copyfile(self.root / f"{kind}.ring.gz", temporary)
            temporary.rename(target)

    def ring(self, kind: str) -> Ring:
        """Returns the newest ring of a kind."""
        return load(self.root / f"{kind}.ring.gz")

    def node(self, name: str) -> Node:
        return next(node for node in self.nodes if node.name == name)

    def heal(self) -> None:
        """Ends the faults: all nodes and proxies are running and reachable, and have the same rings."""
        self.network.heal()
        for name in self.directories:
            self.push_rings(name)
        for node in self.nodes:
            node.error_rate = 0.0
            node.start()
        for proxy in self.proxies:
            if not proxy.process.is_alive:
                proxy.start()
