"""The servers that a cluster directory describes, with one ini file each.

Every server that is started comes from read_servers(), which reports all problems in all files in one ConfigError.
scan_servers() is for commands that only inspect the cluster. It does not check pipelines, and so imports none of the
code that the files name.
"""

import dataclasses
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.local import console_origins, removed_nodes
from objstore.core.addresses import is_loopback
from objstore.runtime.config.errors import ConfigError, ConfigProblem, with_location
from objstore.runtime.config.inifile import DEFAULT, IniEntry, IniFile, read_ini
from objstore.runtime.config.report import check
from objstore.runtime.config.server import ROLE_PORTS, ServerSettings
from objstore.runtime.config.settings import SettingProblem
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import NO_RESERVE, Reserve
from objstore.runtime.net.server_certificate import UnusableCertificate, read_certificate

PROXY_NODE = "-"
RECON_KEY = "recon_cache_path"


@dataclass(frozen=True, slots=True)
class ServerFile:
    """The configuration of one server.

    role: proxy-server, object-server and so on.
    node: The name of its node, or "-" for the proxy and the browser console.
    """

    role: str
    node: str
    ini: IniFile
    settings: ServerSettings
    notes: tuple[str, ...] = ()

    @property
    def address(self) -> tuple[str, int]:
        return self.settings.bind_ip, self.settings.bind_port or ROLE_PORTS[self.role]

    @property
    def swift_dir(self) -> Path:
        return Path(self.settings.swift_dir)

    @property
    def devices(self) -> Path:
        return Path(self.settings.devices)

    @property
    def recon_cache(self) -> Path:
        return Path(self.ini.pairs(DEFAULT).get(RECON_KEY) or self.settings.recon_cache_path)

    @property
    def reserve(self) -> Reserve:
        """The fallocate_reserve of a storage server. An invalid one is reported when the file is checked."""
        try:
            return Reserve.parse(self.ini.pairs(f"app:{self.role}").get("fallocate_reserve", "1%"))
        except ValueError:
            return NO_RESERVE

    @property
    def origin(self) -> str:
        """The file and line of the setting that determines the server's address, for messages."""
        entry = self.ini.defaults.get("bind_port")
        place = f"{entry.file}:{entry.line}" if entry is not None else str(self.ini.path)
        return f"{place}: [DEFAULT] bind_port"


def read_server(path: Path, role: str, node: str) -> ServerFile:
    """Reads and checks one file. Raises ConfigError with all its problems."""
    ini = read_ini(path)
    found = check(ini)
    settings, _ = _own_settings(ini)
    problems = [*found.problems, *_tls_problems(ini, settings)]
    if problems:
        raise ConfigError(problems)
    return ServerFile(role, node, ini, settings, found.notes)


def read_servers(directory: ClusterDirectory) -> list[ServerFile]:
    """Returns the servers of a cluster directory: the storage servers node by node, the proxy, and the browser console.

    The proxy's configuration is extended to allow the console's origins. Removed nodes are left out (removed_nodes.py).
    Raises ConfigError.
    """
    servers: list[ServerFile] = []
    problems: list[ConfigProblem] = []
    for path, role, node in _files(directory, with_removed=False):
        try:
            server = read_server(path, role, node)
            servers.append(server if node == PROXY_NODE else _with_cache(server, directory.cache(node)))
        except ConfigError as error:
            problems += error.problems
    problems += _clashes(servers)
    if problems:
        raise ConfigError(problems)
    return _with_console(servers)


def scan_servers(directory: ClusterDirectory, *, with_removed: bool = False) -> list[ServerFile]:
    """Returns the same servers as read_servers(), but checks only [DEFAULT] in each file. Raises ConfigError."""
    servers: list[ServerFile] = []
    problems: list[ConfigProblem] = []
    for path, role, node in _files(directory, with_removed):
        try:
            servers.append(scan_server(path, role, node))
        except ConfigError as error:
            problems += error.problems
    if problems:
        raise ConfigError(problems)
    return servers


def scan_server(path: Path, role: str, node: str) -> ServerFile:
    """Reads one file as scan_servers() does. Raises ConfigError."""
    ini = read_ini(path)
    settings, invalid = _own_settings(ini)
    if invalid:
        raise ConfigError(with_location(invalid, str(path), DEFAULT))
    return ServerFile(role, node, ini, settings)


def recon_directories(directory: ClusterDirectory) -> dict[str, Path]:
    """Returns each node's recon cache directory, from its object server's file or else the default location."""
    found = {}
    for node in current_nodes(directory):
        found[node] = directory.cache(node)
        try:
            value = read_ini(directory.server_conf(node, "object")).pairs(DEFAULT).get(RECON_KEY)
        except ConfigError:
            continue
        if value:
            found[node] = Path(value)
    return found


def proxy_exposure(directory: ClusterDirectory) -> dict[str, bool | int | str]:
    """Returns whether the proxy `is_https`, and whether it `is_public`, that is not on loopback. Raises ConfigError.

    If the node has a proxy, the result also has its `host`, its `port`, and the `names` in its certificate.
    """
    if not directory.has_proxy:
        return {"is_https": False, "is_public": False}
    proxy, names = scan_server(directory.proxy_conf, "proxy-server", PROXY_NODE), tuple[str, ...]()
    (host, port), cert_file = proxy.address, proxy.settings.cert_file
    with suppress(UnusableCertificate):  # Status reports it.
        names = read_certificate(cert_file).names if cert_file else ()
    exposure = {"is_https": bool(cert_file), "is_public": not is_loopback(proxy.settings.bind_ip)}
    return {**exposure, "host": host, "port": port, "names": " ".join(names)}


def current_nodes(directory: ClusterDirectory) -> list[str]:
    """Returns the directory's nodes, except those that were removed."""
    return [
        node
        for node in directory.node_names()
        if not removed_nodes.is_marked(directory, node) or is_in_rings(directory, node)
    ]


def is_in_rings(directory: ClusterDirectory, node: str) -> bool:
    """Returns whether a ring names one of the node's servers, or True if a ring cannot be read.

    A server whose file cannot be read counts as absent from the rings.
    """
    in_rings = removed_nodes.ring_addresses(directory)
    if in_rings is None:
        return True
    for kind in STORAGE_KINDS:
        with suppress(ConfigError):
            if scan_server(directory.server_conf(node, kind), f"{kind}-server", node).address in in_rings:
                return True
    return False


def _own_settings(ini: IniFile) -> tuple[ServerSettings, list[SettingProblem]]:
    return ServerSettings.from_pairs(
        {key: value for key, value in ini.pairs(DEFAULT).items() if key in ServerSettings.keys()}
    )


def _with_cache(server: ServerFile, cache: Path) -> ServerFile:
    """Sets the recon cache to its default location inside the cluster directory if the file, as in older releases,
    names none."""
    if RECON_KEY in server.ini.defaults:
        return server
    defaults = {**server.ini.defaults, RECON_KEY: IniEntry(RECON_KEY, str(cache), server.ini.path, 0)}
    return dataclasses.replace(server, ini=dataclasses.replace(server.ini, defaults=defaults))


def _files(directory: ClusterDirectory, with_removed: bool) -> Iterator[tuple[Path, str, str]]:
    for node in directory.node_names() if with_removed else current_nodes(directory):
        for kind in STORAGE_KINDS:
            yield directory.server_conf(node, kind), f"{kind}-server", node
    if directory.has_proxy:
        yield directory.proxy_conf, "proxy-server", PROXY_NODE
    if presence.exists(directory.console_conf):
        yield directory.console_conf, "console", PROXY_NODE


def _with_console(servers: list[ServerFile]) -> list[ServerFile]:
    """Adds the console's origins to the proxy's configuration, if there is a console."""
    console = next((server for server in servers if server.role == "console"), None)
    if console is None:
        return servers
    cert_file = console.settings.cert_file
    origins = console_origins.origins_of(console.address, has_tls=bool(cert_file), cert_file=cert_file)
    return [
        dataclasses.replace(server, ini=console_origins.with_origins_allowed(server.ini, origins))
        if server.role == "proxy-server"
        else server
        for server in servers
    ]


def _tls_problems(ini: IniFile, settings: ServerSettings) -> Iterator[ConfigProblem]:
    for key, other in (("cert_file", "key_file"), ("key_file", "cert_file")):
        value = getattr(settings, key)
        if getattr(settings, other) and not value:
            yield ConfigProblem(str(ini.path), DEFAULT, key, "", f"a file, because {other} is set")
        elif value and not presence.is_file(Path(value)):
            yield ConfigProblem(str(ini.path), DEFAULT, key, value, "an existing PEM file")


def _clashes(servers: list[ServerFile]) -> Iterator[ConfigProblem]:
    """Yields a problem for servers that share an address, since each would receive half of the other's requests."""
    seen: dict[tuple[str, int], ServerFile] = {}
    for server in servers:
        first = seen.setdefault(server.address, server)
        if first is not server:
            yield ConfigProblem(
                str(server.ini.path), DEFAULT, "bind_port", str(server.address[1]), "a unique port",
                f"{first.ini.path} has the same port",
            )  # fmt: skip
