"""Changes to the addresses of the proxy and the console in an existing cluster directory."""

from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, scan_servers
from objstore.cluster.setup.ini_defaults import set_entries
from objstore.cluster.setup.init import InitError
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address, CannotListen, format_address, listen


def move(
    directory: ClusterDirectory, fs: Fs, *, ip: str = "", port: int = 0, console_ip: str = "", console_port: int = 0
) -> None:
    """Writes new addresses to the files of a stopped cluster. Empty and unchanged values change nothing.

    The console follows the proxy to a new IP address unless it was given an address of its own.
    Raises InitError if an address is unavailable, in which case nothing was changed. Raises ConfigError or OSError.
    """
    if not (ip or port or console_ip or console_port) or not directory.has_proxy:
        return
    servers = scan_servers(directory)
    by_role = {server.role: server for server in servers if server.node == PROXY_NODE}
    proxy, console = by_role["proxy-server"], by_role.get("console")
    moves = [(proxy, (ip or proxy.address[0], port or proxy.address[1]))]
    if console is not None:
        console_ip = console_ip or (ip if ip and console.address[0] == proxy.address[0] else console.address[0])
        # The console is written first, so that it still follows the proxy if the start is interrupted and repeated.
        moves.insert(0, (console, (console_ip, console_port or console.address[1])))
    ports = [server.address[1] for server in servers if server.node != PROXY_NODE] + [each[1] for _, each in moves]
    moves = [(server, address) for server, address in moves if address != server.address]
    for server, address in moves:
        _check(server, address, ports)
    for server, (new_ip, new_port) in moves:
        _set_default(server.ini.path, "bind_ip", new_ip, fs)
        _set_default(server.ini.path, "bind_port", str(new_port), fs)


def _check(server: ServerFile, address: Address, ports: list[int]) -> None:
    what = f"cannot move the {server.role.removesuffix('-server')} to {format_address(address)}"
    if address[1] != server.address[1] and ports.count(address[1]) > 1:
        raise InitError(f"{what}: another server of this cluster has that port; see --port and --console-port")
    try:
        listen(address, backlog=1).close()
    except CannotListen as error:
        raise InitError(f"{what}: {error.reason}") from None


def _set_default(path: Path, key: str, value: str, fs: Fs) -> None:
    if key not in read_ini(path).defaults:
        raise InitError(f"{path}: [DEFAULT] has no {key} to change; add the line {key} = {value}")
    set_entries(path, DEFAULT, {key: value}, fs)
