"""The allowlist of addresses that may connect to a storage server.

It applies to callers that do not prove the cluster key, in the traffic modes that admit them (core/traffic.py). The
allowlist has the addresses in the rings and in the members file, this machine's own, and those in admit_hosts. A proxy
on a machine that is in neither file, including a proxy of Swift, must be listed in admit_hosts.

In the mode open, the server checks each connection before it reads from it.
A new node is allowed within a second or two after its ring arrives, and a node that has left the rings is refused after
fifteen seconds. If a ring cannot be read, its previous addresses stay allowed.
"""

import _socket
import ipaddress
import logging
import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache
from pathlib import Path

from objstore.cluster.directory import MEMBERS_FILE
from objstore.cluster.local.servers import ServerFile
from objstore.cluster.state import members
from objstore.cluster.state.members import MembersError
from objstore.cluster.state.ring_manifest import RING_SUFFIX
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.ring.model import Ring
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.config.server import ADMIT_ALL, CLIENT_FACING_ROLES, Network
from objstore.runtime.disk import presence
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.listen import Address

CHECK_INTERVAL_S = 15.0
"""Interval between checks of the ring files while allowed addresses connect."""
MISS_INTERVAL_S = 1.0
"""Interval between checks when an unknown address connects, since it may be a node that has just joined."""
LOG_INTERVAL_S = 60.0
LOGGED_MAX = 1000
"""Maximum number of refused addresses whose last log line is remembered. It bounds the memory that a network scan
uses."""

_log = logging.getLogger("objstore.peer_gate")


class PeerAllowlist:
    """The allowlist of one server process.

    swift_dir: The directory of the rings.
    hosts: Additional networks that may connect.
    own: Returns this machine's addresses.
    later: Runs the reloads after open(). A server runs them in a native thread, because a large ring or a slow resolver
    would block the event loop. A reload does not log.
    """

    def __init__(
        self,
        swift_dir: Path,
        hosts: Sequence[Network],
        clock: Clock | None = None,
        own: Callable[[], frozenset[str]] = local_addresses,
        later: Callable[[Callable[[], None]], object] = lambda look: look(),
    ) -> None:
        self._swift_dir = swift_dir
        self._hosts = tuple(hosts)
        self._clock = clock or SystemClock()
        self._own = own
        self._later = later
        self._hosts_by_file: dict[str, set[str]] = {}
        self._by_file: dict[str, frozenset[str]] = {}
        self._signatures: dict[str, tuple[int, ...]] = {}
        self._local: frozenset[str] = frozenset()
        self._admitted: frozenset[str] = frozenset()
        self._checked_s = float("-inf")
        self._is_reloading = False
        self._problems: list[str] = []
        self._logged: dict[str, tuple[float, int]] = {}

    def open(self) -> PeerAllowlist:
        """Reads the rings now instead of at the first connection."""
        self._checked_s = self._clock.monotonic()
        self._find_own()
        self._reload()
        self._log_problems()
        return self

    def admits(self, peer: str) -> bool:
        """Returns whether an address from accept() may connect. A refused address is logged at most once a minute."""
        waited_s = self._clock.monotonic() - self._checked_s
        if waited_s >= CHECK_INTERVAL_S:
            self._refresh()
        if peer in self._admitted or self._is_admitted(plain_address(peer)):
            return True
        if MISS_INTERVAL_S <= waited_s < CHECK_INTERVAL_S:
            self._refresh()
            if self._is_admitted(plain_address(peer)):
                return True
        self._log_refusal(peer)
        return False

    def addresses(self) -> list[str]:
        """Returns all allowed addresses and networks, for display."""
        self.open()
        return [*sorted(self._admitted), *map(str, self._hosts)]

    def _is_admitted(self, address: str) -> bool:
        if address in self._admitted:
            return True
        try:
            parsed = ipaddress.ip_address(address)
        except ValueError:
            return False
        return parsed.is_loopback or any(parsed in network for network in self._hosts)

    def _refresh(self) -> None:
        self._checked_s = self._clock.monotonic()
        self._log_problems()
        if not self._is_reloading:
            self._is_reloading = True
            self._find_own()
            self._later(self._reload)

    def _find_own(self) -> None:
        try:
            self._local = self._own()
        except OSError as error:
            self._problems.append(f"this machine's addresses: {error}")

    def _reload(self) -> None:
        """Reads the files that have changed."""
        try:
            self._read_changed()
        except Exception as error:  # No caller waits for a reload, and the next one tries again.
            self._problems.append(f"{self._swift_dir}: {type(error).__name__} {error}")
        finally:
            self._admitted = self._local.union(*self._by_file.values())
            self._is_reloading = False

    def _read_changed(self) -> None:
        sources = [*presence.matching(self._swift_dir, f"*{RING_SUFFIX}"), self._swift_dir / MEMBERS_FILE]
        present = {path.name: path for path in sources if presence.exists(path)}
        for name, path in present.items():
            signature = _signature(path)
            if signature is None or signature == self._signatures.get(name):
                continue
            self._signatures[name] = signature
            try:
                self._hosts_by_file[name] = _hosts_in(path)
            except (RingFileError, MembersError) as error:
                self._problems.append(str(error))
        for name in self._by_file.keys() - present.keys():
            # A file may be missing briefly while it is replaced by hand, so its addresses stay until it is read again.
            self._signatures.pop(name, None)
        # Names are resolved at every reload, because a node may have returned with another address.
        for name, hosts in self._hosts_by_file.items():
            self._by_file[name] = frozenset(self._addresses_of(hosts, self._swift_dir / name))

    def _addresses_of(self, hosts: set[str], path: Path) -> Iterator[str]:
        for host in sorted(hosts):
            try:
                yield from _resolved(host)
            except (OSError, UnicodeError) as error:
                self._problems.append(f"{path}: the host name {host!r} cannot be resolved: {error}")

    def _log_problems(self) -> None:
        while self._problems:
            _log.error("keeping the previous allowlist: %s", self._problems.pop())

    def _log_refusal(self, peer: str) -> None:
        now = self._clock.monotonic()
        last_s, count = self._logged.pop(peer, (float("-inf"), 0))
        if now - last_s < LOG_INTERVAL_S:
            self._logged[peer] = last_s, count + 1
            return
        if len(self._logged) >= LOGGED_MAX:
            del self._logged[next(iter(self._logged))]
        self._logged[peer] = now, 0
        _log.warning(
            "connection refused: %s is in no ring and not in admit_hosts; if it is a proxy of this cluster, add it "
            "to admit_hosts address=%s more_since_last=%d",
            peer,
            peer,
            count,
        )


def allowlist_of(
    server: ServerFile, later: Callable[[Callable[[], None]], object] = lambda look: look()
) -> PeerAllowlist | None:
    """Returns the allowlist that a server's settings require, or None if any client may connect, as to a proxy.

    PeerAllowlist describes `later`.
    """
    if server.role in CLIENT_FACING_ROLES or server.settings.admit == ADMIT_ALL:
        return None
    return PeerAllowlist(server.swift_dir, server.settings.admit_hosts, later=later)


def rsync_allowlist(swift_dir: Path, servers: Iterable[ServerFile]) -> PeerAllowlist:
    """Returns the allowlist of a node's rsync daemon, which is the one that its storage servers have with admit =
    rings."""
    return PeerAllowlist(
        swift_dir, tuple({network: None for server in servers for network in server.settings.admit_hosts})
    )


def ring_hosts(ring: Ring) -> set[str]:
    """Returns the hosts of a ring's devices, on both the storage and the replication network."""
    return {host for device in ring.devices if device is not None for host in (device.ip, device.replication_ip)}


def foreign_hosts(swift_dir: Path, known: Iterable[Address]) -> set[str]:
    """Returns the hosts of the devices in a directory's rings that are at none of the known servers' addresses.

    Raises RingFileError.
    """
    devices = [
        device for path in presence.matching(swift_dir, f"*{RING_SUFFIX}") for device in load(path).devices if device
    ]
    addresses = set(known)
    everywhere = {port for host, port in addresses if host in ("0.0.0.0", "::")}
    if everywhere:
        addresses |= {(host, port) for host in local_addresses() for port in everywhere}
    foreign = [device for device in devices if (device.ip, device.port) not in addresses]
    return {host for device in foreign for host in (device.ip, device.replication_ip)}


def plain_address(peer: str) -> str:
    """Removes the scope from an address, and converts an IPv4-mapped IPv6 address to IPv4."""
    bare = peer.partition("%")[0]
    try:
        address = ipaddress.ip_address(bare)
    except ValueError:
        return bare
    mapped = getattr(address, "ipv4_mapped", None)
    return str(mapped or address)


def _hosts_in(path: Path) -> set[str]:
    """Returns the hosts in a ring or in the members file. A node that runs only a proxy is in no ring."""
    if path.name.endswith(RING_SUFFIX):
        return ring_hosts(load(path))
    found = members.read(path.parent)
    return set() if found is None else set(found.addresses())


def _resolved(host: str) -> set[str]:
    """Resolves a host, and blocks for as long as the resolver does.

    Raises OSError for an unknown name and UnicodeError for a malformed one.
    """
    if (address := _literal(host)) is not None:
        return {address}
    # Servers patch the socket module for green threads, and this code runs in a native thread.
    return {plain_address(str(entry[4][0])) for entry in _socket.getaddrinfo(host, None)}


@lru_cache(maxsize=4 * members.NODES_MAX)
def _literal(host: str) -> str | None:
    """Returns a host's address if it is given as one. Every reload asks for every host of every ring."""
    try:
        return plain_address(str(ipaddress.ip_address(host)))
    except ValueError:
        return None


def _signature(path: Path) -> tuple[int, ...] | None:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_mtime_ns, status.st_size, status.st_ino
