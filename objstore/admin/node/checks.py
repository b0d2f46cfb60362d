"""The checks that a cluster directory must pass before it is started. Problems are returned as readable lines."""

from objstore.admin.node.assembly import complete_pipeline
from objstore.admin.node.keymaster_check import keymaster_problems
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.preflight import erasure_problems, ring_problems, secret_problems
from objstore.cluster.local.servers import ServerFile, read_servers
from objstore.cluster.trust.live_traffic import read_policy
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.errors import ConfigError


def all_problems(directory: ClusterDirectory) -> tuple[list[str], list[str]]:
    """Returns (problems, notes) for a cluster directory. The cluster can be started if there are no problems."""
    _, lines, notes = check_cluster_directory(directory)
    return lines, notes


def check_cluster_directory(directory: ClusterDirectory) -> tuple[list[ServerFile], list[str], list[str]]:
    """Returns (servers, problems, notes). The rings and the data are checked only if the settings are valid."""
    lines: list[str] = []
    notes: list[str] = []
    servers: list[ServerFile] = []
    cluster: Cluster | None = None
    try:
        cluster = load_cluster(directory.etc)
        read_policy(directory.etc)
    except ConfigError as error:
        lines += map(str, error.problems)
    try:
        servers = read_servers(directory)
        for server in servers:
            notes += server.notes
            if server.role == "proxy-server":
                notes += complete_pipeline(server.ini)[1]
                lines += keymaster_problems(server.ini)
    except ConfigError as error:
        lines += map(str, error.problems)
    if cluster is not None and not lines:
        lines += [*erasure_problems(cluster), *ring_problems(cluster, servers), *secret_problems(cluster, servers)]
    return servers, lines, notes
