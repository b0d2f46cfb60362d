"""Determines which drives of a ring belong to this node. Pure.

A daemon works on a drive if the drive's replication address is a local one, and its port is that of the server whose
ini file the daemon was started with. Several nodes on one host have different ports.
"""

import ipaddress
from collections.abc import Collection, Mapping
from functools import cache
from weakref import WeakKeyDictionary

from objstore.ring.model import Device, Ring

_by_host: WeakKeyDictionary[Ring, dict[str, list[Device]]] = WeakKeyDictionary()
"""Each ring's drives by their addresses. The daemons look up their drives for every database that they visit."""


def local_devices(ring: Ring, addresses: Collection[str], port: int) -> dict[str, Device]:
    """Returns this node's drives by name.

    addresses: The local addresses (runtime/net/interfaces.py), with IPv6 addresses in short form.
    """
    return {
        device.device: device
        for device in devices_at(ring, addresses)
        if device.replication_port == port and _short(device.replication_ip) in addresses
    }


def served_devices(ring: Ring, addresses: Collection[str], port: int) -> dict[str, Device]:
    """Returns a server's drives like local_devices(), matching either the client or the replication address."""
    return {
        device.device: device
        for device in devices_at(ring, addresses)
        if (device.port == port and _short(device.ip) in addresses)
        or (device.replication_port == port and _short(device.replication_ip) in addresses)
    }


def has_local_device_named(ring: Ring, addresses: Collection[str], device: str) -> bool:
    """Returns whether the ring has a drive with this name at a local address, with any port.

    A server with another port may share the directory of drives, and the data on such a drive belongs to that server.
    """
    return any(known.device == device for known in devices_at(ring, addresses))


def devices_of_server(ring: Ring, address: tuple[str, int]) -> list[Device]:
    """Returns the drives that have exactly this address for client requests."""
    return [device for device in devices_at(ring, {_short(address[0])}) if (device.ip, device.port) == address]


def devices_at(ring: Ring, addresses: Collection[str]) -> list[Device]:
    """Returns the drives whose client or replication address is among these, with any port, ordered by id."""
    index = _by_host.get(ring)
    if index is None:
        index, short = {}, cache(_short)
        for device in filter(None, ring.devices):
            for ip in {device.ip, device.replication_ip}:
                index.setdefault(short(ip), []).append(device)
        _by_host[ring] = index
    found = {device.id: device for address in addresses for device in index.get(address, ())}
    return [found[each] for each in sorted(found)]


def belongs_elsewhere(ring: Ring, addresses: Collection[str], port: int, device: str, partition: int) -> bool:
    """Returns whether a local drive is a handoff for a partition.

    Returns False if the ring does not contain this node at all, because the ring may belong to another cluster, or the
    address may not be a local one.
    """
    return is_handoff(ring, local_devices(ring, addresses, port), device, partition)


def rank_of(ring: Ring, addresses: Collection[str], port: int, device: str, partition: int) -> int:
    """Returns a local drive's index among the primaries of a partition, or 0 if it is not a primary."""
    here = local_devices(ring, addresses, port).get(device)
    if here is None or partition >= ring.partition_count:
        return 0
    return next((rank for rank, node in enumerate(ring.primaries(partition)) if node.id == here.id), 0)


def is_handoff(ring: Ring, named: Mapping[str, Device], device: str, partition: int) -> bool:
    """Decides like belongs_elsewhere(), given this node's drives by name."""
    if not named:
        return False
    here = named.get(device)
    if here is None or partition >= ring.partition_count:
        return True
    return all(node.id != here.id for node in ring.primaries(partition))


def _short(ip: str) -> str:
    """Returns an IP address in short form. A host name is returned unchanged."""
    try:
        return str(ipaddress.ip_address(ip))
    except ValueError:
        return ip
