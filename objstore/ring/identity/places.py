"""The addresses and names of the rings' drives, as one storage server sees them. Partition tables are not kept."""

import math
import os
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path

from objstore.ring.formats.ring_file import RingFileError, load_shared
from objstore.ring.local import devices_at, served_devices
from objstore.ring.model import Device, Ring
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.listen import Address, format_address

RELOAD_S = 1.0
"""The interval between checks for changed ring files."""
_SUFFIX = ".ring.gz"


@dataclass(frozen=True, slots=True)
class RingPlaces:
    """The drives of one ring.

    own: This server's drives, by name.
    on_machine: The names of this node's drives, at any port.
    places: The (address, name) of every drive.
    part_shifts: The ring's part shift. There are two values while the partition power is being increased.
    """

    own: Mapping[str, Device]
    on_machine: frozenset[str]
    places: frozenset[tuple[str, str]]
    part_shifts: frozenset[int]
    addresses: frozenset[str] = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "addresses", frozenset(address for address, _ in self.places))

    @classmethod
    def of(cls, ring: Ring, ips: Collection[str], port: int) -> RingPlaces:
        devices = [device for device in ring.devices if device is not None]
        return cls(
            served_devices(ring, ips, port),
            frozenset(device.device for device in devices_at(ring, ips)),
            frozenset((address, device.device) for device in devices for address in addresses_of(device)),
            frozenset(
                {
                    ring.part_shift,
                    ring.part_shift + {"settled": 0, "prepared": -1, "increased": 1}[ring.power_state.name],
                }
            ),
        )


class Places:
    """A snapshot of the drives of all rings.

    kind: The server's kind: account, container or object.
    rings: The rings of that kind, by name.
    own_names, own_addresses: Those of this server's drives. Both are empty if the rings do not name the server.
    on_machine: The names of this node's drives in any ring.
    of_other_kinds: The addresses that only servers of other kinds have.
    """

    def __init__(self, kind: str, rings: Mapping[str, RingPlaces]) -> None:
        self.kind = kind
        self.all_rings = rings
        self.rings = {name: ring for name, ring in rings.items() if kind_of(name) == kind}
        own = [device for ring in self.rings.values() for device in ring.own.values()]
        self.own_names = frozenset(device.device for device in own)
        self.own_addresses = frozenset(address for device in own for address in addresses_of(device))
        self.on_machine = frozenset(name for ring in rings.values() for name in ring.on_machine)
        self.addresses = frozenset(address for ring in self.rings.values() for address in ring.addresses)
        self.of_other_kinds = {address for ring in rings.values() for address in ring.addresses} - self.addresses

    def has(self, address: str, name: str) -> bool:
        """Returns whether a ring of this kind has a drive with this address and name."""
        return any((address, name) in ring.places for ring in self.rings.values())


class LivePlaces:
    """Follows the ring files of a directory. Thread-safe, because each Places is immutable and replaced as a whole."""

    def __init__(
        self, swift_dir: Path, kind: str, address: Address, monotonic: Callable[[], float] = time.monotonic
    ) -> None:
        """`address` is the server's bind_ip and bind_port."""
        self.address = address
        self._swift_dir = swift_dir
        self._monotonic = monotonic
        self._places = Places(kind, {})
        self._loaded: dict[str, tuple[tuple[int, ...], RingPlaces | None]] = {}
        self._next_check_s = -math.inf

    @property
    def current(self) -> Places:
        now_s = self._monotonic()
        if now_s >= self._next_check_s:
            self._reload()
            self._next_check_s = now_s + RELOAD_S
        return self._places

    def _reload(self) -> None:
        try:
            names = [name for name in os.listdir(self._swift_dir) if name.endswith(_SUFFIX)]
        except OSError:
            return
        loaded = {name: self._load(name) for name in names}
        if loaded != self._loaded:
            rings = {name.removesuffix(_SUFFIX): ring for name, (_, ring) in loaded.items() if ring is not None}
            self._places, self._loaded = Places(self._places.kind, rings), loaded

    def _load(self, name: str) -> tuple[tuple[int, ...], RingPlaces | None]:
        """Loads a changed file. If it is damaged or a dangling link, its previous ring stays in use.

        `objstore status` reports such a file, and ring/reload.py logs it in the processes that need the ring.
        """
        known = self._loaded.get(name, ((), None))
        try:
            status = os.stat(self._swift_dir / name)
        except OSError:
            return known
        signature = status.st_ino, status.st_mtime_ns, status.st_size
        if known[0] == signature:
            return known
        try:
            return signature, _ring_places(self._swift_dir / name, signature, self.address)
        except RingFileError:
            return signature, known[1]


@lru_cache(maxsize=64)
def _ring_places(path: Path, signature: tuple[int, ...], address: Address) -> RingPlaces:
    """Loads a ring's drives. The result is cached by signature, because all daemons of a process use the same files."""
    return RingPlaces.of(load_shared(path), local_addresses(address[0]), address[1])


def kind_of(ring_name: str) -> str:
    """Returns the kind of a ring: "object" for "object-1"."""
    return ring_name.partition("-")[0]


def addresses_of(device: Device) -> tuple[str, str]:
    """Returns a drive's host:port for client traffic and for replication."""
    return format_address((device.ip, device.port)), format_address((device.replication_ip, device.replication_port))
