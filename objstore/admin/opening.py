"""Opens a single-machine cluster to other machines (cluster/formation/opening.py), whether it is running or stopped.

The servers require the cluster key before they leave loopback. In a running cluster, the supervisor then changes the
files and reloads (admin/node/opening.py). Every function may raise ChangeRefused, ConfigError, DomainError or OSError.
"""

from collections.abc import Iterator

from objstore.admin import journal
from objstore.admin.supervisor import SupervisorRequestFailed, reload_and_wait, request_supervisor
from objstore.admin.traffic import TrafficAdmin
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.opening import Opening, commit_opening, finish_opening, plan_opening, weight_by_size
from objstore.cluster.formation.peer_list import resolve
from objstore.cluster.local.servers import scan_servers
from objstore.cluster.local.traffic_settings import networks_text, read_settings
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.spreading import REPLICAS
from objstore.cluster.state.members import is_host_name
from objstore.core.addresses import is_loopback
from objstore.core.traffic import TrafficMode
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import format_address, is_free

REQUEST = "open"
"""The name of the supervisor's command, whose message has "ip", "agent_port" and "weight"."""


def checked_opening(directory: ClusterDirectory, ip: str, agent_port: int) -> Opening:
    """Returns the plan of an opening, and changes nothing."""
    opening = plan_opening(directory, ip, agent_port, weight_by_size(directory))
    own = {server.address for server in scan_servers(directory) if server.node == opening.node}
    for address in opening.addresses:
        if address not in own and not is_free(address):
            raise ChangeRefused(f"{format_address(address)} is in use, or is not an address of this machine")
    traffic = read_settings(directory)
    if traffic.guests and not traffic.mode.requires_key:
        raise ChangeRefused(
            f"the storage servers admit {networks_text(traffic.guests)} without the cluster key; first run: objstore "
            f"traffic --cluster {directory.root} authenticated"
        )
    return opening


def opening_lines(directory: ClusterDirectory, opening: Opening) -> Iterator[str]:
    """Yields the plan for an operator."""
    cluster, ports = load_cluster(directory.etc), ", ".join(str(port) for _, port in opening.addresses)
    yield "To take in other machines, this cluster changes once:"
    yield f"  The storage servers and an agent listen on {opening.ip}, ports {ports}."
    if not is_host_name(opening.ip):
        yield "  If that address may change, give a host name with --ip. objstore node address changes it later."
    if any(map(is_loopback, resolve([opening.ip])[opening.ip][:1])):
        yield "  Warning: other machines cannot reach that address. Choose another with --ip."
    if cluster.traffic is TrafficMode.ENCRYPTED:
        yield "  They require the cluster key, and encrypt their traffic."
    else:
        yield "  They require the cluster key. Use a private network, or encrypt their traffic with: objstore traffic"
    yield "  Each new machine runs a proxy for the same users and keys, on port 8080 unless you pass join --port."
    if opening.merged:
        nodes = ", ".join(dict.fromkeys(drive.node for drive in opening.merged))
        yield f"  {opening.node} takes over the drives of {nodes}, because they are on one machine. No data moves."
    replicas = load(directory.etc / f"{cluster.policies.default.ring_name}.ring.gz").replica_count
    if cluster.policies.default.erasure is None and replicas < REPLICAS:
        yield f"  The replica count rises from {replicas:g} as machines join, to one on each of up to {REPLICAS}."


def check_running(directory: ClusterDirectory) -> None:
    """Raises SupervisorRequestFailed or ChangeRefused unless all nodes of the directory are running."""
    processes = request_supervisor(directory, {"do": "status"})["processes"]
    if node := next((row["node"] for row in processes if row["state"] == "held"), ""):
        raise ChangeRefused(f"{node} is stopped; start it first: objstore node start --cluster {directory.root} {node}")


def open_running(directory: ClusterDirectory, opening: Opening, author: str) -> None:
    """Returns when the processes of the multi-node cluster have replaced the old ones."""
    _require_key(directory)
    message = {"do": REQUEST, "ip": opening.ip, "agent_port": opening.agent_port, "weight": opening.weight}
    problem = reload_and_wait(directory, message=message)
    if presence.exists(directory.members_file):
        journal.note(directory, author, "node", "token", "--ip", opening.ip)
    if problem:
        raise SupervisorRequestFailed(f"{directory.root}: {problem}")


def open_stopped(directory: ClusterDirectory, opening: Opening) -> None:
    _require_key(directory)
    commit_opening(directory, opening, Fs())
    finish_opening(directory, Fs())


def _require_key(directory: ClusterDirectory) -> None:
    if not read_settings(directory).mode.requires_key:
        admin = TrafficAdmin(directory)
        admin.change(admin.read(), TrafficMode.AUTHENTICATED, lambda stage: None)
