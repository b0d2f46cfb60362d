"""Finds the drives of a ring that match an operator's search value. Pure.

    [d<id>][r<region>][z<zone>][-][<ip>][:<port>][R[<replication ip>][:<replication port>]][/<device>][_<meta>]

Every part is optional, but at least one is required. A drive has to match all given parts. The meta part matches a
substring.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, fields

from objstore.ring.builder.new_device import normal_host
from objstore.ring.model import Device

SEARCH_FORM = "[d<id>][r<region>][z<zone>][-<ip>][:<port>][R<replication ip>:<replication port>][/<device>][_<meta>]"
_HOST = r"(\[[0-9A-Fa-f:.%]+\]|[^\[\]:/_R\s]+)"
_SEARCH = re.compile(
    rf"(?:d(\d+))?(?:r(\d+))?(?:z(\d+))?-?{_HOST}?(?::(\d+))?(?:R{_HOST}?(?::(\d+))?)?(?:/([^/_]+))?(?:_(.+))?\Z",
    re.ASCII | re.DOTALL,
)


@dataclass(frozen=True, slots=True)
class DeviceSearch:
    """The criteria of a search. A field that is None matches any drive."""

    id: int | None = None
    region: int | None = None
    zone: int | None = None
    ip: str | None = None
    port: int | None = None
    replication_ip: str | None = None
    replication_port: int | None = None
    device: str | None = None
    meta: str | None = None
    weight: float | None = None

    def is_empty(self) -> bool:
        return all(getattr(self, part.name) is None for part in fields(self))

    def matches(self, device: Device) -> bool:
        for part in fields(self):
            wanted, value = getattr(self, part.name), getattr(device, part.name)
            if wanted is None:
                continue
            if part.name == "meta":
                if wanted not in value:
                    return False
            elif part.name in ("ip", "replication_ip"):
                if normal_host(wanted) != value:
                    return False
            elif wanted != value:
                return False
        return True


def parsed_search(text: str) -> DeviceSearch:
    """Parses a search value. Raises ValueError, which shows the expected form."""
    match = _SEARCH.match(text)
    if match is None or not any(match.groups()):
        raise ValueError(f"{text!r} describes no device: expected at least one part of {SEARCH_FORM}")
    device_id, region, zone, ip, port, replication_ip, replication_port, device, meta = match.groups()
    numbers = [None if part is None else int(part) for part in (device_id, region, zone, port, replication_port)]
    return DeviceSearch(numbers[0], numbers[1], numbers[2], ip, numbers[3], replication_ip, numbers[4], device, meta)


def matching_devices(devices: Iterable[Device], searches: Iterable[DeviceSearch]) -> Iterator[Device]:
    """Yields the drives that match any of the searches, in order of id."""
    wanted = list(searches)
    return (device for device in devices if any(search.matches(device) for search in wanted))
