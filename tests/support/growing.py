"""Engines and rings whose partition power rises."""

from array import array
from pathlib import Path

from objstore.core.part_power import HASH_BITS, PowerState, partition_at
from objstore.ring.formats.ring_file import load, save
from objstore.ring.model import Ring, RingHeader
from objstore.runtime.disk.devices import Devices
from objstore.storage.engine import Absent
from objstore.storage.packed.engine import PackedEngine
from tests.support.clock import SimClock
from tests.support.objects import SECRETS, FileWritingEngine, make_address
from tests.support.packed import NOW


def process(root: Path, kind: str, power, fs=None):
    """Returns the engine of one process. power: That of its ring, or a function that returns it."""
    (root / "sda").mkdir(parents=True, exist_ok=True)
    arguments = Devices(root, mount_check=False), SECRETS, SimClock(NOW + 100)
    part_power = (lambda _: power()) if callable(power) else (lambda _: power)
    return {"files": FileWritingEngine, "packed": PackedEngine}[kind](*arguments, part_power=part_power, fs=fs)


def address(name: object, power: int):
    """Returns an object's address as a proxy with this power sends it."""
    found = make_address(str(name))
    return found._replace(partition=str(partition_at(found.hash_hex, power)))


def read(engine, at):
    """Returns the body, or the timestamp of the tombstone, or None."""
    stored = engine.open(at)
    if isinstance(stored, Absent):
        return stored.timestamp
    with stored:
        return stored.body.pread(stored.size, 0)


def sweep(engine, power: int, next_power: int | None = None) -> int:
    return sum(engine.relink("sda", 0, PowerState(power, next_power)))


def strays(drive: Path, power: int) -> list[Path]:
    """Returns the files that are not in their partition of this power."""
    files = drive.glob("objects/[0-9]*/???/*/*")
    return [path for path in files if path.parts[-4] != str(partition_at(path.parts[-2], power))]


def advance_ring(path: Path) -> PowerState:
    """Replaces a ring file by that of its next state."""
    ring = load(path)
    state = ring.power_state.following
    repeats = 1 << state.power - ring.part_power
    rows = [array("H", (each for each in row for _ in range(repeats))) for row in ring.rows]
    save(Ring(RingHeader(HASH_BITS - state.power, (ring.version or 0) + 1, state.next_power), rows, ring.devices), path)
    return state
