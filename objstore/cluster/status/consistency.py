"""The lines of `objstore status` that state the configured consistency and anything that currently limits it."""

from collections.abc import Iterable, Mapping

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.rules import HealthProblem
from objstore.cluster.local.consistency_settings import configured_consistency
from objstore.cluster.local.servers import scan_servers
from objstore.core.wire.consistency.times import AVAILABLE, STRONG
from objstore.runtime.config.errors import ConfigError

_MEANINGS = {
    STRONG: "strong: every read sees every acknowledged write",
    AVAILABLE: "available: a read may miss a recently acknowledged write",
}


def consistency(directory: ClusterDirectory, reasons: Iterable[HealthProblem]) -> list[str]:
    """Returns the lines that consistency_lines() produces for a directory.

    The list is empty if the configuration cannot be read, which status reports as a separate problem.
    """
    try:
        servers = scan_servers(directory)
        chosen, of_policies = configured_consistency(servers)
    except ConfigError:
        return []
    by_policy = {policy.name: own for policy, own in of_policies}
    return consistency_lines(chosen, by_policy, reasons)


def consistency_lines(chosen: str, by_policy: Mapping[str, str], reasons: Iterable[HealthProblem]) -> list[str]:
    """Returns the lines to display, beginning with the configured consistency. This function does no I/O.

    by_policy: The consistency of objects, by policy name.
    """
    found = [_MEANINGS[chosen]]
    found += [f"objects of policy {name} are {_MEANINGS[own]}" for name, own in by_policy.items() if own != chosen]
    if STRONG not in (chosen, *by_policy.values()):
        return found
    if any(reason.what == "ring" for reason in reasons):
        found.append("not guaranteed until all nodes have the same rings and are in sync")
    return found
