"""The consistency that a cluster directory configures, for the commands that report on the cluster."""

from collections.abc import Sequence

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import ServerFile, scan_servers
from objstore.core.policy import Policy
from objstore.core.wire.consistency.times import AVAILABLE, STRONG
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError

_POLICY_SECTION = "proxy-server:policy:"


def configured_consistency(servers: Sequence[ServerFile]) -> tuple[str, list[tuple[Policy, str]]]:
    """Returns the consistency of accounts and containers, and that of each policy's objects. Raises ConfigError.

    The settings are those of the local proxy (proxy/server/settings.py), or of swift.conf if there is no proxy.
    """
    server = next((each for each in servers if each.role == "proxy-server"), servers[0])
    cluster = load_cluster(server.swift_dir)

    def of(section: str, otherwise: str) -> str:
        value = server.ini.pairs(section).get("consistency", otherwise).lower()
        return value if value in (STRONG, AVAILABLE) else STRONG if cluster.is_strong else AVAILABLE

    chosen = of("app:proxy-server", "")
    return chosen, [(policy, of(f"{_POLICY_SECTION}{policy.index}", chosen)) for policy in cluster.policies]


def strong_rings(directory: ClusterDirectory) -> set[str]:
    """Returns the names of the rings whose requests need a majority, or none if the configuration cannot be read."""
    try:
        servers = scan_servers(directory)
        if not servers:
            return set()
        chosen, of_policies = configured_consistency(servers)
    except ConfigError:
        return set()
    by_ring = {"account": chosen, "container": chosen} | {policy.ring_name: own for policy, own in of_policies}
    return {name for name, own in by_ring.items() if own == STRONG}
