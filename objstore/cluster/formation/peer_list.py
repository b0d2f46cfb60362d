"""The list of peers that every node is given, and the search for this machine's entry in it.

A peer is a host name or an IP address. The rings and the members file store it as it is given, so a node that is listed
by name may change its address.
"""

import re
import socket
from collections.abc import Mapping, Sequence
from functools import partial

from objstore.cluster.state.members import is_host_name, normal_host
from objstore.core.addresses import is_loopback
from objstore.core.ellipses import expanded
from objstore.core.errors import DomainError
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.net.listen import is_free

PEERS_MAX = 200
RESOLVE_S = 10.0


class PeerListError(DomainError):
    """The list cannot be used as it is given, and waiting would not help."""


class NotYet(DomainError):
    """The node cannot continue yet. The message says what it is waiting for."""


def parse_peers(text: str) -> tuple[str, ...]:
    """Parses hosts that are separated by commas or white space, and may have ranges. Raises PeerListError.

    The result is in natural order (n2 before n10), so the order in which the hosts are given does not matter.
    """
    words: list[str] = []
    for word in filter(None, re.split(r"[\s,]+", text.strip("\ufeff \t\r\n\"'"))):
        try:
            words += expanded(word)
        except ValueError as error:
            raise PeerListError(f"{word!r:.80}: {error}") from None
    if not 0 < len(words) <= PEERS_MAX:
        raise PeerListError(f"expected 1 to {PEERS_MAX} hosts, as in node1,node2,node3, but got {len(words)}")
    hosts = [parse_peer(word) for word in words]
    repeated = next((host for host in hosts if hosts.count(host) > 1), None)
    if repeated is not None:
        raise PeerListError(f"{repeated} is listed twice")
    return tuple(sorted(hosts, key=lambda host: (re.sub(r"[0-9]+", lambda digits: digits[0].zfill(64), host), host)))


def parse_peer(text: str) -> str:
    """Returns a host in the form that the rings store. Raises PeerListError."""
    try:
        return normal_host(text.strip(" \t\r\n\"'").removeprefix("[").removesuffix("]").removesuffix(".").lower())
    except ValueError:
        raise PeerListError(
            f"{text!r:.80}: expected a host name or a unicast IP address, without a scheme, port or path"
        ) from None


def short_name(host: str) -> str:
    """Returns the first label of a host name, or "" for an IP address."""
    return host.partition(".")[0] if is_host_name(host) else ""


def resolve(hosts: Sequence[str]) -> dict[str, list[str]]:
    """Returns the addresses of each host. A host that does not resolve within RESOLVE_S has none."""
    found = call_with_timeout({host: partial(_addresses, host) for host in hosts}, RESOLVE_S)
    return {host: found.get(host, []) for host in hosts}


def own_entry(addresses: Mapping[str, Sequence[str]], hostname: str) -> str:
    """Returns the peer that is this machine, given the result of resolve(). Raises NotYet or PeerListError.

    The machine's host name takes precedence, because an outdated DNS record may give its address to another peer.
    """
    hostname = hostname.lower()
    named = [host for host in addresses if short_name(host) == hostname.partition(".")[0]]
    if hostname in addresses or len(named) == 1:
        return hostname if hostname in addresses else named[0]
    local = [host for host, found in addresses.items() if found and _is_local(found[0])]
    if len(local) > 1:
        raise PeerListError(f"{' and '.join(local)} are addresses of this machine; choose one with --peer-name")
    if not local:
        shown = ", ".join(_shown(host, found) for host, found in addresses.items())
        raise NotYet(f"none of the peers is this machine ({hostname}): {shown}; correct --peers if it is not listed")
    return local[0]


def require_own_address(host: str, addresses: Mapping[str, Sequence[str]]) -> None:
    """Raises NotYet unless `host` resolves to an address of this machine that the other peers can reach."""
    found = addresses[host]
    if not found:
        raise NotYet(f"this node's name, {host}, does not resolve")
    if not _is_local(found[0]) and not is_host_name(host):
        raise NotYet(f"this node's address, {host}, is not an address of this machine")
    if not _is_local(found[0]):
        raise NotYet(f"this node's name, {host}, resolves to {found[0]}, which is not an address of this machine")
    others = [each[0] for peer, each in addresses.items() if peer != host and each]
    if is_loopback(found[0]) and not all(map(is_loopback, others)):
        raise NotYet(
            f"this node's name, {host}, resolves to the loopback address {found[0]}, which the other peers cannot "
            "reach; give it the machine's network address in /etc/hosts"
        )


def _addresses(host: str) -> list[str]:
    try:
        return [str(entry[4][0]) for entry in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
    except OSError, UnicodeError:
        return []


def _is_local(address: str) -> bool:
    return is_free((address, 0))


def _shown(host: str, addresses: Sequence[str]) -> str:
    if not addresses:
        return f"{host} does not resolve"
    return f"{host} is {addresses[0]}" if is_host_name(host) else host
