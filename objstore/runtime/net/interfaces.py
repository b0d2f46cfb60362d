"""The IP addresses of this host, by which a daemon finds its own drives in a ring.

This is the only module that imports netifaces, which is optional because it has no wheels. Without it, the addresses
come from the kernel: SIOCGIFADDR on each interface for IPv4, and /proc/net/if_inet6 for IPv6. The second IPv4 address
of an interface is then not found.
"""

import fcntl
import ipaddress
import socket
import struct
from pathlib import Path

try:
    import netifaces
except ImportError:
    netifaces = None

_SIOCGIFADDR = 0x8915
_INET6 = Path("/proc/net/if_inet6")
_ANY = ("0.0.0.0", "::")


def local_addresses(bind_ip: str = "") -> frozenset[str]:
    """Returns the addresses of all interfaces (IPv6 in short form), or only bind_ip if it is a specific address."""
    if bind_ip and bind_ip not in _ANY:
        return frozenset({bind_ip})
    found = _from_netifaces() if netifaces is not None else _from_kernel()
    return frozenset(str(ipaddress.ip_address(address.partition("%")[0])) for address in found)


def _from_netifaces() -> list[str]:
    found = []
    for interface in netifaces.interfaces():
        for family, entries in netifaces.ifaddresses(interface).items():
            if family in (netifaces.AF_INET, netifaces.AF_INET6):
                found += [entry["addr"] for entry in entries]
    return found


def _from_kernel() -> list[str]:
    return _ipv4() + _ipv6()


def _ipv4() -> list[str]:
    found = []
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        for _, name in socket.if_nameindex():
            request = struct.pack("256s", name.encode()[:15])
            try:
                result = fcntl.ioctl(sock.fileno(), _SIOCGIFADDR, request)
            except OSError:
                # The interface has no IPv4 address.
                continue
            found.append(socket.inet_ntoa(result[20:24]))
    return found


def _ipv6() -> list[str]:
    try:
        lines = _INET6.read_text().splitlines()
    except OSError:
        return []
    return [str(ipaddress.IPv6Address(bytes.fromhex(line.split()[0]))) for line in lines]
