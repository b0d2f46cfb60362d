"""The servers that a cluster directory describes: one ini file each, checked together.

read_servers() is the only way from DIR/etc to what is started; everything wrong in any file comes in one ConfigError.
glance() is for who only looks: it checks no pipeline, and so imports none of the code that the files name.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster import console_origins, removed_nodes
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.config.errors import ConfigError, ConfigProblem, located
from objstore.config.inifile import DEFAULT, Entry, IniFile, read_ini
from objstore.config.report import check
from objstore.config.server import ROLE_PORTS, ServerSettings
from objstore.config.settings import Problem

PROXY_NODE = "-"
RECON_KEY = "recon_cache_path"


@dataclass(frozen=True, slots=True)
class ServerFile:
    """One server: what its file says. role: proxy-server, object-server …; node: its name, or - for the proxy
    and the browser console."""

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
    def origin(self) -> str:
        """The setting its address comes from, for messages."""
        entry = self.ini.defaults.get("bind_port")
        place = f"{entry.file}:{entry.line}" if entry is not None else str(self.ini.path)
        return f"{place}: [DEFAULT] bind_port"


def read_server(path: Path, role: str, node: str) -> ServerFile:
    """One file, checked. Raises ConfigError with everything wrong in it."""
    ini = read_ini(path)
    found = check(ini)
    settings, _ = _own_settings(ini)
    problems = [*found.problems, *_tls_problems(ini, settings)]
    if problems:
        raise ConfigError(problems)
    return ServerFile(role, node, ini, settings, found.notes)


def read_servers(directory: ClusterDirectory) -> list[ServerFile]:
    """Every server of a cluster directory: storage servers node by node, then the proxy, which lets in the
    pages of the browser console, and that. Nodes that were removed are left out (removed_nodes.py). Raises
    ConfigError."""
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


def glance(directory: ClusterDirectory, *, with_removed: bool = False) -> list[ServerFile]:
    """As read_servers(), for who does not start them: of each file only [DEFAULT] is read. Raises ConfigError."""
    servers: list[ServerFile] = []
    problems: list[ConfigProblem] = []
    for path, role, node in _files(directory, with_removed):
        try:
            servers.append(glance_at(path, role, node))
        except ConfigError as error:
            problems += error.problems
    if problems:
        raise ConfigError(problems)
    return servers


def glance_at(path: Path, role: str, node: str) -> ServerFile:
    """One file, as glance() reads it. Raises ConfigError."""
    ini = read_ini(path)
    settings, wrong = _own_settings(ini)
    if wrong:
        raise ConfigError(located(wrong, str(path), DEFAULT))
    return ServerFile(role, node, ini, settings)


def recon_directories(directory: ClusterDirectory) -> dict[str, Path]:
    """Node to its recon cache, as its object server's file says; where that cannot be read, the usual place."""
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


def current_nodes(directory: ClusterDirectory) -> list[str]:
    """The directory's nodes, without those that were removed."""
    return [
        node
        for node in directory.node_names()
        if not removed_nodes.is_marked(directory, node) or is_in_rings(directory, node)
    ]


def is_in_rings(directory: ClusterDirectory, node: str) -> bool:
    """True also if a ring cannot be read. A server whose file cannot be read has no address that a ring could name."""
    in_rings = removed_nodes.ring_addresses(directory)
    if in_rings is None:
        return True
    for kind in STORAGE_KINDS:
        with suppress(ConfigError):
            if glance_at(directory.server_conf(node, kind), f"{kind}-server", node).address in in_rings:
                return True
    return False


def _own_settings(ini: IniFile) -> tuple[ServerSettings, list[Problem]]:
    return ServerSettings.from_pairs(
        {key: value for key, value in ini.pairs(DEFAULT).items() if key in ServerSettings.keys()}
    )


def _with_cache(server: ServerFile, cache: Path) -> ServerFile:
    """A cluster directory has its recon caches in it, also one whose files were written before there were any."""
    if RECON_KEY in server.ini.defaults:
        return server
    defaults = {**server.ini.defaults, RECON_KEY: Entry(RECON_KEY, str(cache), server.ini.path, 0)}
    return dataclasses.replace(server, ini=dataclasses.replace(server.ini, defaults=defaults))


def _files(directory: ClusterDirectory, with_removed: bool) -> Iterator[tuple[Path, str, str]]:
    for node in directory.node_names() if with_removed else current_nodes(directory):
        for kind in STORAGE_KINDS:
            yield directory.server_conf(node, kind), f"{kind}-server", node
    if directory.has_proxy:
        yield directory.proxy_conf, "proxy-server", PROXY_NODE
    if directory.console_conf.exists():
        yield directory.console_conf, "console", PROXY_NODE


def _with_console(servers: list[ServerFile]) -> list[ServerFile]:
    """The proxies' files as they are with the origins of the console, if there is one."""
    console = next((server for server in servers if server.role == "console"), None)
    if console is None:
        return servers
    origins = console_origins.of(console.address, has_tls=bool(console.settings.cert_file))
    return [
        dataclasses.replace(server, ini=console_origins.admitted(server.ini, origins))
        if server.role == "proxy-server"
        else server
        for server in servers
    ]


def _tls_problems(ini: IniFile, settings: ServerSettings) -> Iterator[ConfigProblem]:
    for key, other in (("cert_file", "key_file"), ("key_file", "cert_file")):
        value = getattr(settings, key)
        if getattr(settings, other) and not value:
            yield ConfigProblem(str(ini.path), DEFAULT, key, "", f"a file, because {other} is set")
        elif value and not Path(value).is_file():
            yield ConfigProblem(str(ini.path), DEFAULT, key, value, "a PEM file that is there")


def _clashes(servers: list[ServerFile]) -> Iterator[ConfigProblem]:
    """Two servers of one address: each would answer half of the other's requests."""
    seen: dict[tuple[str, int], ServerFile] = {}
    for server in servers:
        first = seen.setdefault(server.address, server)
        if first is not server:
            yield ConfigProblem(
                str(server.ini.path), DEFAULT, "bind_port", str(server.address[1]), "a port of its own",
                f"{first.ini.path} has the same",
            )  # fmt: skip
