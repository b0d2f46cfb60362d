"""Finds the addresses on which a directory listens, but which this machine does not have, and says what to do.

Such an address may not be up yet, or the machine may have moved. The start and the doctor cannot tell which.
"""

import shlex
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, ServerFile
from objstore.cluster.state import members
from objstore.cluster.state.members import ClusterMember, is_host_name
from objstore.cluster.trust.certificate import own_fingerprint
from objstore.core.addresses import is_loopback
from objstore.core.errors import DomainError
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.listen import is_missing


@dataclass(frozen=True, slots=True)
class MissingAddress:
    """An IP address or a host name, with one line each about the problem and about its remedy."""

    host: str
    problem: str
    remedy: str


def missing_addresses(directory: ClusterDirectory, servers: Iterable[ServerFile]) -> Iterator[MissingAddress]:
    """Yields each missing address of the node and of these servers once. Blocks while a name is resolved."""
    me = _own_entry(directory)
    remedies = {} if me is None else {me.ip: readdressing_advice(directory, me)}
    for server in servers:
        remedies.setdefault(server.address[0], _advice_for(directory, server, me))
    for host, remedy in remedies.items():
        if is_missing(host):
            what = "does not resolve to" if is_host_name(host) else "is not"
            own = ", ".join(network_addresses()) or "no network address"
            yield MissingAddress(host, f"{host} {what} an address of this machine, which has {own}", remedy)


def readdressing_advice(directory: ClusterDirectory, me: ClusterMember) -> str:
    """Returns the next step for a node whose address may have changed."""
    first = "correct its DNS record, or " if is_host_name(me.ip) else ""
    return (
        f"if the address has changed for good, {first}run this on every node, with each node that has moved: "
        f"objstore node address --cluster {shlex.quote(str(directory.root))} {me.name}=ADDRESS"
    )


def network_addresses() -> list[str]:
    """Returns the addresses at which other machines may reach this one."""
    return sorted(each for each in local_addresses() if not (is_loopback(each) or each.startswith("fe80:")))


def _advice_for(directory: ClusterDirectory, server: ServerFile, me: ClusterMember | None) -> str:
    if server.node != PROXY_NODE:
        return f"correct bind_ip in {server.ini.path}" if me is None else readdressing_advice(directory, me)
    start = f"objstore up {shlex.quote(str(directory.root))}"
    command = f"{start} --console-bind ADDRESS" if server.role == "console" else f"OBJSTORE_BIND=ADDRESS {start}"
    return f"if the address has changed for good, move the {server.role.removesuffix('-server')} with: {command}"


def _own_entry(directory: ClusterDirectory) -> ClusterMember | None:
    with suppress(DomainError):  # The start reports these files.
        if (found := members.read(directory.etc)) is not None:
            return found.by_fingerprint(own_fingerprint(directory.etc))
    return None
