"""Creation of DIR/etc/console.conf. `objstore up` writes it if the directory has a proxy, and never overwrites it."""

from collections.abc import Sequence

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local import rsyncd
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, scan_servers
from objstore.cluster.setup import ini_templates
from objstore.cluster.setup.init import free_port
from objstore.cluster.state import members
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import is_free

_ABOVE_PROXY = 10
"""Offset from the proxy's port. A proxy on port 8080 gets a console on 8090."""
_PORT_LAST = 65_535


def make(directory: ClusterDirectory, fs: Fs, port: int = 0, ip: str = "") -> None:
    """Writes a file for a console with the proxy's address and certificate, on `port` or a free one above the proxy's.

    ip: Another address than the proxy's.
    Raises ConfigError or MembersError, and OSError if the file cannot be written.
    """
    if presence.exists(directory.console_conf) or not directory.has_proxy:
        return
    servers = scan_servers(directory)
    proxy = next(server for server in servers if server.node == PROXY_NODE)
    ip, proxy_port = ip or proxy.address[0], proxy.address[1]
    taken = _ports(directory, servers)
    ports = range(proxy_port + _ABOVE_PROXY, _PORT_LAST + 1)
    port = port or next((each for each in ports if each not in taken and is_free((ip, each))), 0) or free_port(ip)
    text = ini_templates.console_conf(ip, port, proxy.settings.cert_file, proxy.settings.key_file)
    fs.replace_file(str(directory.console_conf), text.encode())


def _ports(directory: ClusterDirectory, servers: Sequence[ServerFile]) -> set[int]:
    """Returns the ports of everything that `objstore up` starts here, most of which is not listening yet."""
    ports = {server.address[1] for server in servers}
    found = members.read(directory.etc)
    ports |= {node.agent_port for node in found.nodes} if found else set()
    rsync = rsyncd.listening(servers, is_of_several=found is not None)
    return ports | {rsync.port} if rsync else ports
