"""Parses and validates an operator's description of a drive, in the ring builder's text form. Pure.

    [r<region>]z<zone>-<ip>:<port>[R<replication ip>:<replication port>]/<device>[_<meta>]

IPv6 addresses are written in brackets, and a host may be given by name. See doc/formats/rings.md.
"""

import ipaddress
import re
import socket
from dataclasses import dataclass
from urllib.parse import quote

from objstore.ring.formats.device_fields import DEFAULT_REGION
from objstore.ring.model import Device

DEVICE_FORM = "[r<region>]z<zone>-<ip>:<port>[R<replication ip>:<replication port>]/<device>[_<meta>]"
INFO_FORM = "<ip>:<port>R<replication ip>:<replication port>/<device>_<meta>"
_HOST = r"(\[[0-9A-Fa-f:.%]+\]|[^\[\]:/R\s_]+)"
_TEXT = re.compile(rf"(?:r(\d+))?z(\d+)-{_HOST}:(\d+)(?:R{_HOST}:(\d+))?/([^/_]+)(?:_(.*))?\Z", re.ASCII | re.DOTALL)
_INFO = re.compile(rf"(?:{_HOST})?(?::(\d+))?(?:R{_HOST}?(?::(\d+))?)?(?:/([^/_]+))?(?:_(.*))?\Z", re.ASCII | re.DOTALL)
_HOST_NAME = re.compile(r"(?!-)[A-Za-z0-9-]{1,63}(?<!-)(\.(?!-)[A-Za-z0-9-]{1,63}(?<!-))*\Z")
_PORT_MAX = 65535
_NUMBER_MAX = (1 << 31) - 1
_ID_MAX = 1 << 20  # A ring lists every id up to the highest, so this bounds the number of unused entries.


@dataclass(frozen=True, slots=True)
class NewDevice:
    """A drive that is to be added.

    region: None if the operator gave no region, which means 1.
    replication_ip, replication_port: If they are None, the daemons use ip and port.
    id: None selects the first free id.
    """

    zone: int
    ip: str
    port: int
    device: str
    weight: float
    region: int | None = None
    replication_ip: str | None = None
    replication_port: int | None = None
    meta: str = ""
    id: int | None = None

    def with_id(self, device_id: int) -> Device:
        ip = normal_host(self.ip)
        return Device(
            device_id,
            DEFAULT_REGION if self.region is None else self.region,
            self.zone,
            ip,
            self.port,
            ip if self.replication_ip is None else normal_host(self.replication_ip),
            self.port if self.replication_port is None else self.replication_port,
            self.device,
            float(self.weight),
            self.meta,
        )


def parsed_device(text: str, weight: float) -> NewDevice:
    """Parses the description of a drive. Raises ValueError, which shows the expected form."""
    match = _TEXT.match(text)
    if match is None:
        raise ValueError(f"{text!r} describes no device: expected {DEVICE_FORM}")
    region, zone, ip, port, replication_ip, replication_port, device, meta = match.groups()
    return NewDevice(
        int(zone),
        ip,
        int(port),
        device,
        weight,
        None if region is None else int(region),
        replication_ip,
        None if replication_port is None else int(replication_port),
        meta or "",
    )


def parsed_info(text: str) -> dict[str, str | int]:
    """Parses <ip>:<port>[R<ip>:<port>][/<device>][_<meta>] into the fields of a Device that it changes.

    Every part is optional, but at least one is required. Raises ValueError.
    """
    match = _INFO.match(text)
    names = ("ip", "port", "replication_ip", "replication_port", "device", "meta")
    parts = (
        {} if match is None else {n: part for n, part in zip(names, match.groups(), strict=True) if part is not None}
    )
    if not parts:
        raise ValueError(f"expected at least one part of {INFO_FORM}")
    return {name: int(part) if name.endswith("port") else part for name, part in parts.items()}


def normal_host(host: str) -> str:
    """Returns a host as rings store it: an IPv6 address in normal form without brackets, and a name in lower case."""
    bare = host[1:-1] if host.startswith("[") and host.endswith("]") else host
    try:
        return socket.inet_ntop(socket.AF_INET6, socket.inet_pton(socket.AF_INET6, bare))
    except OSError:
        return bare.lower()


def check_device(device: Device) -> None:
    """Raises ValueError, which names the field, if a drive has a value that no server could use."""
    for name, value, most in (
        ("id", device.id, _ID_MAX),
        ("region", device.region, _NUMBER_MAX),
        ("zone", device.zone, _NUMBER_MAX),
    ):
        if not 0 <= value <= most:
            raise ValueError(f"{name} is {value}: expected 0 to {most}")
    for name, value in (("port", device.port), ("replication port", device.replication_port)):
        if not 1 <= value <= _PORT_MAX:
            raise ValueError(f"{name} is {value}: expected 1 to {_PORT_MAX}")
    for name, host in (("ip", device.ip), ("replication ip", device.replication_ip)):
        if not _is_host(host):
            raise ValueError(f"{name} is {host!r}: expected an IPv4 or IPv6 address or a host name")
    # The name is used without encoding as the first segment of every backend path.
    if not device.device or device.device in (".", "..") or quote(device.device, safe="") != device.device:
        raise ValueError(f"device name is {device.device!r}: expected letters, digits and any of _.-~")
    if not 0 <= device.weight < float("inf"):
        raise ValueError(f"weight is {device.weight:g}: expected 0 or more")


def _is_host(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        # A name whose last label is a number is treated as a mistyped address.
        return bool(_HOST_NAME.match(host)) and not host.rpartition(".")[2].isdigit()
    return True
