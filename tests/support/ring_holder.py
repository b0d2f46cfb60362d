"""A small directory of a ring coordinator, as `objstore init` creates it, with nodes n1, n2 … at 10.0.0.1, 10.0.0.2
…"""

from pathlib import Path

from objstore.cluster.rebalance.changes import NodeAddress
from objstore.cluster.rebalance.device_changes import kind_of
from objstore.cluster.setup.ini_templates import swift_conf
from objstore.core.policy import ErasureScheme
from objstore.ring.builder.file import save_builder
from objstore.ring.builder.new_device import NewDevice
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import save

PORTS = {"object": 6200, "container": 6201, "account": 6202}
RINGS = ("account", "container", "object", "object-1")
NOW_S = 1_800_000_000


def node(number: int) -> NodeAddress:
    return NodeAddress(f"n{number}", f"10.0.0.{number}", PORTS["object"], PORTS["container"], PORTS["account"])


def make_builder(
    ring: str = "object", *, nodes: int = 4, drives: int = 1, replicas: float = 3, part_power: int = 5, hours: int = 1
) -> RingBuilder:
    """Returns a builder with one zone per node and drives d1, d2 … of weight 100. Partitions may move immediately."""
    builder = RingBuilder.create(part_power, replicas, hours)
    for number in range(1, nodes + 1):
        for drive in range(1, drives + 1):
            port = PORTS[kind_of(ring)]
            builder.add_device(NewDevice(number, node(number).ip, port, f"d{drive}", 100.0, region=1))
    builder.rebalance(now_s=NOW_S, seed=ring)
    builder.pretend_min_part_hours_passed()
    return builder


def make_etc(etc: Path, rings: tuple[str, ...] = RINGS, **options: float) -> Path:
    """Writes builders and rings. options: As for make_builder."""
    etc.mkdir(parents=True, exist_ok=True)
    for ring in rings:
        builder = make_builder(ring, **options)
        save_builder(builder, etc / f"{ring}.builder")
        save(builder.to_ring(), etc / f"{ring}.ring.gz")
    return etc


def make_erasure_etc(etc: Path, scheme: ErasureScheme, rings: tuple[str, ...] = RINGS[:3], **options: float) -> Path:
    """Writes a swift.conf whose only policy has a scheme, and its rings. The database rings have three replicas."""
    for ring in rings:
        make_etc(etc, (ring,), replicas=scheme.fragment_count if ring == "object" else 3, **options)
    (etc / "swift.conf").write_text(swift_conf("prefix", "suffix", ["cold"], schemes=[scheme]))
    return etc
