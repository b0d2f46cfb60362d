"""The lines of `objstore status` that state the configured consistency and anything that currently limits it.

Storage servers on other nodes are queried for their support of strong consistency (wire/consistency/times.py). A server
that does not respond is left out here, because the health rules report it.
"""

import random
from collections.abc import Iterable, Mapping, Sequence

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.fan_out import call_each
from objstore.cluster.health.rules import HealthProblem
from objstore.cluster.local.consistency_settings import configured_consistency
from objstore.cluster.local.servers import ServerFile, scan_servers
from objstore.cluster.status.collect import load_rings
from objstore.config.errors import ConfigError
from objstore.runtime.net.listen import Address, format_address
from objstore.wire.consistency.times import AVAILABLE, CONSISTENCY, STRONG
lazy from objstore.cluster.rebalance.foreign_nodes import query_server

PROBE_TIMEOUT_S = 0.4
"""Status must stay quick if a server does not respond."""
_NAMED_AT_MOST = 5
_MEANINGS = {
    STRONG: "strong: every read sees every acknowledged write",
    AVAILABLE: "available: a read may miss a recently acknowledged write",
}


def consistency(directory: ClusterDirectory, reasons: Iterable[HealthProblem]) -> list[str]:
    """Returns the lines that sentences() produces for a directory. Blocks for PROBE_TIMEOUT_S at most.

    The list is empty if the configuration cannot be read, which status reports as a separate problem.
    """
    try:
        servers = scan_servers(directory)
        chosen, of_policies = configured_consistency(servers)
    except ConfigError:
        return []
    by_policy = {policy.name: own for policy, own in of_policies}
    unaware = _unsupporting_servers(servers) if STRONG in (chosen, *by_policy.values()) else []
    return consistency_lines(chosen, by_policy, unaware, reasons)


def consistency_lines(
    chosen: str, by_policy: Mapping[str, str], unaware: Sequence[Address], reasons: Iterable[HealthProblem]
) -> list[str]:
    """Returns the lines to display, beginning with the configured consistency. This function does no I/O.

    by_policy: The consistency of objects, by policy name.
    unaware: The servers that do not support strong consistency.
    """
    found = [_MEANINGS[chosen]]
    found += [f"objects of policy {name} are {_MEANINGS[own]}" for name, own in by_policy.items() if own != chosen]
    if STRONG not in (chosen, *by_policy.values()):
        return found
    if unaware:
        more = f" and {len(unaware) - _NAMED_AT_MOST} more" if len(unaware) > _NAMED_AT_MOST else ""
        named = ", ".join(map(format_address, unaware[:_NAMED_AT_MOST]))
        found.append(f"not guaranteed for replicas on servers of Swift: {named}{more}")
    if any(reason.what == "ring" for reason in reasons):
        found.append("not guaranteed until all nodes have the same rings and are in sync")
    return found


def _unsupporting_servers(servers: Sequence[ServerFile]) -> list[Address]:
    rings = [ring for by_name in load_rings(servers).values() for ring in by_name.values()]
    in_rings = {(device.ip, device.port) for ring in rings for device in ring.devices if device is not None}
    others = list(in_rings - {server.address for server in servers})
    random.shuffle(others)  # The time may not suffice for all servers of a large cluster.
    if not others:
        return []
    found = call_each(lambda address: query_server(address, "OPTIONS /", PROBE_TIMEOUT_S), others, PROBE_TIMEOUT_S)
    return sorted(
        address for address, each in found.items() if each is not None and each.headers.get(CONSISTENCY) != STRONG
    )
